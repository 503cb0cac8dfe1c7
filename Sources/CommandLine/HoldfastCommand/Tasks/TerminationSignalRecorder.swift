internal import Glibc
internal import Synchronization

/// Records SIGINT, SIGTERM and SIGHUP, so that a command can stop the jobs that it started before
/// it exits.
///
/// A second signal of the same kind terminates the process immediately.
enum TerminationSignalRecorder {
    /// The exit status for a recorded interrupt.
    ///
    /// It is 0 if there was no interrupt, and -1 if the handler is not installed.
    private static let state = Atomic<CInt>(-1)

    static func install() {
        Self.state.store(0, ordering: .relaxed)
        signal(SIGPIPE, SIG_IGN)
        for number in [SIGINT, SIGTERM, SIGHUP] {
            let previous = signal(number) {
                TerminationSignalRecorder.state.store(128 + $0, ordering: .relaxed)
                signal($0, SIG_DFL)
            }
            // Keep a signal ignored if it already was, as under nohup(1).
            if previous != nil { signal(number, previous) }
        }
    }

    /// The status with which the command should exit after an interrupt, or `nil` if there was no
    /// interrupt.
    static var exitStatus: Int32? {
        let value = Self.state.load(ordering: .relaxed)
        return value > 0 ? value : nil
    }

    /// Asks the running command to stop and exit with `status`.
    ///
    /// Returns `false` if the handler is not installed.
    static func requestExit(_ status: Int32) -> Bool {
        Self.state.compareExchange(expected: 0, desired: status, ordering: .relaxed).original >= 0
    }
}
