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

        /// A program that records its signals, and exits half a second after the first INT or TERM.
        private static let server = """
            import signal, sys, time
            end = time.time() + 1000
            def record(text): print(text, file=open(sys.argv[1], "a"))
            def handle(number, _):
                global end
                record(signal.Signals(number).name[3:])
                if number in (2, 15): end = min(end, time.time() + 0.5)
            for number in (1, 2, 10, 15): signal.signal(number, handle)
            record("started")
            while time.time() < end: time.sleep(0.02)
            """

        @Test("Signals reach the program of a shell job, and each process gets one stop signal")
        func signals() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try TestFile.write(Self.server, to: cluster.scratch.path + "/server")
                try cluster.expectCommand(
                    Self.apply(
                        "a: {shell: 'cd . && python3 server a', reload: HUP, stop: {signal: INT}}, "
                            + "b: {shell: 'trap : TERM; python3 server b', stop: {processes: all}}, "
                            + "c: {shell: 'python3 server c | cat', stop: {processes: all, command: [sync]}}"
                    ))
                try cluster.retryUntilSuccess("test $(cat a b c | wc -l) = 3")
                try cluster.expectCommand(
                    "holdfast reload a && holdfast signal a USR1 && sleep 0.3 && holdfast stop a b c"
                )
                try cluster.expectCommand(
                    "echo $(cat a b c).", prints: "started HUP USR1 INT started TERM started TERM.")
            }
        }
    }
}
