import Foundation
import Testing

/// A file or directory in `Tests/Golden` that one test generates completely.
enum GoldenSet: String, CaseIterable {
    /// The tests of each format generate this set, with `GoldenBytes`.
    case formats
    /// The gate's phase `models` generates this set.
    case models
    case openAPI = "openapi.json"
    /// `Tests/Scripts/record-release` adds to this set, and nothing changes it.
    case releases
    case simulator

    static let repository = URL(filePath: #filePath)
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
    private static let root = Self.repository.appending(path: "Tests/Golden")
    static let isUpdating =
        ProcessInfo.processInfo.environment["HOLDFAST_UPDATE_GOLDEN"] == "1"
    static let hint = "If the change is intended, run 'Tests/run --update-golden'."
    private static let diffLineLimit = 80

    /// Compares the set with the generated files, or replaces it if `HOLDFAST_UPDATE_GOLDEN=1`.
    ///
    /// The keys of `files` are paths relative to `Tests/Golden`. A file that differs, is missing or
    /// is no longer generated is recorded as an issue.
    func check(_ files: [String: String]) throws {
        for (path, text) in files.sorted(by: { $0.key < $1.key }) {
            try #require(self.contains(path), "\(path) is not part of \(self.rawValue)")
            try Self.check("Tests/Golden/\(path)", text)
        }
        for path in try Self.storedPaths() where self.contains(path) && files[path] == nil {
            try Self.handleStale(path)
        }
    }

    /// Compares or replaces the generated part of a page in the manual's reference section.
    static func check(referencePage name: String, _ lines: [String]) throws {
        let path = "Sources/Documentation/reference/\(name)"
        var text = try String(contentsOf: Self.repository.appending(path: path), encoding: .utf8)
        let start = try #require(text.range(of: "<!-- generated -->\n")).upperBound
        let end = try #require(text.range(of: "<!-- end generated -->")).lowerBound
        text.replaceSubrange(start..<end, with: "\n" + lines.joined(separator: "\n") + "\n\n")
        try Self.check(path, text)
    }

    /// Reports the files that belong to no set, or removes them when updating.
    static func checkForUnownedFiles() throws {
        for path in try Self.storedPaths()
        where !Self.allCases.contains(where: { $0.contains(path) }) {
            try Self.handleStale(path)
        }
    }

    private func contains(_ path: String) -> Bool {
        path == self.rawValue || path.hasPrefix(self.rawValue + "/")
    }

    /// Compares or replaces a generated file, whose path is relative to the repository.
    static func check(_ path: String, _ text: String) throws {
        let file = Self.repository.appending(path: path)
        let stored = FileManager.default.contents(atPath: file.path)
        guard stored != Data(text.utf8) else { return }
        if Self.isUpdating {
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(text.utf8).write(to: file)
        } else if stored == nil {
            Issue.record("\(path) is missing. \(Self.hint)")
        } else {
            let diff = try Self.diff(path, text)
            Issue.record("\(path) differs. \(Self.hint)\n\(diff)")
        }
    }

    private static func handleStale(_ path: String) throws {
        if Self.isUpdating {
            try FileManager.default.removeItem(at: Self.root.appending(path: path))
        } else {
            Issue.record("Tests/Golden/\(path) is stale: no test generates it. \(Self.hint)")
        }
    }

    private static func storedPaths() throws -> [String] {
        guard FileManager.default.fileExists(atPath: Self.root.path) else { return [] }
        return try FileManager.default.subpathsOfDirectory(atPath: Self.root.path).sorted().filter {
            try Self.root.appending(path: $0).resourceValues(forKeys: [.isDirectoryKey])
                .isDirectory != true
        }
    }

    /// Returns a unified diff from the stored file to `text`.
    private static func diff(_ path: String, _ text: String) throws -> String {
        let diff = try withTemporaryDirectory { directory in
            try Data(text.utf8).write(to: URL(filePath: directory + "/actual"))
            return try ProgramOutput(
                "/usr/bin/diff",
                [
                    "--unified", "--label", path, "--label", "actual",
                    Self.repository.appending(path: path).path, directory + "/actual",
                ])
        }
        let lines = diff.text.split(separator: "\n").map(String.init)
        let omitted = lines.count - Self.diffLineLimit
        return (lines.prefix(Self.diffLineLimit) + (omitted > 0 ? ["(\(omitted) more lines)"] : []))
            .joined(separator: "\n")
    }
}

/// Runs `body` with the path of a new directory, and removes the directory afterwards.
func withTemporaryDirectory<Value>(_ body: (String) throws -> Value) throws -> Value {
    let path = "/tmp/holdfast-golden-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
    defer { try? FileManager.default.removeItem(atPath: path) }
    return try body(path)
}
