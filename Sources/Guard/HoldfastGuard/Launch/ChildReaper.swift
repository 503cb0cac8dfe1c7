import CHoldfastLinux
package import HoldfastGuardCore
package import HoldfastLinux

/// Signals and reaps child processes.
package enum ChildReaper {
    /// Sends a signal to the process that a pidfd refers to.
    ///
    /// Errors are ignored, because the process may have exited.
    package static func signal(_ pidfd: OwnedDescriptor, _ signalNumber: Int32) {
        guard let descriptor = pidfd.rawValue else { return }
        _ = holdfast_pidfd_send_signal(descriptor, signalNumber)
    }

    /// Reaps the child that a pidfd refers to, or returns `nil` if it is still running.
    ///
    /// The usage includes the descendants that the child has waited for. Its peak memory is that of
    /// the largest process (`ru_maxrss`).
    package static func reap(_ pidfd: OwnedDescriptor) -> (status: RunExit.Status, usage: RunUsage)?
    {
        var exitInfo = holdfast_exit()
        guard let fd = pidfd.rawValue, holdfast_reap(fd, &exitInfo) == 1 else { return nil }
        return (Self.status(exitInfo), Self.usage(exitInfo))
    }

    private static func usage(_ exitInfo: holdfast_exit) -> RunUsage {
        RunUsage(
            cpuMicroseconds: exitInfo.cpu_microseconds, peakMemoryBytes: exitInfo.peak_memory_bytes)
    }

    /// Waits for a child that is certain to exit, reaps it, and returns its exit status.
    package static func waitAndReap(_ pidfd: OwnedDescriptor) -> RunExit.Status? {
        var exitInfo = holdfast_exit()
        guard let fd = pidfd.rawValue, holdfast_wait_and_reap(fd, &exitInfo) == 1 else {
            return nil
        }
        return Self.status(exitInfo)
    }

    private static func status(_ exitInfo: holdfast_exit) -> RunExit.Status {
        let code = UInt8(truncatingIfNeeded: exitInfo.code)
        return exitInfo.is_signal
            ? .signaled(code, dumpedCore: exitInfo.dumped_core) : .exited(code: code)
    }

    /// Returns the PID of a child that has exited, without reaping it, or `nil` if there is none.
    package static func peekExitedChild() -> Int32? {
        let pid = holdfast_peek_exited_child()
        return pid > 0 ? pid : nil
    }

    /// Reaps an adopted orphan that has exited, and returns its resource use.
    package static func reap(orphan processID: Int32) -> RunUsage? {
        var exitInfo = holdfast_exit()
        return holdfast_reap_pid(processID, &exitInfo) == 1 ? Self.usage(exitInfo) : nil
    }
}
