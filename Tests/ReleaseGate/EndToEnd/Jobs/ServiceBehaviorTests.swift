import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// The behavior that programs expect from the supervisors that they were written for.
    @Suite("Service behavior", .timeLimit(.minutes(4)))
    struct ServiceBehaviorTests {
        /// Returns a command that applies jobs, in which `$PWD` is the test's directory.
        private static func apply(_ jobs: String, _ options: String = "") -> String {
            "echo \"{version: 1, defaults: {directory: $PWD}, jobs: {\(jobs)}}\" | "
                + "holdfast apply - \(options)"
        }

        @Test(
            "A job with 'restart: on-host-loss' moves and fails over, but stays down after an exit")
        func hostLoss() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    "echo '{version: 1, jobs: {a: {shell: x, port: 80, restart: never}}}' | "
                        + "holdfast check - 2>&1", prints: "does not fail over")
                try cluster.expectCommand(
                    Self.apply("web: {command: [sleep, '1000'], restart: on-host-loss}"))
                try cluster.expectCommand(
                    "holdfast drill web --yes && holdfast move web h3", prints: "nothing is killed")
                let before = try cluster.waitUntilRunning("web")
                cluster.hosts[2].kill()
                _ = try cluster.waitUntilRunning("web", above: before.token ?? 0)
                try cluster.expectCommand("holdfast signal web KILL")
                try cluster.retryUntilSuccess("holdfast ps web | grep -w failed")
            }
        }
    }
}
