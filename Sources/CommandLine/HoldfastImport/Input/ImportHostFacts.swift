internal import Glibc
internal import HoldfastRunCore
internal import HoldfastSystem
internal import SystemPackage

/// The facts about this machine that an import depends on.
package struct ImportHostFacts: Sendable {
    var userName = "root"
    var hostName = "localhost"
    var workingDirectory = "/"
    /// The directory that has the machine's `/etc`, `/usr` and `/var`, without a final slash.
    var root = ""
    /// The name of the machine's time zone, or `nil` if it cannot be determined.
    var timeZone: String? = "UTC"
    /// The files that can set the machine's locale, of which the first that sets one applies.
    var localeFiles: [String] = []
    /// The file whose variables cron gives to every job.
    var cronEnvironmentFile: String?
    /// Reads a file that another file refers to.
    var read: @Sendable (String) throws(Errno) -> ImportedFile = { _ throws(Errno) in
        throw .noSuchFileOrDirectory
    }
    /// Returns the existing paths that match a glob(7) pattern, in sorted order.
    var glob: @Sendable (String) -> [String] = { _ in [] }
    /// Returns a path with its symbolic links resolved, or `nil` if the file does not exist.
    var resolve: @Sendable (String) -> String? = { _ in nil }
    /// Returns the home directory of a user, or `nil` if the user does not exist.
    var home: @Sendable (String) -> String? = { _ in nil }
    /// Returns the login shell of a user.
    var shell: @Sendable (String) -> String? = { _ in nil }

    /// Returns the IDs of a user and of all groups of that user, or `nil` if the user is unknown.
    var account: @Sendable (String) -> (user: UInt32, groups: [UInt32])? = { _ in nil }
    /// Returns the ID for a group's name or number.
    var groupID: @Sendable (String) -> UInt32? = { _ in nil }
    /// Returns the owner, group and mode of a file, or `nil` if it does not exist.
    var permissions: @Sendable (String) -> (user: UInt32, group: UInt32, mode: UInt32)? = { _ in nil
    }
    /// The hard limits that any user has, by their names in `ulimits`.
    var hardLimits: [String: UInt64] = [:]

    /// A machine without files or users.
    package static let empty = Self()

    package static var current: Self {
        var host = Self()
        host.userName = Self.name(of: geteuid())
        host.localeFiles = ["/etc/locale.conf", "/etc/default/locale"]
        host.cronEnvironmentFile = "/etc/environment"
        host.account = { name in
            guard let entry = (getpwnam(name) ?? UInt32(name).flatMap { getpwuid($0) })?.pointee
            else { return nil }
            var groups = [gid_t](repeating: 0, count: 1024)
            var count = Int32(groups.count)
            getgrouplist(String(cString: entry.pw_name), entry.pw_gid, &groups, &count)
            return (entry.pw_uid, Array(groups.prefix(Int(count))))
        }
        host.groupID = { getgrnam($0)?.pointee.gr_gid ?? UInt32($0) }
        host.permissions = { path in
            var status = stat()
            return stat(path, &status) == 0 ? (status.st_uid, status.st_gid, status.st_mode) : nil
        }
        for (name, resource) in [
            ("nofile", RLIMIT_NOFILE), ("core", RLIMIT_CORE), ("memlock", __RLIMIT_MEMLOCK),
            ("nproc", __RLIMIT_NPROC),
        ] {
            var limit = rlimit()
            getrlimit(__rlimit_resource_t(resource.rawValue), &limit)
            host.hardLimits[name] = UInt64(limit.rlim_max)
        }
        host.read = { path throws(Errno) in try ImportedFile(reading: path, isNamed: false) }
        host.glob = { pattern in
            var matches = glob_t()
            defer { globfree(&matches) }
            guard Glibc.glob(pattern, 0, nil, &matches) == 0 else { return [] }
            return (0..<Int(matches.gl_pathc)).compactMap {
                matches.gl_pathv[$0].map { String(cString: $0) }
            }
        }
        host.resolve = { Self.resolve($0) }
        host.home = { name in
            (UInt32(name).map { getpwuid($0) } ?? getpwnam(name)).map {
                String(cString: $0.pointee.pw_dir)
            }
        }
        host.shell = { getpwnam($0).map { String(cString: $0.pointee.pw_shell) } }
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

    static func resolve(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    static func name(of user: uid_t) -> String {
        getpwuid(user).map { String(cString: $0.pointee.pw_name) } ?? "\(user)"
    }

    func exists(_ path: String) -> Bool { self.resolve(path) != nil }

    /// Returns the variables that an environment file sets, or none if it cannot be read.
    func variables(in path: String) -> [EnvironmentFileContents.Variable] {
        (try? EnvironmentFileContents(self.read(path).bytes))?.variables ?? []
    }

    /// Returns whether systemd starts a unit at each boot of this machine.
    func isEnabled(_ unit: String) -> Bool {
        !self.glob("/etc/systemd/system/*.wants/" + unit).isEmpty
    }

    /// Returns whether a file exists and is the user's own, or its modes let the user read it.
    func isReadable(_ path: String, by user: String) -> Bool {
        (try? self.read(path))?.isReadable(by: self.account(user)) == true
    }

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
        (try? self.read(path)).flatMap { String(decoding: $0.bytes, as: UTF8.self).words.first }
    }
}
