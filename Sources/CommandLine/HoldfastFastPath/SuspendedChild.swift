internal import CHoldfastLinux
internal import Glibc
package import HoldfastCore

/// A forked child process that waits for permission before it executes its command.
///
/// `holdfast lock` uses it to acquire a lock for the child before the command starts. The child
/// shares the parent's terminal, process group and descriptors, and exits if the parent exits
/// before resuming it.
///
/// `resume` and `waitForExit` remember their results. After a `Handoff`, `holdfast-cli` can
/// therefore repeat the calls that the fast path has already made.
package final class SuspendedChild {
    /// The way in which the child terminated.
    package enum Termination {
        case exited(Int32)
        case signaled(Int32)

        /// The exit status as a shell reports it: the exit code, or 128 plus the signal number.
        package var status: Int32 {
            switch self {
            case .exited(let status): status
            case .signaled(let signal): 128 + signal
            }
        }
    }

    /// The failure of a system call.
    package struct Failure: Error {
        package let errorNumber: Int32
    }

    private var handle = holdfast_suspended()
    /// Whether the child is a subreaper, which lives as long as any descendant of the command.
    private var isSubreaper = false

    package var processID: Int32 { self.handle.process }
    package var wasResumed: Bool { self.handle.resume_fd < 0 }

    /// A descriptor that becomes readable when the command has exited.
    package var exitDescriptor: CInt { self.isSubreaper ? self.handle.exit_fd : self.handle.pidfd }

    /// Forks the child, if possible into a cgroup that the guard of `agentSocket` can claim.
    ///
    /// Call this only while the process has a single thread.
    ///
    /// - Throws: `Failure` if the child cannot be forked or its pidfd cannot be opened.
    package init(_ command: [String], agentSocket: String) throws(Failure) {
        var arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        let result = holdfast_suspended_start(&arguments, agentSocket, &self.handle)
        guard result == 0 else { throw Failure(errorNumber: -result) }
    }

    /// Restores a child of this process from its `fields`.
    init?(fields: [Int32]) {
        guard fields.count == 7 else { return nil }
        self.handle = holdfast_suspended(
            process: fields[0], pidfd: fields[1], resume_fd: fields[2], error_fd: fields[3],
            exit_fd: fields[4], resume_result: fields[5], wait_status: fields[6])
    }

    /// The state that must survive an exec of this process.
    var fields: [Int32] {
        [self.processID] + self.descriptors + [self.handle.resume_result, self.handle.wait_status]
    }

    var descriptors: [CInt] {
        [self.handle.pidfd, self.handle.resume_fd, self.handle.error_fd, self.handle.exit_fd]
    }

    /// Lets the child execute its command, and starts to forward signals to it.
    ///
    /// - Parameters:
    ///   - key: The name of the lock, for `HOLDFAST_KEY`.
    ///   - token: The fencing token, for `HOLDFAST_TOKEN`.
    ///   - number: The holder's number, for `HOLDFAST_NUMBER`. `nil` leaves that variable as it is.
    ///   - asSubreaper: Whether the child stays alive until all descendants of the command have
    ///     exited. The guard needs this when no cgroup tracks them.
    /// - Throws: `Failure` if the command cannot be executed.
    package func resume(key: Key, token: UInt64, number: Int? = nil, asSubreaper: Bool)
        throws(Failure)
    {
        var variables = "HOLDFAST_KEY=" + key.text + "\0HOLDFAST_TOKEN=" + String(token)
        if let number { variables += "\0HOLDFAST_NUMBER=" + String(number) }
        let message = (asSubreaper ? "\u{1}" : "\0") + variables + "\0\0"
        let result = holdfast_suspended_resume(&self.handle, message, message.utf8.count)
        // EPIPE means that the child has already exited. Its exit status reports the cause.
        guard result == 0 || result == -EPIPE else { throw Failure(errorNumber: -result) }
        self.isSubreaper = asSubreaper && result == 0
    }

    /// Whether the command has exited.
    package var hasExited: Bool { Self.isReadable(self.exitDescriptor) }

    /// The process ID of a descendant that has outlived the command, if the child acts as a
    /// subreaper.
    package var survivor: Int32? {
        guard self.isSubreaper, !Self.isReadable(self.handle.pidfd) else { return nil }
        return holdfast_suspended_survivor(&self.handle)
    }

    /// Waits for the child's command to exit, and reaps it.
    package func waitForExit() -> Termination {
        var exitInfo = holdfast_exit()
        guard holdfast_suspended_wait(&self.handle, &exitInfo) == 0 else {
            return .exited(ExitStatusCode.software.rawValue)
        }
        return exitInfo.is_signal ? .signaled(exitInfo.code) : .exited(exitInfo.code)
    }

    /// Kills the child if it was never resumed, and removes its cgroup unless a guard claimed it.
    package func cleanUp() {
        if !self.wasResumed {
            _ = holdfast_pidfd_send_signal(self.handle.pidfd, SIGKILL)
            _ = self.waitForExit()
        }
        holdfast_remove_unclaimed_cgroups()
    }

    private static func isReadable(_ descriptor: CInt) -> Bool {
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&request, 1, 0) > 0
    }
}
