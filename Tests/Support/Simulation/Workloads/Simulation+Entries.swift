package import HoldfastCore
import HoldfastLinearizability
package import HoldfastNode
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// The simulated clients of the key-value store, and the bindings of their entries.
extension Simulation {
    /// The upper bound for the random part of a TTL, and for the lifetime of a process that an
    /// entry is bound to.
    private static let maximumBindingLifetime = Duration.seconds(8)
    private static let entrySearchLimit = 50_000

    package func entry(_ index: Int) -> EntryID { self.entries[index] }

    static func entry(_ index: Int) -> EntryID {
        guard let key = try? Key("entry-\(index)") else { preconditionFailure("a key's name") }
        return EntryID(key: key)
    }

    mutating func requestEntry() {
        let host = self.random.below(self.hosts.count)
        let index = self.random.below(self.entries.count)
        let entry = self.entries[index]
        if self.settings.hasRaces, self.random.chance(0.8) {
            return self.race(for: entry, mayBind: index % 2 == 1)
        }
        // Entries with even indices are never bound, so only clients delete their values.
        let bindings = index % 2 == 0 ? EntryLifetimeBindings() : self.drawBindings(host)
        switch self.random.below(10) {
        case 0..<3: self.put(entry, bindings, .absent, on: host)
        case 3: self.put(entry, bindings, .any, on: host)
        case 4..<6:
            let token = self.chosenEntry(entry)?.token ?? 1
            self.put(entry, bindings, .token(token), on: host)
        case 6:
            let deletion = EntryDeletion(at: WallTime(milliseconds: 0))
            self.request(.changeEntry(entry, .delete(deletion), within: nil), on: host)
        default: self.request(.readEntry(entry, within: nil), on: host)
        }
    }

    /// Lets every host read, create or delete an entry, so that it soon has a tombstone again.
    private mutating func race(for entry: EntryID, mayBind: Bool) {
        var bindings = EntryLifetimeBindings()
        if mayBind, self.random.chance(0.2) {
            bindings.key = self.lastHolding(of: self.random.pick(Self.lockKeys))
        }
        let deletion = EntryDeletion(at: WallTime(milliseconds: 0))
        let isDeleting = self.chosenEntry(entry)?.value != nil || self.random.chance(0.3)
        for host in self.hosts.indices {
            if self.random.chance(0.4) {
                self.request(.readEntry(entry, within: nil), on: host)
            } else if isDeleting {
                self.request(.changeEntry(entry, .delete(deletion), within: nil), on: host)
            } else {
                self.put(entry, bindings, on: host)
            }
        }
    }

    /// Returns the latest holding of a lock, whose record may have been collected since.
    private func lastHolding(of key: Key) -> EntryBoundKeyHolding? {
        let tokens = (self.checker.registers[.key(key)]?.versions ?? []).reversed().lazy
            .compactMap { (try? KeyRecord(bytes: $0.value))?.holderTokens.last }
        return tokens.first.map { EntryBoundKeyHolding(key: key, token: $0) }
    }

    /// Puts a unique value, so that the checker can tell whether this request took effect.
    @discardableResult
    package mutating func put(
        _ entry: EntryID, _ bindings: EntryLifetimeBindings = EntryLifetimeBindings(),
        _ condition: EntryCondition = .absent,
        on host: Int
    ) -> RequestID? {
        self.uniqueCounter += 1
        let put = EntryPut(
            value: Array("value \(self.uniqueCounter)".utf8), bindings: bindings,
            condition: condition,
            at: WallTime(milliseconds: 0))
        return self.request(.changeEntry(entry, .put(put), within: nil), on: host)
    }

    private mutating func drawBindings(_ host: Int) -> EntryLifetimeBindings {
        var bindings = EntryLifetimeBindings()
        if self.random.chance(0.4) {
            bindings.timeToLive =
                .milliseconds(500) + self.random.duration(upTo: Self.maximumBindingLifetime)
        }
        if self.random.chance(0.3) { bindings.process = self.drawProcess(on: host) }
        if self.random.chance(0.3) {
            let other = self.random.below(self.hosts.count)
            bindings.host = self.openSession(of: other, asSeenBy: host)
        }
        if self.random.chance(0.3) {
            bindings.key = self.holding(of: self.random.pick(self.keys), asSeenBy: host)
        }
        return bindings
    }

