import Glibc
import HoldfastCore
import HoldfastSystem
import HoldfastTrust
import SystemPackage

/// Stores a few numbers for the current run of each job, so that the next agent can read them.
///
/// The directory belongs next to the agent's socket, where it lasts as long as the runs do.
struct PerRunNumberStore {
    let directory: String
    private var values: [Key: (token: Token, value: [UInt64])] = [:]

    /// Whether users without a role choose the keys, and could make their file names collide.
    private let hasUntrustedKeys: Bool

    init(directory: String, hasUntrustedKeys: Bool = false) {
        (self.directory, self.hasUntrustedKeys) = (directory, hasUntrustedKeys)
    }

    /// The values that this agent has stored or read, by job.
    var known: [Key: [UInt64]] { self.values.mapValues(\.value) }

    /// Returns the path of a key's value.
    ///
    /// It is a dangling symbolic link to "TOKEN NUMBER…", which can be created atomically.
    func path(_ key: Key) -> String {
        let name =
            self.hasUntrustedKeys
            ? Digest.sha256(of: Array(key.text.utf8)).map {
                String(Int($0) + 256, radix: 16).dropFirst()
            }
            .joined() : String(StableHash.of(key.text), radix: 16)
        return "\(self.directory)/.\(name)"
    }

    /// Stores a run's numbers, of which there can be 1 to 40.
    ///
    /// - Throws: `Errno` if the value could not be written. Only this agent then knows it.
    mutating func set(_ value: [UInt64], for key: Key, _ token: Token) throws(Errno) {
        self.values[key] = (token, value)
        // The directory is private, because another user who knew a port could bind it first.
        mkdir(self.directory, 0o700)
        unlink(self.path(key))
        let text = "\(token) " + value.map { "\($0)" }.joined(separator: " ")
        guard symlink(text, self.path(key)) == 0 else { throw Errno.last }
    }

    mutating func find(_ key: Key, _ token: Token) -> [UInt64]? {
        if let known = self.values[key] { return known.token == token ? known.value : nil }
        guard let stored = Self.read(self.path(key)), stored.token == token else { return nil }
        self.values[key] = stored
        return stored.value
    }

    /// Returns the values in the directory, by path.
    func readAll() -> [String: [UInt64]] {
        let names = LogFileSet.names(in: try? .openFile(self.directory, .readOnly, .directory))
        return names.reduce(into: [:]) { values, name in
            let path = "\(self.directory)/\(name)"
            values[path] = Self.read(path)?.value
        }
    }

    private static func read(_ path: String) -> (token: Token, value: [UInt64])? {
        var text = [UInt8](repeating: 0, count: 1024)
        let count = max(0, readlink(path, &text, text.count))
        let words = String(decoding: text[..<count], as: UTF8.self).split(separator: " ")
        let value = words.dropFirst().compactMap { UInt64($0) }
        guard !value.isEmpty, value.count == words.count - 1 else { return nil }
        return Token(words[0]).map { ($0, value) }
    }

    mutating func remove(_ key: Key) {
        self.values[key] = nil
        self.values.shrink()
        unlink(self.path(key))
    }
}
