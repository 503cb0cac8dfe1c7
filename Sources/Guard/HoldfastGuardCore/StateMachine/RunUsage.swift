/// A measurement of the resources that a run has used.
package struct RunUsage: Hashable, Sendable {
    /// The user and system CPU time, or `nil` if it was not measured.
    package var cpuMicroseconds: UInt64?
    /// The peak memory use, or `nil` if it was not measured.
    package var peakMemoryBytes: UInt64?
    /// Whether the kernel's OOM killer has killed a process of the run.
    package var ranOutOfMemory: Bool

    package init(
        cpuMicroseconds: UInt64? = nil, peakMemoryBytes: UInt64? = nil, ranOutOfMemory: Bool = false
    ) {
        self.cpuMicroseconds = cpuMicroseconds
        self.peakMemoryBytes = peakMemoryBytes
        self.ranOutOfMemory = ranOutOfMemory
    }
}
