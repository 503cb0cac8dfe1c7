import HoldfastCore
import HoldfastRecords

/// Indexes keys and entries by the hosts, keys and processes that they depend on.
///
/// When a session, holding or process ends, the index finds the few affected records without
/// scanning all records.
struct DependencyIndex: Sendable {
    /// The keys that each host's session holds or waits for.
    private(set) var keysByHost: [HostName: SortedKeySet<Key>] = [:]
    /// The jobs that name each key in `depends_on` (C17).
    private(set) var dependentsByKey: [Key: SortedKeySet<Key>] = [:]
    var services = ServiceCensus()
    /// The jobs that have a floating address.
    private(set) var addressJobs: Set<Key> = []
    /// The entries that have a binding, and are deleted when that binding ends (C5).
    private(set) var boundEntries = SortedKeySet<EntryID>()
    private(set) var entriesByHost: [HostName: SortedKeySet<EntryID>] = [:]
    private(set) var entriesByKey: [Key: SortedKeySet<EntryID>] = [:]
    private(set) var entriesByProcess: [ProcessIdentity: SortedKeySet<EntryID>] = [:]

    mutating func update(_ key: Key, _ before: KeyRecord?, _ after: KeyRecord) {
        Self.move(key, from: before?.hosts ?? [], to: after.hosts, in: &self.keysByHost)
        Self.move(
            key, from: Set(before?.job?.spec.dependencies ?? []),
            to: Set(after.job?.spec.dependencies ?? []), in: &self.dependentsByKey)
        if let before { self.services.add(key, before, -1) }
        self.services.add(key, after, 1)
        if before?.job?.spec.placement.addresses.isEmpty == false { self.addressJobs.remove(key) }
        if after.job?.spec.placement.addresses.isEmpty == false { self.addressJobs.insert(key) }
    }

    mutating func remove(_ key: Key, _ record: KeyRecord?) {
        self.update(key, record, KeyRecord())
    }

    mutating func update(
        _ entry: EntryID, _ before: EntryLifetimeBindings?, _ after: EntryLifetimeBindings
    ) {
        guard before != after else { return }
        if after.isEmpty {
            self.boundEntries.remove(entry)
        } else {
            self.boundEntries.insert(entry)
        }
        Self.move(
            entry, from: Set(before?.sessions.map(\.host) ?? []),
            to: Set(after.sessions.map(\.host)),
            in: &self.entriesByHost)
        Self.move(
            entry, from: Set([before?.key?.key].compactMap(\.self)),
            to: Set([after.key?.key].compactMap(\.self)), in: &self.entriesByKey)
        Self.move(
            entry, from: Set([before?.process?.identity].compactMap(\.self)),
            to: Set([after.process?.identity].compactMap(\.self)), in: &self.entriesByProcess)
    }

    private static func move<Name: Hashable, Cause: Hashable>(
        _ name: Name, from before: Set<Cause>, to after: Set<Cause>,
        in index: inout [Cause: SortedKeySet<Name>]
    ) {
        guard before != after else { return }
        for dependency in before.subtracting(after) {
            index[dependency]?.remove(name)
            if index[dependency]?.isEmpty == true { index[dependency] = nil }
        }
        for dependency in after.subtracting(before) {
            index[dependency, default: SortedKeySet()].insert(name)
        }
    }
}

extension KeyRecord {
    /// The hosts whose session holds the key or waits for it.
    var hosts: Set<HostName> {
        var hosts: Set<HostName> = []
        if let holder = self.holder { hosts.insert(holder.session.host) }
        for holder in self.lock?.holders ?? [] { hosts.insert(holder.queueEntry.session.host) }
        for waiter in self.lock?.waiters ?? [] { hosts.insert(waiter.session.host) }
        return hosts
    }
}
