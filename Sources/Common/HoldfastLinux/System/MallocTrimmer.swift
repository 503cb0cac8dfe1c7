import CHoldfastLinux

/// Returns freed heap memory to the kernel with malloc_trim(3).
///
/// The C library retains freed memory, except at the top of each heap. Without trimming, an agent
/// that once had 100,000 jobs would stay at its peak size.
package struct MallocTrimmer {
    /// The minimum amount of newly freed memory that justifies a trim.
    ///
    /// A trim takes a few milliseconds per 10,000 free chunks.
    private static let minFreedBytes = 1 << 20

    /// The bytes that the allocator counted as free after the last trim.
    ///
    /// They include chunks smaller than a page, and memory that was returned to the kernel.
    private var baselineFreeBytes = 0
    private var baselineResidentPages = 0

    package init() {}

    /// Makes the allocator release the top of every heap as soon as a few megabytes are free there.
    ///
    /// malloc_trim(3) does not shrink the top of per-thread heaps. By default, the allocator keeps
    /// up to 64 MB there once it has seen a large allocation.
    package static func setTrimThresholds() {
        mallopt(M_TRIM_THRESHOLD, 2 << 20)
        mallopt(M_MMAP_THRESHOLD, 1 << 20)
    }

    /// Trims the heaps if enough memory has been freed.
    ///
    /// Call this periodically on a background thread.
    package mutating func trimIfNeeded() {
        // A trim locks each heap in turn, and the lease loop may be waiting for one of them.
        CurrentThread.enableRealtimePriority()
        defer { CurrentThread.disableRealtimePriority() }
        let free = mallinfo2().fordblks
        let resident = Self.residentPages
        // Trimmed memory that was reused and freed again does not change the free count, so also
        // compare the resident size.
        let grown = max(
            free - self.baselineFreeBytes, (resident - self.baselineResidentPages) * 4096)
        guard grown >= Self.minFreedBytes else {
            self.baselineResidentPages = min(self.baselineResidentPages, resident)
            self.baselineFreeBytes = min(self.baselineFreeBytes, free)
            return
        }
        malloc_trim(0)
        (self.baselineFreeBytes, self.baselineResidentPages) = (free, Self.residentPages)
    }

    private static var residentPages: Int {
        let fields = ProcFile.text(of: "/proc/self/statm")?.split(separator: " ") ?? []
        return fields.count > 1 ? Int(fields[1]) ?? 0 : 0
    }
}
