import Glibc
import HoldfastLinux

/// Moves processes back into the cgroup of their run, such as those that logind has taken (G32).
struct RunCgroupKeeper {
    private let directory: String
    /// The cgroup's path as it appears in /proc/PID/cgroup, without its first slash.
    private let path: String
    private let guardID: Int32

    init(directory: String, guardID: Int32) {
        self.directory = directory
        self.path = String((CgroupPath.path(of: directory) ?? directory).dropFirst())
        self.guardID = guardID
    }

    /// Returns whether a thread is neither in the run's cgroup nor below it.
    func isOutside(_ thread: Int32) -> Bool {
        CgroupPath.isProcess(thread, under: "", name: self.path) == false
    }

    /// Moves the process of a thread back, and its ancestors that are outside, such as `su`.
    func moveBack(_ thread: Int32) throws(SystemCallFailure) {
        let cgroup = try Cgroup.open(self.directory)
        for process in ProcessLineage.of(thread, below: self.guardID) where self.isOutside(process)
        {
            do {
                try Self.destination(of: process, in: cgroup).move(process)
            } catch {
                guard error.errorNumber == ESRCH else { throw error }
            }
        }
    }

    /// Returns the run's cgroup or, for a snap, a new one below it with the name of the snap's scope.
    ///
    /// `snap run` moves itself into that scope, and snap-confine refuses to continue in a cgroup
    /// with another name.
    private static func destination(of process: Int32, in cgroup: Cgroup) throws(SystemCallFailure)
        -> Cgroup
    {
        let name = String(CgroupPath.path(ofProcess: process)?.split(separator: "/").last ?? "")
        guard Self.isSnapScope(name) else { return cgroup }
        // Each start of a snap has a new name. The removal fails for those that still run.
        for earlier in cgroup.children() where Self.isSnapScope(earlier) {
            try? cgroup.remove(earlier)
        }
        try? cgroup.createChild(name)
        return try cgroup.open(name)
    }

    private static func isSnapScope(_ name: String) -> Bool {
        name.hasPrefix("snap.") && name.hasSuffix(".scope")
    }
}
