import CHoldfastLinux
import Glibc

/// A Linux pidfd: a handle to one process that stays valid even if the PID is reused.
///
/// The value is noncopyable and closes the descriptor when it is destroyed.
package struct PidFD: ~Copyable, Sendable {
    private let fileDescriptor: Int32

    /// Opens a pidfd for a process.
    ///
    /// - Precondition: The process is an unreaped child of the caller, or is otherwise known to be
    ///   alive. See `holdfast_pidfd_open`.
    package init(processID: Int32) throws(SystemCallFailure) {
        self.fileDescriptor = try SystemCallFailure.check(
            "pidfd_open", holdfast_pidfd_open(processID))
    }

    /// Opens a pidfd for the peer of a Unix socket.
    ///
    /// Linux 6.5 and later return the exact process that connected or listened. On older kernels
    /// the peer's PID is used, which is safe only while the peer is alive. Call this soon after
    /// connecting.
    package init(peerOf socket: Int32) throws(SystemCallFailure) {
        let direct = holdfast_peer_pidfd(socket)
        if direct >= 0 {
            self.fileDescriptor = direct
            return
        }
        var peer = holdfast_peer()
        try SystemCallFailure.check("getsockopt", holdfast_peer(socket, &peer))
        self.fileDescriptor = try SystemCallFailure.check(
            "pidfd_open", holdfast_pidfd_open(peer.process))
    }

    package borrowing func send(signal: Int32) throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "pidfd_send_signal", holdfast_pidfd_send_signal(self.fileDescriptor, signal))
    }

    /// Returns whether the process has exited, waiting up to `milliseconds` for it to do so.
    package borrowing func hasExited(within milliseconds: Int32 = 0) -> Bool {
        var waiting = pollfd(fd: self.fileDescriptor, events: Int16(POLLIN), revents: 0)
        return poll(&waiting, 1, milliseconds) > 0
    }

    deinit {
        close(self.fileDescriptor)
    }
}
