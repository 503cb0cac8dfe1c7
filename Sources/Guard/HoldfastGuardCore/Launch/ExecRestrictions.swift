import HoldfastCore

/// Restrictions on the program, working directory and environment of a child (G17).
///
/// The child resolves all paths itself, after it has switched to its user and just before the exec.
package struct ExecRestrictions: Hashable, Sendable {
    /// The directories that must contain the program and the working directory.
    ///
    /// An empty list allows any directory.
    package var directories: [String]
    /// The programs that may not be executed.
    package var shells: [String]

    /// The environment variables that a child may have besides those of Holdfast.
    ///
    /// An element is `NAME`, `PREFIX*`, or `NAME=value` for only that value. An empty list allows
    /// any variable.
    package var variables: [String]

    package init(directories: [String] = [], shells: [String] = [], variables: [String] = []) {
        self.directories = directories
        self.shells = shells
        self.variables = variables
    }

    /// Whether the rules allow every program.
    package var isEmpty: Bool { self.directories.isEmpty && self.shells.isEmpty }

    private static let systemDirectories = [
        "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin",
    ]

    /// Returns whether a child may have an environment entry, given as `NAME=value`.
    package func permits(entry: String) -> Bool {
        let bytes = entry.utf8
        if self.variables.isEmpty
            || self.variables.contains(where: { $0.utf8.elementsEqual(bytes) })
            || JobVariable.isSetByAgent(entry)
        {
            return true
        }
        // Many programs load code from the home directory, so no name or prefix permits another.
        guard !bytes.starts(with: "HOME=".utf8) else { return false }
        let isListed = self.variables.contains { name in
            name.utf8.last == UInt8(ascii: "*") && !name.utf8.contains(UInt8(ascii: "="))
                ? bytes.starts(with: name.utf8.dropLast())
                : !name.utf8.contains(UInt8(ascii: "=")) && bytes.starts(with: (name + "=").utf8)
        }
        guard !isListed, bytes.starts(with: "PATH=".utf8) else { return isListed }
        // PATH chooses the interpreter of a script that begins with `#!/usr/bin/env`.
        let slash = UInt8(ascii: "/")
        let roots = (Self.systemDirectories + self.directories).map {
            Array($0.utf8).split(separator: slash)
        }
        return Array(bytes.dropFirst("PATH=".utf8.count))
            .split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
            .allSatisfy { path in
                let names = path.split(separator: slash)
                return path.first == slash && !names.contains { $0.elementsEqual("..".utf8) }
                    && roots.contains { names.starts(with: $0) }
            }
    }
}

extension Limits {
    /// The maximum number of paths in each list of `ExecRestrictions`.
    fileprivate static let rulePathCount = 256
    /// The maximum size of each list of `ExecRestrictions`, in bytes.
    fileprivate static let rulePathBytes = 16 * 1024
}

extension ByteCodec<ExecRestrictions> {
    static let programRules = Self { writer, rules in
        writer.write(list: rules.directories) { $0.write($1) }
        writer.write(list: rules.shells) { $0.write($1) }
        writer.write(list: rules.variables) { $0.write($1) }
    } read: { (r) throws(WireFormatError) in
        let (count, size) = (Limits.rulePathCount, Limits.rulePathBytes)
        guard let directories = try? r.cStrings(count: count, size: size, .text),
            let shells = try? r.cStrings(count: count, size: size, .text),
            let variables = try? r.cStrings(count: count, size: size, .text)
        else { throw .badText }
        return ExecRestrictions(directories: directories, shells: shells, variables: variables)
    }
}
