/// A sorted list of keys, optimized for frequent insertions and rare removals.
///
/// Sorting 100,000 keys takes about 100 ms, so only new keys are sorted and then merged into the
/// list.
struct SortedKeyCache<Name: Comparable & Sendable>: Sendable {
    private var sorted: [Name] = []
    /// The keys that the next call to `all` merges into `sorted`.
    private var pending: [Name] = []

    /// Adds a key.
    ///
    /// Duplicates appear only once in the sorted list.
    mutating func add(_ name: Name) { self.pending.append(name) }

    /// Removes all keys that satisfy the predicate.
    mutating func remove(where shouldRemove: (Name) -> Bool) {
        // Filtering into new arrays frees the capacity of the removed keys.
        self.sorted = self.sorted.filter { !shouldRemove($0) }
        self.pending = self.pending.filter { !shouldRemove($0) }
    }

    mutating func all() -> [Name] {
        guard !self.pending.isEmpty else { return self.sorted }
        self.pending.sort()
        var merged: [Name] = []
        merged.reserveCapacity(self.sorted.count + self.pending.count)
        var old = self.sorted[...]
        for name in self.pending {
            while let first = old.first, first < name { merged.append(old.removeFirst()) }
            if name != old.first, name != merged.last { merged.append(name) }
        }
        self.sorted = merged + old
        self.pending = []
        return self.sorted
    }
}
