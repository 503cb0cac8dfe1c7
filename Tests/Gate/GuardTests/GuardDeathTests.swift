import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import Testing

/// The guard dies, and neither an agent nor another guard cleans up (G10).
@Suite("The guard's death", .serialized)
struct GuardDeathTests: GuardSuite {
    enum Circumstance: CaseIterable {
        case plain, frozenJob, sentinelReplaced, sentinelStopped, programReplaced, kernelTimer
    }

    /// The running `sleep` processes of one test.
    private struct Sleepers {
        let mark = Processes.newMark()
        var command: String { "sleep \(self.mark)" }
        var all: [Int32] { Processes.matching("sleep\0\(self.mark)") }

        func end() { for number in self.all { kill(number, SIGKILL) } }
    }

    /// Launches a job with a plain child, a daemon, and a daemon without an environment.
    private static func launchTree(_ sleepers: Sleepers, _ agent: Agent) throws {
        let sleep = sleepers.command
        try agent.begin(wakeUpDelay: .seconds(1))
        try agent.send(
            .launch(Orders.shell("a", "(setsid \(sleep) &); env -i setsid \(sleep) & \(sleep); :")))
        try #require(comesTrue { sleepers.all.count == 3 })
    }

    @Test("G10: every process of a job dies", arguments: classes, Circumstance.allCases)
    func jobDies(_ containment: Containment, _ circumstance: Circumstance) throws {
        let sleepers = Sleepers()
        defer { sleepers.end() }
        try self.withGuard(containment) { harness, agent in
            try Self.launchTree(sleepers, agent)
            switch circumstance {
            case .plain: break
            case .frozenJob:
                try agent.renew(sequence: 2, hard: .milliseconds(100))
                try agent.wait { $0 == .fenced(epoch: 1) }
            case .sentinelReplaced:
                let first = try harness.sentinel()
                kill(first, SIGKILL)
                #expect(Processes.isGone(first))
            case .sentinelStopped: kill(try harness.sentinel(), SIGSTOP)
            case .programReplaced: try harness.replace()
            case .kernelTimer:
                try agent.renew(sequence: 2, hard: .seconds(1))
                try agent.wait { $0 == .renewed(epoch: 1, sequence: 2, isFenced: false) }
            }
            let sentinel = try harness.sentinel()
            #expect(sleepers.all.count == 3)
            harness.signal(circumstance == .kernelTimer ? SIGSTOP : SIGKILL)
            #expect(comesTrue(within: .seconds(10)) { sleepers.all.isEmpty })
            #expect(Processes.isGone(sentinel))
        }
    }

    @Test(
        "G10: the kernel kills a job's process group if the sentinel dies with the guard",
        arguments: classes, [false, true])
    func sentinelDiesToo(_ containment: Containment, isReplaced: Bool) throws {
        let sleepers = Sleepers()
        defer { sleepers.end() }
        try self.withGuard(containment) { harness, agent in
            try agent.begin()
            try agent.send(
                .launch(Orders.shell("a", "\(sleepers.command) & \(sleepers.command); :")))
            try #require(comesTrue { sleepers.all.count == 2 })
            if isReplaced { try harness.replace() }
            #expect(sleepers.all.count == 2)
            try harness.killWithSentinel()
            #expect(comesTrue(within: .seconds(10)) { sleepers.all.isEmpty })
        }
    }

    @Test("G10: a kill by the guard's name, command line or process group misses the sentinel")
    func sentinelIsApart() throws {
        try self.withGuard { harness, _ in
            let sentinel = try harness.sentinel()
            #expect(Processes.matching("holdfast").contains(harness.processID))
            #expect(!Processes.matching("holdfast").contains(sentinel))
            #expect(getsid(sentinel) == sentinel)
        }
    }

    @Test(
        "G10: processes in nested control groups die, and so do those that left their group",
        .enabled(if: GuardHarness.canWriteGroups && GuardHarness.isRoot, "moves processes"))
    func movedProcesses() throws {
        let sleepers = Sleepers()
        defer { sleepers.end() }
        try self.withGuard(.cgroup) { harness, agent in
            try agent.begin()
            let runs = try #require(agent.connection.runsPlace)
            let outside = try #require(ControlGroupPlace.find())
            let script = """
                cd \(runs)/*/ && mkdir inner
                setsid env -i prlimit --locks=unlimited \(sleepers.command) &
                echo $! >inner/cgroup.procs
                setsid env -i \(sleepers.command) &
                echo $! >\(outside)/cgroup.procs && echo on; wait
                """
            let order = Orders.shell("a", script)
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "on\n")
            try #require(comesTrue { sleepers.all.count == 2 })
            harness.signal(SIGKILL)
            #expect(comesTrue(within: .seconds(10)) { sleepers.all.isEmpty })
        }
    }

    @Test(
        "G10: the jobs of an ordinary user's guard die",
        .enabled(if: GuardHarness.isRoot, "starts the guard as another user"))
    func ordinaryUser() throws {
        let sleepers = Sleepers()
        defer { sleepers.end() }
        let directory = try GuardHarness.makeDirectory()
        try GuardHarness.install(GuardHarness.executable, at: directory + "/guard")
        let harness = try GuardHarness(
            user: 65534, directory: directory, executable: directory + "/guard")
        defer { harness.end() }
        let agent = try harness.connect()
        defer { agent.close() }
        try agent.begin()
        try agent.send(
            .launch(Orders.shell("a", "env -i setsid \(sleepers.command); :", user: 65534)))
        try #require(comesTrue { sleepers.all.count == 1 })
        _ = try harness.sentinel()
        harness.signal(SIGKILL)
        #expect(comesTrue(within: .seconds(10)) { sleepers.all.isEmpty })
    }

    @Test("G10: the descendants of a lock holder die", arguments: classes)
    func holderDies(_ containment: Containment) throws {
        let sleepers = Sleepers()
        defer { sleepers.end() }
        try self.withGuard(containment) { harness, agent in
            try agent.begin()
            let (holder, input) = (Process(), Pipe())
            holder.executableURL = URL(fileURLWithPath: "/bin/sh")
            holder.arguments = ["-c", "read go; setsid sh -c '\(sleepers.command); :'; :"]
            holder.standardInput = input
            try holder.run()
            defer { if holder.isRunning { kill(holder.processIdentifier, SIGKILL) } }
            let (nonce, processID) = (Nonce(high: 9, low: 1), holder.processIdentifier)
            let order = AttachmentOrder(
                attachment: nonce, key: "k", processID: processID,
                started: try #require(ProcessFacts.of(processID)).started, hold: .treeAtOnce,
                onDeadline: .kill)
            try agent.send(.attachment(.enter(order)))
            try agent.send(.attachment(.grant(nonce, epoch: 1, 1)))
            try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }
            try input.fileHandleForWriting.close()
            try #require(comesTrue { sleepers.all.count == 1 })
            harness.signal(SIGKILL)
            #expect(comesTrue(within: .seconds(10)) { sleepers.all.isEmpty })
            #expect(Processes.isGone(processID))
        }
    }

    @Test(
        "G9: a guard does not use control groups on a kernel without cgroup.kill",
        .enabled(if: GuardHarness.canWriteGroups, "needs writable control groups"))
    func withoutCgroupKill() throws {
        // A seccomp filter gives the guard's probe of the file the result of such a kernel.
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
