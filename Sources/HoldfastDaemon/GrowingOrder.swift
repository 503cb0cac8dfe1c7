/// A sorted list of names that grows one by one, and seldom shrinks.
///
/// Sorting 100,000 names takes a tenth of a second, so only new ones are sorted, and then merged.
struct GrowingOrder<Name: Comparable> {
    private var sorted: [Name] = []
    /// Names that are merged into `sorted` at the next call of `all`.
    private var new: [Name] = []

    /// Adds a name; one that is there already counts once.
    mutating func add(_ name: Name) { self.new.append(name) }

    /// Takes out every name of which this is true.
    mutating func remove(where isGone: (Name) -> Bool) {
        // A new array has no room for those that are gone.
        self.sorted = self.sorted.filter { !isGone($0) }
        self.new = self.new.filter { !isGone($0) }
    }

    mutating func all() -> [Name] {
        guard !self.new.isEmpty else { return self.sorted }
        self.new.sort()
        var merged: [Name] = []
        merged.reserveCapacity(self.sorted.count + self.new.count)
        var old = self.sorted[...]
        for name in self.new {
            while let first = old.first, first < name { merged.append(old.removeFirst()) }
            if name != old.first, name != merged.last { merged.append(name) }
        }
        self.sorted = merged + old
        self.new = []
        return self.sorted
    }
}

extension Array {
    /// The elements from the first one on for which `isBefore` is false.
    ///
    /// The array must begin with all those for which it is true.
    func from(behind isBefore: (Element) -> Bool) -> ArraySlice<Element> {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return self[low...]
    }
}
