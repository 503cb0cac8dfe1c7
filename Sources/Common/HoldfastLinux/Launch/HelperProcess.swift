import CHoldfastLinux
import Glibc
import Synchronization

/// A forked copy of this process that performs one task that may block (G12).
///
/// It is not a thread, because a thread in uninterruptible sleep would prevent this process from
/// exiting. Neither the sentinel nor the service manager would then see the guard die.
package struct HelperProcess {
    package let processID: Int32
    /// The socket that carries the helper's reply.
    ///
    /// It closes when the helper exits.
    package let socket: UnixSeqpacketSocket

    /// The sockets that only the exit of this process may close.
    ///
    /// An unbalanced retain would not keep them open, because the optimizer removes it.
    private static let socketsUntilExit = Mutex<[UnixSeqpacketSocket]>([])

    /// Forks a child that runs `work` and exits.
    ///
    /// The caller must reap the child.
    ///
    /// - Parameters:
    ///   - kept: The only descriptor that `work` may use, apart from the standard streams.
    ///   - work: The task, which receives the socket to the parent.
    /// - Throws: `SystemCallFailure` if socketpair(2) or fork(2) fails.
    package init(
        keeping kept: Int32? = nil, _ work: (UnixSeqpacketSocket) -> Void
    ) throws(SystemCallFailure) {
        var pid: Int32 = -1
        self.socket = UnixSeqpacketSocket(
            try SystemCallFailure.check("fork", holdfast_helper_start(kept ?? -1, &pid)))
        self.processID = pid
        if pid == 0 {
            work(self.socket)
            _exit(0)
        }
    }

    /// Adopts a helper that the previous image of this process has forked.
    package init(inheriting socket: Int32, processID: Int32) throws(SystemCallFailure) {
        self.socket = UnixSeqpacketSocket(try InheritedDescriptor.adopt(socket))
        self.processID = processID
    }

    /// Forks a helper that keeps copies of `descriptors` until this process has exited.
    ///
    /// The helper then does the last close of each. The call waits at most about a second.
    package static func closeAfterExit(_ descriptors: [Int32]) {
        let helper = try? HelperProcess { parent in
            _ = parent.send([0])
            while true {
                _ = parent.waitForInput(orOn: nil)
                switch parent.receive() {
                case .packet(_, let attached): _ = attached?.take()
                case .wouldBlock: continue
                case .closed, .failed: return
                }
            }
        }
        guard let helper else { return }
        // The helper replies after it has closed its inherited descriptors, such as lock files.
        helper.wait(milliseconds: 100)
        _ = helper.socket.receive()
        var retries = 1000
        for descriptor in descriptors {
            while helper.socket.send([0], attached: descriptor) == .full, retries > 0 {
                retries -= 1
                usleep(1000)
            }
        }
        Self.socketsUntilExit.withLock { $0.append(helper.socket) }
    }

    /// Renames the calling helper and locks its memory, because it will run for a long time.
    package static func becomeResident(name: String) { holdfast_become_resident(name) }

    /// Lets the helper run ahead of the guard, if real-time scheduling is permitted.
    package func prioritize() { holdfast_prioritize(self.processID) }

    /// Lets the helper run ahead of jobs, but not of the guard, if that is permitted.
    package func favor() {
        setpriority(__priority_which_t(PRIO_PROCESS.rawValue), id_t(self.processID), -20)
    }

    /// Kills the helper, which must not have been reaped, and waits at most 100 ms to reap it.
    package func killAndReap() { _ = holdfast_kill_and_reap(self.processID) }

    /// Sends SIGKILL to the helper, which must not have been reaped.
    package func kill() {
        Glibc.kill(self.processID, SIGKILL)
    }

    /// Continues the helper if a signal has stopped it, and returns whether it was stopped.
    package func continueIfStopped() -> Bool { holdfast_continue_child(self.processID) }

    /// Waits up to `milliseconds` for the helper to reply or exit.
    package func wait(milliseconds: Int32) {
        self.socket.waitForInput(milliseconds: milliseconds)
    }
}
