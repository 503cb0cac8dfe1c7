import HoldfastLinux

/// Relates processes to the runs of jobs, by their ancestors in /proc.
///
/// A job's main process is not always the root of its run. Under `holdfast-run`, hooks are its
/// siblings, and a daemon may have left the process that started it.
enum ProcessAncestry {
    private static let maxAncestors = 64

    /// Returns the PIDs of a process and its ancestors, from child to parent.
    static func ancestors(of processID: Int32) -> [Int32] {
        var found: [Int32] = []
        var next = processID
        while next > 1, found.count < Self.maxAncestors, let parent = ProcStat.parent(of: next) {
            found.append(next)
            next = parent
        }
        return found
    }

    /// Returns the process from which all processes of a run descend.
    ///
    /// It is the run's `holdfast-run` process if there is one, and otherwise the main process.
    static func root(ofRun mainProcessID: Int32) -> Int32 {
        for ancestor in Self.ancestors(of: mainProcessID) {
            switch ProcStat.name(ancestor) {
            case "holdfast-run": return ancestor
            case "holdfast-guard": return mainProcessID
            default: break
            }
        }
        return mainProcessID
    }

    /// Returns whether the process that listened on a Unix socket belongs to a run.
    ///
    /// The kernel names the process that called listen(2). A daemon's first process does that and
    /// exits, so only its user can be compared.
    static func isListener(_ processID: Int32, userID: UInt32, inRun mainProcessID: Int32) -> Bool {
        let ancestors = Self.ancestors(of: processID)
        if ancestors.contains(mainProcessID) { return true }
        let root = Self.root(ofRun: mainProcessID)
        guard processID > 0, root != mainProcessID else { return false }
        guard ProcStat.of(processID) == nil else { return ancestors.contains(root) }
        // The runner's user is the job's user. The job cannot choose it as it can its main process.
        return ProcStat.of(root)?.userID == userID
    }
}
