import Glibc
import HoldfastCore
import HoldfastDaemon
import HoldfastRecords
import Logging
import Synchronization
import Testing

/// Tests log forwarding with a fake journal.
///
/// `Tests/ReleaseGate/Checks/check-package` tests the real systemd journal.
@Suite("Journal forwarder")
struct JournalForwarderTests {
    @Test(
        "Each line is one entry, and a stalled journal blocks no job and reports the loss")
    func forwardsLines() throws {
        let entries = Mutex<[[String]]>([])
        let isStalled = Mutex(false)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let journal = JournalForwarder(host: try HostName("h1"), logger: logger) { fields in
            for _ in 0..<120_000 {
                guard isStalled.withLock({ $0 }) else { break }
                usleep(1000)
            }
            entries.withLock {
                $0.append(fields.map { String(decoding: $0.prefix(80), as: UTF8.self) })
            }
            return true
        }
        func messages() -> [String] { entries.withLock { $0.map { $0[0] } } }
        let logs = try LogFixture(journal: journal)
        try logs.write("for the files only\n", to: logs.startRun(1))
        var policy = LogPolicy()
        policy.target = .journal
        let first = try logs.startRun(7, policy)
        try logs.write("one\n\ntwo", to: first)
        close(try #require(first.take()))
        try logs.wait { messages() == ["MESSAGE=one", "MESSAGE=", "MESSAGE=two"] }
        let fields = Set(entries.withLock { $0[0] })
        #expect(
            fields.isSuperset(of: ["HOLDFAST_KEY=job", "HOLDFAST_TOKEN=7", "HOLDFAST_HOST=h1"]))

        isStalled.withLock { $0 = true }
        let line = String(repeating: "x", count: 999) + "\n"
        try logs.write(String(repeating: line, count: 9000) + "end\n", to: logs.startRun(8, policy))
        #expect(messages().count == 3)
        isStalled.withLock { $0 = false }
        try logs.wait { messages().contains { $0.contains("the journal was too slow") } }
        try logs.shutDown()
    }
}
