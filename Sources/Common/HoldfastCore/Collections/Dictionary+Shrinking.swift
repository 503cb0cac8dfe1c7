extension Dictionary {
    private static var smallCapacity: Int { 4096 }

    /// Releases the unused capacity of a large dictionary that is less than one-eighth full.
    ///
    /// - Complexity: Linear in the number of remaining elements. At most one element is copied for
    ///   every seven that were removed.
    package mutating func shrink() {
        guard self.capacity > Self.smallCapacity, self.count < self.capacity / 8 else { return }
        var smaller = Dictionary(minimumCapacity: self.count)
        for (key, value) in self { smaller[key] = value }
        self = smaller
    }
}
