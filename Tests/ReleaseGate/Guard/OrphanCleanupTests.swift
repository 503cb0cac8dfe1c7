import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests that a new guard cleans up after a dead guard and starts serving, regardless of the state
/// of the orphaned processes.
@Suite("Cleanup after a dead guard", .serialized, .enabled(if: GuardHarness.canWriteCgroups))
struct OrphanCleanupTests {
    /// The state of a run at the time its guard is killed.
    enum OrphanState: CaseIterable {
        case frozen, stopped, frozenAndStopped
    }

    @Test(
        "G8: After a guard is killed, the next guard kills its orphans and serves requests",
        arguments: OrphanState.allCases)
    func nextGuardServesAfterKill(state: OrphanState) throws {
        let first = try GuardHarness(["--contain", "cgroup"])
        defer { first.tearDown() }
        let agent = try first.connect()
        defer { agent.close() }
        try agent.startSession()
        let spec = LaunchSpecs.shell("a", "trap '' TERM; (setsid sleep 100 &); echo on; sleep 100")
        try agent.send(.launch(spec))
        _ = try agent.output(of: spec.name, until: "on")
        let processID = try agent.processID(of: spec.name)
        if state != .frozen {
            #expect(kill(processID, SIGSTOP) == 0)
            #expect(waitUntil { Processes.state(processID) == "T" })
        }
        if state != .stopped {
            try agent.renew(sequence: 2, hard: .milliseconds(100))
            try agent.wait { report in report == .fenced(epoch: 1) }
        }
        try first.killWithSentinel()
        let next = try GuardHarness(directory: first.directory, name: first.name)
        defer { next.tearDown() }
        let successor = try next.connect()
        defer { successor.close() }
        #expect(try successor.hello().runs.isEmpty)
        #expect(!Processes.exists(processID))
        try successor.startSession(epoch: 2)
        let again = LaunchSpecs.shell("a", token: 2, "exit 3", epoch: 2)
        try successor.send(.launch(again))
        #expect(try successor.waitForExit(of: again.name).status == .exited(code: 3))
    }

    /// A cgroup with one process in it, as a previous guard of the same name would leave it.
    private struct OrphanedCgroup {
        let path: String
        let process: Process

        init(of name: String, _ number: Int) throws {
            let parent = try #require(CgroupPath.directory())
            self.path = "\(parent == "/" ? "" : parent)/\(name)/runs/left.\(number)"
            try FileManager.default.createDirectory(
                atPath: self.path, withIntermediateDirectories: true)
            self.process = Process()
            self.process.executableURL = URL(fileURLWithPath: "/bin/sleep")
            self.process.arguments = ["100"]
            try self.process.run()
            try Cgroup.open(self.path).move(self.process.processIdentifier)
        }

        func killProcess() {
            kill(self.process.processIdentifier, SIGKILL)
            self.process.waitUntilExit()
        }
    }

    @Test("G8: Hundreds of orphaned cgroups, frozen or not, are emptied and removed")
    func manyCgroupsAreRemoved() throws {
        let directory = try GuardHarness.makeDirectory()
        let name = "hf-test-many"
        let orphans = try (0..<300).map { number in try OrphanedCgroup(of: name, number) }
        defer { for orphan in orphans { orphan.killProcess() } }
        for orphan in orphans.prefix(150) {
            try Cgroup.open(orphan.path).setFrozen(true)
        }
        let harness = try GuardHarness(directory: directory, name: name)
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        #expect(try agent.hello().containment == .cgroup)
        let remaining = orphans.filter { orphan in
            FileManager.default.fileExists(atPath: orphan.path)
        }
        #expect(remaining.isEmpty)
    }

    @Test(
        "G8: A starting guard spares the processes of other guards that have the same name",
        arguments: [Containment.cgroup, .subreaper])
    func sparesProcessesOfOtherGuards(containment: Containment) throws {
        let first = try GuardHarness(["--contain", containment.description])
        defer { first.tearDown() }
        _ = try first.connect().hello()
        first.signal(SIGKILL)
        _ = first.waitForExit()
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/sleep")
        let marker = Processes.uniqueMarker()
        process.arguments = [marker]
        // This imitates a process that was started later from a run's saved environment, or in a
        // container.
        process.environment = ["HOLDFAST_GUARD_RUN": "\(first.name)/1/abc"]
        try process.run()
        defer {
            kill(process.processIdentifier, SIGKILL)
            process.waitUntilExit()
        }
        #expect(waitUntil { !Processes.matching("sleep\0\(marker)").isEmpty })
        let next = try GuardHarness(
            ["--contain", containment.description], directory: first.directory, name: first.name)
        defer { next.tearDown() }
        _ = try next.connect().hello()
        #expect(!Processes.matching("sleep\0\(marker)").isEmpty)
    }

