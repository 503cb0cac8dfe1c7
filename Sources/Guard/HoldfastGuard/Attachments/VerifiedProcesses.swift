import HoldfastGuardCore
import HoldfastLinux

/// The processes that a helper has recently verified and moved into a cgroup (G12, G26).
///
/// A process that locks repeatedly needs a helper only for its first request. Each entry has a
/// pidfd. As long as that process has not exited, its PID cannot belong to another process.
struct VerifiedProcesses {
    struct Entry {
        let startTicks: UInt64
        let pidfd: OwnedDescriptor
        /// The cgroup that all single-process locks of the process share, if it could be created.
        let cgroup: ChildCgroup?
        var wasUsed = true
    }

    /// The maximum number of entries, each of which keeps up to three descriptors open.
    private static let limit = 256

    var entries: [Int32: Entry] = [:]

    var isEmpty: Bool { self.entries.isEmpty }

    /// Records that `pidfd` refers to the process of `spec`, unless the table is full.
    mutating func insert(
        _ spec: ProcessAttachmentSpec, pidfd: OwnedDescriptor, cgroup: ChildCgroup? = nil
    ) {
        guard self.entries.count < Self.limit else { return }
        self.entries[spec.processID] = Entry(
            startTicks: spec.startTicks, pidfd: pidfd, cgroup: cgroup)
    }

    /// Removes the entries that were not used since the previous call, and returns their cgroups.
    @discardableResult
    mutating func removeUnused(except attached: Set<Int32> = []) -> [ChildCgroup] {
        var cgroups: [ChildCgroup] = []
        for (processID, entry) in self.entries {
            self.entries[processID]?.wasUsed = false
            guard !entry.wasUsed, !attached.contains(processID) else { continue }
            self.entries[processID] = nil
            if let cgroup = entry.cgroup { cgroups.append(cgroup) }
        }
        return cgroups
    }

    /// Opens a new pidfd for the process of `spec`, or returns `nil` if a helper must verify it.
    mutating func open(_ spec: ProcessAttachmentSpec) -> OwnedDescriptor? {
        guard let entry = self.entries[spec.processID], entry.startTicks == spec.startTicks,
            // The verified process must still be alive after the new pidfd was opened.
            let pidfd = try? ProcStat.openPidFD(spec.processID), !ProcStat.hasExited(entry.pidfd)
        else { return nil }
        self.entries[spec.processID]?.wasUsed = true
        return pidfd
    }
}

/// Keeps a process in one cgroup between its single-process locks, because a move is slow (G26).
extension GuardLoop {
    /// Prepares a request without a helper, or returns `nil` if it needs one.
    func prepareVerified(_ spec: ProcessAttachmentSpec) -> PendingProcessAttachments.Result? {
        if let pidfd = self.verifiedProcesses.open(spec) {
            guard var cgroup = self.verifiedProcesses.entries[spec.processID]?.cgroup else {
                return .ready(pidfd: pidfd, nil)
            }
            // A child that remains from an earlier lock must not be stopped with this one.
            let isUsable =
                cgroup.group?.containsOnly(spec.processID) == true
                || !self.attachments(in: cgroup).isEmpty
                    && cgroup.containsProcess(spec.processID) == true
            // Each attachment polls descriptors of its own.
            if isUsable, let group = try? cgroup.group?.open(".") {
                cgroup.group = group
                return .ready(pidfd: pidfd, cgroup)
            }
        }
        self.forgetVerified(spec.processID)
        return nil
    }

    func forgetVerified(_ processID: Int32) {
        guard let cgroup = self.verifiedProcesses.entries.removeValue(forKey: processID)?.cgroup
        else { return }
        self.releaseLockCgroup(cgroup)
    }

    /// Forgets the processes that have neither had nor requested a lock since the previous call.
    func forgetUnusedVerified() {
        let attached = Set(self.children.compactMap { $0?.attachment == nil ? nil : $0?.processID })
        self.verifiedProcesses.removeUnused(except: attached).forEach(self.releaseLockCgroup)
    }

    /// Returns the slots of the attachments that share a cgroup.
    func attachments(in cgroup: ChildCgroup) -> [Int] {
        self.children.indices.filter {
            self.children[$0]?.cgroup.launchNumber == cgroup.launchNumber
        }
    }
}
