import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore
import TestSupport
import Testing

@Suite("The runner supervises a job", .serialized, .enabled(if: Privileges.canChangeUser))
struct RunnerSupervisionTests: GuardSuite {
    /// A shell function that sends its argument from a process that exits at once.
    private static let notify = """
        notify() { python3 -Sc 'import os, socket, sys
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(
            sys.argv[1].encode(), os.environ["NOTIFY_SOCKET"]); os._exit(0)' "$1"; }

        """

    /// Returns a command that listens, prints "on", and exits at the first connection.
    private static func server(_ family: String, _ address: String) -> String {
        """
        exec python3 -Sc 'import socket; s = socket.socket(socket.AF_\(family))
        s.bind(\(address)); s.listen(); print("on", flush=True); s.accept(); exit(9)'
        """
    }

    @Test("Only a reachable listener of the run makes it ready", arguments: containmentClasses)
    func listeners(containment: Containment) throws {
        let network = ["/usr/bin/unshare", "--net", "/bin/sh", "-ec"]
        try self.withRunner(
            containment, through: network + ["ip link set lo up; exec \"$@\"", "sh"]
        ) {
            bench in
            let socket = bench.work + "/s"
            let good: [(String, RunnerPlan.Listener)] = [
                (Self.server("INET", "(\"127.0.0.1\", 8001)"), .port(8001)),
                (Self.server("INET6", "(\"::\", 8002)"), .port(8002)),
                (Self.server("UNIX", "\"s\""), .socket(socket)),
            ]
            for (index, each) in good.enumerated() {
                let name = try bench.launch("good\(index)", each.0) { plan, _ in
                    plan.listener = each.1
                }
                let status = try bench.ready(name)
                #expect(!Processes.isGone(status.processID, within: .milliseconds(50)))
            }
            let bad: [(String, String, (inout RunnerPlan) -> Void)] = [
                ("outside this job", "sleep 60", { $0.listener = .port(8001) }),
                ("outside this job", "sleep 60", { $0.job.ready = .init(probe: .tcp(port: 8002)) }),
                (
                    "such as ::1", Self.server("INET6", "(\"::1\", 8003)"),
                    { $0.listener = .port(8003) }
                ),
                (
                    "permission to write", Self.server("UNIX", "\"t\""),
                    { ($0.listener, $0.proxyUserID) = (.socket(bench.work + "/t"), 1) }
                ),
                // A connection would race with the job's call of listen(2).
                (
                    "only bound",
                    "exec python3 -Sc 'import socket, time; s = socket.socket(socket.AF_UNIX); "
                        + "s.bind(\"u\"); time.sleep(60)'",
                    { $0.listener = .socket(bench.work + "/u") }
                ),
                // The check connects to the stranger, which then exits and leaves a dead file.
                ("does not listen", "sleep 60", { $0.listener = .socket(socket) }),
            ]
            let names = try bad.enumerated().map { index, each in
                try bench.launch("bad\(index)", each.1) { plan, _ in
                    each.2(&plan)
                    plan.readyTimeout = .seconds(2)
                }
            }
            for (name, each) in zip(names, bad) {
                let outcome = try bench.outcome(name)
                #expect(outcome.hasPrefix("notReady") && outcome.contains(each.0), "\(outcome)")
            }
        }
    }

    @Test("A job that replaces its old socket file during a check gets no connection")
    func replacedSocket() throws {
        // The job replaces the file while the runner is held between its lookup and connect(2).
        let delay = "-D -f -o /dev/null -e trace=connect -e inject=connect:delay_enter=1s"
        let prefix = ["/usr/bin/strace"] + delay.split(separator: " ").map(String.init)
        try self.withRunner(through: prefix) { bench in
            let script = """
                exec python3 -Sc 'import os, socket, time
                socket.socket(socket.AF_UNIX).bind("old"); os.rename("old", "s"); time.sleep(0.6)
                s = socket.socket(socket.AF_UNIX); os.unlink("s")
                s.bind("s"); s.listen(); s.accept(); exit(9)'
                """
            let name = try bench.launch("k", script) { plan, _ in
                plan.listener = .socket(bench.work + "/s")
            }
            let status = try bench.ready(name)
            #expect(!Processes.isGone(status.processID, within: .milliseconds(500)))
        }
    }

    @Test("C30: A job cannot report that it was not started")
    func deniedStart() throws {
        try self.withRunner { bench in
            let script = "notify X_CONTAINER_ERROR=no; sleep 0.5; exit 3"
            let name = try bench.launch("k", Self.notify + script) { plan, _ in
                plan.job.ready = ReadinessCheck(waitsForNotification: true)
            }
            #expect(try !bench.outcome(name).hasPrefix("setupFailed"))
        }
    }

    @Test("Only the run's own messages count")
    func notifications() throws {
        try self.withRunner { bench in
            let script = """
                echo "$NOTIFY_SOCKET" > address; echo on; until [ -e go ]; do sleep 0.02; done
                notify "READY=1\nSTATUS=serving\nMAINPID=1"; sleep 60
                """
            let name = try bench.launch("k", Self.notify + script) { plan, _ in
                plan.job.ready = ReadinessCheck(waitsForNotification: true)
            }
            _ = try bench.agent.output(of: name, until: "on")
            let stranger = try bench.launch(
                "stranger",
                Self.notify.replacing("os._exit(0)", with: "__import__(\"time\").sleep(0.5)")
                    + "export NOTIFY_SOCKET=$(cat address); notify WATCHDOG=trigger && touch go")
            #expect(try bench.outcome(stranger) == "natural: exited(code: 0)")
            let status = try bench.ready(name)
            #expect(status.text == "serving" && status.processID != 1)
        }
    }

