import CHoldfastLinux

/// System calls that configure the scheduling of the current thread.
package enum CurrentThread {
    /// Gives this thread a real-time priority that is above all normal threads and below the guard.
    ///
    /// A nice value is not sufficient. The kernel divides CPU time between process sessions
    /// (autogroups in sched(7)), and each job is its own session. In a measurement with 40 busy
    /// jobs on 2 CPUs, a thread that worked for 2 ms at a time was 40 ms late even at nice -10.
    /// With this priority, it was 0.1 ms late.
    ///
    /// - Parameter isInherited: Whether the threads that this thread creates inherit the priority.
    /// - Returns: Whether the priority was set, which requires `CAP_SYS_NICE`.
    @discardableResult
    package static func enableRealtimePriority(isInherited: Bool = false) -> Bool {
        holdfast_enable_realtime(isInherited) == 0
    }

    /// Returns this thread to the default scheduling policy.
    package static func disableRealtimePriority() {
        _ = holdfast_disable_realtime()
    }
}
