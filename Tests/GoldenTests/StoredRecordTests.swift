import HoldfastCore
import HoldfastRecords
import Testing

/// Records the encoding of every stored type, as one named sample per line.
@Suite("Golden files: stored records")
struct StoredRecordTests {
    @Test("The encoding of stored records is unchanged")
    func encodingIsUnchanged() throws {
        let samples = try RecordSamples()
        let files: [String: [EncodedSample]] = [
            "key": try samples.keys(), "job": try samples.jobs(),
            "schedule": try samples.schedules(), "entry": try samples.entries(),
            "task": try samples.tasks() + samples.permitLogs(),
            "past-runs": try samples.runHistories(),
            "invitation": try samples.invitations(), "note": try samples.jsonValues(),
            "session": try samples.sessions(), "host": try samples.hosts(),
            "configuration": try samples.configurations(), "members": samples.members(),
            "sequence-ledger": try samples.sequenceRows(), "store": try samples.storeRows(),
            "backup": samples.backup(), "log-index": try samples.logIndex(),
            "saved-guard": try samples.guardStates(), "guard-frames": try samples.guardFrames(),
        ]
        var texts: [String: String] = [:]
        for (name, samples) in files {
            #expect(Set(samples.map(\.name)).count == samples.count, "duplicate name in \(name)")
            texts["records/\(name).txt"] = samples.map(\.line).joined()
        }
        try GoldenSet.records.check(texts)
    }
}

/// The encoding of one value, with the name that identifies it in a golden file.
struct EncodedSample {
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

    /// Creates a sample, and checks that `decode` returns the original value for `bytes`.
    init<Value: Equatable>(
        _ name: String, _ value: Value, _ bytes: [UInt8], _ decode: ([UInt8]) throws -> Value
    ) {
        self.init(name, bytes)
        #expect((try? decode(bytes)) == value, "the sample '\(name)' does not round-trip")
    }
}

/// Builds sample values of every stored record type, with one extension for each kind.
///
/// Neighboring fields have different values, so that swapping them changes the bytes.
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

    var outcomes: [(name: String, how: RunOutcome.Termination)] {
        [
            ("exited", .exited(code: 3)), ("signalled", .signalled(11, dumpedCore: true)),
            ("launch-failed", .launchFailed(step: 2, errorNumber: 13)),
            ("refused", .refused("no such user")), ("lost", .lost),
            ("never-started", .neverStarted),
        ]
    }

    func runOutcome(_ how: RunOutcome.Termination = .exited(code: 3), token: Token = 5)
        -> RunOutcome
    {
        RunOutcome(
            token: token, session: self.session, termination: how, cause: .spontaneous,
            endedAt: self.time(9),
            duration: .seconds(7))
    }
}
