import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Quotas and full disks", .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(5)))
    struct SpaceTests {
        /// Defines `fill PREFIX COMMAND...`, which writes values of 60 kB until one is refused.
        private static let fill = """
            fill() {
                for n in $(seq 2000); do
                    "${@:2}" kv put --bucket cache $1$n "$(printf %60000s)" >/dev/null || return
                done
            }
            app() { setpriv --reuid 65534 --regid 65534 --clear-groups holdfast "$@"; }

            """

        /// Runs `body` with three voters that have 32 MiB each, a non-voter and a job.
        private func withSmallDisks(_ body: (Cluster) throws -> Void) throws {
            try Cluster.run(Cluster.Options(size: 4)) { cluster in
                defer {
                    for host in cluster.hosts {
                        host.kill()
                        umount2(host.dataPath, Int32(MNT_DETACH))
                    }
                }
                for host in cluster.hosts {
                    mkdir(host.dataPath, 0o700)
                    try #require(mount("tmpfs", host.dataPath, "tmpfs", 0, "size=32m") == 0)
                    try TestAccount.agent.takeOwnership(of: host.dataPath)
                    try host.configure(
                        "access",
                        "{quota: {stored: 1M}, grants: [{user: nobody, buckets: {cache: write}}]}")
                }
                try cluster.start()
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                try body(cluster)
                for host in cluster.hosts {
                    #expect(host.agent?.isAlive == true)
                    #expect(!TestFile.read(host.agentLog).contains("waiting for space"))
                }
            }
        }

        @Test("A quota holds across hosts, and root's writes stop before the disks are full")
        func values() throws {
            try self.withSmallDisks { cluster in
                let nonVoter = cluster.hosts[3]
                for (index, host) in [nonVoter, cluster.hosts[0]].enumerated() {
                    try cluster.expectCommand(
                        Self.fill + "fill \(index)- app", at: host, status: 75,
                        prints: "reached the quota")
                }
                try cluster.expectCommand("test $(holdfast kv list --bucket cache | wc -l) -le 19")
                try cluster.expectCommand(
                    Self.fill + "fill root holdfast", at: nonVoter, status: 75,
                    prints: "nearly full")
                try cluster.expectCommand("holdfast restart web && holdfast lock l -- true")
                try cluster.expectCommand(
                    "for n in $(seq 100); do holdfast kv delete --bucket cache root$n || exit; done"
                )
                try cluster.retryUntilSuccess("holdfast kv put again value", at: nonVoter)
            }
        }

        @Test("Voters whose disks another program has filled still support failovers and locks")
        func filledByOthers() throws {
            try self.withSmallDisks { cluster in
                for host in cluster.hosts {
                    // Wait for the reserve.
                    try cluster.retryUntilSuccess(
                        "test \(host.name) = h4 -o $(stat -c %b \(host.dataPath)/store.db) -ge 8000"
                    )
                }
                for host in cluster.hosts.prefix(3) {
                    try TestFile.fillDisk(host.dataPath + "/rest")
                }
                try cluster.retryUntilSuccess(
                    "! holdfast kv put k$RANDOM$RANDOM value", at: cluster.hosts[3])
                try cluster.expectCommand(
                    "for n in $(seq 300); do holdfast lock l -- true || exit; done")
                let run = try cluster.waitUntilRunning("web")
                try cluster.expectCommand("holdfast drain \(run.host ?? "")")
                #expect(try cluster.waitUntilRunning("web").host != run.host)
            }
        }
    }
}
