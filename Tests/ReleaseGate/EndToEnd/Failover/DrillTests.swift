import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Failover drills and missing prerequisites", .timeLimit(.minutes(5)))
    struct DrillTests {
        private static let drill = "holdfast drill --yes --freeze-time 1s --min-healthy-time 300ms"
        private let port = Int.random(in: 10_000..<11_990)

        @Test("A program that one host lacks is found by status, check, apply and drill", .timed)
        func missingProgram() throws {
            try Cluster.run(.init(hasPorts: true)) { cluster in
                let root = cluster.scratch.path
                try cluster.expectCommand(
                    "umask 022; mkdir app h2-app; cp /bin/sleep app/worker"
                )
                // The jobs of h2 have another directory. Only the agent of h3 has, as in a sandbox.
                cluster.hosts[1].machineSetup = "mount --bind \(root)/h2-app \(root)/app"
                cluster.hosts[1].guardSetup = cluster.hosts[1].machineSetup
                cluster.hosts[2].machineSetup = "mount -t tmpfs tmpfs \(root)/app"
                try cluster.start()
                try TestFile.write(
                    """
                    version: 1
                    jobs:
                      web:
                        command: [\(root)/app/worker, '1000']
                        hosts: {prefer: {host: h1}}
                        restart: {limit: 2 in 1h}
                    """, to: root + "/jobs.yaml")
                let finding =
                    "job 'web' cannot run on h2: command '\(root)/app/worker' does not exist"
                let check = try cluster.expectCommand(
                    "holdfast check --cluster jobs.yaml", status: 1,
                    prints: "jobs.yaml:4:15: \(finding)\nhint: install the program on h2")
                #expect(!check.contains("h3"))
                try cluster.expectCommand("holdfast apply jobs.yaml", prints: "warning: \(finding)")
                _ = try cluster.waitUntilRunning("web", preferring: "h1")
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(
                        "holdfast status > out && grep -F \"\(finding)\" out", at: host)
                }
                let stranger = "setpriv --reuid nobody --regid nogroup --clear-groups holdfast"
                let redacted = try cluster.expectCommand(
                    "\(stranger) status --json; \(stranger) check --cluster - <<< 'version: 1\njobs: {a: {command: [sh]}}'",
                    prints: "cannot run on h2: the program in", "the hosts were not checked")
                #expect(!redacted.contains("worker"))
                try cluster.expectCommand("\(stranger) drill web --yes", status: 77)

                let output = try cluster.expectCommand(
                    "\(Self.drill) web", at: cluster.hosts[2], status: 1,
                    prints: "error: h2 could not run 'web': failed to start",
                    "hint: install the program on h2", "'web' is running on h1")
                #expect(
                    Self.steps(output)
                        == [
                            "kill h1 ok", "freeze h1 ok", "move h2 failed", "move h3 ok",
                            "move h1 ok",
                        ])
                #expect(try cluster.whereis("web", at: cluster.hosts[0]).restarts == 0)

                try cluster.expectCommand("cp -p app/worker h2-app/")
                try cluster.retryUntilSuccess("! holdfast status | grep 'cannot run'", within: 15)
                try cluster.expectCommand("holdfast check --cluster jobs.yaml; holdfast drain h3")
                let second = try cluster.expectCommand("\(Self.drill) web", prints: "drill passed")
                #expect(
                    Self.steps(second).suffix(3) == ["move h2 ok", "move h3 skipped", "move h1 ok"])
                cluster.hosts[1].kill()
                let status = try cluster.shell("holdfast status")
                #expect(!status.output.contains("cannot run") && status.seconds < 5)
            }
        }

        @Test("The freeze is real and bounded, fails no health check, and reveals outside work")
        func freeze() throws {
            try Cluster.runFormed(.init(size: 1, hasPorts: true)) { cluster in
                try cluster.apply(
                    """
                      echo:
                        command: [\(TestPrograms.peer), serve]
                        port: \(self.port)
                        health: {tcp: true, interval: 200ms, timeout: 900ms, retries: 1}
                        restart: {limit: 1 in 1h}
                      beat: {shell: 'while :; do echo beat; echo >> beats; sleep 0.05; done', directory: \(cluster.scratch.path), restart: {delay: 1m}}
                      strict: {command: [sleep, '1000'], on_quorum_loss: kill, restart: {delay: 100ms}}
                      once: {command: [sleep, '1000'], restart: never}
                      nightly: {command: ['true'], schedule: {every: 24h}}
                      idle: {command: [sleep, '1000'], start: on-demand}
                    """)
                for key in ["echo", "beat", "strict", "once"] {
                    _ = try cluster.waitUntilRunning(key)
                }
                try cluster.expectCommand(
                    "holdfast drill echo < /dev/null", status: 64, prints: "will interrupt", "--yes"
                )
                try cluster.expectCommand("\(Self.drill) once", status: 65, prints: "at most once")
                try cluster.expectCommand("\(Self.drill) nightly", status: 65, prints: "run-now")
                try cluster.expectCommand("\(Self.drill) idle", status: 3, prints: "holdfast start")
                try cluster.expectCommand(
                    "\(Self.drill) echo", prints: "would have reached the restart limit",
                    "silent: no CPU time, no output, no answer")
                try cluster.expectCommand(
                    "\(Self.drill) strict --json", prints: "kills the job instead",
                    "\"passed\" : true")

                // A process outside the run writes to the log of the frozen run.
                let whenFrozen = """
                    for i in $(seq 400); do
                        holdfast signal beat CONT 2>&1 | grep -q frozen && break; sleep 0.05
                    done
                    """
                try cluster.expectCommand(
                    """
                    holdfast drill beat -y --freeze-time 2s --min-healthy-time 0s & drill=$!
                    \(whenFrozen)
                    pid=$(holdfast whereis beat | cut -d' ' -f2)
                    for i in $(seq 20); do echo outside >> /proc/$pid/fd/1; sleep 0.1; done
                    wait $drill
                    """, status: 1, prints: "adds a restart delay",
                    "outside the run wrote to its log")

                // The guard thaws the job after the drill and the agent have died, and after a re-exec.
                try cluster.expectCommand(
                    """
                    holdfast drill beat -y --freeze-time 2s --min-healthy-time 0s & drill=$!
                    \(whenFrozen)
                    kill -9 $drill
                    """)
                let (host, beats) = (cluster.hosts[0], cluster.scratch.path + "/beats")
                let (token, size) = (
                    try cluster.waitUntilRunning("beat").token, TestFile.size(beats)
                )
                host.guardProcess?.signal(SIGHUP)
                try host.restartAgent()
                #expect(TestFile.size(beats) == size)
                try MonotonicClock.wait(15, until: "the job to thaw") {
                    TestFile.size(beats) > size
                }
                #expect(try cluster.waitUntilRunning("beat").token == token)

                try cluster.expectCommand(
                    """
                    holdfast drill beat -y --freeze-time 30s --min-healthy-time 0s & drill=$!
                    \(whenFrozen)
                    kill -TERM $drill; wait $drill; echo status $?; holdfast signal beat CONT
                    """, prints: "drill canceled: 'beat' is running on h1", "status 143")
            }
        }

        /// Returns the first three columns of the table that a drill has printed.
        private static func steps(_ output: String) -> [String] {
            output.split(separator: "\n").map { $0.split(separator: " ").prefix(3) }
                .filter { ["kill", "freeze", "move", "restart"].contains($0.first) }
                .map { $0.joined(separator: " ") }
        }
    }
}
