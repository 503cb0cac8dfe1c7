import HoldfastCore
import HoldfastGuard
import HoldfastRecords
import HoldfastStorage
import TestSupport
import Testing

@testable import HoldfastAPI
@testable import HoldfastPostgreSQL

/// Records the encoding of every stored type, as one named sample per line.
@Suite("Golden files: stored records")
struct StoredRecordTests {
    @Test("The encoding of stored records is unchanged")
    func encodingIsUnchanged() throws {
        let samples = try RecordSamples()
        let (record, store) = (Int(KeyRecord().bytes[0]), Int(AcceptorStore.formatVersion))
        // Without a version here, it is the first byte.
        let files: [(String, Int?, [EncodedSample])] = [
            ("key", nil, try samples.keys()), ("job", record, try samples.jobs()),
            ("schedule", record, try samples.schedules()), ("entry", nil, try samples.entries()),
            ("task", nil, try samples.tasks()), ("permit-log", nil, samples.permitLogs()),
            ("restore-hold", Int(EntryRecord().bytes[0]), samples.restoreHolds()),
            ("window", nil, samples.windows()),
            ("proven-removal", store, samples.provenRemoval()),
            ("unchecked-peers", store, samples.uncheckedPeers()),
            ("past-runs", nil, try samples.runHistories()),
            ("revisions", nil, samples.revisionHistories()),
            ("deployments", nil, samples.ledgers()),
            ("invitation", nil, try samples.invitations()),
            ("json", Int(EntryRecord().bytes[0]), try samples.jsonValues()),
            ("session", nil, try samples.sessions()), ("host", nil, try samples.hosts()),
            ("configuration", nil, try samples.configurations()),
            ("members", nil, samples.members()),
            ("store-head", nil, samples.storeHeads()), ("store-row", nil, samples.externalRows()),
            ("sequence-ledger", store, try samples.sequenceRows()),
            ("store", store, try samples.storeRows()),
            ("backup", Int(BackupFile.formatVersion), samples.backup()),
            ("log-index", store, try samples.logIndex()),
            ("saved-guard", Int(SerializedGuardState.version), try samples.guardStates()),
            ("run-control", nil, try samples.guardFrames()),
        ]
        for (name, version, samples) in files {
            #expect(Set(samples.map(\.name)).count == samples.count, "duplicate name in \(name)")
            #expect(throws: Never.self) {
                try GoldenBytes.check(
                    name, version: version ?? Int(samples[0].bytes[0]),
                    lines: samples.map { GoldenBytes.line($0.name, $0.bytes) })
            }
        }
    }

    @Test("The tables of SQLite and PostgreSQL are unchanged")
    func schemasAreUnchanged() throws {
        let samples = try RecordSamples()
        try GoldenBytes.check(
            "sqlite-schema", version: AcceptorStore.formatVersion, lines: samples.schemas())
        try GoldenBytes.check(
            "postgresql-schema", version: samples.storeHeads()[0].bytes[0],
            lines: PostgreSQLClient.tables.sorted(by: <).map { "CREATE TABLE \($0) \($1)" })
    }

    @Test("A sample can be added at any time, but changed or removed only with a higher version")
    func updates() throws {
        func update(_ version: Int, _ lines: String...) -> String? {
            try? GoldenBytes.update(
                "version 2\na 01\nb 02\n", in: "file", version: version, lines: lines)
        }
        #expect(update(2, "a 01", "c 03", "b 02") == "version 2\na 01\nc 03\nb 02\n")
        #expect(
            update(2, "a 01", "b 03") == nil && update(2, "a 01") == nil
                && update(1, "a 01", "b 02") == nil)
        #expect(update(3, "b 03") == "version 3\nb 03\n")
    }
}

/// The encoding of one value, with the name that identifies it in a golden file.
struct EncodedSample {
    let name: String
    let bytes: [UInt8]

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
