import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("A guard dies and is not restarted", .timeLimit(.minutes(3)))
    struct GuardDeathTests {
        enum Victims: CaseIterable {
            case guardAlone, withSentinel, withAgent
        }

        @Test(
            "G10, S10: All processes of a job die before another host starts it", .timed,
            arguments: Victims.allCases)
        func failover(_ victims: Victims) throws {
            try Cluster.runFormed { cluster in
                // The child leaves the process group and clears its environment.
                try cluster.apply("  web: {shell: 'env -i setsid sleep 100; echo done'}\n")
                let first = try cluster.waitUntilRunning("web")
                let host = try #require(cluster.hosts.first { $0.name == first.host })
                let other = try #require(cluster.hosts.first { $0.name != first.host })
                let token = try #require(first.token)
                let guardID = try #require(host.guardProcess?.processID)
                let child = try Self.child(of: try #require(first.pid), named: "sleep", cluster)
                let sentinel = try Self.child(of: guardID, named: "hf-sentinel", cluster)
                if victims == .withAgent { host.killAgent() }
                if victims == .withSentinel {
                    // A stopped guard cannot replace its sentinel.
                    host.guardProcess?.signal(SIGSTOP)
                    kill(sentinel, SIGKILL)
                }
                let (timeLimit, start) = (TimeLimit(), MonotonicClock.now())
                host.killGuard()
                let next = try cluster.waitUntilRunning("web", above: token, at: other)
                let elapsed = MonotonicClock.now() - start
                #expect(!ProcessTable.isAlive(child) && next.host != first.host)
                // S10: If the agent runs as a different user than the job, its only proof that the
                // job is dead is the sentinel's receipt.
                let hasProof =
                    victims == .guardAlone || victims == .withSentinel && host.users != .packaged
                guard hasProof else { return }
                // Without that proof, the other hosts would wait for most of the lease duration.
                #expect(elapsed < cluster.leaseSeconds * 0.7)
                timeLimit.expect(elapsed, below: 0.5, "the failover")
            }
        }

        private static func child(
            of parent: Int32, named name: String, _ cluster: Cluster
        ) throws -> Int32 {
            var found: Int32?
            try MonotonicClock.wait(10, until: "\(name) to start") {
                found = Int32(
                    try cluster.expectCommand("pgrep -x -P \(parent) \(name); true").dropLast())
                return found != nil
            }
            return try #require(found)
        }
    }
}
