import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRunCore
import TestSupport
import Testing

/// Tests of a real guard with the real `holdfast-run`, and with hostile programs in its place (G19,
/// G20).
@Suite(
    "The guard and its runners", .serialized,
    .enabled(if: Privileges.canChangeUser, "switches users"))
struct RunnerChannelTests: GuardSuite {
    private static let nobody: UInt32 = 65534

    private static func spec(
        _ key: String, _ script: String, _ change: (inout RunPlan) -> Void
    ) -> LaunchSpec {
        var spec = LaunchSpecs.shell(key, script, grace: .seconds(15), user: Self.nobody)
        var plan = RunPlan()
        change(&plan)
        spec.plan = RunnerPlan(plan).bytes
        return spec
    }

    private static func readyStatus(of name: RunID, _ agent: FakeAgent) throws -> RunStatus {
        try agent.find { report in
            if case .status(name, let status) = report, status.isReady { status } else { nil }
        }
    }

    /// Runs `body` with a copy of the guard, whose `holdfast-run` is a Python script or is missing.
    ///
    /// The script's variable `guard` is its connection.
    private static func withRunner(
        _ script: String?, _ body: (GuardHarness, FakeAgent, _ runner: String) throws -> Void
    ) throws {
        let directory = try GuardHarness.makeDirectory()
        let (program, runner) = (directory + "/holdfast-guard", directory + "/holdfast-run")
        try GuardHarness.install(GuardHarness.executable, at: program)
        if let script {
            let text = """
                #!/usr/bin/python3 -u
                import os, socket, struct, threading, time
                guard = socket.socket(fileno=4)
                \(script)
                """
            try Data(text.utf8).write(to: URL(filePath: runner + ".text"))
            try GuardHarness.install(runner + ".text", at: runner)
        }
        let harness = try GuardHarness(
            ["--users", "any"], directory: directory, executable: program)
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        try agent.startSession()
        try body(harness, agent, runner)
        #expect(!harness.log.contains("invariant violated"))
    }

    @Test(
        "G19: Status, actions and the first failure survive a re-exec and a new agent",
        arguments: containmentClasses)
    func survivesReexec(_ containment: Containment) throws {
        try self.withGuard(containment, ["--users", "any"]) { harness, first in
            try first.startSession()
            let sick = harness.directory + "/sick"
            let spec = Self.spec(
                "a",
                "trap 'echo hup' HUP; trap 'exit 7' TERM; echo on $$; while :; do sleep 0.02; done"
            ) { plan in
                plan.health = HealthCheck(probe: .command(["/bin/sh", "-c", "[ ! -e \(sick) ]"]))
                plan.health?.interval = .milliseconds(50)
                plan.health?.retries = 1
            }
            try first.send(.launch(spec))
            let job = try Self.readyStatus(of: spec.name, first).processID
            _ = try first.output(of: spec.name, until: "on \(job)\n")
            try harness.reexec()

            let agent = try harness.connect()
            defer { agent.close() }
            #expect(try agent.hello().runs == [LiveRun(name: spec.name, processID: job)])
            #expect(try agent.control(spec.name, .signal(SIGHUP)) == .done)
            _ = try agent.output(of: spec.name, until: "hup")
            #expect(try agent.control(spec.name, .command(["/bin/true"])) == .done)
            agent.close()
            #expect(mkdir(sick, 0o755) == 0)
            #expect(Processes.isGone(job))
            try harness.reexec()

            let last = try harness.connect()
            defer { last.close() }
            let exit = try last.waitForExit(of: spec.name)
            #expect(exit.cause == .unhealthy && exit.status == .exited(code: 7))
        }
    }

    @Test("G19: A stop at any moment of the start reaches the job, and no descriptor is left")
    func stopDuringStart() throws {
        try self.withGuard(nil, ["--users", "any"]) { harness, agent in
            try agent.startSession()
            let before = Processes.descriptors(of: harness.processID).count
            for round in 0..<40 {
                let spec = Self.spec("a\(round)", "exec sleep 100") { plan in
                    if round % 2 == 0 { plan.ready = ReadinessCheck(after: .seconds(50)) }
                }
                try agent.send(.launch(spec))
                usleep(UInt32(round * round) * 10)
                try agent.send(.stop(spec.name, immediately: false))
                let exit = try agent.waitForExit(of: spec.name)
                #expect(exit.cause == .stopped && !exit.details.wasKilledAfterGrace)
                try agent.send(.acknowledge(spec.name))
            }
            #expect(waitUntil { Processes.descriptors(of: harness.processID).count == before })
        }
    }

