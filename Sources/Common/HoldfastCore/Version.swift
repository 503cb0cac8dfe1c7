/// The version of this Holdfast release.
package enum Version {
    package static let text = String(Self.marker.description.drop { $0 != ":" }.dropFirst())

    /// The only copy of the version number in a program file.
    ///
    /// The prefix makes it searchable, also in a stripped binary. The upgrade test patches it to
    /// run the same code under two version numbers.
    private static let marker: StaticString = "holdfast-version:0.2.0"

    /// Returns whether `release` is the version `minimum` or a later one.
    ///
    /// A component that is not numeric counts as 0.
    package static func isAtLeast(_ release: String, _ minimum: String) -> Bool {
        func numbers(_ text: String) -> [Int] {
            text.split(separator: ".").map { Int($0.prefix { $0.isNumber }) ?? 0 }
        }
        return !numbers(release).lexicographicallyPrecedes(numbers(minimum))
    }
}
