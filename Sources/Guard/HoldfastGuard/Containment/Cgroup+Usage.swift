import CHoldfastLinux
import HoldfastGuardCore
import HoldfastLinux

extension Cgroup {
    /// The resource use of the cgroup and its descendants since its creation.
    ///
    /// The peak memory requires the memory controller and Linux 5.19. It includes the page cache.
    var usage: RunUsage {
        func number(_ file: String, _ label: String) -> UInt64? {
            UInt64(exactly: holdfast_read_number(self.directory, file, label))
        }
        return RunUsage(
            cpuMicroseconds: number("cpu.stat", "usage_usec "),
            peakMemoryBytes: number("memory.peak", ""),
            ranOutOfMemory: number("memory.events", "oom_kill ") ?? 0 > 0)
    }
}
