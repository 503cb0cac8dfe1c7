internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// The facts about this machine that an import depends on.
package struct ImportHostFacts: Sendable {
    var userName = "root"
    var hostName = "localhost"
    var workingDirectory = "/"
    /// The name of the machine's time zone, or `nil` if it cannot be determined.
    var timeZone: String? = "UTC"
    /// Reads a regular file, up to one byte more than `JobImporter.fileBytes`.
    var read: @Sendable (String) throws(Errno) -> [UInt8] = { _ throws(Errno) in
        throw .noSuchFileOrDirectory
    }
    /// Returns the existing paths that match a glob(7) pattern, in sorted order.
    var glob: @Sendable (String) -> [String] = { _ in [] }
    /// Returns a path with its symbolic links resolved, or `nil` if the file does not exist.
    var resolve: @Sendable (String) -> String? = { _ in nil }
    /// Returns the home directory of a user, or `nil` if the user does not exist.
    var home: @Sendable (String) -> String? = { _ in nil }

    /// Returns the name of the user who owns a file.
    var owner: @Sendable (String) -> String? = { _ in nil }

    /// A machine without files or users.
    package static let empty = Self()

    package static var current: Self {
        var host = Self()
        host.userName = Self.name(of: geteuid())
        host.owner = { path in
            var status = stat()
            guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
            return Self.name(of: status.st_uid)
        }
        host.read = { path throws(Errno) in
            // A FIFO or a device could block the import.
            var status = stat()
            try Errno.check(stat(path, &status))
            guard status.st_mode & S_IFMT == S_IFREG else { return [] }
            return try FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
                try $0.read(upTo: JobImporter.fileBytes + 1)
            }
        }
        host.glob = { pattern in
            var matches = glob_t()
            defer { globfree(&matches) }
            guard Glibc.glob(pattern, 0, nil, &matches) == 0 else { return [] }
            return (0..<Int(matches.gl_pathc)).compactMap {
                matches.gl_pathv[$0].map { String(cString: $0) }
            }
        }
        host.resolve = { path in
            guard let resolved = realpath(path, nil) else { return nil }
            defer { free(resolved) }
            return String(cString: resolved)
        }
        host.home = { name in
            (UInt32(name).map { getpwuid($0) } ?? getpwnam(name)).map {
                String(cString: $0.pointee.pw_dir)
            }
        }
        host.workingDirectory = host.resolve(".") ?? "/"
        host.hostName = host.firstLine(of: "/proc/sys/kernel/hostname") ?? host.hostName
        // Without /etc/localtime, the C library uses UTC.
        if let path = host.resolve("/etc/localtime") {
            let zone = path.split(separator: "/").drop { $0 != "zoneinfo" }.dropFirst()
            host.timeZone =
                zone.isEmpty ? host.firstLine(of: "/etc/timezone") : zone.joined(separator: "/")
            if host.timeZone == "Etc/UTC" { host.timeZone = "UTC" }
        }
        return host
    }

    private static func name(of user: uid_t) -> String {
        getpwuid(user).map { String(cString: $0.pointee.pw_name) } ?? "\(user)"
    }

    func exists(_ path: String) -> Bool { self.resolve(path) != nil }

    /// Returns an absolute path without `.` and `..`, and does not resolve symbolic links.
    func absolute(_ path: String, in directory: String? = nil) -> String {
        FilePath(directory ?? self.workingDirectory).pushing(FilePath(path))
            .lexicallyNormalized().string
    }

    /// Returns the paths in `directory` whose names match `pattern`.
    func files(_ pattern: String, in directory: String) -> [String] {
        let escaped = directory.unicodeScalars.map { "*?[\\".has($0) ? "\\\($0)" : "\($0)" }
        return self.glob(escaped.joined() + "/" + pattern)
    }

    private func firstLine(of path: String) -> String? {
        (try? self.read(path)).flatMap { String(decoding: $0, as: UTF8.self).words.first }
    }
}
