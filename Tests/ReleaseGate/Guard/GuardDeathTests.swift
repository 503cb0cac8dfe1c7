import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests in which the guard dies and neither an agent nor another guard cleans up (G10).
@Suite("Guard death", .serialized)
struct GuardDeathTests: GuardSuite {
    enum Scenario: CaseIterable {
        case plain, frozenJob, sentinelReplaced, sentinelStopped, guardReexecuted, kernelTimer
    }

    /// The running `sleep` processes of one test.
    private struct SleepProcesses {
        let marker = Processes.uniqueMarker()
        var command: String { "sleep \(self.marker)" }
        var all: [Int32] { Processes.matching("sleep\0\(self.marker)") }

        func killAll() { for pid in self.all { kill(pid, SIGKILL) } }
    }

    /// Launches a job with a plain child, a daemon, and a daemon without an environment.
    private static func launchTree(_ sleepers: SleepProcesses, _ agent: FakeAgent) throws {
        let sleep = sleepers.command
        try agent.startSession(wakeUpDelay: .seconds(1))
        try agent.send(
            .launch(
                LaunchSpecs.shell("a", "(setsid \(sleep) &); env -i setsid \(sleep) & \(sleep); :"))
        )
        try #require(waitUntil { sleepers.all.count == 3 })
    }

    @Test(
        "G10: Every process of a job dies with the guard", arguments: containmentClasses,
        Scenario.allCases)
    func jobDiesWithGuard(_ containment: Containment, _ scenario: Scenario) throws {
        let sleepers = SleepProcesses()
        defer { sleepers.killAll() }
        try self.withGuard(containment) { harness, agent in
            try Self.launchTree(sleepers, agent)
            switch scenario {
            case .plain: break
            case .frozenJob:
                try agent.renew(sequence: 2, hard: .milliseconds(100))
                try agent.wait { $0 == .fenced(epoch: 1) }
            case .sentinelReplaced:
                let first = try harness.sentinel()
                kill(first, SIGKILL)
                #expect(Processes.isGone(first))
            case .sentinelStopped: kill(try harness.sentinel(), SIGSTOP)
            case .guardReexecuted: try harness.reexec()
            case .kernelTimer:
                try agent.renew(sequence: 2, hard: .seconds(1))
                try agent.wait { $0 == .renewed(epoch: 1, sequence: 2, isFenced: false) }
            }
            let sentinel = try harness.sentinel()
            #expect(sleepers.all.count == 3)
            harness.signal(scenario == .kernelTimer ? SIGSTOP : SIGKILL)
            #expect(waitUntil(within: .seconds(10)) { sleepers.all.isEmpty })
            #expect(Processes.isGone(sentinel))
        }
    }

    @Test(
        "G10: The kernel kills a job's process group if the sentinel dies with the guard",
        arguments: containmentClasses, [false, true])
    func kernelKillsJobWithoutSentinel(_ containment: Containment, isReplaced: Bool) throws {
        let sleepers = SleepProcesses()
        defer { sleepers.killAll() }
        try self.withGuard(containment) { harness, agent in
            try agent.startSession()
            try agent.send(
                .launch(LaunchSpecs.shell("a", "\(sleepers.command) & \(sleepers.command); :")))
            try #require(waitUntil { sleepers.all.count == 2 })
            if isReplaced { try harness.reexec() }
            #expect(sleepers.all.count == 2)
            try harness.killWithSentinel()
            #expect(waitUntil(within: .seconds(10)) { sleepers.all.isEmpty })
        }
    }

    @Test("G10: A kill by the guard's name, command line or process group misses the sentinel")
    func sentinelSurvivesKillByName() throws {
        try self.withGuard { harness, _ in
            let sentinel = try harness.sentinel()
            #expect(Processes.matching("holdfast").contains(harness.processID))
            #expect(!Processes.matching("holdfast").contains(sentinel))
            #expect(getsid(sentinel) == sentinel)
        }
    }

