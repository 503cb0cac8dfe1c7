import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests a cluster of three voters and many non-voters that only run jobs.
    ///
    /// `HOLDFAST_HOSTS` sets the number of non-voters. The default is 9.
    @Suite("Many hosts")
    struct ManyHostsTests {
        private static let nonVoterCount =
            getenv("HOLDFAST_HOSTS").flatMap { Int(String(cString: $0)) } ?? 9
        private static let jobsPerHost = 3

        @Test(
            "The everyday commands work on one non-voter for a job on another, until that one dies",
            .timeLimit(.minutes(4)))
        func commandsBetweenNonVoters() throws {
            try Cluster.runFormed(Cluster.Options(size: 5, voterCount: 3)) { cluster in
                let script = "trap \"echo reloaded\" HUP; echo hello; while sleep 0.1; do :; done"
                try cluster.apply(
                    "  talk: {shell: '\(script)', reload: HUP, hosts: {require: {host: h4}}}")
                _ = try cluster.waitUntilRunning("talk")
                // Idle non-voters exchange no messages.
                MonotonicClock.sleep(cluster.leaseSeconds + 2)
                let local = cluster.hosts[4]
                let problems = "grep -E 'missing|not respond|unreachable|not checked|never'"
                for command in ["status", "hosts", "ps", "show talk"] {
                    try cluster.expectCommand(
                        "holdfast \(command) > out 2>&1 && ! \(problems) out", at: local)
                }
                for (command, text) in [
                    ("logs talk", "hello"), ("whereis talk", "h4"), ("reload talk", "h4"),
                    ("signal talk HUP", "h4"), ("restart talk", "h4"),
                    ("run once --attach --require host=h4 -- echo attached", "attached"),
                ] {
                    MonotonicClock.sleep(command.hasPrefix("reload") ? cluster.leaseSeconds : 0)
                    try cluster.expectCommand("holdfast \(command)", at: local, prints: text)
                }
                cluster.hosts[3].kill()
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'missing.* h4' && holdfast hosts | grep '^h4 .*ago.*down'",
                    at: local, within: 30)
            }
        }

        @Test(
            "Non-voters run jobs, list all jobs, and take over those of a dead host (P10, C6)",
            .timeLimit(.minutes(10)))
        func nonVotersRunJobs() throws {
            let size = 3 + Self.nonVoterCount
            try Cluster.runFormed(Cluster.Options(size: size, voterCount: 3)) { cluster in
                let names = (0..<Self.nonVoterCount * Self.jobsPerHost).map { "job-\($0)" }
                // Only non-voters have these zone labels.
                let zones = (4...size).map { "z\($0)" }
                for (index, name) in names.enumerated() where index < zones.count {
                    let zone = "hosts: {require: {zone: \(zones[index])}}"
                    try cluster.apply("  \(name): {command: [sleep, '1000'], \(zone)}\n")
                }
                let others = names.dropFirst(zones.count)
                try cluster.apply(
                    others.map { "  \($0): {command: [sleep, '1000']}\n" }.joined())
                let last = try #require(cluster.hosts.last)
                func running(at host: TestHost) throws -> [String: String] {
                    var keys: [String: String] = [:]
                    for document in try host.api.send(EndpointRequest(.listKeys).with(.limit, 1000))
                        .keys
                    where document.state == .running {
                        keys[document.key] = document.host
                    }
                    return keys
                }
                try MonotonicClock.wait(60, until: "all jobs to run") {
                    try running(at: last).count == names.count
                }
                try MonotonicClock.wait(20, until: "a voter to list the same jobs") {
                    let onVoter = try running(at: cluster.hosts[0])
                    let onNonVoter = try running(at: last)
                    return onVoter.count == names.count && onVoter == onNonVoter
                }
                // The jobs spread out, because each host briefly defers to the hosts that rank
                // higher for a job.
                let hosts = Set(try running(at: last).values)
                #expect(hosts.count >= Self.nonVoterCount)

                let placements = try running(at: last).filter { others.contains($0.key) }
                let dead = try #require(
                    cluster.hosts[3..<size - 1].first { placements.values.contains($0.name) })
                let moving = placements.filter { $0.value == dead.name }.keys
                dead.kill()
                let start = MonotonicClock.now()
                try MonotonicClock.wait(40, until: "the jobs of \(dead.name) to run elsewhere") {
                    let current = try running(at: last)
                    return moving.allSatisfy { current[$0].map { $0 != dead.name } ?? false }
                }
                TimingReport.record(
                    "a host without a vote dies → its jobs run elsewhere",
                    MonotonicClock.now() - start)
                for (qualifier, host) in [
                    ("with", cluster.hosts[0]), ("without", cluster.hosts[4]),
                ] {
                    guard let process = host.agent?.processID else { continue }
                    let status = TestFile.read("/proc/\(process)/status")
                    let memory = status.split(separator: "\n").first { $0.hasPrefix("VmRSS") } ?? ""
                    print("figure: an agent \(qualifier) a vote: \(memory)")
                }
            }
        }
    }
}
