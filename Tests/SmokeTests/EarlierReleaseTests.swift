import Foundation
import Testing

@testable import ClusterHarness

/// Starts from the files that `Tests/Scripts/record-release` has saved.
@Suite("Earlier releases", .timeLimit(.minutes(5)))
struct EarlierReleaseTests {
    private static let directory = TestPrograms.repository + "/Tests/Golden/releases"
    private static let unsupported = "1.0.0-rc1"
    private static let options = Cluster.Options(size: 2, leaseSeconds: 10)
    private static let agent = "holdfastd --config h1/holdfast.yaml"

    private static func unpack(_ release: String, in cluster: Cluster) throws {
        try cluster.expectCommand(
            """
            set -e; cp \(Self.directory)/\(release)/backup .; mkdir h1/data
            tar -xmf \(Self.directory)/\(release)/data.tar.gz -C h1/data --no-same-owner
            chown -R --reference h1 h1/data
            """)
    }

    @Test("The data directory and the backup of each release since rc2 keep all of their state")
    func supportedReleases() throws {
        let releases = try FileManager.default.contentsOfDirectory(atPath: Self.directory)
        try #require(releases.contains("1.0.0-rc2"))
        for release in releases where release != Self.unsupported {
            try Cluster.run(Self.options) { cluster in
                try Self.unpack(release, in: cluster)
                try cluster.expectCommand(Self.agent + " --adopt-data")
                for host in cluster.hosts {
                    try host.start()
                    try host.waitUntilResponding()
                }
                try cluster.expectCommand(
                    "holdfast init test --from backup && holdfast recover --name test",
                    at: cluster.hosts[1])
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(
                        "holdfast whereis web@1 && holdfast whereis web@2", at: host)
                    try cluster.expectCommand(
                        """
                        set -ex; test $(holdfast kv get region) = eu
                        holdfast ps | grep 'migrate *finished'
                        holdfast history report | grep h1
                        holdfast queue list mail | grep welcome
                        holdfast seq list | grep invoices
                        holdfast lock deploy -- true
                        holdfast undo web@ --min-healthy-time 0s
                        holdfast get web@2 | grep 1001
                        """, at: host)
                }
                try cluster.expectCommand("test $(holdfast seq next objects) -gt 1")
            }
        }
    }

    /// Restores a backup and runs `script` beside the files of its release, while the cluster is on hold.
    private static func restore(_ backup: String, of release: String, _ script: String) throws {
        try Cluster.run(.init(size: 1, leaseSeconds: 10)) { cluster in
            try cluster.hosts[0].start()
            try cluster.hosts[0].waitUntilResponding()
            try cluster.expectCommand(
                "cp \(Self.directory)/\(release)/* . && holdfast init test --from \(backup)")
            try cluster.retryUntilSuccess("holdfast ps | grep '^held .*held because'")
            try cluster.expectCommand("set -ex; " + script)
        }
    }

    @Test("C42: Each kind of job that rc4 has stored equals its file, and what 'get' prints")
    func kindsOfRC4() throws {
        try Self.restore(
            "kinds.backup", of: "1.0.0-rc4",
            """
            holdfast recover --name test
            holdfast diff kinds.yaml --set kinds
            holdfast get --show-env | holdfast diff - --set kinds
            holdfast queue list mail | grep welcome
            holdfast undo web --min-healthy-time 0s
            holdfast get web | grep 601
            sed 's/restart: never/&, nice: 1/' kinds.yaml | holdfast apply - --set kinds --no-wait
            for _ in $(seq 100); do holdfast get held | grep nice && break || sleep 0.2; done
            holdfast get held | grep nice
            holdfast ps | grep '^held .*held because'
            """)
    }

    @Test(
        "C35, C46: What rc4 has run is neither repeated by a retry, nor begun again on empty state")
    func stateOfRC4() throws {
        try Cluster.run(.init(size: 1, leaseSeconds: 10)) { cluster in
            try cluster.hosts[0].start()
            try cluster.hosts[0].waitUntilResponding()
            try cluster.expectCommand(
                "cp \(Self.directory)/1.0.0-rc4/state.* . && holdfast init test --from state.backup"
            )
            try cluster.retryUntilSuccess("holdfast recover --name test")
            try cluster.retryUntilSuccess(
                "holdfast logs service | grep 'holdfast-test-service is gone'")
            let said = try cluster.expectCommand(
                "holdfast check --cluster state.yaml", status: 1,
                prints: "holdfast-test-service is gone",
                "holdfast-test-tick is gone")
            #expect(!said.contains("unused"))
            try cluster.expectCommand(
                "holdfast get migrate | sed /command/s/1/2/ | holdfast apply - --yes",
                prints: "not run again")
        }
    }

    @Test(
        "C42: What 'get' prints for the jobs of rc3 is accepted, although 'check' finds errors in it"
    )
    func hazardsOfRC3() throws {
        try Self.restore(
            "upgrade.backup", of: "1.0.0-rc3",
            """
            holdfast get --show-env bashism daemon hook ledger literal remote secret shared@ unclear >stored.yaml
            holdfast check stored.yaml && exit 1
            holdfast diff stored.yaml --set hazards
            sed 's/ops/admins/' stored.yaml | holdfast apply - --set hazards 2>&1 | grep "cannot accept job 'literal'"
            """)
    }

    @Test("The data of rc1 is refused with advice, and stays as it is")
    func unsupportedRelease() throws {
        try Cluster.run(Self.options) { cluster in
            try Self.unpack(Self.unsupported, in: cluster)
            try cluster.expectCommand("cksum h1/data/store.db* > sums")
            for command in [
                Self.agent + " --adopt-data", "holdfast init test --from backup --dry-run",
            ] {
                try cluster.expectCommand(command, status: 65, prints: "from before 1.0.0-rc2")
            }
            let host = cluster.hosts[0]
            try host.startAgent()
            #expect(host.agent?.waitForExit(60) == .exited(65))
            #expect(TestFile.read(host.agentLog).contains("from before 1.0.0-rc2"))
            try cluster.expectCommand(
                "cksum h1/data/store.db* | diff - sums && \(Self.agent) --reset-data")
        }
    }
}
