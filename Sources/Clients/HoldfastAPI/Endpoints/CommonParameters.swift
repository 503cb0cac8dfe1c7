package import HoldfastCore

/// The parameters that endpoints of several areas share.
extension AnyParameter {
    package static let key: Parameter<Key> = keyPath("key", "The name of the job, lock or value.")
    package static let wait = waitTime(
        "wait", "Maximum time to wait for the result, up to one hour.")
    package static let stale = flag("stale", "Read this host's cached copy, even without a quorum.")
    package static let prefix = text("prefix", "Only keys with this prefix.")
    package static let after: Parameter<Key?> = identifier(
        "after", "Only keys after this one. Pass `next` from the previous page.",
        problem: "is not a valid key", Key.init)
    package static let limit = number("limit", in: 1...Int(Int32.max), "Maximum page size.")

    /// Returns a path parameter that follows the rules for keys.
    static func keyPath(_ name: String, _ summary: String) -> Parameter<Key> {
        Self.path(name, summary, noun: "key", hint: "choose another key", Key.init)
    }
}

extension Arguments {
    /// The part of a list that the parameters `prefix`, `after` and `limit` select.
    ///
    /// Without `limit`, the range covers the rest of the list.
    package var range: KeyPageBounds {
        KeyPageBounds(prefix: self[.prefix] ?? "", after: self[.after], limit: self[.limit] ?? .max)
    }
}
