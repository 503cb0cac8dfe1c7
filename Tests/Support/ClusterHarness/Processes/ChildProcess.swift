import Glibc
import TestSupport

/// A process that a test started.
///
/// It is signaled by its process ID, and is killed and reaped when this object is deinitialized.
final class ChildProcess {
    enum Termination: Equatable, CustomStringConvertible {
        case exited(Int32)
        case signalled(Int32)

        var description: String {
            switch self {
            case .exited(let code): "exit status \(code)"
            case .signalled(let number): "signal \(number)"
            }
        }
    }

    let processID: Int32
    private(set) var termination: Termination?
    /// The terminations that can result from the signals that the test has sent.
    private var expectedTerminations: [Termination] = []
    /// The monotonic time, in seconds, until which SIGKILL is an expected result of a SIGSTOP from
    /// the test.
    ///
    /// The kernel kills a stopped guard at its deadline (G4), which can be just after SIGCONT.
    private var stoppedUntilSeconds = 0.0

    /// Whether the process has exited in a way that no signal from the test explains.
    var hasExitedUnexpectedly: Bool {
        !self.isAlive && !self.expectedTerminations.contains { $0 == self.termination }
    }

    /// The value of `POSIX_SPAWN_SETSID`, which the Glibc module does not expose.
    private static let setsidFlag: Int16 = 0x80

    /// Starts `command`, which is an absolute path followed by arguments.
    ///
    /// Standard output and standard error are appended to the file `output`.
    init(_ command: [String], output: String, environment: [String] = []) throws {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(
            &actions, 1, output, O_WRONLY | O_CREAT | O_APPEND, 0o644)
        posix_spawn_file_actions_adddup2(&actions, 1, 2)
        actions.closeOtherDescriptors()
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // Start a new process session, and do not inherit the signal mask of the test's thread.
        var emptyMask = sigset_t()
        sigemptyset(&emptyMask)
        posix_spawnattr_setsigmask(&attributes, &emptyMask)
        posix_spawnattr_setflags(
            &attributes, Self.setsidFlag | Int16(POSIX_SPAWN_SETSIGMASK))
        let variables =
            [
                "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                "SWIFT_BACKTRACE=enable=no", "HOLDFAST_MIN_HEALTHY_TIME=1s",
            ] + (environment.contains { $0.hasPrefix("TZ=") } ? [] : ["TZ=UTC"])
        var arguments = command.map { strdup($0) } + [nil]
        var values = (variables + environment).map { strdup($0) } + [nil]
        defer { for text in arguments + values { free(text) } }
        var pid: pid_t = 0
        let result = posix_spawn(
            &pid, command[0], &actions, &attributes, &arguments, &values)
        guard result == 0 else {
            throw HarnessError("cannot start \(command[0]): \(String(cString: strerror(result)))")
        }
        self.processID = pid
    }

    deinit {
        if self.isAlive { self.kill() }
    }

    /// Whether the process is still running.
    ///
    /// Reading this property reaps a process that has exited.
    var isAlive: Bool {
        guard self.termination == nil else { return false }
        var status: Int32 = 0
        guard waitpid(self.processID, &status, WNOHANG) == self.processID else { return true }
        self.recordExit(status)
        return false
    }

    func signal(_ number: Int32) {
        guard self.isAlive else { return }
        switch number {
        case SIGKILL: self.expectedTerminations.append(.signalled(SIGKILL))
        case SIGTERM: self.expectedTerminations += [.exited(0), .signalled(SIGTERM)]
        case SIGSTOP: self.stoppedUntilSeconds = .infinity
        case SIGCONT:
            self.stoppedUntilSeconds = min(self.stoppedUntilSeconds, MonotonicClock.now() + 1)
        default: break
        }
        Glibc.kill(self.processID, number)
    }

    /// Sends SIGKILL and waits until the process has exited.
    func kill() {
        guard self.isAlive else { return }
        self.signal(SIGKILL)
        self.wait()
    }

    /// Sends SIGTERM, and then SIGKILL if the process is still running after `timeoutSeconds`.
    func terminate(within timeoutSeconds: Double) {
        self.signal(SIGTERM)
        if self.waitForExit(timeoutSeconds) == nil { self.kill() }
    }

    /// Runs a command, and returns as soon as it has exited.
    static func run(_ command: [String], output: String = "/dev/null") throws -> Termination? {
        let process = try ChildProcess(command, output: output)
        process.wait()
        return process.termination
    }

    private func wait() {
        var status: Int32 = 0
        guard waitpid(self.processID, &status, 0) == self.processID else { return }
        self.recordExit(status)
    }

    /// Waits up to `timeoutSeconds` for the process to exit, and returns how it terminated.
    ///
    /// Returns `nil` if it is still running.
    func waitForExit(_ timeoutSeconds: Double) -> Termination? {
        let start = MonotonicClock.now()
        while true {
            // The last check starts after the timeout, as in `MonotonicClock.wait`.
            let isLastAttempt = MonotonicClock.now() - start >= timeoutSeconds
            guard self.isAlive else { return self.termination }
            guard !isLastAttempt else { return nil }
            MonotonicClock.sleep(0.005)
        }
    }

    private func recordExit(_ status: Int32) {
        if MonotonicClock.now() < self.stoppedUntilSeconds {
            self.expectedTerminations.append(.signalled(SIGKILL))
        }
        self.termination =
            status & 0x7F == 0 ? .exited(status >> 8 & 0xFF) : .signalled(status & 0x7F)
    }
}
