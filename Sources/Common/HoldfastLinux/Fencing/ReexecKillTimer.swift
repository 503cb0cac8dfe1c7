import CHoldfastLinux
package import HoldfastCore

/// A substitute for `KillTimer` that kills this process at its deadline while it re-executes itself
/// (G4).
///
/// It combines two mechanisms, because neither is sufficient alone. An interval timer survives the
/// exec but does not terminate a stopped process. A child process sends SIGKILL at the same time,
/// which also kills a stopped process.
package struct ReexecKillTimer: Equatable, Sendable {
    /// The PID of the child that sends SIGKILL.
    package let processID: Int32

    /// Adopts the timer that this process started before its exec.
    package init(processID: Int32) {
        self.processID = processID
    }

    /// Starts the timer, which kills this process at `deadline` unless it is canceled.
    package static func start(at deadline: ClockReading) throws(SystemCallFailure)
        -> ReexecKillTimer
    {
        // A time of 0 would mean that no deadline is set.
        let child = try SystemCallFailure.check(
            "fork", holdfast_watchdog_start(max(1, deadline.bootNanoseconds)))
        let timer = ReexecKillTimer(processID: child)
        let result = holdfast_alarm_set(deadline.bootNanoseconds - Clocks.read().bootNanoseconds)
        guard result >= 0 else {
            try timer.cancel()
            throw SystemCallFailure(call: "setitimer", errorNumber: -result)
        }
        return timer
    }

    /// Cancels the timer and kills its child process.
    ///
    /// - Throws: `SystemCallFailure` with `ECHILD` if the process is not a child of this one.
    package func cancel() throws(SystemCallFailure) {
        _ = holdfast_alarm_clear()
        try SystemCallFailure.check("waitid", holdfast_kill_and_reap(self.processID))
    }
}