    @Test("A starting guard removes the empty cgroup of a dead guard that had no successor")
    func abandonedCgroupIsRemoved() throws {
        let first = try GuardHarness(["--contain", "cgroup"])
        defer { first.tearDown() }
        let agent = try first.connect()
        defer { agent.close() }
        try agent.startSession()
        let spec = LaunchSpecs.shell("a", "sleep 100")
        try agent.send(.launch(spec))
        _ = try agent.processID(of: spec.name)
        let runsPath = try #require(agent.connection.runsDirectory)
        try first.killWithSentinel()
        // Check before emptying the cgroup, because the guard of any other test may remove an empty
        // one.
        #expect(FileManager.default.fileExists(atPath: runsPath))
        #expect(agent.connection.killOrphans(within: .seconds(20)))
        let other = try GuardHarness(["--contain", "cgroup"])
        defer { other.tearDown() }
        let otherAgent = try other.connect()
        defer { otherAgent.close() }
        _ = try otherAgent.hello()
        #expect(!FileManager.default.fileExists(atPath: runsPath))
    }

    @Test("A guard that cannot use its cgroup leaves it, so that the next guard can use the name")
    func unusableCgroupIsReleased() throws {
        let parent = try Cgroup.open(try #require(CgroupPath.directory()))
        let outer = "hf-narrow-\(getpid())"
        try parent.createChild(outer)
        defer { GuardHarness.removeCgroup(outer) }
        let outerPath = try #require(CgroupPath.directory()) + "/" + outer
        // The limit allows the guard's own cgroups, but no cgroup for a run.
        let script = "echo 3 >$0/cgroup.max.descendants; echo $$ >$0/cgroup.procs; exec \"$@\""
        let harness = try GuardHarness(through: ["/bin/sh", "-c", script, outerPath])
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        #expect(try agent.hello().containment == .subreaper)
        #expect(CgroupPath.directory(processID: harness.processID) == outerPath)
        #expect(try Cgroup.open(outerPath).children().isEmpty)
    }

    /// Starts a guard that cannot kill `orphan`, as if the process were in uninterruptible sleep.
    ///
    /// In the guard's mount namespace, the orphan's `cgroup.kill` is /dev/null.
    private static func startGuardThatCannotKill(_ orphan: OrphanedCgroup, _ name: String) throws
        -> GuardHarness
    {
        let script = "mount --bind /dev/null \(orphan.path)/cgroup.kill && exec \"$@\""
        return try GuardHarness(
            name: name,
            through: [
                "/usr/bin/unshare", "-m", "--propagation", "private", "/bin/sh", "-c", script, "sh",
            ])
    }

    @Test(
        "A guard that an orphan blocks logs the PID, defers SIGHUP, and serves once it is gone",
        .enabled(if: Privileges.canChangeUser, "mounts a file"))
    func blockedGuardLogsOrphanAndDefersReexec() throws {
        let name = "hf-test-stuck"
        let orphan = try OrphanedCgroup(of: name, 0)
        defer { orphan.killProcess() }
        let harness = try Self.startGuardThatCannotKill(orphan, name)
        defer { harness.tearDown() }
        try harness.wait(forLog: "killing processes left by a previous guard")
        harness.signal(SIGHUP)
        try harness.wait(forLog: "not ready: waiting")
        let pid = orphan.process.processIdentifier
        #expect(harness.log.contains("pid=\(pid) command=sleep hint=\"kill -KILL \(pid)\""))
        orphan.killProcess()
        try harness.wait(forLog: "reloaded the guard")
        let agent = try harness.connect()
        defer { agent.close() }
        #expect(try agent.hello().containment == .cgroup)
    }

    @Test(
        "A guard that is waiting for an orphan exits on SIGTERM",
        .enabled(if: Privileges.canChangeUser, "mounts a file"))
    func blockedGuardExitsOnSIGTERM() throws {
        let name = "hf-test-asked"
        let orphan = try OrphanedCgroup(of: name, 0)
        defer { orphan.killProcess() }
        let harness = try Self.startGuardThatCannotKill(orphan, name)
        defer { harness.tearDown() }
        try harness.wait(forLog: "killing processes left by a previous guard")
        harness.signal(SIGTERM)
        #expect(harness.waitForExit() == 0)
    }
}
