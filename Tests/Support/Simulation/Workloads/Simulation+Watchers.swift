package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// A client that watches all entries through one agent and builds a copy from the events.
package struct SimulatedWatcher: Sendable {
    /// The entries that have a value according to the watch events.
    package fileprivate(set) var present: Set<EntryID> = []
    /// The entries for which the agent reported a deletion.
    package fileprivate(set) var deleted: Set<EntryID> = []
    /// The number of times that the agent reported that it may have missed changes.
    package fileprivate(set) var gapCount = 0
    /// Whether a client has requested all records from the agent since the last gap.
    fileprivate var isSubscribed = false
    /// The newest chosen ballot of each key and entry when the agent started.
    fileprivate var chosenAtStart: [(register: RegisterID, ballot: Ballot)] = []
    /// The requests for all records that have no response yet.
    fileprivate var listings: Set<RequestID> = []
}

/// Checks that hosts and their watchers learn of deletions (I19).
extension Simulation {
    package func watcher(on host: Int) -> SimulatedWatcher { self.hosts[host].watcher }

    /// Subscribes a host to all records for a minute, as a listing or a watch does.
    package mutating func subscribe(on host: Int) {
        guard self.hosts[host].node?.value.isInCluster == true,
            self.request(.syncAll, on: host) != nil
        else { return }
        self.hosts[host].watcher.isSubscribed = true
    }

    /// Gives a host's new agent a new watcher.
    mutating func startWatcher(on host: Int) {
        self.hosts[host].watcher = SimulatedWatcher()
        self.hosts[host].watcher.chosenAtStart = self.checker.registers.compactMap {
            register, history in
            register.isEntry || register.bucket == RegisterID.keyBucket
                ? history.newest.map { (register, $0.ballot) } : nil
        }.sorted { $0.0 < $1.0 }
    }

    mutating func recordListing(_ id: RequestID, on host: Int) {
        self.hosts[host].watcher.listings.insert(id)
    }

    /// Checks that a successful listing lacks no record from before its host started (I30).
    mutating func checkListing(_ id: RequestID, _ response: NodeResponse, on host: Int) {
        guard self.hosts[host].watcher.listings.remove(id) != nil, response == .synced else {
            return
        }
        // A recovery may lose a chosen value.
        guard let node = self.hosts[host].node, node.value.isInCluster,
            self.chosenConfiguration?.origin == nil
        else { return }
        for (register, ballot) in self.hosts[host].watcher.chosenAtStart
        where !node.value.cache.unreadable.contains(register) {
            let cached =
                EntryID(register).map { node.value.cache.entries[$0]?.ballot }
                ?? (try? Key(register.key)).flatMap { node.value.cache.keys[$0]?.ballot }
            guard cached.map({ $0 < ballot }) ?? true,
                self.checker.registers[register]?.wasTombstone(register, since: ballot) == false
            else { continue }
            return self.checker.fail(
                .listingIsComplete,
                "\(self.names[host]) lists its records without \(register) at \(ballot)")
        }
    }

    /// Occasionally subscribes a random host, in simulations with membership changes or races.
    mutating func drawSubscriptions() {
        guard self.plan.memberChanges > 0 || self.settings.hasRaces, self.occurs(30) else { return }
        self.subscribe(on: self.random.below(self.hosts.count))
    }

    mutating func notifyWatcher(_ update: Learner.Update, on host: Int) {
        // The agent ends the watch.
        if case .unreadable(let register) = update, let entry = EntryID(register) {
            self.hosts[host].watcher.present.remove(entry)
        }
        guard case .entry(let entry, let before, let now) = update else { return }
        guard now.record.value == nil else {
            self.hosts[host].watcher.present.insert(entry)
            return
        }
        self.hosts[host].watcher.present.remove(entry)
        self.hosts[host].watcher.deleted.insert(entry)
        // A recovery may lose a chosen value.
        guard before?.value != nil, self.chosenConfiguration?.origin == nil,
            self.checker.registers[entry.register]?.newest?.ballot == now.ballot,
            self.chosenEntry(entry)?.value != nil
        else { return }
        self.checker.fail(
            .deletionsAreSeen,
            "\(self.names[host]) reports that \(entry) was deleted, but it exists")
    }

    mutating func notifyWatcherOfGap(on host: Int) {
        self.log(host, "api", "may have missed changes")
        let cached = self.hosts[host].node?.value.cache.entries.filter {
            $0.value.record.value != nil
        }
        self.hosts[host].watcher.present = Set((cached ?? []).map(\.key))
        self.hosts[host].watcher.gapCount += 1
        self.hosts[host].watcher.isSubscribed = false
    }

    /// Removes evicted records from the watcher's copy.
    ///
    /// Only a non-voter without a subscribed watcher may evict records.
    mutating func notifyWatcherOfEviction(of registers: [RegisterID], on host: Int) {
        let isVoter = self.hosts[host].node?.value.isVoter == true
        guard !isVoter, !self.hosts[host].watcher.isSubscribed else { return }
        self.hosts[host].watcher.present.subtract(registers.compactMap { EntryID($0) })
    }

    /// Requires that no host retains a deleted key or entry, after every host has requested all
    /// records.
    mutating func requireDeletionsSeen() {
        guard self.violation == nil, self.hasQuorum else { return }
        for host in self.originalHosts where self.isInCluster(host) {
            guard let stale = self.staleRecord(on: host.index) else { continue }
            return self.checker.fail(.deletionsAreSeen, "\(host.name) still has \(stale)")
        }
    }

    /// Returns a description of a deleted record that a host or its watcher retains, or `nil` if
    /// there is none.
    package func staleRecord(on host: Int) -> String? {
        guard let cached = self.hosts[host].node?.value.cache else { return nil }
        for entry in self.entries where self.chosenEntry(entry)?.value == nil {
            if cached.entries[entry]?.record.value != nil { return "the deleted entry \(entry)" }
            if self.hosts[host].watcher.present.contains(entry) {
                return "a watcher that missed the deletion of \(entry)"
            }
        }
        return (self.keys + Self.lockKeys).first { key in
            self.chosen(key)?.isInUse != true && cached.keys[key]?.record.isInUse == true
        }.map { "the deleted key \($0)" }
    }
}
