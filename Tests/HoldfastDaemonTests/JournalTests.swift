import Glibc
import HoldfastCore
import HoldfastDaemon
import HoldfastRecords
import Logging
import Synchronization
import Testing

/// `Tests/installed` has the real journal.
@Suite("Output for the journal")
struct JournalTests {
    @Test(
        "each line is an entry; a journal that hangs stops no job, and is told what it has missed")
    func entries() throws {
        let entries = Mutex<[[String]]>([])
        let hangs = Mutex(false)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let journal = Journal(host: try HostName("h1"), logger: logger) { fields in
            for _ in 0..<120_000 {
                guard hangs.withLock({ $0 }) else { break }
                usleep(1000)
            }
            entries.withLock {
                $0.append(fields.map { String(decoding: $0.prefix(80), as: UTF8.self) })
            }
            return true
        }
        func messages() -> [String] { entries.withLock { $0.map { $0[0] } } }
        let folder = try LogFolder(journal: journal)
        try folder.write("for the files only\n", to: folder.run(1))
        var policy = LogPolicy()
        policy.target = .journal
        let first = try folder.run(7, policy)
        try folder.write("one\n\ntwo", to: first)
        close(try #require(first.take()))
        try folder.wait { messages() == ["MESSAGE=one", "MESSAGE=", "MESSAGE=two"] }
        let fields = Set(entries.withLock { $0[0] })
        #expect(
            fields.isSuperset(of: ["HOLDFAST_KEY=job", "HOLDFAST_TOKEN=7", "HOLDFAST_HOST=h1"]))

        hangs.withLock { $0 = true }
        let line = String(repeating: "x", count: 999) + "\n"
        try folder.write(String(repeating: line, count: 9000) + "end\n", to: folder.run(8, policy))
        #expect(messages().count == 3)
        hangs.withLock { $0 = false }
        try folder.wait { messages().contains { $0.contains("the journal was too slow") } }
        try folder.end()
    }
}
