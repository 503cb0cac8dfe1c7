import CHoldfastLinux
import Glibc
import HoldfastCore

/// A small process that kills all jobs and lock holders when the guard dies (G10).
///
/// `PR_SET_PDEATHSIG` is not sufficient, because it reaches only the guard's direct children, not
/// their descendants or the lock holders.
package final class Sentinel {
    /// The guard's end of the socket to the sentinel.
    package let socket: OwnedDescriptor
    package let processID: Int32
    /// The descriptors of which the sentinel has a copy, and which `close` has not closed yet.
    private var retained: Set<Int32> = []

    /// How long the sentinel tries to stop the process trees of lock holders before it kills them.
    private static let stopTimeout = Duration.milliseconds(100)
    /// How long the sentinel waits for processes that keep forking or are slow to die.
    private static let scanTimeout = Duration.seconds(60)

    /// Starts a sentinel that kills `processes` when this process dies.
    ///
    /// Lock holders must be registered separately.
    package init(killing processes: DeadGuardProcessKiller) throws(SystemCallFailure) {
        var pid: Int32 = -1
        let socket = try SystemCallFailure.check(
            "fork", holdfast_sentinel_start(processes.runsPath ?? "", &pid))
        if pid == 0 {
            Self.killRemaining(processes)
            _exit(0)
        }
        self.socket = OwnedDescriptor(socket)
        self.processID = pid
    }

    /// Kills the processes that can be found only by scanning.
    ///
    /// It runs in the sentinel after the guard has died.
    private static func killRemaining(_ processes: DeadGuardProcessKiller) {
        processes.killLockCgroups()
        var count: Int32 = 0
        let first = holdfast_sentinel_holders(&count)
        let holders = UnsafeBufferPointer(start: first, count: Int(count)).filter { $0.root != 0 }
        if !holders.isEmpty, let table = try? ProcessTable() {
            Self.killTrees(of: holders, in: table)
        }
        for holder in holders { _ = holdfast_pidfd_send_signal(holder.pidfd, SIGKILL) }
        processes.killAndWriteReceipt(within: Self.scanTimeout)
    }

    /// Kills the descendants and process groups of lock holders that have no cgroup.
    ///
    /// It stops all of them first, because the children of a killed process leave the tree.
    private static func killTrees(of holders: [holdfast_holder], in table: ProcessTable) {
        let trees = holders.map { holder in
            // The PID of a holder that has exited may have been reused.
            (
                root: holdfast_poll_one(holder.pidfd, 0) == 1 ? nil : holder.root,
                group: holder.group == 0 ? nil : holder.group
            )
        }
        let (start, sentinelID) = (Clocks.read(), getpid())
        while true {
            let hasTimedOut = Clocks.read().holderElapsed(since: start) >= Self.stopTimeout
            table.refresh()
            let members = trees.flatMap { table.members(root: $0.root, group: $0.group) }
                .filter { table[$0].processID != sentinelID }
            if hasTimedOut || members.allSatisfy({ table[$0].isQuiescent }) {
                for index in members { table.signal(index, SIGKILL) }
                return
            }
            for index in members { table.signal(index, SIGSTOP) }
            usleep(1000)
        }
    }

    /// Adopts the running sentinel after a re-exec.
    ///
    /// Its registrations remain valid.
    package init(inheriting socket: Int32, processID: Int32) throws(SystemCallFailure) {
        self.socket = OwnedDescriptor(try InheritedDescriptor.adopt(socket))
        self.processID = processID
    }

    /// Returns whether a process has the name of a sentinel.
    package static func isSentinel(_ processID: Int32) -> Bool {
        ProcFile.text(of: "/proc/\(processID)/comm") == "hf-sentinel\n"
    }

    /// Registers a lock holder.
    ///
    /// - Parameters:
    ///   - descriptor: The holder's pidfd.
    ///   - id: Identifies the holder in `unregister`.
    ///   - tree: If set, the holder's descendants and the process group that it leads are killed
    ///     too.
    ///   - timeout: How long to wait for the sentinel to read earlier messages, rounded down to
    ///     milliseconds.
    /// - Throws: `SystemCallFailure`, with `EAGAIN` or `ETOOMANYREFS` if the timeout elapses, or
    ///   `EPIPE` if the sentinel is gone.
    package func register(
        _ descriptor: Int32, _ id: UInt32, tree: (root: Int32, leadsGroup: Bool)? = nil,
        timeout: Duration
    ) throws(SystemCallFailure) {
        let root = tree?.root ?? 0
        let holder = holdfast_holder(
            number: id, root: root, group: tree?.leadsGroup == true ? root : 0,
            pidfd: descriptor)
        try SystemCallFailure.check(
            "send",
            holdfast_sentinel_register(
                self.socket.rawValue ?? -1, holder, Self.milliseconds(timeout)))
    }

    package func unregister(_ id: UInt32, timeout: Duration) throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "send",
            holdfast_sentinel_unregister(
                self.socket.rawValue ?? -1, id, Self.milliseconds(timeout)))
    }

    /// Gives the sentinel a copy of a log pipe, so that the guard never closes the last copy (G12).
    ///
    /// From then on, only `close` may close the descriptor.
    ///
    /// - Returns: Whether the copy was sent within one millisecond.
    @discardableResult
    package func retain(pipe: Int32) -> Bool {
        do {
            try self.register(pipe, Self.registrationID(ofPipe: pipe), timeout: .milliseconds(1))
            self.retained.insert(pipe)
            return true
        } catch {
            return false
        }
    }

    /// Closes a pipe or a socket, and leaves the last close to the sentinel (G12).
    ///
    /// - Returns: `false` if the sentinel did not take a copy. The descriptor then stays open.
    package func close(_ descriptor: OwnedDescriptor) -> Bool {
        // A second copy would cost the sentinel another thread to close the first.
        guard let number = descriptor.rawValue,
            self.retained.contains(number) || self.retain(pipe: number)
        else { return false }
        self.retained.remove(number)
        Glibc.close(descriptor.take() ?? -1)
        try? self.unregister(Self.registrationID(ofPipe: number), timeout: .milliseconds(1))
        return true
    }

    private static func registrationID(ofPipe pipe: Int32) -> UInt32 {
        UInt32(truncatingIfNeeded: pipe) | HOLDFAST_PIPE_BIT
    }

    private static func milliseconds(_ timeout: Duration) -> Int32 {
        Int32(clamping: timeout.wholeNanoseconds / 1_000_000)
    }

    /// Kills the sentinel without triggering it.
    ///
    /// It dies before its socket closes, so it kills no other process.
    package func stop() {
        _ = holdfast_kill_and_reap(self.processID)
    }
}
