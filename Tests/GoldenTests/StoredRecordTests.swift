import HoldfastCore
import HoldfastRecords
import Testing

/// Records the encoding of everything that is stored, as one named sample per line.
@Suite("Golden files: stored records")
struct StoredRecordTests {
    @Test("the bytes of stored records are unchanged")
    func bytes() throws {
        let samples = try RecordSamples()
        let files: [String: [Sample]] = [
            "key": try samples.keys(), "job": try samples.jobs(),
            "schedule": try samples.schedules(), "entry": try samples.entries(),
            "task": try samples.tasks(), "past-runs": try samples.pastRuns(),
            "invitation": try samples.invitations(), "note": try samples.notes(),
            "session": try samples.sessions(), "host": try samples.hosts(),
            "configuration": try samples.configurations(), "members": samples.members(),
            "sequence-ledger": try samples.ledgerRows(), "store": try samples.storeRows(),
            "backup": samples.backup(), "log-index": try samples.logIndex(),
            "saved-guard": try samples.savedGuards(),
        ]
        var texts: [String: String] = [:]
        for (name, samples) in files {
            #expect(Set(samples.map(\.name)).count == samples.count, "duplicate name in \(name)")
            texts["records/\(name).txt"] = samples.map(\.line).joined()
        }
        try GoldenSet.records.check(texts)
    }
}

/// The encoding of one value.
struct Sample {
    let name: String
    let bytes: [UInt8]

    /// The name, followed by the bytes in hexadecimal if there are any.
    var line: String {
        let hex = self.bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        return hex.isEmpty ? "\(self.name)\n" : "\(self.name) \(hex)\n"
    }

    init(_ name: String, _ bytes: [UInt8]) {
        self.name = name
        self.bytes = bytes
    }

    /// Also checks that `decode` accepts the bytes and returns the original value.
    init<Value: Equatable>(
        _ name: String, _ value: Value, _ bytes: [UInt8], _ decode: ([UInt8]) throws -> Value
    ) {
        self.init(name, bytes)
        #expect((try? decode(bytes)) == value, "the sample '\(name)' does not round-trip")
    }
}

/// Values shared by the samples.
///
/// Extensions build the samples of each kind of record.
///
/// Neighbouring fields have different values, so that swapping them changes the bytes.
struct RecordSamples {
    let host: HostName
    let otherHost: HostName
    let key: Key
    let nonce = Nonce(high: 0x0102_0304_0506_0708, low: 0x1112_1314_1516_1718)
    let identifier = Identifier128(high: 0x2122_2324_2526_2728, low: 0x3132_3334_3536_3738)

    init() throws {
        self.host = try HostName("h1")
        self.otherHost = try HostName("h2.example")
        self.key = try Key("shop/billing")
    }

    var session: SessionID { SessionID(host: self.host, epoch: 12) }

    func time(_ seconds: Int64) -> WallTime {
        WallTime(milliseconds: 1_700_000_000_123 + seconds * 1000)
    }

    var outcomes: [(name: String, how: Ending.How)] {
        [
            ("exited", .exited(code: 3)), ("signalled", .signalled(11, dumpedCore: true)),
            ("launch-failed", .launchFailed(step: 2, errorNumber: 13)),
            ("refused", .refused("no such user")), ("lost", .lost),
            ("never-started", .neverStarted),
        ]
    }

    func ending(_ how: Ending.How = .exited(code: 3), token: Token = 5) -> Ending {
        Ending(
            token: token, session: self.session, how: how, cause: .itself, at: self.time(9),
            ran: .seconds(7))
    }
}
