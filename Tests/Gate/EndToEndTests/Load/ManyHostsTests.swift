import Foundation
import HoldfastAPI
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Three hosts vote, and many others only run jobs.
    ///
    /// `HOLDFAST_HOSTS` says how many, by default few.
    @Suite("Many hosts")
    struct ManyHostsTests {
        private static let workers =
            getenv("HOLDFAST_HOSTS").flatMap { Int(String(cString: $0)) } ?? 9
        private static let jobsPerHost = 3

        @Test(
            "Jobs run on hosts without a vote, which list them all when asked, and go on elsewhere when one dies (P10, C6)",
            .timeLimit(.minutes(10)))
        func working() throws {
            let size = 3 + Self.workers
            try Cluster.runFormed(Cluster.Options(size: size, seats: 3)) { cluster in
                let names = (0..<Self.workers * Self.jobsPerHost).map { "job-\($0)" }
                // Only hosts without a vote have these labels.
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
                    for document in try host.api.keys(KeyQuery(KeyRange(limit: 1000))).keys
                    where document.state == .running {
                        keys[document.key] = document.host
                    }
                    return keys
                }
                try Instant.wait(60, until: "all jobs to run") {
                    try running(at: last).count == names.count
                }
                try Instant.wait(20, until: "a voter to have heard the same") {
                    let heard = try running(at: cluster.hosts[0])
                    let listed = try running(at: last)
                    return heard.count == names.count && heard == listed
                }
                // Each host waits a moment for those that come before it.
                let hosts = Set(try running(at: last).values)
                #expect(hosts.count >= Self.workers)

                let places = try running(at: last).filter { others.contains($0.key) }
                let dead = try #require(
                    cluster.hosts[3..<size - 1].first { places.values.contains($0.name) })
                let moving = places.filter { $0.value == dead.name }.keys
                dead.kill()
                let began = Instant.now()
                try Instant.wait(40, until: "the jobs of \(dead.name) to run elsewhere") {
                    let present = try running(at: last)
                    return moving.allSatisfy { present[$0].map { $0 != dead.name } ?? false }
                }
                Figure.tell(
                    "a host without a vote dies → its jobs run elsewhere", Instant.now() - began)
                for (what, host) in [("with", cluster.hosts[0]), ("without", cluster.hosts[4])] {
                    guard let process = host.agent?.processID else { continue }
                    let status = TestFile.read("/proc/\(process)/status")
                    let memory = status.split(separator: "\n").first { $0.hasPrefix("VmRSS") } ?? ""
                    print("figure: an agent \(what) a vote: \(memory)")
                }
            }
        }
    }
}
