package import HoldfastCore

/// The bounds of one page in a list that is sorted by key.
package struct KeyPageBounds: Hashable, Sendable {
    /// The prefix that keys must have.
    ///
    /// An empty prefix matches all keys.
    package var prefix: String
    /// The last key of the previous page, or `nil` for the first page.
    package var after: Key?
    /// The maximum number of keys in the page.
    ///
    /// It must be positive.
    package var limit: Int

    package init(prefix: String = "", after: Key? = nil, limit: Int) {
        self.prefix = prefix
        self.after = after
        self.limit = limit
    }

    /// Returns whether `key` belongs to this page or a later one.
    package func contains(_ key: Key) -> Bool {
        if let after = self.after, key <= after { return false }
        return self.prefix.isEmpty || key.text.utf8.starts(with: self.prefix.utf8)
    }

    /// Returns whether `key` sorts before all keys of this page.
    package func starts(after key: Key) -> Bool {
        if let after = self.after, key <= after { return true }
        return key.text.utf8.lexicographicallyPrecedes(self.prefix.utf8)
    }
}