    @Test(
        "G10: Processes in nested cgroups and processes that left their cgroup die with the guard",
        .enabled(if: GuardHarness.canWriteCgroups && Privileges.canChangeUser, "moves processes"))
    func nestedAndEscapedProcessesDie() throws {
        let sleepers = SleepProcesses()
        defer { sleepers.killAll() }
        try self.withGuard(.cgroup) { harness, agent in
            try agent.startSession()
            let runs = try #require(agent.connection.runsDirectory)
            let outside = try #require(CgroupPath.directory())
            let script = """
                cd \(runs)/*/ && mkdir inner
                setsid env -i prlimit --locks=unlimited \(sleepers.command) &
                echo $! >inner/cgroup.procs
                setsid env -i \(sleepers.command) &
                echo $! >\(outside)/cgroup.procs && echo on; wait
                """
            let spec = LaunchSpecs.shell("a", script)
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "on\n")
            try #require(waitUntil { sleepers.all.count == 2 })
            harness.signal(SIGKILL)
            #expect(waitUntil(within: .seconds(10)) { sleepers.all.isEmpty })
        }
    }

    @Test(
        "G10: The jobs of an unprivileged guard die with it",
        .enabled(if: Privileges.canChangeUser, "starts the guard as another user"))
    func jobsOfUnprivilegedGuardDie() throws {
        let sleepers = SleepProcesses()
        defer { sleepers.killAll() }
        let directory = try GuardHarness.makeDirectory()
        try GuardHarness.install(GuardHarness.executable, at: directory + "/guard")
        let harness = try GuardHarness(
            user: 65534, directory: directory, executable: directory + "/guard")
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        try agent.startSession()
        try agent.send(
            .launch(LaunchSpecs.shell("a", "env -i setsid \(sleepers.command); :", user: 65534)))
        try #require(waitUntil { sleepers.all.count == 1 })
        _ = try harness.sentinel()
        harness.signal(SIGKILL)
        #expect(waitUntil(within: .seconds(10)) { sleepers.all.isEmpty })
    }

    @Test("G10: The descendants of a lock holder die with the guard", arguments: containmentClasses)
    func holderDescendantsDie(_ containment: Containment) throws {
        let sleepers = SleepProcesses()
        defer { sleepers.killAll() }
        try self.withGuard(containment) { harness, agent in
            try agent.startSession()
            let (holder, input) = (Process(), Pipe())
            holder.executableURL = URL(fileURLWithPath: "/bin/sh")
            holder.arguments = ["-c", "read go; setsid sh -c '\(sleepers.command); :'; :"]
            holder.standardInput = input
            try holder.run()
            defer { if holder.isRunning { kill(holder.processIdentifier, SIGKILL) } }
            let (nonce, processID) = (Nonce(high: 9, low: 1), holder.processIdentifier)
            let spec = ProcessAttachmentSpec(
                attachment: nonce, key: "k", processID: processID,
                startTicks: try #require(ProcStat.of(processID)).startTicks, mode: .treeImmediately,
                onDeadline: .kill)
            try agent.send(.attachment(.attach(spec)))
            try agent.send(.attachment(.grant(nonce, epoch: 1, 1)))
            try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }
            try input.fileHandleForWriting.close()
            try #require(waitUntil { sleepers.all.count == 1 })
            harness.signal(SIGKILL)
            #expect(waitUntil(within: .seconds(10)) { sleepers.all.isEmpty })
            #expect(Processes.isGone(processID))
        }
    }

    @Test(
        "G9: The guard does not use cgroups on a kernel without cgroup.kill",
        .enabled(if: GuardHarness.canWriteCgroups, "needs writable control groups"))
    func cgroupsRequireCgroupKill() throws {
        // A seccomp filter makes the guard's probe of cgroup.kill fail with ENOENT, as it does on
        // such a kernel.
        let script = """
            $code = pack('(SCCL)*', 0x20, 0, 0, 0, 0x15, 0, 1, shift, 6, 0, 0, 0x50002,
                6, 0, 0, 0x7fff0000);
            $prctl = 0 + shift;
            syscall($prctl, 38, 1, 0, 0, 0);
            syscall($prctl, 22, 2, pack('Sx![P]P', 4, $code)) == 0 and exec @ARGV;
            """
        #if arch(x86_64)
            let (fchownat, prctl) = ("260", "157")
        #else
            let (fchownat, prctl) = ("54", "167")
        #endif
        let prefix = ["/usr/bin/perl", "-e", script]
        try self.withGuard(through: prefix + [fchownat, prctl]) { harness, agent in
            let hello = try agent.hello()
            #expect(hello.containment == .subreaper)
            #expect(harness.log.contains("this kernel has no cgroup.kill"))
        }
    }
}
