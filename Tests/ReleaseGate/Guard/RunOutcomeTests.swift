import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of the signals, causes and measurements of runs without a plan (G20, G21).
@Suite("Signals, causes and resource use of runs", .serialized)
struct RunOutcomeTests: GuardSuite {
    @Test(
        "G20: A signal reaches the main process, but not while it is frozen",
        arguments: containmentClasses)
    func signal(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            let spec = LaunchSpecs.shell("a", "trap 'echo usr1' USR1; " + Self.tickerScript)
            _ = try Self.launchWithShortLease(spec, by: agent, hard: .milliseconds(100))
            try agent.wait { $0 == .fenced(epoch: 1) }
            #expect(try agent.control(spec.name, .signal(SIGCONT)) == .refused(.frozen))
            try agent.renew(sequence: 3)
            #expect(try agent.control(spec.name, .signal(SIGUSR1)) == .done)
            _ = try agent.output(of: spec.name, until: "usr1")
            try agent.send(.stop(spec.name, immediately: false))
            let exit = try agent.waitForExit(of: spec.name)
            #expect(exit.cause == .stopped && exit.details.wasKilledAfterGrace)
        }
    }

    @Test(
        "G6: A job whose processes are all stopped still handles its stop signal",
        arguments: containmentClasses)
    func stoppedProcessesContinue(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell(
                "a", "sleep 100 & trap 'kill $!; wait; exit 3' TERM; kill -STOP 0; wait",
                grace: .seconds(15))
            try agent.send(.launch(spec))
            let processID = try agent.processID(of: spec.name)
            try #require(waitUntil { Processes.state(processID) == "T" })
            try agent.send(.stop(spec.name, immediately: false))
            let exit = try agent.waitForExit(of: spec.name)
            #expect(exit.status == .exited(code: 3) && !exit.details.wasKilledAfterGrace)
        }
    }

    @Test(
        "G21: An exit has the CPU time and the peak memory of the run",
        arguments: containmentClasses)
    func usage(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let work = "import time\nb = b'x' * 90000000\nwhile time.process_time() < 0.2: pass"
            let spec = LaunchSpecs.shell("a", "python3 -c \"\(work)\"; exit 0")
            try agent.send(.launch(spec))
            let details = try agent.waitForExit(of: spec.name).details
            #expect((190..<5000).contains(details.cpuMilliseconds ?? 0))
            #expect((90_000_000..<200_000_000).contains(details.peakMemoryBytes ?? 0))
            // The class `group` adopts no orphans.
            guard containment != .group else { return }
            // The shell dies of the stop signal, and does not wait for the large process.
            let stopped = LaunchSpecs.shell(
                "b", "python3 -uc \"\(work)\nprint('on'); time.sleep(100)\"; exit 0")
            try agent.send(.launch(stopped))
            _ = try agent.output(of: stopped.name, until: "on")
            try agent.send(.stop(stopped.name, immediately: false))
            let orphaned = try agent.waitForExit(of: stopped.name).details
            #expect(
                orphaned.cpuMilliseconds ?? 0 >= 190 && orphaned.peakMemoryBytes ?? 0 > 90_000_000)
        }
    }

    @Test("G21: A service that puts itself into the background has failed")
    func daemon() throws {
        try self.withGuard { _, agent in
            try agent.startSession()
            for (key, script, cause) in [
                ("a", "sleep 100 & exit 0", RunExit.Cause.daemonExited),
                ("b", "true | cat", .natural),
            ] {
                var spec = LaunchSpecs.shell(key, script)
                spec.mustStayInForeground = true
                try agent.send(.launch(spec))
                #expect(try agent.waitForExit(of: spec.name).cause == cause)
            }
        }
    }

    @Test(
        "Only the job's user can open its standard streams by name",
        .enabled(if: Privileges.canChangeUser, "only root may launch as other users"))
    func standardStreams() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.startSession()
            var spec = LaunchSpecs.shell(
                "a", "cat /dev/stdin >/dev/stdout; stat -Lc '%a %u.' /dev/stderr >/dev/stderr",
                user: 65534)
            spec.environment.append("INPUT=text")
            spec.stdinEntryIndex = 1
            try agent.send(.launch(spec))
            #expect(try agent.output(of: spec.name, until: ".\n") == "text\n600 65534.\n")
        }
    }

    @Test(
        "G3, G6: A run with nested cgroups is frozen, measured, killed and removed as a whole",
        .enabled(if: GuardHarness.canWriteCgroups, "needs cgroups"))
    func nestedCgroups() throws {
        try self.withGuard(.cgroup) { _, agent in
            _ = try agent.hello()
            let runs = try #require(agent.connection.runsDirectory)
            let spec = LaunchSpecs.shell(
                "a",
                """
                cd \(runs)/$(sed -n 's|^0::.*/||p' /proc/self/cgroup) && mkdir -p a/b c
                setsid sh -c "echo 0 >a/b/cgroup.procs; \(Self.tickerScript)" &
                echo 0 >c/cgroup.procs; wait
                """)
            _ = try Self.launchWithShortLease(spec, by: agent, hard: .milliseconds(100))
            try agent.wait { $0 == .fenced(epoch: 1) }
            _ = Self.drainOutput(agent, spec.name)
            usleep(100_000)
            #expect(Self.drainOutput(agent, spec.name) == 0)
            try agent.renew(sequence: 3)
            _ = try agent.output(of: spec.name, until: "t")
            try agent.send(.stop(spec.name, immediately: false))
            #expect(try agent.waitForExit(of: spec.name).details.cpuMilliseconds ?? 0 > 0)
            #expect(agent.outputReachedEOF(of: spec.name))
            let parent = try Cgroup.open(runs)
            #expect(waitUntil { parent.children().isEmpty })
        }
    }
}
