/// The exits that the guard retains until the agent confirms that the cluster has recorded them
/// (G7).
///
/// They are sorted by run name.
struct UnacknowledgedExits: Hashable, Sendable {
    struct Entry: Hashable, Sendable {
        let name: RunID
        var exit: RunExit
    }

    private(set) var entries: [Entry] = []

    init() {}

    /// Creates the set from decoded entries.
    ///
    /// - Parameter entries: The exits, in strictly ascending order of run name.
    /// - Throws: `GuardFrameError.invalid` if the entries are out of order or contain duplicates.
    init(_ entries: [Entry]) throws(GuardFrameError) {
        let isAscending = zip(entries, entries.dropFirst()).allSatisfy { left, right in
            left.name < right.name
        }
        guard isAscending else { throw .invalid(.runs) }
        self.entries = entries
    }

    subscript(name: RunID) -> RunExit? {
        let index = self.index(of: name)
        return index < self.entries.count && self.entries[index].name == name
            ? self.entries[index].exit : nil
    }

    mutating func insert(_ name: RunID, _ runExit: RunExit) {
        self.entries.insert(Entry(name: name, exit: runExit), at: self.index(of: name))
    }

    /// Restores the failures of the exits, which the serialized state keeps apart.
    mutating func setFailures(_ reasons: [RunID: String]) {
        for (index, entry) in self.entries.enumerated() {
            self.entries[index].exit.failure = reasons[entry.name]
        }
    }

    /// Removes the exit of a run, and returns whether it was present.
    mutating func acknowledge(_ name: RunID) -> Bool {
        guard self[name] != nil else { return false }
        self.entries.remove(at: self.index(of: name))
        return true
    }

    /// Returns the index of `name`, or the index at which it would be inserted.
    private func index(of name: RunID) -> Int {
        var low = 0
        var high = self.entries.count
        while low < high {
            let middle = (low + high) / 2
            if self.entries[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