    /// Creates a process that will exit spontaneously, for an entry to bind to.
    ///
    /// Returns `nil` if the host has no open session.
    package mutating func drawProcess(
        on host: Int, lasting: Duration? = nil
    ) -> EntryBoundProcess? {
        let lifetime = lasting ?? self.random.duration(upTo: Self.maximumBindingLifetime)
        guard let session = self.hosts[host].node?.value.openSession else { return nil }
        self.uniqueCounter += 1
        let identity = ProcessIdentity(
            bootID: Identifier128(high: 1, low: UInt64(host)),
            processID: Int32(truncatingIfNeeded: self.uniqueCounter), startTicks: 1)
        self.checker.entries.processExitTimes[identity] = self.now + lifetime
        return EntryBoundProcess(session: session, identity: identity)
    }

    package func openSession(of host: Int, asSeenBy other: Int) -> SessionID? {
        guard let record = self.hosts[other].node?.value.cache.sessions[self.names[host]]?.record,
            record.isOpen
        else { return nil }
        return SessionID(host: self.names[host], epoch: record.epoch)
    }

    package func holding(of key: Key, asSeenBy host: Int) -> EntryBoundKeyHolding? {
        let record = self.hosts[host].node?.value.cache.keys[key]?.record
        return record?.holderTokens.last.map { EntryBoundKeyHolding(key: key, token: $0) }
    }

    /// Schedules the notification to an agent that a watched process has exited.
    mutating func watchProcess(_ identity: ProcessIdentity, _ host: Int) {
        guard let exitTime = self.checker.entries.processExitTimes[identity] else { return }
        self.queue.add(
            .agentReceives(
                host, incarnation: self.hosts[host].agentIncarnation, .processExited(identity)),
            at: max(self.now, exitTime) + .milliseconds(1))
    }

    // MARK: Checks

    /// Returns the newest chosen record of an entry, even if no host knows that it is chosen.
    package func chosenEntry(_ entry: EntryID) -> EntryRecord? {
        self.checker.registers[entry.register]?.newest.flatMap {
            try? EntryRecord(bytes: $0.value)
        }
    }

    /// Adds the binding ends that were proposed in the current step to the entry history.
    mutating func recordBindingEnds() {
        guard !self.checker.entries.proposedBindingEnds.isEmpty else { return }
        for entry in self.checker.entries.proposedBindingEnds {
            self.statistics.bindingEnds += 1
            self.entryHistory.recordBindingEnd(of: entry, at: self.now - .zero)
        }
        self.checker.entries.proposedBindingEnds = []
    }

    /// Requires that every entry whose binding has ended was deleted.
    mutating func requireEndedBindingsDeleted() {
        guard self.violation == nil, self.hasQuorum else { return }
        for entry in self.entries {
            guard let record = self.chosenEntry(entry), record.value != nil else { continue }
            // No client has written for longer than the longest TTL.
            let hasEnded =
                record.bindings.timeToLive != nil
                || record.bindings.sessions.contains { session in
                    self.indices(of: session.host).first.map {
                        self.checker.closedThrough[$0] >= session.epoch
                    } ?? false
                }
                || record.bindings.process.map {
                    self.checker.entries.processExitTimes[$0.identity].map { $0 < self.now } ?? true
                } ?? false
                || record.bindings.key.map { self.checker.hasEnded($0) } ?? false
            guard hasEnded else { continue }
            self.checker.fail(
                .liveness, "\(entry) #\(record.token) is still there, bound to \(record.bindings)")
        }
    }

    mutating func checkEntryHistories() {
        guard self.violation == nil else { return }
        let recorder = self.entryHistory.recorder
        self.statistics.histories += recorder.keys.count
        for (entry, verdict) in recorder.failures(
            by: EntryHistory.Model(), stepLimit: Self.entrySearchLimit)
        {
            switch verdict {
            case .linearizable: break
            case .notLinearizable(let counterexample):
                self.checker.fail(
                    .linearizable,
                    "no linearization exists for \(entry):\n\(counterexample)")
            case .undecided: self.statistics.undecidedHistories += 1
            }
        }
    }

    static func text(_ record: EntryRecord?) -> String {
        guard let record else { return "nothing" }
        let value = record.value.map { String(decoding: $0, as: UTF8.self) } ?? "no value"
        let end = record.deletionCause.map { ", ended by \($0)" } ?? ""
        return "#\(record.token) \(value)\(end)"
    }
}
