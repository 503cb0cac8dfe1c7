/// The version of this Holdfast release.
package enum Version {
    package static let text = "1.0.0-rc5"
    /// The earliest release that can share a cluster with this one.
    package static let oldestPeer = "1.0.0-rc4"

    /// Returns whether `release` is the version `minimum` or a later one.
    ///
    /// A release candidate precedes its release. A component that is not numeric counts as 0. This
    /// version itself always passes, because it has every feature that it asks for.
    package static func isAtLeast(_ release: String, _ minimum: String) -> Bool {
        func numbers(_ text: String) -> [Int] {
            func number(_ part: Substring) -> Int { Int(part.prefix { $0.isNumber }) ?? 0 }
            let parts = text.split(separator: "-", maxSplits: 1)
            let candidate = parts.count > 1 ? number(parts[1].drop { !$0.isNumber }) : .max
            return (parts.first ?? "").split(separator: ".").map(number) + [candidate]
        }
        return release == Self.text || !numbers(release).lexicographicallyPrecedes(numbers(minimum))
    }
}
