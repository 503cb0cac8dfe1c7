package import HoldfastCore
import HoldfastRecords

/// The sets whose jobs a deployment declares completely (C41).
///
/// The set of a file is `ORIGIN:PATH` or `HOST:/PATH`. A name that ends with `/` or `:` stands for all jobs
/// files of that directory, including those that no longer exist.
package struct JobSets: Sendable {
    /// How a set relates to a request.
    enum Relation {
        case own
        case adopted
        /// The set has the path of a file that now names its own.
        case former
        /// The set has the path of an own one, on another host.
        case sibling
        case foreign
    }

    package var names: Set<ByteEqualString>
    /// The sets whose jobs become those of `names`.
    package var adopted: Set<ByteEqualString> = []
    /// The sets of the paths of the files that have `set`, whose jobs may only move unchanged.
    package var former: Set<ByteEqualString> = []
    /// The jobs of all batches.
    package var declared: Set<Key>
    /// The templates with `instances`, whose other numbered instances are deleted.
    package var counted: Set<Key> = []
    /// Whether a dropped job is deleted even if the request does not name it.
    package var prunes = false
    /// Whether a definition without a set may change the job of any set.
    package var overrides = false

    package init(_ names: [String], declaring keys: some Sequence<Key>) {
        self.names = Set(names.map { ByteEqualString($0) })
        self.declared = Set(keys)
    }

    /// Returns what a set shares with the other files of its directory, on every host.
    static func location(of set: String) -> ByteEqualString {
        let path = Self.path(of: set) ?? set
        return ByteEqualString(Self.directory(of: path) ?? path)
    }

    /// Returns the absolute path in the name of a set, if it has one.
    static func path(of set: String) -> String? {
        let rest = set.utf8.drop { $0 != UInt8(ascii: ":") }.dropFirst()
        return rest.first == UInt8(ascii: "/") ? String(decoding: rest, as: UTF8.self) : nil
    }

    /// Returns the name that stands for the directory of a jobs file.
    static func directory(of set: String) -> String? {
        let slash = set.utf8.lastIndex(of: UInt8(ascii: "/"))
        // The first colon ends the origin, and any other belongs to the path.
        let colon = set.utf8.firstIndex(of: UInt8(ascii: ":"))
        return [slash, colon].compactMap(\.self).max().map {
            String(decoding: set.utf8[...$0], as: UTF8.self)
        }
    }

    /// Returns the name of the file in the name of a set.
    static func file(of set: String) -> String {
        String(
            decoding: set.utf8.dropFirst(Self.directory(of: set)?.utf8.count ?? 0), as: UTF8.self)
    }

    private static func covers(_ names: Set<ByteEqualString>, _ set: String) -> Bool {
        names.contains(ByteEqualString(set))
            || JobRevisionInfo.isJobsFile(Self.file(of: set))
                && Self.directory(of: set).map { names.contains(ByteEqualString($0)) } == true
    }

    func relation(to set: String) -> Relation {
        if Self.covers(self.names, set) { return .own }
        if Self.covers(self.adopted, set) { return .adopted }
        if Self.covers(self.names, pathOf: set) { return .sibling }
        return Self.covers(self.former, set) ? .former : .foreign
    }

    /// Adds the sets that have the path of a former one on another host, if they have one of the declared jobs.
    package mutating func addFormerSetsOfOtherHosts(in cache: ClusterCache) {
        guard !self.former.isEmpty else { return }
        let present = self.declared.compactMap {
            cache.keys[$0]?.record.set(cache.deployments).map { ByteEqualString($0) }
        }
        let former = self.former
        self.former.formUnion(Set(present).filter { Self.covers(former, pathOf: $0.text) })
    }

    /// Returns whether one of the names covers the path of a set, whatever their hosts are.
    private static func covers(_ names: Set<ByteEqualString>, pathOf set: String) -> Bool {
        guard let path = Self.path(of: set) else { return false }
        let paths = names.compactMap { Self.path(of: $0.text).map { ByteEqualString($0) } }
        return Self.covers(Set(paths), path)
    }

    /// Returns whether a set is named by the path of its file, rather than by a user.
    static func isNamedByPath(_ set: String) -> Bool {
        set.utf8.contains(UInt8(ascii: ":")) && !Self.file(of: set).isEmpty
    }

    /// Returns the cached keys that may belong to these sets or to a counted pool.
    func candidates(in cache: ClusterCache) -> Set<Key> {
        var keys = Set(self.counted.flatMap { cache.index.pools[$0]?.all ?? [] })
        let all = self.names.union(self.adopted).union(self.former)
        for location in Set(all.map { Self.location(of: $0.text) }) {
            for (set, members) in cache.index.sets[location] ?? [:]
            where self.relation(to: set.text) != .foreign {
                keys.formUnion(members.all)
            }
        }
        return keys
    }

    /// Returns the cached jobs of these sets.
    func members(in cache: ClusterCache, _ ledger: DeploymentLedger) -> Set<Key> {
        self.candidates(in: cache).filter {
            cache.keys[$0]?.record.set(ledger).map(self.relation) == .own
        }
    }

    /// Returns the other set whose job `target` would change or take, if there is one.
    func owner(against target: DeploymentTarget, of record: KeyRecord, _ ledger: DeploymentLedger)
        -> String?
    {
        // mutant c41OwnerIsChecked: return nil
        guard let set = record.set(ledger), self.relation(to: set) == .foreign else { return nil }
        let isAllowed =
            target.set == nil && target.action == .define
            && (self.overrides || target.change(of: record.job) == .keep)
        return isAllowed ? nil : set
    }
}

extension KeyRecord {
    /// Returns whether a new job could continue this one's work, given the pools that keep an instance.
    func couldHaveSuccessor(_ key: Key, keeping pools: Set<Key>) -> Bool {
        self.canRun && key.numberedPool.map(pools.contains) != true
    }

    /// Returns the set of the job, which a committed mark decides at once.
    func set(_ ledger: DeploymentLedger) -> String? {
        guard let row = ledger[self.fence], row.isCommitted, let set = self.mark?.target?.set,
            self.job != nil || self.awaitsCreation && row.isOpen
        else { return self.job?.revision?.set }
        return set
    }
}

extension Key {
    /// The template of a key such as `worker@2`.
    var numberedPool: Key? {
        guard let template = self.template else { return nil }
        let name = String(
            decoding: self.text.utf8.dropFirst(template.text.utf8.count), as: UTF8.self)
        return UInt(name).map { $0 > 0 && "\($0)" == name } == true ? template : nil
    }
}
