import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Audit trail of a cluster", .enabled(if: Privileges.canChangeUser))
    struct AuditTests {
        @Test(
            "Every voter records the user and key of each change, task and backup",
            .timeLimit(.minutes(3)))
        func everyVoterRecordsChanges() throws {
            try Cluster.run(Cluster.Options(size: 3)) { cluster in
                let first = cluster.hosts[0]
                try TestFile.write(
                    cluster.configuration(of: first, appending: "audit: {values: true}"),
                    to: first.configurationPath)
                try cluster.start()
                try cluster.waitUntilAllVotersRespond()
                try cluster.expectCommand("holdfast kv put unaudited v", at: cluster.hosts[1])
                try cluster.apply(
                    "  web: {command: [sleep, '1000']}\n  db: {command: [sleep, '1000']}\n")
                try cluster.expectCommand(
                    """
                    set -e
                    curl -sf --unix-socket \(first.socket) -X POST \\
                        --request-target http://x/v1/keys/web/stop http://x/
                    holdfast delete web db
                    holdfast queue add q --create --key invoice-7 -- true SECRET
                    holdfast kv put k SECRET
                    holdfast invite
                    holdfast backup backup.bin
                    """)
                let expected = [
                    "web apply (create)", "db apply (create)", "web stop", "web delete",
                    "db delete",
                    "q create queue", "q queue add invoice-7", "kv put default/k",
                    "invite --uses 1 --for 1h",
                ].map { "\($0) by root (uid 0): done" }
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(
                        "holdfast events --audit | grep -F 'backup by root (uid 0): started'",
                        at: host)
                    let trail = try cluster.expectCommand("holdfast events --audit", at: host)
                    #expect(expected.allSatisfy(trail.contains), "\(trail)")
                    #expect(!["SECRET", "hf1-", "unaudited"].contains(where: trail.contains))
                }
                let visible = try cluster.expectCommand(
                    "setpriv --reuid 65534 --regid 65534 --clear-groups curl -s --unix-socket "
                        + "\(first.socket) http://x/v1/events 'http://x/v1/events?since=0'",
                    prints: "stop by root")
                #expect(!visible.contains("queue add invoice-7"))
            }
        }
    }
}
