import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the accidents that would give a cluster a twin.
    @Suite("A second cluster")
    struct SecondClusterTests {
        private static let builtin = Cluster.Options(etcd: nil, postgresql: nil)

        /// Returns a script that succeeds if `status` fails with this problem.
        private static func reports(_ problem: String) -> String {
            "! holdfast status > /dev/null && holdfast status --json | grep '\"\(problem)\"'"
        }

        @Test("R13: A restore starts nothing until its release, which the old cluster prevents")
        func rehearsal() throws {
            try Cluster.run(Self.builtin) { cluster in
                let (old, new, joiner) = (
                    try cluster.startUnjoined(), cluster.hosts[1], cluster.hosts[2]
                )
                let log = cluster.scratch.path + "/log"
                try cluster.waitUntilServing([old])
                try cluster.expectCommand(
                    """
                    install -m 666 /dev/null log
                    holdfast apply --set test - <<'END' && holdfast kv put k v && holdfast backup b
                    version: 1
                    jobs:
                      web: {shell: 'echo web $HOLDFAST_HOST >> \(log); exec sleep infinity'}
                      tick: {shell: 'echo tick $HOLDFAST_HOST >> \(log)', schedule: {every: 1s}}
                    queues: {q: {shell: 'echo task $HOLDFAST_HOST >> \(log)'}}
                    cluster_alerts: {after: 1s, on_failure: 'echo alert $HOLDFAST_HOST >> \(log)'}
                    END
                    """)
                try cluster.expectCommand("holdfast init test --from b", at: new, prints: "on hold")
                try joiner.join(new)
                try new.restartAgent()
                try cluster.retryUntilSuccess("holdfast kv get k && holdfast queue add q", at: new)
                for host in [new, joiner] {
                    try cluster.retryUntilSuccess(Self.reports("on-hold"), at: host)
                }
                try cluster.expectCommand(
                    "holdfast show web", at: joiner, status: 3, prints: "on hold")
                try cluster.expectCommand(
                    "holdfast backup b 2>&1", at: new, status: 73, prints: "on hold")
                try cluster.expectCommand(
                    "holdfast start web --timeout 6s 2>&1", at: new, status: 3,
                    prints: "web is pending: the restored cluster is on hold")
                try cluster.expectCommand("holdfast backup c 2>&1", at: new, prints: "on hold")
                try cluster.expectCommand("holdfast run-now tick 2>&1", at: new, prints: "on hold")
                try cluster.expectCommand(
                    "holdfast recover --name test", at: joiner, status: 75, prints: old.address)
                MonotonicClock.sleep(3)
                try cluster.expectCommand("grep -q 'tick h1' log && ! grep -v h1 log")
                old.kill()
                try cluster.expectCommand(
                    "holdfast recover --name test --above \(1 << 60)", at: joiner,
                    prints: "Released test. Jobs start now")
                _ = try cluster.waitUntilRunning("web", above: 1 << 60, at: new)
                try cluster.expectCommand("holdfast queue retry q --state held", at: new)
                try cluster.retryUntilSuccess(
                    "for kind in web tick task; do grep \"$kind h[23]\" log || exit; done; holdfast status",
                    at: new)
                try cluster.expectCommand(
                    "holdfast history tick", at: new, prints: "unknown")
                try cluster.expectCommand(
                    "cp b saved && holdfast backup b && cmp saved b.old-* && ! cmp -s saved b",
                    at: new
                )
            }
        }

        @Test("R13: Of several releases at once one succeeds, and the cluster gets its voters back")
        func concurrentReleases() throws {
            try Cluster.run(Self.builtin) { cluster in
                let first = try cluster.startUnjoined()
                try cluster.waitUntilServing([first])
                try cluster.apply("  web: {command: [sleep, infinity]}")
                try cluster.expectCommand("holdfast backup b && holdfast leave --destroy test")
                try cluster.retryUntilSuccess("holdfast init again --from b")
                for host in cluster.hosts.dropFirst() { try host.join(first) }
                func awaitVoters() throws {
                    try MonotonicClock.wait(30, until: "three voters") {
                        try first.api.send(.listVoters).voters.count == 3
                    }
                }
                try awaitVoters()
                try cluster.waitUntilServing()
                let releases = cluster.hosts.dropFirst().map {
                    "(export HOLDFAST_SOCKET=\($0.socket); holdfast recover --name again && "
                        + "holdfast whereis web --timeout 3s && echo done >> results) &"
                }
                try cluster.expectCommand(releases.joined() + " wait; test $(wc -l < results) = 1")
                try cluster.waitUntilServing()
                try awaitVoters()
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess("holdfast status", at: host)
                }
            }
        }

        @Test("R13: The release also dials a member that was shut down during the backup")
        func absentMember() throws {
            try Cluster.run(Self.builtin) { cluster in
                let (old, absent, new) = (
                    try cluster.startUnjoined(), cluster.hosts[1], cluster.hosts[2]
                )
                try cluster.waitUntilServing([old])
                try absent.join(old)
                try cluster.waitUntilServing([old, absent])
                _ = try absent.stop()
                try cluster.retryUntilSuccess(
                    "holdfast hosts | grep 'h2.*down' && holdfast backup b")
                try absent.start()
                try absent.waitUntilResponding()
                try cluster.expectCommand("holdfast init test --from b", at: new, prints: "on hold")
                try cluster.expectCommand(
                    "holdfast recover --name test", at: new, status: 75, prints: absent.address)
            }
        }

        @Test("M21: A rebuilt host that runs init is refused, or else is reported on both sides")
        func rebuiltFounder() throws {
            try Cluster.runFormed(Self.builtin) { cluster in
                let (first, other) = (cluster.hosts[0], cluster.hosts[1])
                let log = cluster.scratch.path + "/log"
                try cluster.expectCommand(
                    """
                    install -m 666 /dev/null log
                    echo "{version: 1, cluster_alerts: {after: 1s, on_failure: 'env >> \(log)'}}" | holdfast apply --set test -
                    """)
                try first.wipe()
                try first.configure("discover", "{exec: [/bin/echo, '\(other.address)']}")
                try first.start()
                try first.waitUntilResponding()
                try cluster.expectCommand("holdfast init test", status: 78, prints: other.address)
                try first.configure("discover", nil)
                try first.restartAgent()
                try cluster.expectCommand("holdfast init test")
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(Self.reports("split-brain"), at: host)
                }
                try cluster.retryUntilSuccess("grep .cluster/split-brain/ log")
                try cluster.expectCommand("holdfast leave --destroy test")
                try cluster.retryUntilSuccess("holdfast status", at: other)
            }
        }
    }
}
