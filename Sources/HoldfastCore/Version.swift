/// The version of this Holdfast.
package enum Version {
    package static let text = String(Self.marker.description.drop { $0 != ":" }.dropFirst())

    /// The only copy of the version number in a program file.
    ///
    /// The prefix makes it searchable, also in a stripped binary. The upgrade test patches it to
    /// run the same code under two version numbers.
    private static let marker: StaticString = "holdfast-version:0.2.0"

    /// Whether a release is this one or a later one; anything but numbers counts as 0.
    package static func isAtLeast(_ release: String, _ first: String) -> Bool {
        func numbers(_ text: String) -> [Int] {
            text.split(separator: ".").map { Int($0.prefix { $0.isNumber }) ?? 0 }
        }
        return !numbers(release).lexicographicallyPrecedes(numbers(first))
    }
}
