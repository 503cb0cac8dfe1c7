import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of jobs in uninterruptible sleep, which neither freeze nor die (G11).
@Suite(
    "Stuck jobs", .serialized,
    .enabled(
        if: Privileges.canChangeUser && access("/dev/fuse", W_OK) == 0, "mounts a FUSE file system")
)
struct StuckJobTests: GuardSuite {
    @Test(
        """
        G11: A stuck job harms neither the guard nor other jobs, and keeps its key until it \
        exits
        """,
        arguments: containmentClasses, [LeaseDeadlinePolicy.freeze, .kill])
    func stuckJobKeepsKeyAndSparesGuard(_ containment: Containment, _ action: LeaseDeadlinePolicy)
        throws
    {
        try self.withGuard(containment) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            let stuck = LaunchSpecs.shell("stuck", "test -e \(hung.path)/file", onDeadline: action)
            let healthy = LaunchSpecs.shell("healthy", Self.tickerScript)
            try agent.startSession(wakeUpDelay: .milliseconds(500))
            try agent.send(.launch(stuck))
            try agent.send(.launch(healthy))
            try hung.receiveRequest()
            _ = try agent.output(of: healthy.name, until: "on")
            try agent.renew(sequence: 2, hard: .milliseconds(100))
            try agent.wait { $0 == .fenced(epoch: 1) }
            // The kill timer would fire three wake-up delays (3G) after the deadline.
            #expect(!agent.connection.guardHasExited(within: 1300))
            #expect(try Processes.state(agent.processID(of: stuck.name)) == "D")

            _ = Self.drainOutput(agent, healthy.name)
            try agent.renew(sequence: 3)
            _ = try agent.output(of: healthy.name, until: "t")
            let next = LaunchSpecs.shell("stuck", token: 2, "true")
            try agent.send(.launch(next))
            try agent.wait { $0 == .refused(next.name, .keyInUse) }
            #expect(agent.count { if case .exited = $0 { true } else { false } } == 0)
            hung.unmount()
            #expect(try agent.waitForExit(of: stuck.name).cause == .fenced)
        }
    }

    @Test(
        "G11: A shutdown does not wait for a stuck job or holder, and does not retire the session",
        arguments: containmentClasses, [false, true])
    func shutdown(_ containment: Containment, isHolder: Bool) throws {
        try self.withGuard(containment) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            try agent.startSession()
            let script = "test -e \(hung.path)/file"
            if isHolder {
                let holder = try LockHolderProcess.start(script)
                var spec = holder.attachSpec("k", as: Nonce(high: 1, low: 1))
                spec.stopGrace = .milliseconds(100)
                try holder.attach(spec, agent)
                try agent.send(.attachment(.grant(spec.attachment, epoch: 1, 1)))
                try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }
            } else {
                try agent.send(.launch(LaunchSpecs.shell("a", script)))
            }
            try hung.receiveRequest()
            harness.signal(SIGTERM)
            #expect(agent.connection.guardHasExited(within: 30_000))
            #expect(agent.count { $0 == .retired(epoch: 1) } == 0)
            #expect(!agent.connection.killOrphans(within: .zero) || containment != .cgroup)
        }
    }

    @Test(
        "G26: A holder keeps its lock until a killed descendant has left its system call",
        arguments: containmentClasses, [false, true])
    func stuckDescendantKeepsLock(_ containment: Containment, killsHolder: Bool) throws {
        try self.withGuard(containment) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            try agent.startSession()
            let start = harness.directory + "/start"
            try #require(mkfifo(start, 0o600) == 0)
            let holder = try LockHolderProcess.start(
                "read line <\(start); sh -c 'cat \(hung.path)/file; :' & exec sleep 60")
            defer { holder.tearDown() }
            let spec = holder.attachSpec("k", as: Nonce(high: 1, low: 1), .processOnly)
            try holder.attach(spec, agent)
            try agent.send(.attachment(.grant(spec.attachment, epoch: 1, 1)))
            try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }
            close(open(start, O_WRONLY))
            try hung.receiveRequest()
            let now = Clocks.read()
            let deadlines = GuardDeadlines(soft: now, hard: now.advanced(by: .seconds(50)))
            try agent.send(.renew(epoch: 1, sequence: 2, deadlines))
            try agent.renew(sequence: 3)
            try agent.send(.attachment(.detach(spec.attachment, kills: killsHolder)))
            func isDetached(_ report: GuardReport) -> Bool {
                if case .attachment(.detached) = report { true } else { false }
            }
            #expect(!agent.connection.guardHasExited(within: 500))
            #expect(agent.count(isDetached) == 0)
            hung.unmount()
            try agent.wait(isDetached)
        }
    }

    @Test(
        "G11: The processes that a stuck job moved out of its cgroup are killed",
        .enabled(if: GuardHarness.canWriteCgroups, "needs writable control groups"))
    func escapedProcessOfStuckJobIsKilled() throws {
        try self.withGuard(.cgroup) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            let (marker, outside) = (Processes.uniqueMarker(), try #require(CgroupPath.directory()))
            let script = """
                setsid sleep \(marker) & echo $! >\(outside)/cgroup.procs; test -e \(hung.path)/file
                """
            try agent.startSession(wakeUpDelay: .milliseconds(500))
            try agent.send(.launch(LaunchSpecs.shell("a", script, onDeadline: .kill)))
            try hung.receiveRequest()
            try #require(waitUntil { Processes.matching("sleep\0\(marker)").count == 1 })
            try agent.renew(sequence: 2, hard: .milliseconds(100))
            try agent.wait { $0 == .fenced(epoch: 1) }
            #expect(Processes.matching("sleep\0\(marker)").isEmpty)
        }
    }

    @Test(
        "S10: There is no proof of cleanup after a dead guard while one of its processes is stuck",
        .enabled(if: GuardHarness.canWriteCgroups, "needs writable control groups"))
    func stuckProcessPreventsProof() throws {
        try self.withGuard(.cgroup) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            try agent.startSession()
            try agent.send(.launch(LaunchSpecs.shell("a", "test -e \(hung.path)/file")))
            try hung.receiveRequest()
            harness.signal(SIGKILL)
            #expect(agent.connection.guardHasExited(within: 5000))
            #expect(!agent.connection.killOrphans(within: .milliseconds(200)))
            hung.unmount()
            #expect(agent.connection.killOrphans(within: .seconds(20)))
        }
    }

    @Test(
        "G14: A process with a copied tag delays the next guard briefly and prevents proof",
        arguments: containmentClasses, [false, true])
    func copiedTagDelaysNextGuardBriefly(_ containment: Containment, isInEnvironment: Bool) throws {
        try self.withGuard(containment) { harness, agent in
            let tag = RunEnvironmentTag(
                name: harness.name, incarnation: try agent.hello().incarnation)
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            let copy =
                isInEnvironment
                ? [tag.environmentEntry(launch: 1)] : ["prlimit", "--locks=\(tag.rlimitValue):"]
            let impostor = try Process.run(
                URL(fileURLWithPath: "/usr/bin/env"),
                arguments: copy + ["test", "-e", "\(hung.path)/file"])
            try hung.receiveRequest()
            harness.signal(SIGKILL)
            _ = harness.waitForExit()
            let next = try GuardHarness(directory: harness.directory, name: harness.name)
            defer {
                // The guard's directory cannot be removed while the mount in it hangs.
                hung.unmount()
                next.tearDown()
            }
            _ = try next.connect().hello()
            #expect(Processes.exists(impostor.processIdentifier))
            #expect(!agent.connection.killOrphans(within: .zero))
        }
    }
}
