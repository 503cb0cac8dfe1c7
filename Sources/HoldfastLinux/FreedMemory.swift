import CHoldfastLinux

/// Gives memory that was freed back to the kernel.
///
/// The C library keeps freed memory, except at the end of each heap: an agent that once had 100,000
/// jobs would stay as large as it was with them.
package struct FreedMemory {
    /// A process of this size is small enough.
    private static let smallPages = (40 << 20) / 4096
    /// With less freed memory than this a trim isn't worth its time, some milliseconds for each ten
    /// thousand pieces.
    private static let leastBytes = 1 << 20

    /// What the library counted as free after the last trim: pieces smaller than a page, and memory
    /// that was given back, which it counts as well.
    private var keptBytes = 0
    private var keptPages = 0

    package init() {}

    /// Has the end of every heap given back as soon as some megabytes are free there.
    ///
    /// malloc_trim(3) leaves the ends of the threads' heaps alone, and by itself the library keeps
    /// up to 64 MB at each, once it has seen a large block.
    package static func limitEnds() {
        mallopt(M_TRIM_THRESHOLD, 2 << 20)
        mallopt(M_MMAP_THRESHOLD, 1 << 20)
    }

    /// Trims the heaps if it is worth it; call this now and then, on a thread that nobody waits
    /// for.
    package mutating func giveBack() {
        guard Self.residentPages > Self.smallPages else { return }
        // A trim locks one heap after the other, and the thread of the lease may need one of them.
        ThisThread.takePrecedence()
        defer { ThisThread.dropPrecedence() }
        let free = mallinfo2().fordblks
        let resident = Self.residentPages
        // What was given back and used again counts as free as before, once it is free again.
        let grown = max(free - self.keptBytes, (resident - self.keptPages) * 4096)
        guard grown >= Self.leastBytes else {
            self.keptPages = min(self.keptPages, resident)
            self.keptBytes = min(self.keptBytes, free)
            return
        }
        malloc_trim(0)
        (self.keptBytes, self.keptPages) = (free, Self.residentPages)
    }

    private static var residentPages: Int {
        let figures = KernelFile.text(of: "/proc/self/statm")?.split(separator: " ") ?? []
        return figures.count > 1 ? Int(figures[1]) ?? 0 : 0
    }
}
