import Foundation
import Glibc
import HoldfastAPI
import Testing

extension EndToEndTests {
    /// Hosts of two releases in one cluster, the older of which `Tests/earlier` builds.
    @Suite("Upgrades", .enabled(if: Programs.earlier != nil))
    struct UpgradeTests {
        @Test(
            "A cluster without keys is upgraded host by host: no job notices, and at the end nobody else gets in",
            .timeLimit(.minutes(4)))
        func keys() throws {
            let folder = try #require(Programs.earlier)
            try Cluster.run { cluster in
                for host in cluster.hosts {
                    let text = cluster.configuration(of: host, more: "insecure: true")
                    try TestFile.write(text, to: host.file)
                    host.programs = (folder + "/holdfastd", folder + "/holdfast-guard")
                }
                let first = try cluster.startApart()
                for host in cluster.hosts.dropFirst() {
                    _ = try host.api.join(at: first.address)
                }
                try cluster.waitUntilServing()
                var (command, log) = cluster.witness("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                try log.wait(for: run.token)

                // In no order in particular, each beside others of both releases.
                for (index, host) in [2, 0, 1].map({ cluster.hosts[$0] }).enumerated() {
                    host.killAgent()
                    host.programs.agent = Programs.agent
                    try host.startAgent()
                    try cluster.waitUntilServing()
                    let new = "holdfast queue add new -- true"
                    if index < 2 {
                        try cluster.type(new, at: host, status: 75, says: "is older")
                    } else {
                        try cluster.until(new, at: host)
                    }
                    for (number, other) in cluster.hosts.enumerated() {
                        let put = try CommandRun.of(
                            ["kv", "put", "k\(index).\(number)", "x"], socket: other.socket,
                            cluster.scratch)
                        #expect(put.status == 0, "\(put.output)")
                    }
                }
                // Each tells the others its key, once all can read that.
                for host in cluster.hosts {
                    try Instant.wait(20, until: "all to know the key of \(host.name)") {
                        try !host.api.status().warnings.contains {
                            $0.contains("don't know the key")
                        }
                    }
                }
                for host in cluster.hosts {
                    host.killAgent()
                    try TestFile.write(cluster.configuration(of: host), to: host.file)
                    try host.startAgent()
                    try cluster.waitUntilServing()
                }
                let after = try cluster.waitUntilRunning("web")
                #expect(after.pid == run.pid && after.token == run.token)
                log.look()
                try #require(log.violations == [])
                #expect(log.runs.count == 1)
            }
        }
    }
}
