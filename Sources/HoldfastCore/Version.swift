/// The version of this Holdfast.
package enum Version {
    package static let text = "0.2.0"

    /// Whether a release is this one or a later one; anything but numbers counts as 0.
    package static func isAtLeast(_ release: String, _ first: String) -> Bool {
        func numbers(_ text: String) -> [Int] {
            text.split(separator: ".").map { Int($0.prefix { $0.isNumber }) ?? 0 }
        }
        return !numbers(release).lexicographicallyPrecedes(numbers(first))
    }
}