    @Test("G19: A job with a plan gets its umask and nice, but no nice that its user cannot set")
    func attributes() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.startSession()
            var spec = Self.spec("a", "echo $(umask) $(nice) >/dev/stderr; exec sleep 100") { _ in }
            spec.attributes = [
                ProcessAttribute.umask.number: 0o27, ProcessAttribute.nice.number: 5,
            ]
            try agent.send(.launch(spec))
            #expect(try agent.output(of: spec.name, until: "\n") == "0027 5\n")
            let status = try Self.readyStatus(of: spec.name, agent)
            #expect(try status.processID == agent.processID(of: spec.name))
            (spec.name.key, spec.attributes) = ("b", [ProcessAttribute.nice.number: -1])
            try agent.send(.launch(spec))
            try agent.wait {
                $0 == .launchFailed(spec.name, step: .attribute(2), errorNumber: EACCES)
            }
        }
    }

    @Test("G19: No stop command runs at the soft deadline")
    func noStopCommandWhenFenced() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            var spec = Self.spec(
                "a", "trap 'echo signaled; exit' TERM; echo on; while :; do sleep 0.02; done"
            ) { $0.stopCommand = ["/bin/echo", "command"] }
            spec.onDeadline = .stop
            _ = try Self.launchWithShortLease(spec, by: agent, hard: .seconds(50))
            let now = Clocks.read()
            let deadlines = GuardDeadlines(soft: now, hard: now.advanced(by: .seconds(30)))
            try agent.send(.renew(epoch: 1, sequence: 3, deadlines))
            #expect(try agent.waitForExit(of: spec.name).cause == .fenced)
            #expect(try agent.output(of: spec.name, until: "\n") == "signaled\n")
        }
    }

    @Test("G19: A runner that is missing, or that other users can modify, fails the launch")
    func untrustedProgram() throws {
        try Self.withRunner(nil) { _, agent, runner in
            func expectFailure(_ key: String, _ step: LaunchStep, _ errorNumber: Int32) throws {
                let spec = Self.spec(key, "") { _ in }
                try agent.send(.launch(spec))
                try agent.wait {
                    $0 == .launchFailed(spec.name, step: step, errorNumber: errorNumber)
                }
            }
            try expectFailure("a", .runner, ENOENT)
            try GuardHarness.install("/bin/true", at: runner)
            #expect(chmod(runner, 0o757) == 0)
            try expectFailure("b", .runnerOwner, EPERM)
            #expect(chmod(runner, 0o755) == 0 && chown(runner, Self.nobody, 0) == 0)
            try expectFailure("c", .runnerOwner, EPERM)
        }
    }

    @Test("G19: The runner has all of the guard's capabilities, and none of the job's variables")
    func privileges() throws {
        let script =
            "print(open('/proc/self/status').read(), open('/proc/self/environ').read(), '.')"
        try Self.withRunner(script) { harness, agent, _ in
            let spec = Self.spec("a", "") { _ in }
            try agent.send(.launch(spec))
            let output = try agent.output(of: spec.name, until: " .\n")
            let status = try String(
                contentsOfFile: "/proc/\(harness.processID)/status", encoding: .utf8)
            let permitted = try #require(status.firstMatch(of: /CapPrm:\t(\w+)/)).1
            #expect(
                output.contains("CapEff:\t\(permitted)")
                    && !status.contains("CapEff:\t\(permitted)"))
            #expect(output.contains("HOLDFAST_GUARD_RUN=") && !output.contains("PATH="))
        }
    }

    @Test("G19: A runner that floods the guard is throttled, and cannot direct signals elsewhere")
    func flood() throws {
        let script = """
            for count in range(10**7):
                guard.send(b'junk')
                guard.send(struct.pack('<BiBB', 1, os.getppid() if count % 2 else 1, 1, 0))
            """
        try Self.withRunner(script) { harness, agent, _ in
            var spec = Self.spec("a", "") { _ in }
            spec.stopGrace = .milliseconds(200)
            let start = Clocks.read()
            try agent.send(.launch(spec))
            var count: Int { agent.count { if case .status = $0 { true } else { false } } }
            try #require(waitUntil { count > 16 })
            let seen = count
            #expect(seen <= 8 + Int(16 * (Clocks.read().holderElapsed(since: start) / .seconds(1))))
            try agent.send(.control(spec.name, request: 1, .signal(SIGKILL)))
            try agent.send(.stop(spec.name, immediately: false))
            #expect(try agent.waitForExit(of: spec.name).details.wasKilledAfterGrace)
            try agent.wait { $0 == .controlled(spec.name, request: 1, .refused(.notRunning)) }
            #expect(harness.isRunning)
        }
    }

    @Test("G12: A descriptor from a runner does not block the guard")
    func blockingDescriptor() throws {
        let script = """
            silent, (locked, writer) = socket.socketpair(), os.pipe()
            threading.Thread(target=os.splice, args=(silent[0].fileno(), writer, 1), daemon=True).start()
            time.sleep(0.3)
            os.kill(os.getppid(), \(SIGSTOP)); time.sleep(0.1)
            socket.send_fds(guard, [b'?'], [locked]); os.close(locked)
            os.kill(os.getppid(), \(SIGCONT)); time.sleep(0.3)
            print('sent'); time.sleep(60)
            """
        try Self.withRunner(script) { _, agent, _ in
            let spec = Self.spec("a", "") { _ in }
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "sent")
            try agent.send(.stop(spec.name, immediately: false))
            #expect(try agent.waitForExit(of: spec.name).cause == .stopped)
        }
    }
}
