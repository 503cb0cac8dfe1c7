import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of processes that move themselves out of their run's cgroup, which root can do.
@Suite(
    "Escaped processes", .serialized,
    .enabled(
        if: GuardHarness.canWriteCgroups && Privileges.canChangeUser, "only root may move itself"))
struct EscapedProcessTests: GuardSuite {
    /// The path of the test's own cgroup, which no guard manages.
    private static let externalCgroup = CgroupPath.directory() ?? "/nonexistent"

    /// Returns a shell command that starts a daemon, which leaves the cgroup, prints "out" and
    /// sleeps.
    ///
    /// With the prefix `env -i`, the daemon has no tag in its environment.
    private static func escapeCommand(_ marker: String, _ prefix: String = "") -> String {
        let daemon = "echo $$ > \(Self.externalCgroup)/cgroup.procs; echo out; exec sleep \(marker)"
        return "(\(prefix) setsid sh -c '\(daemon)' &)"
    }

    private static let prefixes = ["", "env -i PATH=/usr/bin:/bin"]

    @Test(
        "G6: A run does not end while one of its processes is alive outside its cgroup",
        arguments: prefixes, [false, true])
    func runEndsAfterEscapedProcess(prefix: String, isStopped: Bool) throws {
        try self.withGuard(.cgroup) { _, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let last = isStopped ? "exec sleep 100" : "sleep 0.5; exit 4"
            let spec = LaunchSpecs.shell("a", "\(Self.escapeCommand(marker, prefix)); \(last)")
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "out")
            #expect(waitUntil { Processes.matching("sleep\0\(marker)").count == 1 })
            if isStopped { try agent.send(.stop(spec.name, immediately: false)) }
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(Processes.matching("sleep\0\(marker)").isEmpty)
            #expect(runExit.cause == (isStopped ? .stopped : .natural))
            if !isStopped { #expect(runExit.status == .exited(code: 4)) }
        }
    }

    @Test("G3: A run with a process that cannot be frozen is killed at the deadline")
    func unfreezableRunIsKilledAtDeadline() throws {
        try self.withGuard(.cgroup) { _, agent in
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "\(Self.escapeCommand(marker)); sleep 0.2; echo on; sleep 100")
            let containedRun = LaunchSpecs.shell("tame", "echo on; sleep 100")
            try agent.startSession(wakeUpDelay: .seconds(10))
            try agent.send(.launch(containedRun))
            _ = try agent.output(of: containedRun.name, until: "on")
            _ = try Self.launchWithShortLease(spec, by: agent, hard: .milliseconds(300))
            #expect(try agent.waitForExit(of: spec.name).cause == .fenced)
            #expect(Processes.matching("sleep\0\(marker)").isEmpty)
            try agent.renew(sequence: 3)
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 3, isFenced: false)
            }
            #expect(try Processes.exists(agent.processID(of: containedRun.name)))
        }
    }

    @Test(
        "G3: An escaped process that outlives the main process is killed at the deadline",
        arguments: [false, true])
    func escapedSurvivorIsKilledAtDeadline(isAlone: Bool) throws {
        try self.withGuard(.cgroup) { harness, agent in
            let marker = Processes.uniqueMarker()
            let rest = isAlone ? "" : "sleep 100 &"
            var spec = LaunchSpecs.shell(
                "a", "\(Self.escapeCommand(marker)); \(rest) sleep 0.2; echo on")
            spec.waitsForOrphans = true
            let (processID, _) = try Self.launchWithShortLease(
                spec, by: agent, hard: .milliseconds(800), wakeUpDelay: .seconds(2))
            #expect(Processes.isGone(processID))
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(runExit.status == .exited(code: 0) && runExit.cause == .fenced)
            #expect(Processes.matching("sleep\0\(marker)").isEmpty)
            #expect(harness.isRunning)
        }
    }

    @Test(
        "G8: After the guard dies, the agent or the next guard kills escaped processes",
        arguments: [false, true], [false, true])
    func escapedProcessIsKilledAfterGuardDies(byAgent: Bool, areGroupsGone: Bool) throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell("a", "\(Self.escapeCommand(marker)); exec sleep 100")
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "out")
            #expect(waitUntil { Processes.matching("sleep\0\(marker)").count == 1 })
            try harness.killWithSentinel()
            // systemd, or any other guard that starts, can remove the cgroups in this way.
            if areGroupsGone { GuardHarness.removeCgroup(harness.name) }
            #expect(Processes.matching("sleep\0\(marker)").count == 1)
            if byAgent {
                #expect(agent.connection.guardHasExited(within: 5000))
                #expect(agent.connection.killOrphans(within: .seconds(20)))
            } else {
                let next = try GuardHarness(directory: harness.directory, name: harness.name)
                defer { next.tearDown() }
                _ = try next.connect().hello()
            }
            #expect(Processes.matching("sleep\0\(marker)").isEmpty)
        }
    }

    /// An exec briefly hides the tag of a process, which must never cause an unrelated process to
    /// be killed.
    ///
    /// The test scans 100 times while four unrelated processes exec continuously.
    @Test("G8: Cleanup after a dead guard spares unrelated processes in the middle of an exec")
    func cleanupSparesUnrelatedProcessesDuringExec() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.startSession()
            let script = GuardProcessTests.execLoop(harness.directory) + "; exec sh -c \"$S\""
            let bystanders = try (0..<4).map { _ in
                try Process.run(URL(fileURLWithPath: "/bin/sh"), arguments: ["-c", script])
            }
            defer {
                for bystander in bystanders {
                    kill(bystander.processIdentifier, SIGKILL)
                    bystander.waitUntilExit()
                }
            }
            harness.signal(SIGKILL)
            _ = harness.waitForExit()
            #expect(agent.connection.guardHasExited(within: 5000))
            for _ in 0..<100 {
                #expect(agent.connection.killOrphans(within: .seconds(20)))
            }
            let living = bystanders.count { bystander in bystander.isRunning }
            #expect(living == bystanders.count)
        }
    }
}
