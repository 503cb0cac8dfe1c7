import HoldfastCore
import HoldfastNode
import HoldfastPaxos
package import HoldfastRecords

/// A client that watches all entries through one agent, and builds a copy from the events.
package struct SimulatedWatcher: Sendable {
    /// The entries that have a value, as far as the events say.
    package fileprivate(set) var present: Set<EntryID> = []
    /// The entries for which a deletion was reported.
    package fileprivate(set) var deleted: Set<EntryID> = []
    /// How often the agent reported that it may have missed changes.
    package fileprivate(set) var gapCount = 0
    /// Whether a user has asked the agent for all records since the last gap.
    fileprivate var isListening = false
}

/// Checks that hosts and their watchers learn of deletions (I19).
extension World {
    package func watcher(on host: Int) -> SimulatedWatcher { self.hosts[host].watcher }

    /// Makes a host receive all records for a minute, as a list or a watch does.
    package mutating func listen(on host: Int) {
        guard self.hosts[host].node?.isFormed == true, self.request(.learnAll, on: host) != nil
        else { return }
        self.hosts[host].watcher.isListening = true
    }

    /// Has random hosts listen, in worlds whose hosts do not all vote.
    mutating func drawListeners() {
        guard self.plan.memberChanges > 0, self.happens(30) else { return }
        self.listen(on: self.random.below(self.hosts.count))
    }

    mutating func watch(_ news: Learner.News, on host: Int) {
        guard case .entry(let entry, let before, let now) = news else { return }
        guard now.record.value == nil else {
            self.hosts[host].watcher.present.insert(entry)
            return
        }
        self.hosts[host].watcher.present.remove(entry)
        self.hosts[host].watcher.deleted.insert(entry)
        // After a recovery, a chosen value may be lost.
        guard before?.value != nil, self.chosenConfiguration?.origin == nil,
            self.checker.registers[entry.register]?.newest?.ballot == now.ballot,
            self.chosenEntry(entry)?.value != nil
        else { return }
        self.checker.fail(
            .deletionsAreSeen,
            "\(self.names[host]) reports that \(entry) was deleted, but it exists")
    }

    mutating func watchGap(on host: Int) {
        self.note(host, "api", "may have missed changes")
        let known = self.hosts[host].node?.knowledge.entries.filter { $0.value.record.value != nil }
        self.hosts[host].watcher.present = Set((known ?? []).map(\.key))
        self.hosts[host].watcher.gapCount += 1
        self.hosts[host].watcher.isListening = false
    }

    /// A host without a vote may evict records, but only while no watcher depends on them.
    mutating func watchEviction(of registers: [RegisterID], on host: Int) {
        let isVoter = self.hosts[host].node?.hasVote == true
        guard !isVoter, !self.hosts[host].watcher.isListening else { return }
        self.hosts[host].watcher.present.subtract(registers.compactMap { EntryID($0) })
    }

    /// Requires that no host has a deleted key or entry, after every host has asked for all records.
    mutating func requireDeletionsSeen() {
        guard self.violation == nil, self.hasVoters else { return }
        for host in self.originals where self.belongs(host) {
            guard let stale = self.staleRecord(on: host.index) else { continue }
            return self.checker.fail(.deletionsAreSeen, "\(host.name) still has \(stale)")
        }
    }

    /// Describes a deleted record that a host or its watcher still has; `nil` if there is none.
    package func staleRecord(on host: Int) -> String? {
        guard let known = self.hosts[host].node?.knowledge else { return nil }
        for entry in self.entries where self.chosenEntry(entry)?.value == nil {
            if known.entries[entry]?.record.value != nil { return "the deleted entry \(entry)" }
            if self.hosts[host].watcher.present.contains(entry) {
                return "a watcher that missed the deletion of \(entry)"
            }
        }
        return (self.keys + Self.lockKeys).first { key in
            self.chosen(key)?.isKnown != true && known.keys[key]?.record.isKnown == true
        }.map { "the deleted key \($0)" }
    }
}
