import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Replicas and spare hosts", .timeLimit(.minutes(4)))
    struct ReplicaTests {
        @Test("R10: after a removal leaves one voter, the hints on the replica lead to a recovery")
        func recoverOnReplica() throws {
            try Cluster.runFormed { cluster in
                let second = cluster.hosts[1]
                cluster.hosts[2].kill()
                try cluster.until("holdfast remove h3")
                try cluster.type("holdfast kv put precious gold")
                try cluster.until("holdfast hosts | grep 'h2.*replica'", at: second)
                #expect(try second.api.status().replica == "h2")
                // The replica and its mark must be on disk.
                Instant.pause(1)
                second.killAgent()
                cluster.hosts[0].kill()
                try second.startAgent()

                let recover = "holdfast recover --lost h1"
                try cluster.wait(for: .noQuorum, at: second, naming: recover)
                for command in ["backup file", "leave", "leave --destroy test", "remove h1"] {
                    try cluster.until(
                        "holdfast \(command) 2>&1 | tr '\\n' ' ' | grep \"\(recover)' on h2\"",
                        at: second)
                }
                try cluster.type(
                    recover + " --name test", at: second,
                    says: "replica on h2. It is complete up to")
                try cluster.until("holdfast kv get precious | grep gold", at: second)
            }
        }

        @Test(
            "M13, R12: a spare takes a vote, and a host without data can start again from a backup")
        func spareHost() throws {
            try Cluster.runFormed(Cluster.Options(size: 5, seats: 3)) { cluster in
                let first = cluster.hosts[0]
                try cluster.type("holdfast kv put precious gold && holdfast backup file")
                #expect(try first.api.voters().replaceAfter == 300)
                try cluster.until("holdfast voters --replace-after 1s | grep 'down for 1s'")
                cluster.hosts[1].kill()
                try cluster.until("holdfast events | grep 'h4 replaced h2, which is down'")
                try cluster.until("holdfast voters --replace-after off")
                cluster.hosts[2].kill()
                try cluster.until("holdfast kv put later silver")

                let last = cluster.hosts[4]
                for host in cluster.hosts.prefix(4) { host.kill() }
                let destroy = "holdfast leave --destroy test"
                try cluster.wait(for: .noQuorum, at: last, naming: destroy)
                try cluster.until(
                    "holdfast recover --lost h1,h3,h4 --name test 2>&1 | grep 'no copy of the data'",
                    at: last)
                try cluster.type(destroy, at: last)
                try cluster.type("holdfast init test --from file", at: last)
                try cluster.until("holdfast kv get precious | grep gold", at: last)
            }
        }
    }
}
