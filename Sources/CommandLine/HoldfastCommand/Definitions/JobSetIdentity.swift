internal import FoundationEssentials
internal import Glibc
internal import HoldfastCore

/// Names the sets of jobs files, so that a file has the same name wherever it is applied from.
///
/// The name is `ORIGIN:PATH` for a file in a Git repository that has a remote `origin`, and
/// `HOST:/PATH` for any other file.
package enum JobSetIdentity {
    /// Returns the text that precedes a file's name in the sets of the files in `directory`.
    ///
    /// - Returns: `nil` if the directory does not exist, or holds descriptors such as `/dev/fd/63`.
    static func prefix(ofDirectory directory: String) -> String? {
        guard let resolved = realpath(directory, nil) else { return nil }
        defer { free(resolved) }
        let parts = String(cString: resolved).split(separator: "/")
        guard parts != ["dev"], parts.first != "proc" else { return nil }
        func path(_ parts: ArraySlice<Substring>) -> String { parts.map { $0 + "/" }.joined() }
        let depth = (0...parts.count).last { access("/" + path(parts[..<$0]) + ".git", F_OK) == 0 }
        if let depth, let origin = Self.origin(ofWorkTree: "/" + path(parts[..<depth])) {
            return origin + ":" + path(parts[depth...])
        }
        var name = [UInt8](repeating: 0, count: 256)
        _ = name.withUnsafeMutableBytes {
            gethostname($0.baseAddress!.assumingMemoryBound(to: CChar.self), $0.count - 1)
        }
        return String(decoding: name.prefix { $0 != 0 }, as: UTF8.self) + ":/" + path(parts[...])
    }

    /// Reads the origin from Git's files.
    ///
    /// The `git` program is not used. It may be missing, and it refuses another user's repository.
    private static func origin(ofWorkTree root: String) -> String? {
        func text(_ path: String) -> String? {
            (try? InputFile.read(path, limit: 1 << 20)).map { UserText($0).text }
        }
        func resolve(_ path: some StringProtocol, in directory: String) -> String {
            (path.hasPrefix("/") ? "" : directory) + path.prefix { !$0.isNewline } + "/"
        }
        var directory = root + ".git/"
        // In a linked work tree or a submodule, `.git` is a file that names the directory.
        if let link = text(root + ".git"), link.hasPrefix("gitdir: ") {
            directory = resolve(link.dropFirst("gitdir: ".count), in: root)
        }
        if let common = text(directory + "commondir") { directory = resolve(common, in: directory) }
        return text(directory + "config").flatMap(Self.origin(inConfiguration:))
    }

    /// Returns the remote `origin` of a Git configuration as `HOST/PATH`.
    ///
    /// The scheme, credentials and port are removed. An SSH clone and an HTTPS clone then agree,
    /// and an access token is not stored in the cluster.
    package static func origin(inConfiguration text: String) -> String? {
        let lines = text.split(whereSeparator: \.isNewline).map { $0.filter { !$0.isWhitespace } }
        let section = lines.drop { $0 != #"[remote"origin"]"# }.dropFirst()
            .prefix { !$0.hasPrefix("[") }
        guard let line = section.first(where: { $0.hasPrefix("url=") }) else { return nil }
        var url = line.dropFirst("url=".count).filter { $0 != "\"" }[...]
        // A relative path does not identify a repository.
        guard !url.hasPrefix(".") else { return nil }
        let scheme = url.firstRange(of: "://")
        if let scheme { url = url[scheme.upperBound...] }
        if let at = url.lastIndex(of: "@"), !url.hasPrefix("/") { url = url[at...].dropFirst() }
        let host = url.prefix { $0 != ":" && $0 != "/" }
        var path = url.dropFirst(host.count)
        path = scheme == nil ? path.drop { $0 == ":" } : path.drop { $0 != "/" }
        let name = ([host.lowercased()[...]] + path.split(separator: "/")).joined(separator: "/")
        return name.isEmpty ? nil : name.hasSuffix(".git") ? String(name.dropLast(4)) : name
    }
}
