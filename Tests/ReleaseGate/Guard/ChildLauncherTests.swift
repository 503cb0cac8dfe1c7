import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuard
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

@Suite("Child launcher", .serialized)
struct ChildLauncherTests {
    let launcher: ChildLauncher
    let pipe: (reading: OwnedDescriptor, writing: OwnedDescriptor)

    init() throws {
        self.launcher = try ChildLauncher(openFileLimits: .init(soft: 256, hard: 4096))
        self.pipe = try LogPipe.make()
    }

    static func spec(_ script: String) -> LaunchSpec { LaunchSpecs.shell("a", script) }

    static var deadline: ClockReading { Clocks.read().advanced(by: .seconds(10)) }

    @Test("G5: A deadline that has passed on either clock stops the child before its exec")
    func expiredDeadlinePreventsExec() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let spec = Self.spec("touch \(directory)/ran")
        var byBoot = Self.deadline
        byBoot.bootNanoseconds = Clocks.read().bootNanoseconds
        var byRaw = Self.deadline
        byRaw.rawNanoseconds = Clocks.read().rawNanoseconds
        for deadline in [byBoot, byRaw] {
            #expect(throws: ChildLauncher.Failure.deadlinePassed) {
                try self.launcher.launch(
                    spec, in: .inherited, output: self.pipe.writing, before: deadline)
            }
        }
        usleep(50_000)
        #expect(!FileManager.default.fileExists(atPath: "\(directory)/ran"))
    }

    @Test("A launched child is reaped through its pidfd exactly once")
    func childIsReapedOnce() throws {
        let child = try self.launcher.launch(
            Self.spec("exit 9"), in: .inherited, output: self.pipe.writing, before: Self.deadline)
        #expect(ChildReaper.waitAndReap(child.pidfd) == .exited(code: 9))
        #expect(ChildReaper.reap(child.pidfd) == nil)
    }

    @Test("Termination by a signal is distinguished from an exit code")
    func signalIsDistinguishedFromExitCode() throws {
        let child = try self.launcher.launch(
            Self.spec("kill -TERM $$; sleep 9"), in: .inherited, output: self.pipe.writing,
            before: Self.deadline)
        #expect(
            ChildReaper.waitAndReap(child.pidfd) == .signaled(15, dumpedCore: false))
    }

    @Test("A launch leaves the caller's file descriptors unchanged, even if it fails")
    func launchPreservesCallerDescriptors() throws {
        let zeroDevice = open("/dev/zero", O_RDONLY)
        defer { close(zeroDevice) }
        var invalidSpec = Self.spec("")
        invalidSpec.executable = "/nonexistent"
        #expect(throws: ChildLauncher.Failure.self) {
            try self.launcher.launch(
                invalidSpec, in: .inherited, output: self.pipe.writing, before: Self.deadline)
        }
        // This child closes or replaces every descriptor that it can reach.
        let script =
            "ls /proc/self/fd | wc -l; exec >/dev/null 2>&1; exec 3<&- 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-"
        let child = try self.launcher.launch(
            Self.spec(script), in: .inherited, output: self.pipe.writing, before: Self.deadline)
        #expect(ChildReaper.waitAndReap(child.pidfd) == .exited(code: 0))
        #expect(CurrentProcess.realPath("/proc/self/fd/\(zeroDevice)") == "/dev/zero")
        #expect(fcntl(try #require(self.pipe.reading.rawValue), F_GETFD) == FD_CLOEXEC)
        _ = self.pipe.writing.take().map { close($0) }
        var bytes = [UInt8](repeating: 0, count: 100)
        let reading = try #require(self.pipe.reading.rawValue)
        // The child has its three standard streams and the directory that ls opens. End of file
        // follows, because no other process holds the pipe.
        #expect(read(reading, &bytes, 100) == 2 && bytes[0] == UInt8(ascii: "4"))
        // Children that other tests start concurrently hold the pipe until their exec.
        let hasEnded = waitUntil { read(reading, &bytes, 100) == 0 }
        #expect(hasEnded)
    }

    @Test("A failed launch leaves no child process")
    func failedLaunchLeavesNoChild() throws {
        var spec = Self.spec("exit 0")
        spec.executable = "/nonexistent/\(Processes.uniqueMarker())"
        #expect(throws: ChildLauncher.Failure.step(.execute, errorNumber: ENOENT)) {
            try self.launcher.launch(
                spec, in: .inherited, output: self.pipe.writing, before: Self.deadline)
        }
        #expect(Processes.matching(spec.executable).isEmpty)
    }

    /// Runs `body` with the mount point of a FUSE file system that never responds.
    private func withHungDirectory(_ body: (String) throws -> Void) throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let server = open("/dev/fuse", O_RDWR | O_CLOEXEC)
        let options = "fd=\(server),allow_other,rootmode=40000,user_id=0,group_id=0"
        try #require(mount("hung", directory, "fuse", 0, options) == 0)
        // Force an unmount after 30 seconds, so that the test cannot hang indefinitely.
        Thread.detachNewThread {
            sleep(30)
            umount2(directory, Int32(MNT_FORCE))
        }
        defer {
            // Close the device first, because that wakes the processes that are waiting for a
            // response.
            close(server)
            umount2(directory, Int32(MNT_DETACH))
        }
        try body(directory)
    }

    @Test(
        "A launch on a hung file system fails at its deadline", .timed,
        .enabled(
            if: Privileges.canChangeUser && access("/dev/fuse", R_OK | W_OK) == 0,
            "mounts a file system by /dev/fuse"))
    func hungFileSystemFailsLaunchAtDeadline() throws {
        let timeLimit = TimeLimit()
        try self.withHungDirectory { directory in
            var spec = Self.spec("exit 0")
            spec.directory = directory
            let start = Clocks.read()
            let deadline = start.advanced(by: .seconds(3))
            #expect(throws: ChildLauncher.Failure.step(.directory, errorNumber: ETIMEDOUT)) {
                try self.launcher.launch(
                    spec, in: .inherited, output: self.pipe.writing, before: deadline)
            }
            timeLimit.expect(
                Clocks.read().holderElapsed(since: start), below: .seconds(6), "the launch")
            spec = Self.spec("")
            spec.executable = "\(directory)/command"
            #expect(throws: ChildLauncher.Failure.step(.execute, errorNumber: ETIMEDOUT)) {
                try self.launcher.launch(
                    spec, in: .inherited, output: self.pipe.writing,
                    before: Clocks.read().advanced(by: .seconds(2)))
            }
            spec.userID = 2
            #expect(throws: ChildLauncher.Failure.step(.execute, errorNumber: ETIMEDOUT)) {
                try self.launcher.launch(
                    spec, in: .inherited, output: self.pipe.writing,
                    before: Clocks.read().advanced(by: .seconds(2)))
            }
        }
    }

    @Test(
        "A child that moves itself into a previously killed cgroup survives",
        .enabled(if: GuardHarness.canWriteCgroups, "needs writable control groups"))
    func childJoinsPreviouslyKilledCgroup() throws {
        let name = "hf-test-birth-\(getpid())"
        let parent = try Cgroup.open(try #require(CgroupPath.directory()))
        try parent.createChild(name)
        defer { GuardHarness.removeCgroup(name) }
        let group = try parent.open(name)
        try group.kill()
        // Some kernels kill a child that is cloned into a cgroup whose kill count differs from that
        // of the parent's cgroup.
        do {
            let child = try self.launcher.launch(
                Self.spec("exit 0"), in: .cloneInto(group), output: self.pipe.writing,
                before: Self.deadline)
            _ = ChildReaper.waitAndReap(child.pidfd)
        } catch {
            #expect(error == .killedAtClone)
        }
        let child = try self.launcher.launch(
            Self.spec("grep -q \(name) /proc/self/cgroup && exit 4"),
            in: .selfMove(try group.openProcsFile()), output: self.pipe.writing,
            before: Self.deadline)
        #expect(ChildReaper.waitAndReap(child.pidfd) == .exited(code: 4))
    }
}
