import HoldfastLinux

/// Finds the processes of a run that are above one of its threads.
enum ProcessLineage {
    /// The maximum number of ancestors, because reused PIDs can form a cycle.
    private static let depthLimit = 256

    /// Returns a thread and its ancestors, up to the guard's child.
    ///
    /// If they do not lead to the guard, they may belong to others, and only the thread is returned.
    static func of(_ thread: Int32, below guardID: Int32) -> [Int32] {
        var lineage = [thread]
        while lineage.count < Self.depthLimit, let parent = lineage.last.flatMap(Self.parent) {
            if parent == guardID { return lineage }
            lineage.append(parent)
        }
        return [thread]
    }

    /// Returns the parent of any thread, unlike `ProcStat`, which describes only main threads.
    private static func parent(of thread: Int32) -> Int32? {
        let lines = ProcFile.text(of: "/proc/\(thread)/status")?.split(separator: "\n")
        return lines?.first { $0.hasPrefix("PPid:\t") }.flatMap { Int32($0.dropFirst(6)) }
    }
}