    @Test("A frozen job is not judged, but a stopped one is", arguments: containmentClasses)
    func freeze(containment: Containment) throws {
        try self.withRunner(containment) { bench in
            let script = "while :; do touch alive; sleep 0.05; done"
            let name = try bench.launch("k", script) { plan, _ in
                let probe = "rm -f alive; until [ -e alive ]; do sleep 0.02; done"
                var health = HealthCheck(probe: .command(["sh", "-c", probe]))
                (health.interval, health.timeout) = (.milliseconds(10), .seconds(1))
                health.retries = 1
                plan.job.health = health
            }
            let main = try bench.ready(name).processID
            try bench.agent.renew(sequence: 2, hard: .milliseconds(200))
            try bench.agent.wait { $0 == .fenced(epoch: 1) }
            usleep(1_200_000)
            try bench.agent.renew(sequence: 3)
            #expect(!Processes.isGone(main, within: .milliseconds(500)))
            kill(main, SIGSTOP)
            #expect(try bench.outcome(name) == "unhealthy: the probe timed out after 1s")
            let exit = try bench.agent.waitForExit(of: name)
            #expect(exit.status == .signaled(15, dumpedCore: false))
        }
    }

    @Test("The guard tells a runner of each thaw, because a busy runner cannot notice a freeze")
    func thawIsSignaled() throws {
        try self.withRunner(.cgroup) { bench in
            let name = try bench.launch("k", "exec sleep 60") { plan, _ in
                plan.job.health = HealthCheck(probe: .command(["true"]))
            }
            let main = try bench.ready(name).processID
            // Only SIGCONT lets this runner report the end of its job.
            kill(try #require(Processes.parent(of: main)), SIGSTOP)
            try bench.agent.renew(sequence: 2, hard: .milliseconds(200))
            try bench.agent.wait { $0 == .fenced(epoch: 1) }
            try bench.agent.renew(sequence: 3)
            kill(main, SIGKILL)
            #expect(try bench.agent.waitForExit(of: name).status == .signaled(9, dumpedCore: false))
        }
    }

    @Test("A daemon is followed, and its death is a failure", arguments: [true, false])
    func daemons(hasPIDFile: Bool) throws {
        try self.withRunner { bench in
            try bench.write("1\n", to: bench.work + "/pid", mode: 0o666)
            let script = "setsid sh -c 'sleep 0.1; echo $$ > pid; echo on; exec sleep 60' &"
            let name = try bench.launch("k", script) { plan, spec in
                plan.job.pidFile = hasPIDFile ? bench.work + "/pid" : nil
                (plan.isDaemon, spec.waitsForOrphans) = (!hasPIDFile, !hasPIDFile)
            }
            _ = try bench.agent.output(of: name, until: "on")
            let text = try String(contentsOfFile: bench.work + "/pid", encoding: .utf8)
            let daemon = try #require(Int32(text.dropLast()))
            try bench.ready(name) { $0.processID == daemon }
            kill(daemon, SIGKILL)
            #expect(
                try bench.outcome(name) == "daemonExited: the main process was killed by signal 9")
        }
    }

    @Test("Reload and stop commands get MAINPID, also after a re-exec of the guard")
    func commands() throws {
        try self.withRunner { bench in
            let script = """
                trap 'echo reloaded; touch handled' HUP; trap 'exit 7' USR1; trap '' INT
                kill -INT 0 $PPID
                cat /proc/$PPID/environ 2>/dev/null || echo hidden; while :; do sleep 0.02; done
                """
            let name = try bench.launch("k", script) { plan, _ in
                plan.job.stopCommand = ["sh", "-c", "kill -USR1 $MAINPID; sleep 0.2; echo stopped"]
            }
            _ = try bench.agent.output(of: name, until: "hidden")
            try bench.ready(name)
            // The shell runs its trap only when its current `sleep` has ended.
            let wait = "for i in $(seq 2000); do [ -e handled ] && break; sleep 0.01; done"
            let reload = ["sh", "-c", "kill -HUP $MAINPID; \(wait); seq 40000; echo why; exit 1"]
            try bench.agent.send(.control(name, request: 1, .command(reload)))
            let output = try bench.agent.output(of: name, until: "reload failed")
            #expect(output.contains("reloaded") && output.utf8.count > 228_894)
            let result = RunControl.Result.failed("the command exited with status 1: why")
            try bench.agent.wait { $0 == .controlled(name, request: 1, result) }
            try bench.harness.reexec()
            let agent = try bench.harness.connect()
            defer { agent.close() }
            try agent.startSession()
            try agent.send(.stop(name, immediately: false))
            let exit = try agent.waitForExit(of: name)
            #expect(exit.cause == .stopped && exit.status == .exited(code: 7))
            _ = try agent.output(of: name, until: "stopped")
        }
    }

    @Test("G10: Hooks and kept jobs die with the guard and its sentinel")
    func guardDeath() throws {
        try self.withRunner(.subreaper) { bench in
            let marker = Processes.uniqueMarker()
            let script = "sleep \(marker) & echo on; wait"
            let kept = try bench.launch("kept", script) { plan, _ in plan.hasReloadCommand = true }
            let hook = try bench.launch("hook", "true") { plan, _ in
                plan.job.preStart = [.init(command: ["sh", "-c", script])]
            }
            for name in [kept, hook] { _ = try bench.agent.output(of: name, until: "on") }
            try bench.harness.killWithSentinel()
            #expect(waitUntil { Processes.matching(marker).isEmpty })
        }
    }
}
