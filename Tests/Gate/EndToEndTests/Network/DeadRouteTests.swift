import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Routes that a machine itself refuses to use: what is sent fails with an error of its own.
    @Suite("Dead routes")
    struct DeadRouteTests {
        typealias All = EndToEndTests.NetworkTests

        private static let program = "/usr/sbin/ip"

        /// As ip-route(8) calls them: EINVAL, EACCES and EHOSTUNREACH.
        enum Route: String, CaseIterable {
            case blackhole, prohibit, unreachable
        }

        @Test(
            "An agent whose routes to all others are dead waits for them, and is as before once they are not",
            .timeLimit(.minutes(3)),
            .enabled(if: access(Self.program, X_OK) == 0, "needs \(Self.program) of iproute2"),
            arguments: Route.allCases)
        func deadRoutes(_ route: Route) throws {
            try Cluster.runFormed(All.options()) { cluster in
                let (host, others) = (cluster.hosts[0], cluster.hosts[1...])
                let agent = try #require(host.agent)
                // What is on its way by then is sent again, and that finds no route: after 3 s TCP
                // gives it up, with the error of the route.
                try cluster.network.isolate([host.name])
                Instant.pause(All.term / 4)
                for other in others { try Self.change("add", route, from: host, to: other) }
                try Instant.wait(All.recoveryLimit, until: "both connections to end") {
                    guard agent.isAlive else { throw Trouble("the agent ended") }
                    return TestFile.read(host.agentLog).count(of: "disconnected") == others.count
                }
                // Those that the others dialled, as well: they are probed for some seconds.
                Instant.pause(All.term * 4)
                try #require(agent.isAlive)
                for other in others { try Self.change("delete", route, from: host, to: other) }
                try cluster.network.heal()
                try All.waitUntilWhole(cluster)
                try #require(agent.isAlive)
            }
        }

        private static func change(
            _ verb: String, _ route: Route, from host: TestHost, to other: TestHost
        ) throws {
            let (here, there) = (try #require(host.namespace), try #require(other.namespace))
            let command = try ChildProcess(
                here.prefix + [Self.program, "route", verb, route.rawValue, there.address],
                output: host.folder + "/routes.log")
            guard command.waitForEnd(20) == .exited(0) else {
                throw Trouble("no route: \(TestFile.read(host.folder + "/routes.log"))")
            }
        }
    }
}

extension String {
    fileprivate func count(of word: String) -> Int {
        self.split(separator: "\n").count { $0.contains(word) }
    }
}
