import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests healthy clusters on links with delay, limited bandwidth and loss.
    @Suite("Distant hosts")
    struct DistantLinkTests {
        private static let options = Cluster.Options(leaseSeconds: 6, isNetworked: true)

        @Test(
            "Writes that fill the link to the only other voter do not pause a job",
            .timeLimit(.minutes(3)))
        func narrowLink() throws {
            try Cluster.runFormed(Self.options) { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command), hosts: {require: {host: h1}}}\n")
                try log.wait(for: cluster.waitUntilRunning("web").token)
                try cluster.network.set { _, _ in
                    LinkConditions(loss: 0.001, delay: 0.02...0.02, megabits: 10)
                }
                cluster.hosts[1].kill()
                MonotonicClock.sleep(3)
                let client = cluster.hosts[0].api
                let body = EntryPutRequest(
                    text: String(repeating: "x", count: 60_000), replace: true)
                let writers = ThreadGroup(64) { number in
                    (0..<2).count { _ in
                        (try? client.send(
                            EndpointRequest(.putEntry, "default", "value-\(number)", body: body)))
                            != nil
                    }
                }
                let written = writers.join().reduce(0, +)
                MonotonicClock.sleep(2)
                log.readNewLines()
                print("figure: \(written) of 128 large writes succeeded at 10 Mbit/s")
                #expect(written >= 32)
                #expect(log.runs.count == 1 && log.runs[0].longestGapSeconds < 2)
            }
        }

        @Test("A log from a distant host needs few round trips", .timeLimit(.minutes(3)))
        func distantLog() throws {
            try Cluster.runFormed(Self.options) { cluster in
                let job = "shell: seq -f %099g 50000; exec sleep 999, hosts: {require: {host: h1}}"
                try cluster.apply("  web: {\(job)}\n")
                let read =
                    "test $(holdfast logs web -q -n 50000 --socket \(cluster.hosts[1].socket) | wc -c) = 5000000"
                try cluster.retryUntilSuccess(read)
                var seconds: [Double] = []
                for delay in [0.001, 0.101] {
                    try cluster.network.set { _, _ in LinkConditions(delay: delay...delay) }
                    // TCP takes the longer delay for a loss at first.
                    try cluster.expectCommand(read)
                    let start = MonotonicClock.now()
                    try cluster.expectCommand(read)
                    seconds.append(MonotonicClock.now() - start)
                }
                let trips = (seconds[1] - seconds[0]) / 0.2
                print("figure: 5 MB of logs need \(Int(trips)) round trips")
                #expect(trips < 40)
            }
        }

        @Test(
            "Every write to a key that three distant hosts share succeeds", .timeLimit(.minutes(3)))
        func sharedKey() throws {
            try Cluster.runFormed(Self.options) { cluster in
                try cluster.network.set { _, _ in LinkConditions(delay: 0.02...0.02) }
                let clients = cluster.hosts.map(\.api)
                try MonotonicClock.wait(10, until: "the round trips are measured") {
                    try clients[0].send(.listHosts).hosts.allSatisfy {
                        $0.isSelf || $0.roundTripSeconds ?? 0 > 0.039
                    }
                }
                let body = EntryPutRequest(text: "x", replace: true)
                let start = MonotonicClock.now()
                let writers = ThreadGroup(clients.count) { number in
                    (0..<50).count { _ in
                        (try? clients[number].send(
                            EndpointRequest(.putEntry, "default", "shared", body: body))) != nil
                    }
                }
                #expect(writers.join() == [50, 50, 50])
                TimingReport.record(
                    "150 writes to a shared key at 20 ms", MonotonicClock.now() - start)
                #expect(
                    try clients[0].send(EndpointRequest(.getEntry, "default", "shared")).version
                        == 150)
            }
        }

        @Test(
            "The status calls a cut link broken, and advises no replacement",
            .timeLimit(.minutes(3)))
        func brokenLink() throws {
            try Cluster.runFormed(Self.options) { cluster in
                try cluster.network.cut("h1", "h2")
                var warnings: [String] = []
                try MonotonicClock.wait(20, until: "the status names the link") {
                    warnings = try cluster.hosts[0].api.send(.status).warnings
                    return warnings.contains {
                        $0.hasPrefix("the link between h1 and h2 is broken")
                    }
                }
                #expect(!warnings.contains { $0.contains("in-place-of") })
            }
        }
    }
}
