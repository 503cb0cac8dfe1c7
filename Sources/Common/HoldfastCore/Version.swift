/// The version of this Holdfast release.
package enum Version {
    package static let text = "1.0.0-rc2"

    /// Returns whether `release` is the version `minimum` or a later one.
    ///
    /// A release candidate counts as its release. A component that is not numeric counts as 0.
    package static func isAtLeast(_ release: String, _ minimum: String) -> Bool {
        func numbers(_ text: String) -> [Int] {
            text.split(separator: ".").map { Int($0.prefix { $0.isNumber }) ?? 0 }
        }
        return !numbers(release).lexicographicallyPrecedes(numbers(minimum))
    }
}
