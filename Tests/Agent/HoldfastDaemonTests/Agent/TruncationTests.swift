import HoldfastAPISupport
import HoldfastAddresses
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSpec
import NIOCore
import NIOPosix
import TestSupport
import Testing

@testable import HoldfastDaemon

@Suite("No limit truncates silently")
struct TruncationTests {
    private func discover(_ command: [String]) throws -> [PeerAddress] {
        try PeerDiscovery(source: .exec(command), defaultPort: 1)
            .find(on: MultiThreadedEventLoopGroup.singleton.next()).wait()
    }

    /// Returns a command that prints one address, padded on the left to `bytes` bytes.
    private func commandPrinting(_ bytes: Int) -> [String] {
        ["/bin/sh", "-c", "printf %\(bytes)s 10.0.0.1:7411"]
    }

    @Test("A discovery command may print 64 KiB, and more is an error")
    func discoveryOutput() throws {
        #expect(
            try self.discover(self.commandPrinting(65_536)) == [try PeerAddress("10.0.0.1:7411")])
        for command in [self.commandPrinting(65_537), ["yes", "10.0.0.1"]] {
            let failure = #expect(throws: PeerDiscovery.Failure.self) { try self.discover(command) }
            #expect(
                failure?.why == "the discovery command '\(command[0])' printed more than 64 KiB")
        }
    }

    @Test("A discovery command that cannot be started is an error")
    func missingDiscoveryCommand() {
        let failure = #expect(throws: PeerDiscovery.Failure.self) {
            try self.discover(["/missing"])
        }
        #expect(failure?.why.hasSuffix("cannot be started: No such file or directory") == true)
    }

    @Test(
        "A full run history backlog causes a warning, and then a count of dropped records",
        .gateOnly)
    func runHistoryBacklog() throws {
        let host = try SingleHostCluster()
        var ended = KeyRecord()
        ended.job = JobDefinition(
            spec: JobSpec(command: ["/bin/true"]), generation: 1, isWanted: true, isTransient: false
        )
        ended.lastOutcome = RunOutcome(
            token: 1, session: SessionID(host: SingleHostCluster.host, epoch: 1),
            termination: .exited(code: 0),
            cause: .spontaneous, endedAt: WallTime(milliseconds: 0), duration: .zero)
        let keys = try (0..<5).map { try Key("job\($0)") }
        let warnings: [String] = try host.run { [ended] client, promise in
            client.refresh {
                var settings = ControllerDriver.defaultSettings
                settings.maxPendingHistories = 2
                client.controllers = ControllerDriver(node: client, settings: settings)
                let chosen = Learner.Chosen(
                    record: ended, ballot: Ballot(counter: 1, incarnation: 1),
                    learnedAt: NodeDriver.now().clocks)
                for key in keys {
                    client.controllers.observe(.key(key, before: KeyRecord(), now: chosen))
                }
                client.refresh {
                    promise.succeed(client.warnings["run history"]?.map(\.text) ?? [])
                }
            }
        }
        #expect(warnings.count == 1 && warnings.allSatisfy { $0.contains("may omit runs") })
        let texts: [String] = try host.run { client, promise in
            func poll(_ remaining: Int) {
                guard remaining > 0, client.warnings["run history"] != nil else {
                    return promise.succeed(client.events.entries(above: 0).map(\.event.text))
                }
                client.loop.assumeIsolated().scheduleTask(in: .milliseconds(50)) {
                    poll(remaining - 1)
                }
            }
            poll(1200)
        }
        #expect(texts.contains("the run history backlog has cleared; records dropped: 3"))
        try host.shutDown()
    }
}
