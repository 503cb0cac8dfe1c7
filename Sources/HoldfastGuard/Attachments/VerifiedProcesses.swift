import HoldfastGuardCore
import HoldfastLinux

/// The processes whose start time a helper has recently verified (G12).
///
/// A process that locks repeatedly needs a helper only for its first request. Each entry has a
/// pidfd. As long as that process has not exited, its PID cannot belong to another process.
struct VerifiedProcesses {
    private struct Entry {
        let startTicks: UInt64
        let pidfd: OwnedDescriptor
        var wasUsed = true
    }

    private static let limit = 64

    private var entries: [Int32: Entry] = [:]

    var isEmpty: Bool { self.entries.isEmpty }

    /// Records that `pidfd` refers to the process of `spec`, unless the table is full.
    mutating func insert(_ spec: ProcessAttachmentSpec, pidfd: OwnedDescriptor) {
        guard self.entries.count < Self.limit else { return }
        self.entries[spec.processID] = Entry(startTicks: spec.startTicks, pidfd: pidfd)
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

    /// Removes the entries that were not used since the previous call.
    mutating func removeUnused() {
        for (processID, entry) in self.entries {
            self.entries[processID]?.wasUsed = false
            if !entry.wasUsed { self.entries[processID] = nil }
        }
    }
}
