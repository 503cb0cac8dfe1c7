import Glibc
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Discovery")
    struct DiscoveryTests {
        @Test(
            "A host joins by a secret made beforehand, and finds the others where a command says",
            .timeLimit(.minutes(3)))
        func exec() throws {
            try Cluster.run(Cluster.Options(size: 2)) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                let peers = cluster.scratch.path + "/peers"
                try TestFile.write("127.0.0.1:1\n\(first.address)\n", to: peers)
                try TestFile.write(
                    cluster.configuration(of: second, more: "discover: {exec: [cat, \(peers)]}"),
                    to: second.file)
                for host in cluster.hosts { try host.start() }
                for host in cluster.hosts { try host.waitUntilAnswering() }
                var random = Chance()
                let invitation = Invitation(using: &random).text
                let file = cluster.scratch.path + "/invitation"
                try TestFile.write(invitation + "\n", to: file)
                let begun = try CommandRun.of(
                    ["init", "test", "--accept", file, "--uses", "1"], socket: first.socket,
                    cluster.scratch)
                #expect(begun.status == 0, "\(begun.output)")
                #expect(try second.api.join(invitation).hosts == ["h1", "h2"])
                try cluster.waitUntilServing()

                // Both have moved, and only the list knows where to.
                let ports = try FreePorts.take(2)
                for (host, port) in zip(cluster.hosts, ports) {
                    host.killAgent()
                    let text = TestFile.read(host.file)
                        .replacing("listen: \(host.address)", with: "listen: 127.0.0.1:\(port)")
                    try TestFile.write(text, to: host.file)
                }
                try TestFile.write("127.0.0.1:\(ports[0])\n", to: peers)
                for host in cluster.hosts { try host.startAgent() }
                try cluster.waitUntilServing(within: 20)
            }
        }
    }
}
