import Glibc
import HoldfastAPISupport
import HoldfastCore
import HoldfastDaemon
import HoldfastNode
import HoldfastRecords
import Synchronization
import Testing

@Suite("Node driver")
struct NodeDriverTests {
    private static func definition(_ program: String) -> RequestedJobChange {
        .declare(JobSpec(command: ["/bin/\(program)"], start: .onDemand))
    }

    private static func isChosen(_ response: NodeResponse) -> Bool {
        response.isChosen
    }

    @Test("D3: The writes of one turn share a commit")
    func commitsPerTurn() throws {
        let host = try SingleHostCluster()
        let keys = try (0..<100).map { try Key("k\($0)") }
        let before = try host.runTurn(
            keys.enumerated().map {
                .requested(1_000_000 + UInt64($0), .change($1, Self.definition("first")))
            })
        // This change waits for the earlier change of its key.
        let response: NodeResponse = try host.run { client, promise in
            client.request(.change(keys[99], Self.definition("second"))) { promise.succeed($0) }
        }
        #expect(Self.isChosen(response))
        // The limit leaves room for a ceiling, and for the records that a new cluster writes.
        #expect(try host.runTurn([]) - before <= 6)
        try host.shutDown()
    }

    @Test("M4: An agent whose virtual machine is cloned stops responding and exits")
    func clonedMachine() throws {
        let path = "/tmp/holdfast-daemon-clock.\(getpid())"
        defer { unlink(path) }
        let file = open(path, O_RDWR | O_CREAT | O_TRUNC, 0o600)
        defer { close(file) }
        func writeGeneration(_ generation: UInt8) {
            var page = [UInt8](repeating: 0, count: 4096)
            page.replaceSubrange(0..<4, with: [0x56, 0x43, 0x4C, 0x4B])
            // Set the page size, the flag that marks the generation as valid, and the generation.
            (page[5], page[25], page[104]) = (16, 1, generation)
            #expect(pwrite(file, page, page.count, 0) == page.count)
        }
        writeGeneration(1)
        let host = try SingleHostCluster(clock: path)
        let key = try Key("one")
        let response: NodeResponse = try host.run { client, promise in
            client.request(.change(key, Self.definition("first"))) { promise.succeed($0) }
        }
        #expect(Self.isChosen(response))
        // Check this before cloning, because afterward any timer of the agent can halt it.
        #expect(host.haltReasons.isEmpty)
        writeGeneration(2)
        let responses = ResponseCounter()
        host.request(.read(key)) { _ in responses.count.withLock { $0 += 1 } }
        var attempts = 0
        while host.haltReasons.isEmpty, attempts < 30_000 {
            usleep(1000)
            attempts += 1
        }
        #expect(host.haltReasons.first?.contains("was cloned") == true)
        #expect(responses.total == 0)
        try host.shutDown()
    }
}

private final class ResponseCounter: Sendable {
    let count = Mutex(0)

    var total: Int { self.count.withLock { $0 } }
}
