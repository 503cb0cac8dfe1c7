import Foundation
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests that members authenticate each other by their host keys, regardless of clocks and
    /// addresses.
    @Suite("Host keys")
    struct HostKeyTests {
        @Test(
            "Clocks that are decades off and a key rotation disconnect no host and stop no job",
            .timeLimit(.minutes(3)))
        func wrongClocksAndRekey() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                try log.wait(for: run.token)
                let clockOffsets: [Int64] = [0, -50 * 365 * 86_400, 30 * 365 * 86_400]
                for (host, offset) in zip(cluster.hosts, clockOffsets) where offset != 0 {
                    let clock = try SteppedClock(host.name, in: cluster.scratch)
                    try clock.step(toSeconds: offset)
                    host.clock = clock
                    host.killAgent()
                    try host.startAgent()
                }
                try cluster.waitUntilServing()

                let second = cluster.hosts[1]
                func key() throws -> String? {
                    try cluster.hosts[0].api.send(.listHosts).hosts.first {
                        $0.host == second.name
                    }?.key
                }
                let before = try #require(try key())
                // Retry, because the host must first learn which version the other hosts run.
                try MonotonicClock.wait(20, until: "a new key") {
                    (try? second.api.send(.rotateKey)) != nil
                }
                try MonotonicClock.wait(10, until: "the others to know the new key") {
                    try key().map { $0 != before } ?? false
                }
                try cluster.waitUntilServing()
                for host in cluster.hosts {
                    host.killAgent()
                    try host.startAgent()
                }
                try cluster.waitUntilServing()
                let after = try cluster.waitUntilRunning("web")
                #expect(after.pid == run.pid && after.token == run.token)
                log.readNewLines()
                try #require(log.violations == [])
                #expect(log.runs.count == 1)
            }
        }

        @Test(
            "After all addresses change, one 'reach' on every host but one restores the cluster",
            .timeLimit(.minutes(3)))
        func reachAfterAddressChange() throws {
            try Cluster.runFormed { cluster in
                for host in cluster.hosts { host.killAgent() }
                let ports = try FreePorts.find(3)
                let addresses = ports.map { "127.0.0.1:\($0)" }
                for (host, address) in zip(cluster.hosts, addresses) {
                    let text = cluster.configuration(of: host)
                        .replacing("listen: \(host.address)", with: "listen: \(address)")
                    try TestFile.write(text, to: host.configurationPath)
                    try host.startAgent()
                    try host.waitUntilResponding()
                }
                MonotonicClock.sleep(1)
                let first = cluster.hosts[0]
                #expect(try !first.api.send(.status).quorum.ok)
                for host in cluster.hosts.dropFirst() {
                    let reached = try CompletedCommand.run(
                        ["reach", addresses[0]], socket: host.socket, cluster.scratch)
                    #expect(reached.status == 0, "\(reached.output)")
                }
                try cluster.waitUntilServing()
                for host in cluster.hosts {
                    try MonotonicClock.wait(10, until: "all voters to respond to \(host.name)") {
                        try host.api.send(.status).quorum.have == 3
                    }
                }
            }
        }

        @Test(
            "A removed host is disconnected promptly, and the events name who removed it",
            .timeLimit(.minutes(3)))
        func removedHostIsDisconnected() throws {
            try Cluster.runFormed(Cluster.Options(size: 4)) { cluster in
                let (first, last) = (cluster.hosts[0], cluster.hosts[3])
                let start = MonotonicClock.now()
                let removal = ThreadGroup(1) { [api = first.api, name = last.name] _ in
                    (try? api.send(EndpointRequest(.removeHost, name))) != nil
                }
                try MonotonicClock.wait(10, until: "\(last.name) to be rejected by its peers") {
                    TestFile.read(last.agentLog).contains("the connecting host was removed")
                }
                TimingReport.record("remove → cut off", MonotonicClock.now() - start)
                #expect(removal.join() == [true])
                for host in cluster.hosts.prefix(3) {
                    try MonotonicClock.wait(10, until: "\(host.name) to say who removed it") {
                        try host.api.send(.listEvents).events.contains {
                            $0.kind == "audit" && $0.host == "h1"
                                && $0.text.hasPrefix("remove h4 by ")
                        }
                    }
                }
            }
        }
    }
}
