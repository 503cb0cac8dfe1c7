import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import Testing

/// Tests of users and jobs that try to block the guard (G12) or the start of the next guard (G14).
@Suite(
    "Users who block the guard", .serialized,
    .enabled(if: HungFileSystem.isAvailable, "mounts a FUSE file system"))
struct HostileUserTests: GuardSuite {
    /// Checks that the guard reads a renewal, and runs a job from its launch to its exit.
    private static func expectGuardIsServing(_ agent: FakeAgent, key: String = "probe") throws {
        try agent.renew(sequence: 77)
        try agent.wait { $0 == .renewed(epoch: 1, sequence: 77, isFenced: false) }
        let spec = LaunchSpecs.shell(key, "exit 3")
        try agent.send(.launch(spec))
        #expect(try agent.waitForExit(of: spec.name).status == .exited(code: 3))
    }

    @Test(
        "G12: A launch that is stuck before its exec delays no renewal, deadline or other job",
        arguments: containmentClasses, [false, true])
    func stuckLaunchDelaysNothing(_ containment: Containment, isProgram: Bool) throws {
        try self.withGuard(containment) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            var stuck = LaunchSpecs.shell("stuck", "true")
            if isProgram {
                stuck.executable = hung.path + "/program"
            } else {
                stuck.directory = hung.path + "/directory"
            }
            try agent.startSession(wakeUpDelay: .milliseconds(500))
            try agent.send(.launch(stuck))
            try hung.receiveRequest()
            try Self.expectGuardIsServing(agent)
            try agent.renew(sequence: 78, hard: .milliseconds(100))
            try agent.wait { $0 == .fenced(epoch: 1) }
            try agent.send(.revoke(stuck.name))
            try agent.renew(sequence: 79)
            try agent.wait { $0 == .renewed(epoch: 1, sequence: 79, isFenced: false) }
            let revoked = GuardReport.revoked(stuck.name)
            let earlyResponses = agent.count { $0 == revoked }
            #expect(earlyResponses == 0)
            hung.unmount()
            try agent.wait { $0 == revoked }
        }
    }

    @Test("G12: A launch that is pending during SIGHUP still reports its failure")
    func pendingLaunchSurvivesReexec() throws {
        try self.withGuard { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            var stuck = LaunchSpecs.shell("stuck", "true")
            stuck.directory = hung.path + "/directory"
            try agent.startSession()
            try agent.send(.launch(stuck))
            try hung.receiveRequest()
            try harness.reexec()
            let next = try harness.connect()
            defer { next.close() }
            #expect(try next.hello().runs.map(\.name) == [stuck.name])
            hung.unmount()
            let step = try next.find { report in
                if case .launchFailed(_, let step, _) = report { step } else { nil }
            }
            #expect(step == .directory)
        }
    }

    @Test("G12: A launch that is stuck beyond its deadline is logged, and never counts as started")
    func overdueLaunchIsReported() throws {
        try self.withGuard { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            var stuck = LaunchSpecs.shell("stuck", "true")
            stuck.directory = hung.path + "/directory"
            try agent.startSession(hard: .seconds(2))
            try agent.send(.launch(stuck))
            try agent.renew(sequence: 2)
            try hung.receiveRequest()
            #expect(waitUntil { harness.log.contains("a job is stuck starting") })
            hung.unmount()
            let step = try agent.find { report in
                if case .launchFailed(_, let step, _) = report { step } else { nil }
            }
            #expect(step == .directory)
            #expect(agent.count { if case .launched = $0 { true } else { false } } == 0)
        }
    }

    @Test("G12: More stuck launches than may start at once delay no other job")
    func stuckLaunchesLeaveTheQueue() throws {
        try self.withGuard { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            try agent.startSession()
            for number in 0..<3 * Limits.concurrentLaunchCount {
                var stuck = LaunchSpecs.shell("stuck\(number)", "true")
                stuck.directory = hung.path + "/directory"
                try agent.send(.launch(stuck))
            }
            try Self.expectGuardIsServing(agent)
            #expect(agent.count { if case .launchFailed = $0 { true } else { false } } == 0)
        }
    }

    @Test(
        "G12, G14: A process that is stuck inside its exec blocks neither this guard nor the next",
        arguments: containmentClasses)
    func processStuckInExecBlocksNoGuard(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory, isFile: true)
            defer { hung.unmount() }
            // The exec closes the file while it holds the lock that /proc/PID/stat needs.
            let holder = try LockHolderProcess.start(
                "exec perl -e 'open(F, \"<\", \"\(hung.path)\"); exec \"/bin/true\"'")
            defer { holder.tearDown() }
            try hung.serve(until: .flush)
            try agent.startSession(wakeUpDelay: .milliseconds(500))
            try agent.send(.attachment(.attach(holder.attachSpec("k", as: Nonce(high: 1, low: 1)))))
            let healthy = LaunchSpecs.shell("healthy", Self.tickerScript)
            try agent.send(.launch(healthy))
            try Self.expectGuardIsServing(agent)
            try agent.renew(sequence: 78, hard: .milliseconds(100))
            try agent.wait { $0 == .fenced(epoch: 1) }
            #expect(!agent.connection.guardHasExited(within: 1700))
            try Self.expectNextGuardServes(after: harness, hung)
        }
    }

    @Test(
        "G14: A job that cannot die does not keep the next guard from starting",
        arguments: containmentClasses)
    func unkillableJobDoesNotBlockNextGuard(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            let hung = try HungFileSystem(in: harness.directory)
            defer { hung.unmount() }
            try agent.startSession()
            try agent.send(.launch(LaunchSpecs.shell("a", "test -e \(hung.path)/file")))
            try hung.receiveRequest()
            try Self.expectNextGuardServes(after: harness, hung)
        }
    }

    @Test("G12: A process that holds the lock of a log pipe does not block the guard's close")
    func lockedLogPipeDoesNotBlockGuard() throws {
        try self.withGuard { harness, agent in
            let hung = try HungFileSystem(in: harness.directory, isFile: true)
            defer { hung.unmount() }
            let spec = LaunchSpecs.shell("a", "sleep 100")
            try agent.startSession()
            try agent.send(.launch(spec))
            let pipe = open(
                "/proc/\(try agent.processID(of: spec.name))/fd/1", O_WRONLY | O_CLOEXEC)
            try #require(pipe >= 0)
            try agent.send(.stop(spec.name, immediately: true))
            _ = try agent.waitForExit(of: spec.name)
            agent.closePipes()
            // sendfile(2) holds the pipe's lock while it reads the file.
            let path = hung.path
            Thread.detachNewThread {
                let file = open(path, O_RDONLY | O_CLOEXEC)
                // The kernel reads only up to the size that it has seen.
                var status = stat()
                fstat(file, &status)
                sendfile(pipe, file, nil, 4096)
                close(file)
                close(pipe)
            }
            try hung.serve(until: .read)
            try agent.send(.acknowledge(spec.name))
            try agent.renew(sequence: 77)
            try agent.wait { $0 == .renewed(epoch: 1, sequence: 77, isFenced: false) }
        }
    }

    @Test("G12: Runs end, freeze and resume on a host that takes several slices to scan")
    func incrementalScanHandlesManyProcesses() throws {
        let forkingParent = try LockHolderProcess.start(
            "exec perl -e 'for (1..2500) { fork or last } sleep 60'")
        defer { forkingParent.tearDown() }
        let table = try ProcessTable()
        let hasManyProcesses = waitUntil {
            usleep(100_000)
            table.refresh()
            return table.members(root: forkingParent.processID, group: nil).count > 2500
        }
        try #require(hasManyProcesses && !table.scanSlice())
        for containment in Self.containmentClasses {
            try self.withGuard(containment) { _, agent in
                let service = LaunchSpecs.shell("service", Self.tickerScript)
                let parent = LaunchSpecs.shell("parent", "sleep 100 & exit 3", grace: .seconds(100))
                try agent.startSession()
                try agent.send(.launch(service))
                try agent.send(.launch(parent))
                #expect(try agent.waitForExit(of: parent.name).details.orphanCount == 1)
                try agent.renew(sequence: 2, hard: .milliseconds(100))
                try agent.wait { $0 == .fenced(epoch: 1) }
                _ = Self.drainOutput(agent, service.name)
                try Self.expectGuardIsServing(agent)
                _ = try agent.output(of: service.name, until: "t")
            }
        }
    }

    /// Kills the guard, and checks that the next guard serves requests while the file system still
    /// hangs.
    private static func expectNextGuardServes(
        after harness: GuardHarness, _ hung: HungFileSystem
    ) throws {
        harness.signal(SIGKILL)
        _ = harness.waitForExit()
        let next = try GuardHarness(directory: harness.directory, name: harness.name)
        defer {
            // The guard's directory cannot be removed while the mount in it hangs.
            hung.unmount()
            next.tearDown()
        }
        let agent = try next.connect()
        defer { agent.close() }
        try agent.startSession()
        try Self.expectGuardIsServing(agent)
    }
}
