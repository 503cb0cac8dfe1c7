package import HoldfastCore

/// The limits on the guard's frames and memory use.
extension Limits {
    /// The maximum number of supplementary groups of a child.
    ///
    /// Linux allows 65,536.
    package static let groupCount = 4096
    /// The maximum number of keys whose highest token the guard stores individually.
    ///
    /// See `TokenHighWaterMarks`.
    package static let rememberedKeyCount = 65_536
    /// The maximum number of revocations that wait for one run to exit.
    ///
    /// The agent can repeat a revocation that was dropped.
    package static let waitingRevocationCount = 16
    /// The maximum number of children that need the CPU between their fork and their exec.
    ///
    /// One thread forks them all, so more of them would be no faster on a host with many cores.
    package static let concurrentLaunchCount = 16
    /// The maximum duration in a frame: 2^61 ns, or about 73 years.
    ///
    /// Adding it to a clock reading cannot overflow, so arithmetic on untrusted input never traps.
    package static let guardDurationNanoseconds: Int64 = 1 << 61
    /// The maximum number of frames that are queued for a slow agent before its connection is
    /// closed.
    package static let queuedGuardFrameCount = 4 * Limits.runCount
    /// The maximum total size of the frames that are queued on a connection between the agent and
    /// the guard.
    ///
    /// It exceeds the reports that follow a hello, of which each run causes less than 1.5 KiB.
    package static let queuedGuardFrameBytes = 24 * 1024 * 1024
    /// The range of times that can result from adding a valid duration to a valid clock reading.
    package static let deadlineRangeNanoseconds: ClosedRange<Int64> = 0...(1 << 62)
    /// The maximum number of user IDs in the guard's list of allowed users.
    package static let allowedUserCount = 1024
}
