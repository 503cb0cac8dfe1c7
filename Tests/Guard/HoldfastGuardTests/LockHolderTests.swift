import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

@testable import HoldfastGuard

/// Tests of the steps that the guard skips when it attaches a lock holder.
@Suite("Attaching lock holders", .serialized)
struct LockHolderTests: GuardSuite {
    private static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 7, low: number) }

    @Test("G12: A verified process is recognized only with its start time and until it exits")
    func verifiedProcess() throws {
        let holder = try LockHolderProcess.start("exec sleep 60")
        defer { holder.tearDown() }
        let spec = holder.attachSpec("k", as: Self.nonce(1), .processOnly)
        var verified = VerifiedProcesses()
        #expect(verified.open(spec) == nil)
        let pidfd = try ProcStat.openPidFD(holder.processID)
        verified.insert(spec, pidfd: pidfd)
        verified.removeUnused()
        #expect(verified.open(spec) != nil)
        var older = spec
        older.startTicks -= 1
        #expect(verified.open(older) == nil)

        // This entry is what remains after another process has taken the PID of a verified one.
        holder.tearDown()
        try #require(waitUntil { ProcStat.hasExited(pidfd) })
        var reused = spec
        reused.processID = getpid()
        verified.insert(reused, pidfd: pidfd)
        #expect(verified.open(reused) == nil)
        for _ in 0..<2 { verified.removeUnused() }
        #expect(verified.isEmpty)
    }

    @Test("G12: Only packets with a descriptor need the receiver, and no packet overtakes them")
    func receiverKeepsOrder() throws {
        try self.withGuard { harness, agent in
            #expect(try !agent.hello().requiresConsent)
            var receivers: [Int32] {
                Processes.named("hf-receiver").filter {
                    Processes.parent(of: $0) == harness.processID
                }
            }
            try #require(waitUntil { receivers.count == 1 })
            let receiver = try #require(receivers.first)
            kill(receiver, SIGSTOP)
            defer { kill(receiver, SIGCONT) }
            try #require(waitUntil { Processes.state(receiver) == "T" })
            try agent.startSession()

            let holder = try LockHolderProcess.start("exec sleep 60")
            defer { holder.tearDown() }
            let spec = holder.attachSpec("k", as: Self.nonce(1), .processOnly)
            let client = OwnedDescriptor(open("/dev/null", O_RDONLY | O_CLOEXEC))
            try agent.connection.send(.attachment(.attach(spec)), client: client)
            try agent.send(.attachment(.grant(spec.attachment, epoch: 1, 1)))
            // A guard that still polled the agent's socket would never sleep.
            #expect(waitUntil { Processes.state(harness.processID) == "S" })
            kill(receiver, SIGCONT)
            try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }

            kill(receiver, SIGKILL)
            #expect(agent.isClosed())
        }
    }

    @Test(
        "G26: A release after the soft deadline kills the children, and spares the holder",
        arguments: containmentClasses, [false, true])
    func releaseAfterWarning(_ containment: Containment, isWarned: Bool) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let holder = try LockHolderProcess.start(
                "trap 'sh -c \"sleep \(marker); :\" & exec sleep 60' USR1; sleep 0.01; while :; do sleep 0.02; done"
            )
            defer { holder.tearDown() }
            try #require(waitUntil { !Processes.children(of: holder.processID).isEmpty })
            let spec = holder.attachSpec("k", as: Self.nonce(1), .processOnly)
            try holder.attach(spec, agent)
            try agent.send(.attachment(.grant(spec.attachment, epoch: 1, 1)))
            try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }
            kill(holder.processID, SIGUSR1)
            try #require(waitUntil { Processes.matching("sleep\0\(marker)").count == 1 })
            if isWarned {
                let now = Clocks.read()
                let deadlines = GuardDeadlines(soft: now, hard: now.advanced(by: .seconds(50)))
                try agent.send(.renew(epoch: 1, sequence: 2, deadlines))
            }
            try agent.renew(sequence: 3)
            try agent.send(.attachment(.detach(spec.attachment, kills: false)))
            try agent.wait { $0 == .attachment(.detached(spec.attachment, .requested)) }
            #expect(Processes.matching("sleep\0\(marker)").isEmpty == isWarned)
            #expect(Processes.exists(holder.processID))
        }
    }

    enum ClientCgroup: CaseIterable {
        case fresh, claimed, shared, withChild, ofOtherUser
    }

    @Test(
        "G13: The guard claims a client's cgroup only if it is new and has nothing but the holder",
        .enabled(if: GuardHarness.canWriteCgroups && Privileges.canChangeUser),
        arguments: ClientCgroup.allCases)
    func clientCgroup(_ kind: ClientCgroup) throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let groups = LockCgroups(socketPath: directory + "/guard.sock")
        try groups.createRegistry(agent: nil)
        let home = try #require(CgroupPath.directory())
        let name = "holdfast-lock.client.\(getpid()).\(kind)"
        let path = home + "/" + name
        try #require(mkdir(path, 0o700) == 0)
        defer { GuardHarness.removeCgroup(name) }
        let holders = try (0..<(kind == .shared ? 2 : 1)).map { _ in
            try LockHolderProcess.start("exec sleep 60")
        }
        defer { for holder in holders { holder.tearDown() } }
        for holder in holders { try Cgroup.open(path).move(holder.processID) }
        let processID = holders[0].processID
        switch kind {
        case .fresh, .shared: break
        case .claimed: _ = try groups.contain(processID, name: "holdfast-lock.0", agent: nil)
        case .withChild: try Cgroup.open(path).createChild("child")
        case .ofOtherUser: try #require(chown(path, 1, 1) == 0)
        }

        let contained = try groups.contain(processID, name: "holdfast-lock.1", agent: nil).path
        #expect(contained == (kind == .fresh ? path : path + "/holdfast-lock.1"))
        #expect(CgroupPath.directory(processID: processID) == contained)
        switch kind {
        case .fresh:
            #expect(!groups.kill(of: nil))
            #expect(Processes.isGone(processID))
        case .claimed:
            // The outer cgroup is released first, and is removed together with the inner one.
            for entry in ["holdfast-lock.0", "holdfast-lock.1"] {
                groups.markReleased(entry)
                groups.release(entry)
            }
            #expect(CgroupPath.directory(processID: processID) == home && !Cgroup.isCgroup(path))
        case .shared, .withChild, .ofOtherUser: break
        }
    }
}
