internal import Glibc
internal import HoldfastCore
internal import HoldfastProcesses
internal import HoldfastSystem
internal import SystemPackage

/// A child process of `holdfast dev` that is restarted whenever it exits.
///
/// The restart delay grows exponentially while the process keeps exiting early.
struct DevClusterChildProcess {
    static let initialBackoffSeconds = 0.1
    static let maxBackoffSeconds = 5.0
    /// The uptime after which a process counts as stable and its restart backoff is reset.
    static let stableUptimeSeconds = 10.0
    /// The number of failures after which a process that has never been stable is considered to be
    /// in a crash loop.
    static let crashLoopThreshold = 6
    private static let maxLogBytes = 16 * 1024 * 1024

    enum State {
        case running(ChildProcess, since: Double)
        /// The process is due to start at the given monotonic time, in seconds.
        case waiting(until: Double)
        case stopped
    }

    let program: DevProcessSpec
    private(set) var state = State.waiting(until: 0)
    private(set) var backoffSeconds = Self.initialBackoffSeconds
    private(set) var startCount = 0
    /// Why the process last ended or could not be started, if that was a failure.
    private(set) var failure: CommandFailure?
    private var failureCount = 0
    private var hasBeenStable = false
    /// Whether the crash loop has been reported.
    ///
    /// Individual exits are not reported after that.
    var isCrashLoopReported = false
    /// The size of the log file in bytes when the process was last started.
    private var logSizeAtStart: off_t = 0

    init(_ program: DevProcessSpec) {
        self.program = program
    }

    var process: ChildProcess? {
        if case .running(let process, _) = self.state { process } else { nil }
    }

    /// Starts the process, or schedules another attempt if it cannot be spawned.
    ///
    /// - Throws: The reason why the process cannot be spawned.
    mutating func start(at now: Double) throws(Errno) -> ChildProcess {
        self.rotateLog()
        self.logSizeAtStart = DevProcessExitDiagnoser.size(self.program.logPath)
        self.startCount += 1
        do {
            let log = try FileDescriptor.openFile(
                self.program.logPath, .writeOnly, [.create, .append],
                permissions: DevProcessExitDiagnoser.permissions)
            defer { try? log.close() }
            // With a process group for each child, Ctrl-C reaches only the supervisor.
            let process = try ChildProcess(
                [self.program.executable] + self.program.arguments, output: log, error: log,
                leadsProcessGroup: true)
            self.state = .running(process, since: now)
            return process
        } catch {
            self.recordFailure(
                DevProcessExitDiagnoser.writeFailure(self.program.logPath)
                    ?? "\(self.program.executable): \(error.fragment)")
            self.backOff(at: now, uptime: 0)
            throw error
        }
    }

    /// Records that the process has exited and was reaped, and returns the restart delay in
    /// seconds.
    mutating func recordExit(_ exit: ChildProcess.Exit, at now: Double) -> Double {
        guard case .running(_, let since) = self.state else { return 0 }
        let path = self.program.logPath
        switch exit {
        // Users send these signals to try a failover.
        case .exited(0), .signaled(SIGKILL), .signaled(SIGTERM): self.failure = nil
        case .signaled(SIGSYS):
            self.recordFailure(
                "a seccomp filter killed it with SIGSYS",
                next: "allow the system call that the kernel's log names")
        case .signaled(let signal):
            self.recordFailure("it crashed with signal \(SignalName.text(signal))")
        case .exited(let status):
            let error = DevProcessExitDiagnoser.lastError(path, from: self.logSizeAtStart)
            self.recordFailure(
                error?.text ?? DevProcessExitDiagnoser.writeFailure(path)
                    ?? "it exited with status \(status) without any output", next: error?.hint)
        }
        return self.backOff(at: now, uptime: now - since)
    }

    /// Whether the process has failed repeatedly and has never run long enough to count as stable.
    var isCrashLooping: Bool { !self.hasBeenStable && self.failureCount >= Self.crashLoopThreshold }

    var needsCrashLoopReport: Bool { self.isCrashLooping && !self.isCrashLoopReported }

    private mutating func recordFailure(_ why: String, next: String? = nil) {
        self.failureCount += 1
        self.failure = CommandFailure(
            summary: "cannot run the \(self.program.role.rawValue) of \(self.program.host)",
            why: why,
            next: next ?? "fix the error, and run 'holdfast dev' again. With --directory, it keeps "
                + "the log \(self.program.logPath)",
            exitStatus: .unavailable)
    }

    /// Cancels the next restart if the process is not running.
    mutating func cancelRestart() {
        if self.process == nil { self.state = .stopped }
    }

    mutating func recordFinalExit() {
        self.state = .stopped
    }

    @discardableResult
    private mutating func backOff(at now: Double, uptime: Double) -> Double {
        if uptime >= Self.stableUptimeSeconds {
            self.backoffSeconds = Self.initialBackoffSeconds
            self.hasBeenStable = true
            self.isCrashLoopReported = false
        }
        let delay = self.backoffSeconds
        self.state = .waiting(until: now + delay)
        self.backoffSeconds = min(Self.maxBackoffSeconds, delay * 2)
        return delay
    }

    /// Rotates an oversized log file, so that a process in a crash loop cannot fill the disk.
    private func rotateLog() {
        var status = stat()
        guard stat(self.program.logPath, &status) == 0, status.st_size > Self.maxLogBytes else {
            return
        }
        rename(self.program.logPath, self.program.logPath + ".1")
    }
}
