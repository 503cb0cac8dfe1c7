import CHoldfastLinux
import Glibc

/// System calls that query or configure the current process.
package enum CurrentProcess {
    package struct OpenFileLimits: Equatable, Sendable {
        package var soft: UInt64
        package var hard: UInt64

        package init(soft: UInt64, hard: UInt64) {
            self.soft = soft
            self.hard = hard
        }
    }

    package static var processID: Int32 { getpid() }
    package static var userID: UInt32 { geteuid() }
    package static var groupID: UInt32 { getegid() }

    /// Opens /dev/null on each of the descriptors 0, 1 and 2 that is closed.
    package static func reserveStandardStreams() {
        _ = holdfast_reserve_streams()
    }

    /// Makes a crash log a backtrace, which delays the exit by at most `milliseconds`.
    package static func reportCrashes(withinMilliseconds milliseconds: Int32) {
        holdfast_report_crashes(milliseconds)
    }

    /// Restores the default disposition of SIGCHLD, so that exits are reported even if the parent
    /// process ignored that signal.
    package static func resetChildSignal() {
        signal(SIGCHLD, SIG_DFL)
    }

    /// Requests SIGTERM when the parent process exits.
    ///
    /// If the parent exits during the call, this process exits immediately.
    package static func exitWithParent() {
        let parent = getppid()
        _ = holdfast_set_parent_death_signal(SIGTERM)
        if getppid() != parent { exit(0) }
    }

    /// Renews the request for SIGTERM after a re-exec, given the PID of the original parent.
    ///
    /// The kernel clears the request when it executes a file that is set-user-ID or has
    /// capabilities.
    package static func exitWithParent(_ parent: Int32) {
        _ = holdfast_set_parent_death_signal(SIGTERM)
        if getppid() != parent { kill(getpid(), SIGTERM) }
    }

    package static var parentID: Int32 { getppid() }

    /// Whether this process has a child that has not been reaped.
    package static var hasChildren: Bool { holdfast_peek_exited_child() != -ECHILD }

    /// Returns the PIDs of the main thread's children, including adopted orphans and zombies.
    ///
    /// It returns `nil` if the kernel does not list them or there are more than `limit`.
    package static func children(upTo limit: Int) -> [Int32]? {
        ProcFile.processIDs(in: "/proc/self/task/\(getpid())/children", upTo: limit + 1)
            .flatMap { $0.count > limit ? nil : $0 }
    }

    /// Returns the first `count` children of another process's main thread.
    package static func children(of processID: Int32, upTo count: Int) -> [Int32] {
        ProcFile.processIDs(in: "/proc/\(processID)/task/\(processID)/children", upTo: count) ?? []
    }

    /// Evicts the program's code pages, so that startup code does not stay resident.
    ///
    /// Call this before `lockMemory`.
    package static func evictCodePages() {
        // A failure is harmless, because this only saves memory.
        _ = holdfast_evict_code_pages()
    }

    /// Locks each page in memory once it is touched, so that it is never swapped out.
    ///
    /// This requires `CAP_IPC_LOCK` or a sufficient `RLIMIT_MEMLOCK`.
    package static func lockMemory() throws(SystemCallFailure) {
        try SystemCallFailure.check("mlockall", holdfast_lock_memory())
    }

    /// Keeps each page of the program and its libraries in memory once it is touched.
    ///
    /// Unlike `lockMemory`, it still lets the allocator return memory. It skips each segment that
    /// does not fit in `RLIMIT_MEMLOCK`, as the code of the agent does not with the usual 8 MiB.
    package static func lockCode() { holdfast_lock_code() }

    /// Switches this process, but not its children, to real-time scheduling.
    ///
    /// This requires `CAP_SYS_NICE`.
    package static func becomeRealtime() throws(SystemCallFailure) {
        try SystemCallFailure.check("sched_setscheduler", holdfast_become_realtime())
    }

    /// Exempts this process from the OOM killer.
    ///
    /// This requires `CAP_SYS_RESOURCE`.
    package static func exemptFromOOMKiller() throws(SystemCallFailure) {
        try SystemCallFailure.check("write", holdfast_set_oom_score(-1000))
    }

    /// Raises the soft limit on open files to the hard limit, and returns the previous limits.
    package static func raiseOpenFileLimit() throws(SystemCallFailure) -> OpenFileLimits {
        var soft: UInt64 = 0
        var hard: UInt64 = 0
        try SystemCallFailure.check("setrlimit", holdfast_raise_open_files(&soft, &hard))
        return OpenFileLimits(soft: soft, hard: hard)
    }

    package static func becomeSubreaper() throws(SystemCallFailure) {
        try SystemCallFailure.check("prctl", holdfast_become_subreaper())
    }

    /// Returns 64 random bits from the kernel.
    package static func randomBits() -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }

    /// Returns the absolute path with all symbolic links resolved, or `nil` if it cannot be
    /// resolved.
    package static func realPath(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Writes a line to standard error with one non-blocking write.
    ///
    /// The line is dropped if the write would block.
    package static func writeError(_ line: String) {
        var line = line
        line.withUTF8 { bytes in holdfast_write_error(bytes.baseAddress, bytes.count) }
    }

    package static func writeOutput(_ text: String) {
        var text = text
        text.withUTF8 { bytes in _ = write(1, bytes.baseAddress, bytes.count) }
    }

    /// Exits the process without deinitializing live objects.
    package static func terminate(_ status: Int32) -> Never {
        exit(status)
    }

    package static func sleep(milliseconds: UInt32) {
        usleep(milliseconds * 1000)
    }

    /// Sends a signal to a process group.
    ///
    /// Its leader must be an unreaped child of this process.
    package static func signalGroup(_ leader: Int32, _ signalNumber: Int32) {
        guard leader > 1 else { return }
        kill(-leader, signalNumber)
    }

    /// Returns the session ID of a process, by default the current one, or -1 if the process does
    /// not exist.
    package static func session(of processID: Int32 = 0) -> Int32 { getsid(processID) }

    /// Returns whether a process is the leader of its process group.
    package static func isProcessGroupLeader(_ processID: Int32) -> Bool {
        getpgid(processID) == processID
    }

    /// Returns the process group of a process, or -1 if the process is gone.
    package static func processGroup(of processID: Int32) -> Int32 { getpgid(processID) }

    /// Sleeps for `seconds`, or until a signal terminates the process.
    package static func sleep(seconds: UInt32) {
        Glibc.sleep(seconds)
    }
}
