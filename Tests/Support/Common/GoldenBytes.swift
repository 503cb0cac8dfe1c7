import Foundation

/// Records the bytes that pass between releases, in `Tests/Golden/formats`.
///
/// A file has the version of its format, and then one sample on each line. Samples can be added at any time.
/// A stored one can change or disappear only if the version rises.
package enum GoldenBytes {
    package struct Mismatch: Error, CustomStringConvertible {
        package let description: String
    }

    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().deletingLastPathComponent().appending(path: "Golden/formats")

    /// Returns the line of a sample.
    package static func line(_ name: String, _ bytes: [UInt8]) -> String {
        let hex = bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        return hex.isEmpty ? name : "\(name) \(hex)"
    }

    /// Checks the encodings of some values, which are named after their case or their type.
    package static func check<Value>(
        _ file: String, version: some BinaryInteger, _ values: [Value],
        _ encode: (Value) throws -> [UInt8]
    ) throws {
        let lines = try values.map {
            Self.line(String("\($0)".prefix(while: \.isLetter)), try encode($0))
        }
        try Self.check(file, version: version, lines: lines)
    }

    /// Compares a file with the lines of the samples, or updates it if `HOLDFAST_UPDATE_GOLDEN=1`.
    package static func check(_ file: String, version: some BinaryInteger, lines: [String]) throws {
        let url = Self.directory.appending(path: "\(file).txt")
        let stored = (try? String(contentsOf: url, encoding: .utf8)) ?? ""
        let text = try Self.update(stored, in: file, version: Int(version), lines: lines)
        guard text != stored else { return }
        guard ProcessInfo.processInfo.environment["HOLDFAST_UPDATE_GOLDEN"] == "1" else {
            throw Mismatch(
                description:
                    "Tests/Golden/formats/\(file).txt is out of date. Run 'Tests/run --update-golden'."
            )
        }
        try text.write(to: url, atomically: true, encoding: .utf8)
    }

    /// Returns the new text of a file.
    ///
    /// - Throws: `Mismatch` if a stored sample is not among `lines`, and the version has not risen.
    package static func update(_ stored: String, in file: String, version: Int, lines: [String])
        throws -> String
    {
        let old = stored.split(separator: "\n").map(String.init)
        let oldVersion = old.first.flatMap { Int($0.dropFirst("version ".count)) } ?? 0
        let lost = Set(old.dropFirst()).subtracting(lines)
        guard version > oldVersion || version == oldVersion && lost.isEmpty else {
            let names = Set(lost.map { $0.prefix { $0 != " " } }).sorted().joined(separator: ", ")
            throw Mismatch(
                description:
                    "These samples in Tests/Golden/formats/\(file).txt have changed, but the version is not above "
                    + "\(oldVersion): \(names). Keep them, and add a field as Sources/Documentation/internals/formats.md describes."
            )
        }
        return (["version \(version)"] + lines).map { $0 + "\n" }.joined()
    }
}
