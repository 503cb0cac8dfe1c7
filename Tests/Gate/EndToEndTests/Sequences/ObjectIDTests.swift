import Foundation
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// The example that makes ids of a host number and a counter.
    @Suite("The object ids example")
    struct ObjectIDTests {
        typealias All = EndToEndTests.NetworkTests

        private static let folder = Programs.examples + "/object-ids"

        private static func start(_ words: [String], at host: TestHost) throws -> ChildProcess {
            let programs = Programs.command.split(separator: "/").dropLast().joined(separator: "/")
            return try ChildProcess(
                words, output: host.folder + "/output",
                environment: [
                    "HOLDFAST_SOCKET=\(host.socket)", "HOME=\(host.folder)",
                    "PATH=/\(programs):/usr/bin:/bin",
                ])
        }

        private static func makeObjects(_ count: Int, at host: TestHost) throws {
            for _ in 0..<count {
                let made = try Self.start(
                    [Self.folder + "/new", host.folder + "/objects"], at: host)
                let end = made.waitForEnd(20)
                guard end == .exited(0) else {
                    throw Trouble("'new' \(String(describing: end))")
                }
            }
        }

        private static func ids(at host: TestHost) throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: host.folder + "/objects")
                .filter { !$0.hasPrefix(".") }
        }

        @Test(
            "Objects that parted hosts made have ids of their own once the hosts have met",
            .timeLimit(.minutes(5)))
        func ids() throws {
            try Cluster.runFormed(All.options()) { cluster in
                try cluster.network.isolate(cluster.hosts.map(\.name))
                for host in cluster.hosts {
                    try FileManager.default.createDirectory(
                        atPath: host.folder + "/objects", withIntermediateDirectories: false)
                    try Self.makeObjects(3, at: host)
                }
                let parted = try cluster.hosts.flatMap(Self.ids)
                #expect(parted.count == 9 && Set(parted).count == 3, "\(parted)")
                try cluster.network.heal()
                let watches = try cluster.hosts.map { host in
                    try Self.start(
                        [
                            Programs.command, "seq", "watch", "writers", "--",
                            Self.folder + "/renumber", host.folder + "/objects",
                        ], at: host)
                }
                defer { for watch in watches { watch.kill() } }
                try Self.makeObjects(1, at: cluster.hosts[2])
                try Instant.wait(30, until: "each id to be there once") {
                    let ids = try cluster.hosts.flatMap(Self.ids)
                    return ids.count == 10 && Set(ids).count == 10
                }
                for host in cluster.hosts { try Self.makeObjects(1, at: host) }
                let ids = try cluster.hosts.flatMap(Self.ids)
                #expect(ids.count == 13 && Set(ids).count == 13, "\(ids)")
                let numbers = try cluster.hosts.map { host in
                    Set(try Self.ids(at: host).map { $0.split(separator: ".")[0] }).count
                }
                #expect(numbers == [1, 1, 1])
            }
        }
    }
}
