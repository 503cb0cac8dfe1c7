import Foundation
import HoldfastCore
import HoldfastGuardClient
import HoldfastGuardCore
import HoldfastLinux
import Synchronization
import TestSupport
import Testing

/// Runs a real guard process in its own temporary directory, and connects fake agents to it.
///
/// Call `tearDown` when the test ends. It kills the guard and removes its processes, cgroups and
/// files.
package final class GuardHarness: Sendable {
    package let directory: String
    package let processID: Int32
    package let name: String
    /// The possible values of the open file limit with which the guard started.
    ///
    /// There are two if another test raised the limit of the test process at the same time.
    package let openFileLimits: Set<UInt64>
    private let process: Mutex<Process>

    package static let timeout = Duration.seconds(30)

    /// Starts a guard from `executable`, with `arguments` in addition to --config and --name.
    ///
    /// The guard runs as `user` if one is given. `prefix` is a wrapper command that must exec the
    /// guard.
    package init(
        _ arguments: [String] = [], user: UInt32? = nil, directory: String? = nil,
        name: String? = nil, executable: String = GuardHarness.executable,
        through prefix: [String] = []
    ) throws {
        let directory = try directory ?? Self.makeDirectory()
        let name = name ?? "hf-test-" + String(directory.split(separator: "-").last ?? "x")
        if let user { #expect(chown(directory, user, user) == 0) }
        self.directory = directory
        self.name = name
        let process = Process()
        var command =
            prefix + [executable, "--config", "\(directory)/host.yaml", "--name", name]
        command += arguments
        if let user {
            command =
                [
                    "/usr/bin/setpriv", "--reuid", "\(user)", "--regid", "\(user)",
                    "--clear-groups",
                ] + command
        }
        process.executableURL = URL(fileURLWithPath: command[0])
        process.arguments = Array(command.dropFirst())
        process.standardError = FileHandle(forWritingAtPath: "\(directory)/log")
        process.standardInput = nil
        let openFiles = Self.currentOpenFileLimit
        try process.run()
        self.openFileLimits = [openFiles, Self.currentOpenFileLimit]
        self.processID = process.processIdentifier
        self.process = Mutex(process)
    }

    private static var currentOpenFileLimit: UInt64 {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        return UInt64(limit.rlim_cur)
    }

    package static let executable = ProgramDirectory.underTest + "/holdfast-guard"

    package static func makeDirectory() throws -> String {
        let path = "/tmp/hf-guard-\(getpid())x\(UInt32.random(in: 0...UInt32.max))"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        for (file, text) in [("host.yaml", "users: any\n"), ("log", "")] {
            try Data(text.utf8).write(to: URL(filePath: "\(path)/\(file)"))
            chmod("\(path)/\(file)", 0o644)
        }
        chmod(path, 0o755)
        return path
    }

    /// Copies the program `source` to `path`, replacing any existing file, so that it can be
    /// executed immediately.
    ///
    /// A separate process writes the file. If the test process did, a child that another test
    /// starts concurrently could inherit the descriptor, and the exec would fail with `ETXTBSY`.
    package static func install(_ source: String, at path: String) throws {
        let process = try Process.run(
            URL(fileURLWithPath: "/usr/bin/install"), arguments: ["-m", "755", source, path])
        process.waitUntilExit()
        #expect(process.terminationStatus == 0)
    }

    package var socketPath: String { "\(self.directory)/guard.sock" }

    package var log: String {
        (try? String(contentsOfFile: "\(self.directory)/log", encoding: .utf8)) ?? ""
    }

    /// Connects a fake agent to the guard, retrying until the guard is listening.
    package func connect() throws -> FakeAgent {
        let start = Clocks.read()
        while true {
            do {
                return try FakeAgent(GuardConnection(path: self.socketPath))
            } catch {
                guard Clocks.read().holderElapsed(since: start) < Self.timeout else {
                    throw error
                }
                usleep(2000)
            }
        }
    }

    package func signal(_ number: Int32) {
        kill(self.processID, number)
    }

    /// Returns the process ID of the guard's sentinel, after waiting for the sentinel to set its
    /// process name.
    package func sentinel() throws -> Int32 {
        var found: Int32?
        try self.wait("the sentinel") {
            found = Processes.named("hf-sentinel").first { pid in
                Processes.parent(of: pid) == self.processID
            }
            return found != nil
        }
        return try #require(found)
    }

    /// Kills the guard and its sentinel so that neither can react, and waits for the guard to exit.
    package func killWithSentinel() throws {
        let sentinel = try self.sentinel()
        self.signal(SIGSTOP)
        kill(sentinel, SIGKILL)
        self.signal(SIGKILL)
        _ = self.waitForExit()
    }

    /// Sends SIGHUP, and waits until the guard has re-executed itself.
    package func reexec() throws {
        let count = self.reexecCount
        self.signal(SIGHUP)
        try self.wait("the reexec") { self.reexecCount > count }
    }

    private var reexecCount: Int {
        self.log.split(separator: "\n").count { line in line.contains("reloaded the guard") }
    }

    package func wait(forLog text: String) throws {
        try self.wait("'\(text)'") { self.log.contains(text) }
    }

    private func wait(_ description: String, until isTrue: () -> Bool) throws {
        let start = Clocks.read()
        while !isTrue() {
            guard Clocks.read().holderElapsed(since: start) < Self.timeout else {
                throw WaitTimeout(condition: description, log: self.log)
            }
            usleep(1000)
        }
    }

    package struct WaitTimeout: Error {
        var condition: String
        var log: String
    }

    /// Whether the guard has the child process that replaces its kill timer during a reexec.
    package var hasReexecKillTimer: Bool {
        Processes.named("hf-stand-in").contains { pid in
            Processes.parent(of: pid) == self.processID
        }
    }

    /// Waits for the guard to exit, and returns its exit status or the number of the signal that
    /// terminated it.
    package func waitForExit() -> Int32 {
        self.process.withLock { process in
            process.waitUntilExit()
            return process.terminationStatus
        }
    }

    package var isRunning: Bool { self.process.withLock { process in process.isRunning } }

    /// Kills the guard and its children, and removes its directory and its cgroup.
    package func tearDown() {
        if self.isRunning {
            self.signal(SIGCONT)
            self.signal(SIGKILL)
            _ = self.waitForExit()
        }
        let holders = LockCgroups(socketPath: self.socketPath)
        _ = waitUntil(within: .seconds(2)) { holders.kill(of: nil) }
        holders.releaseAll { _, _ in true }
        holders.removeEmpty(of: nil)
        Self.removeCgroup(self.name)
        self.killTaggedProcesses()
        try? FileManager.default.removeItem(atPath: self.directory)
    }

    /// Kills all processes that have this guard's tag.
    ///
    /// Without cgroups, the descendants of a killed guard's jobs can survive, possibly in a stopped
    /// state.
    private func killTaggedProcesses() {
        for _ in 0..<1000 {
            let found = Processes.withEnvironment(containing: "HOLDFAST_GUARD_RUN=\(self.name)/")
            if found.isEmpty { return }
            for pid in found { kill(pid, SIGKILL) }
            usleep(2000)
        }
        Issue.record("children of \(self.name) could not be ended")
    }

    package static func removeCgroup(_ name: String) {
        guard let parentPath = CgroupPath.directory(), let parent = try? Cgroup.open(parentPath),
            let group = try? parent.open(name)
        else { return }
        try? group.kill()
        // The sentinel of a dead guard may remove the cgroup concurrently.
        let isGone = waitUntil {
            (try? parent.remove(name)) != nil || (try? parent.open(name)) == nil
        }
        if !isGone {
            Issue.record("the control group \(name) could not be removed")
        }
    }

    package static var canWriteCgroups: Bool {
        guard let parentPath = CgroupPath.directory() else { return false }
        return access(parentPath, W_OK) == 0
    }
}
