import Foundation
import Testing

/// A Swift source file of this repository, with line-based search.
struct SourceFile {
    typealias Line = (number: Int, text: String)

    let path: String
    let text: String

    var lineCount: Int { self.text.utf8.count { $0 == UInt8(ascii: "\n") } }

    /// Returns the lines that contain `word`.
    ///
    /// The search compares bytes, because searching all sources by character or with a `Regex`
    /// takes minutes.
    func lines(with word: String) -> [Line] {
        guard strstr(self.text, word) != nil else { return [] }
        return self.text.components(separatedBy: "\n").enumerated()
            .filter { strstr($0.element, word) != nil }.map { ($0.offset + 1, $0.element) }
    }

    /// Returns the lines that contain `word`, excluding comment lines.
    func code(with word: String) -> [Line] {
        self.lines(with: word).filter { !$0.text.drop(while: { $0 == " " }).hasPrefix("//") }
    }

    var imports: [(number: Int, name: String)] {
        let pattern = /(?:@\w+ )*(?:\w+ )?import (?:struct |enum |class |func )?(\w+)/
        return self.code(with: "import ").compactMap { number, line in
            line.prefixMatch(of: pattern).map { (number, String($0.1)) }
        }
    }

    static var root: URL {
        URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..")
            .standardizedFileURL
    }

    /// Returns the contents of the file at `path`, relative to the repository root.
    static func text(of path: String) throws -> String {
        try String(contentsOf: Self.root.appending(path: path), encoding: .utf8)
    }

    /// Returns the names of the entries in a repository directory.
    ///
    /// If `recursively` is `true`, returns the relative paths of all entries below the directory.
    static func names(in directory: String, recursively: Bool = false) throws -> [String] {
        let start = Self.root.appending(path: directory).path
        return recursively
            ? try FileManager.default.subpathsOfDirectory(atPath: start)
            : try FileManager.default.contentsOfDirectory(atPath: start)
    }

    /// Returns the directory of each shipped module, by the module's name.
    static func modules() throws -> [String: String] {
        let groups = try Self.names(in: "Sources").filter {
            !["Documentation", "README.md"].contains($0)
        }
        return Dictionary(
            uniqueKeysWithValues: try groups.flatMap { group in
                try Self.names(in: "Sources/\(group)").map { ($0, "Sources/\(group)/\($0)") }
            })
    }

    /// Returns all Swift files of a module, which is either shipped or in `Tests/Support`.
    static func all(of module: String) throws -> [SourceFile] {
        try Self.all(
            in: Self.modules()[module] ?? "Tests/Support/\(module.dropFirst("Holdfast".count))")
    }

    /// Returns all Swift files under a repository directory, sorted by path.
    ///
    /// Fails the test if there are none.
    static func all(in directory: String) throws -> [SourceFile] {
        let start = Self.root.appending(path: directory)
        let files = FileManager.default.enumerator(at: start, includingPropertiesForKeys: nil)
        let found = (files?.compactMap { $0 as? URL } ?? [])
            .filter { $0.pathExtension == "swift" }
            .sorted { $0.path < $1.path }
        try #require(!found.isEmpty, "no sources under \(start.path)")
        return try found.map {
            SourceFile(path: $0.path, text: try String(contentsOf: $0, encoding: .utf8))
        }
    }
}
