import CHoldfastLinux
import Glibc

/// Receives this process's signals through a signalfd(2).
///
/// Create it before any other thread starts, because it blocks the signals only for the calling
/// thread and the threads that it creates.
package final class SignalFD {
    package enum Signal: Equatable {
        /// SIGTERM or SIGINT.
        case terminate
        /// SIGHUP.
        case reload
        case childExited
    }

    package let fileDescriptor: Int32

    /// Blocks the signals, so that they stay pending until a `SignalFD` exists instead of
    /// terminating the process.
    package static func blockSignals() {
        _ = holdfast_block_signals()
    }

    /// Whether SIGTERM or SIGINT is pending.
    ///
    /// Reading this property does not consume the signal.
    package static var isTerminationPending: Bool { holdfast_is_termination_pending() }

    /// Blocks the signals and creates the descriptor.
    ///
    /// - Throws: `SystemCallFailure` if signalfd(2) fails.
    package init() throws(SystemCallFailure) {
        self.fileDescriptor = try SystemCallFailure.check("signalfd", holdfast_signalfd_create())
    }

    /// Returns the next pending signal, or `nil` if there is none.
    package func next() -> Signal? {
        switch holdfast_signalfd_read(self.fileDescriptor) {
        case 0: nil
        case SIGCHLD: .childExited
        case SIGHUP: .reload
        default: .terminate
        }
    }

    deinit {
        close(self.fileDescriptor)
    }
}
