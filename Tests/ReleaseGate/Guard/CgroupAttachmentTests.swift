import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of processes that the guard moves into their own cgroup to hold a lock.
@Suite(
    "Lock holders in cgroups", .serialized,
    .enabled(if: GuardHarness.canWriteCgroups))
struct CgroupAttachmentTests {
    private static let nonce = Nonce(high: 8, low: 1)

    @Test(
        """
        G8: A released holder returns to its cgroup, also after a reexec, and the next guard \
        spares it
        """,
        arguments: [ProcessAttachmentMode.treeImmediately, .treeAfterGrant], [false, true])
    func releasedHolderReturnsToOriginalCgroup(hold: ProcessAttachmentMode, isReplaced: Bool) throws
    {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .cgroup)
        try agent.startSession(hard: .seconds(50))
        let holder = try LockHolderProcess.start()
        defer { holder.tearDown() }
        let pid = holder.processID
        let originalCgroup = try #require(CgroupPath.directory(processID: pid))
        try holder.acquire(holder.attachSpec("k", as: Self.nonce, hold), agent)
        #expect(CgroupPath.directory(processID: pid) != originalCgroup)
        let currentAgent = isReplaced ? try Self.reexecAndReconnect(harness) : agent
        try currentAgent.send(.attachment(.detach(Self.nonce, kills: false)))
        try currentAgent.wait {
            if case .attachment(.detached(Self.nonce, _)) = $0 { true } else { false }
        }
        #expect(waitUntil { CgroupPath.directory(processID: pid) == originalCgroup })
        harness.signal(SIGKILL)
        _ = harness.waitForExit()
        let next = try GuardHarness(name: harness.name)
        defer { next.tearDown() }
        _ = try next.connect().hello()
        #expect(Processes.exists(pid))
    }

    /// Makes the guard re-execute itself, and returns an agent that is connected to the new
    /// program.
    private static func reexecAndReconnect(_ harness: GuardHarness) throws -> FakeAgent {
        try harness.reexec()
        let agent = try harness.connect()
        _ = try agent.hello()
        return agent
    }

    @Test("A process that only waited for a lock returns to its cgroup after a reexec")
    func waiterReturnsAfterReexec() throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .cgroup)
        try agent.startSession(hard: .seconds(50))
        let holder = try LockHolderProcess.start()
        defer { holder.tearDown() }
        let originalCgroup = try #require(CgroupPath.directory(processID: holder.processID))
        try holder.attach(holder.attachSpec("k", as: Self.nonce), agent)
        #expect(CgroupPath.directory(processID: holder.processID) != originalCgroup)
        let next = try Self.reexecAndReconnect(harness)
        try next.send(.attachment(.detach(Self.nonce, kills: false)))
        #expect(try next.find { Self.detachReason($0) } == .requested)
        #expect(waitUntil { CgroupPath.directory(processID: holder.processID) == originalCgroup })
    }

    @Test(
        "A frozen holder resumes when it is released, with or without a cgroup or a reexec",
        arguments: [ProcessAttachmentMode.treeImmediately, .processOnly], [false, true])
    func releasedFrozenHolderResumes(hold: ProcessAttachmentMode, isReplaced: Bool) throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .cgroup)
        try agent.startSession(hard: .seconds(50))
        let holder = try LockHolderProcess.start("while :; do sleep 0.01; done")
        defer { holder.tearDown() }
        try holder.attach(holder.attachSpec("k", as: Self.nonce, hold, onDeadline: .freeze), agent)
        try agent.send(.attachment(.grant(Self.nonce, epoch: 1, 1)))
        try agent.renew(sequence: 2, hard: .milliseconds(400))
        try agent.wait { report in report == .fenced(epoch: 1) }
        // The process counts as stopped shortly before its last context switch.
        usleep(100_000)
        let before = Processes.contextSwitches(of: holder.processID)
        usleep(100_000)
        #expect(Processes.contextSwitches(of: holder.processID) == before)
        let currentAgent = isReplaced ? try Self.reexecAndReconnect(harness) : agent
        try currentAgent.send(.attachment(.detach(Self.nonce, kills: false)))
        #expect(try currentAgent.find { Self.detachReason($0) } == .requested)
        #expect(waitUntil { Processes.contextSwitches(of: holder.processID) != before })
    }

    /// Runs `body` with a temporary cgroup that is outside the guard's cgroups.
    private func withExternalCgroup(_ body: (Cgroup) throws -> Void) throws {
        let parent = try Cgroup.open(try #require(CgroupPath.directory()))
        let name = "hf-outside-\(getpid())x\(UInt32.random(in: 0...UInt32.max))"
        try parent.createChild(name)
        defer { GuardHarness.removeCgroup(name) }
        try body(try parent.open(name))
    }

    /// Runs `body` with a guard, a lock holder in its own cgroup, and an external cgroup to which
    /// `body` can move the holder.
    private func withHolder(
        onDeadline: LeaseDeadlinePolicy = .freeze,
        _ body: (GuardHarness, FakeAgent, LockHolderProcess, Cgroup) throws -> Void
    ) throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .cgroup)
        try agent.startSession(hard: .seconds(50))
        let holder = try LockHolderProcess.start()
        defer { holder.tearDown() }
        try holder.acquire(holder.attachSpec("k", as: Self.nonce, onDeadline: onDeadline), agent)
        try self.withExternalCgroup { outside in try body(harness, agent, holder, outside) }
    }

    private static func detachReason(_ report: GuardReport) -> ProcessDetachReason? {
        if case .attachment(.detached(Self.nonce, let reason)) = report { reason } else { nil }
    }

    @Test(
        "G6: A holder that root moves out of its cgroup keeps the lock and can still be killed",
        .enabled(if: Privileges.canChangeUser, "moves a process from group to group"),
        arguments: [true, false])
    func escapedHolderKeepsLock(isAlone: Bool) throws {
        try self.withHolder { _, agent, holder, outside in
            // The holder's children either stay in the cgroup or are moved out first.
            if isAlone {
                for pid in Processes.children(of: holder.processID) { try outside.move(pid) }
            }
            try outside.move(holder.processID)
            usleep(300_000)
            #expect(agent.count { Self.detachReason($0) != nil } == 0)
            #expect(Processes.exists(holder.processID))
            try agent.send(.attachment(.detach(Self.nonce, kills: true)))
            #expect(try agent.find { Self.detachReason($0) } == .requested)
            #expect(!Processes.exists(holder.processID))
        }
    }

    @Test(
        "G3: A holder outside its cgroup at the deadline is dead before the fence is reported",
        .enabled(if: Privileges.canChangeUser, "moves a process from group to group"),
        arguments: [LeaseDeadlinePolicy.freeze, .kill])
    func escapedHolderDiesBeforeFenceIsReported(onDeadline: LeaseDeadlinePolicy) throws {
        try self.withHolder(onDeadline: onDeadline) { _, agent, holder, outside in
            try outside.move(holder.processID)
            try agent.renew(sequence: 2, hard: .milliseconds(400))
            try agent.wait { report in report == .fenced(epoch: 1) }
            #expect(!Processes.exists(holder.processID))
        }
    }

    @Test(
        "G3: A frozen holder that is moved out of its cgroup is killed",
        .enabled(if: Privileges.canChangeUser, "moves a process from group to group"))
    func frozenHolderIsKilledWhenMovedOut() throws {
        try self.withHolder { _, agent, holder, outside in
            try agent.renew(sequence: 2, hard: .milliseconds(400))
            try agent.wait { report in report == .fenced(epoch: 1) }
            #expect(Processes.exists(holder.processID))
            for pid in Processes.children(of: holder.processID) { try outside.move(pid) }
            try outside.move(holder.processID)
            #expect(Processes.isGone(holder.processID))
            #expect(try agent.find { Self.detachReason($0) } == .fenced)
        }
    }

    @Test("G13: A lock is freed if another manager removes its cgroup as soon as it is empty")
    func removedCgroupIsEmpty() throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try agent.startSession(hard: .seconds(50))
        // The kernel delays an event that closely follows another one, and drops it at the removal.
        for round in 1...UInt64(30) {
            let holder = try LockHolderProcess.start(
                "trap 'sleep 60 & exit' USR1; while :; do sleep 0.01; done")
            defer { holder.tearDown() }
            let nonce = Nonce(high: 9, low: round)
            try holder.acquire(holder.attachSpec("k", as: nonce), agent)
            let path = try #require(CgroupPath.directory(processID: holder.processID))
            let group = try Cgroup.open(path)
            kill(holder.processID, SIGUSR1)
            try #require(Processes.isGone(holder.processID))
            try group.setFrozen(true)
            usleep(2000)
            try group.kill()
            let limit = ContinuousClock.now + .seconds(10)
            while rmdir(path) != 0, errno != ENOENT, .now < limit {}
            #expect(try group.open(".").state == [] && group.isRemoved)
            try agent.wait { $0 == .attachment(.detached(nonce, .exited)) }
        }
    }

    @Test(
        "G4: A holder outside its cgroup dies with the guard",
        .enabled(if: Privileges.canChangeUser, "moves a process from group to group"))
    func escapedHolderDiesWithGuard() throws {
        try self.withHolder { harness, _, holder, outside in
            try outside.move(holder.processID)
            harness.signal(SIGKILL)
            #expect(Processes.isGone(holder.processID))
        }
    }

    @Test(
        "G6: A run that leaves its cgroup is stopped, and ends only when it has exited",
        .enabled(if: Privileges.canChangeUser, "moves a process from group to group"),
        arguments: [true, false])
    func escapedRunCanBeStopped(immediately: Bool) throws {
        try self.withEscapedRun("trap '' TERM") { agent, spec, _ in
            try agent.send(.stop(spec.name, immediately: immediately))
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(runExit.cause == .stopped)
            #expect(runExit.status == .signaled(9, dumpedCore: false))
        }
    }

    @Test(
        "G3: A run that left its cgroup is dead before the fence is reported",
        .enabled(if: Privileges.canChangeUser, "moves a process from group to group"),
        arguments: ["", "/bin/sleep 61.6 &"])
    func escapedRunDiesBeforeFenceIsReported(before: String) throws {
        try self.withEscapedRun(before) { agent, spec, processID in
            try agent.renew(sequence: 2, hard: .milliseconds(400))
            try agent.wait { report in report == .fenced(epoch: 1) }
            #expect(!Processes.exists(processID))
            #expect(try agent.waitForExit(of: spec.name, within: .zero).cause == .fenced)
        }
    }

    /// Runs `body` with a run whose main process has moved itself out of its cgroup.
    ///
    /// The run first executes the shell commands in `before`.
    private func withEscapedRun(
        _ before: String, _ body: (FakeAgent, LaunchSpec, Int32) throws -> Void
    ) throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .cgroup)
        try agent.startSession(hard: .seconds(50))
        try self.withExternalCgroup { outside in
            let path = "/proc/\(getpid())/fd/\(outside.directory)/cgroup.procs"
            let spec = LaunchSpecs.shell(
                "a", "\(before)\necho $$ > \(path); echo moved; while :; do sleep 0.05; done")
            try agent.send(.launch(spec))
            let processID = try agent.processID(of: spec.name)
            _ = try agent.output(of: spec.name, until: "moved")
            try body(agent, spec, processID)
        }
    }

    @Test("The holder of a key is not nested in a Unicode-equivalent key with other bytes")
    func equivalentUnicodeKeysAreDistinct() throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .cgroup)
        try agent.startSession(hard: .seconds(50))
        let holder = try LockHolderProcess.start()
        defer { holder.tearDown() }
        try holder.acquire(holder.attachSpec("le\u{301}", as: Self.nonce), agent)
        let other = Nonce(high: 8, low: 2)
        try holder.attach(holder.attachSpec("l\u{E9}", as: other), agent)
        let same = Nonce(high: 8, low: 3)
        try agent.send(.attachment(.attach(holder.attachSpec("le\u{301}", as: same))))
        try agent.wait { report in report == .attachment(.inside(same, 1)) }
    }
}
