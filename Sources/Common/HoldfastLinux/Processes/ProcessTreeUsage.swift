import Glibc

/// The processor time and memory of a process and its descendants, read from /proc (proc(5)).
package struct ProcessTreeUsage: Sendable {
    /// The maximum number of processes that are counted, and of threads for each process.
    private static let limit = 1024

    /// The processor time of the processes, and of the children that they have waited for.
    package var processorTime = Duration.zero
    /// The resident memory of each process, added up.
    package var residentBytes: UInt64 = 0

    /// Reads the usage, or returns `nil` if the process is gone.
    ///
    /// The memory of `root` itself counts only if `countsRoot` is set. The owner of a process can
    /// make this call block.
    package init?(root: Int32, countsRoot: Bool) {
        var (found, index) = ([root], 0)
        while index < min(found.count, Self.limit) {
            let processID = found[index]
            index += 1
            // The name can contain spaces. It is followed by field 3.
            let text = ProcFile.text(of: "/proc/\(processID)/stat") ?? ""
            let fields = text[(text.lastIndex(of: ")") ?? text.endIndex)...].split(separator: " ")
                .dropFirst().map { UInt32($0) ?? 0 }
            guard fields.count > 21 else { if processID == root { return nil } else { continue } }
            // Fields 14 to 17 are in clock ticks, and field 24 is in pages.
            for ticks in fields[11...14] { self.processorTime += .milliseconds(10) * Int(ticks) }
            if countsRoot || processID != root {
                self.residentBytes += UInt64(fields[21]) * UInt64(getpagesize())
            }
            found += Self.children(of: processID)
        }
    }

    private static func children(of processID: Int32) -> [Int32] {
        let threads = ProcFile.numberedEntries(of: "/proc/\(processID)/task", upTo: Self.limit)
        var children: [Int32] = []
        for thread in threads where children.count < Self.limit {
            let path = "/proc/\(processID)/task/\(thread)/children"
            children += ProcFile.processIDs(in: path, upTo: Self.limit) ?? []
        }
        return children
    }
}
