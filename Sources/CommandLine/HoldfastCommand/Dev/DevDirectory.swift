internal import FoundationEssentials
internal import Glibc
internal import HoldfastCore
internal import HoldfastSessions
internal import HoldfastSpec
internal import HoldfastSystem
internal import SystemPackage

/// The directory of a development cluster, which has one subdirectory for each host and is locked
/// while the cluster runs.
///
///     D/dev.lock
///     D/h1/holdfast.yaml  holdfast.sock  guard.sock  data/  logs/
///     D/h2/…
///     D/etcd/ or D/postgresql/
///
/// A reused directory keeps its original hosts, ports and lease duration, because they are part of
/// the existing cluster.
struct DevDirectory {
    struct Host {
        var name: String
        var directory: String
        var configuration: HostConfiguration
    }

    /// The cluster settings that were requested on the command line.
    struct Options {
        /// The number of hosts.
        ///
        /// `nil` uses the existing cluster's count, or three for a new cluster.
        var hosts: Int?
        /// The lease duration.
        ///
        /// `nil` uses the existing cluster's setting, or six seconds for a new cluster.
        var leaseDuration: Duration?
        /// The engine.
        ///
        /// `nil` uses the existing cluster's engine, or the built-in one for a new cluster.
        var engine: DevCommand.Engine?
        var basePort: UInt16
    }

    let path: String
    /// Whether the directory was created for this invocation only and is removed on exit.
    let isTemporary: Bool
    private(set) var hosts: [Host] = []
    private let lockDescriptor: FileDescriptor

    /// Whether no host has ever run in this directory.
    var isUnused: Bool {
        self.hosts.allSatisfy { access($0.configuration.dataDirectory, F_OK) != 0 }
    }

    /// Creates or opens the directory and locks it.
    ///
    /// For a new cluster, also writes a configuration file for each host.
    ///
    /// - Throws: `CommandFailure` if the directory is in use or unusable, or `InvalidConfigFileError` if an
    ///   existing configuration file has errors.
    init(_ path: String?, _ options: Options) throws {
        self.isTemporary = path == nil
        let isNew = path.map { access($0, F_OK) != 0 } ?? true
        self.path = try path.map(Self.create) ?? Self.createTemporary()
        do {
            self.lockDescriptor = try Self.acquireLock(self.path)
        } catch {
            if isNew { rmdir(self.path) }
            throw error
        }
        do {
            self.hosts = try self.prepareHosts(options)
        } catch {
            // If no host was created, leave no files behind.
            if access(self.path + "/h1", F_OK) != 0 { unlink(self.path + "/dev.lock") }
            if isNew { rmdir(self.path) }
            self.close()
            throw error
        }
    }

    /// Unlocks the directory, and removes it if it is temporary.
    func close() {
        if self.isTemporary { try? FileManager.default.removeItem(atPath: self.path) }
        try? self.lockDescriptor.close()
    }

    // MARK: - Directory

    private static func create(_ path: String) throws(CommandFailure) -> String {
        guard mkdir(path, 0o755) == 0 || errno == EEXIST else {
            throw .system(
                "cannot create \(path)", next: "use another --directory",
                exitStatus: .cannotCreate)
        }
        guard let absolute = realpath(path, nil) else {
            throw .system(
                "cannot resolve \(path)", next: "use another --directory",
                exitStatus: .cannotCreate)
        }
        defer { free(absolute) }
        return try UTF8Input.path(absolute, path, next: "use another --directory")
    }

    private static func createTemporary() throws(CommandFailure) -> String {
        let tmpdir = try UTF8Input.environmentVariable("TMPDIR") ?? ""
        let parent = tmpdir.hasPrefix("/") ? tmpdir : "/tmp"
        var template = Array("\(parent)/holdfast-dev.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw .system(
                "cannot create a directory in \(parent)",
                next: "choose a directory with --directory",
                exitStatus: .cannotCreate)
        }
        let path = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        // Jobs may run as other users, who must be able to reach their subdirectories.
        chmod(path, 0o755)
        return path
    }

    private static func acquireLock(_ path: String) throws(CommandFailure) -> FileDescriptor {
        let lock: FileDescriptor
        do {
            lock = try .openFile(path + "/dev.lock", .readWrite, .create)
        } catch {
            throw .system(
                "cannot write to \(path)", cause: error, next: "use another --directory",
                exitStatus: .cannotCreate)
        }
        guard flock(lock.rawValue, LOCK_EX | LOCK_NB) == 0 else {
            try? lock.close()
            throw CommandFailure(
                summary: "cannot use \(path)",
                why: "another 'holdfast dev' is using this directory",
                next: "stop that cluster, or use another --directory", exitStatus: .temporary)
        }
        return lock
    }

    // MARK: - Hosts

    private func prepareHosts(_ options: Options) throws -> [Host] {
        let longest = "\(self.path)/h\(Limits.voterCount)/holdfast.sock"
        guard longest.utf8.count <= Limits.socketPathBytes else {
            throw CommandFailure(
                summary: "cannot use \(self.path)",
                why: "the socket paths would be longer than \(Limits.socketPathBytes) bytes",
                next: "use a --directory with a shorter path", exitStatus: .cannotCreate)
        }
        if let first = try self.readConfiguration("h1") {
            return try self.loadExistingHosts(first, options)
        }
        let ports = try DevClusterPortFinder.findFree(options.hosts ?? 3, from: options.basePort)
        return try self.createHosts(ports, options)
    }

    /// Loads the hosts of an existing cluster, and checks that they match the options and that
    /// their ports are free.
    private func loadExistingHosts(_ first: HostConfiguration, _ options: Options) throws -> [Host]
    {
        var existing = [first]
        while existing.count < Limits.voterCount,
            let next = try self.readConfiguration("h\(existing.count + 1)")
        {
            existing.append(next)
        }
        if let requested = options.hosts, requested != existing.count {
            let count = existing.count
            throw self.mismatch(
                "the existing cluster has \(count) \(count == 1 ? "host" : "hosts")",
                "--hosts \(count)")
        }
        if let requested = options.leaseDuration, requested != first.lease.leaseDuration {
            let duration = DurationFormat.format(first.lease.leaseDuration)
            throw self.mismatch(
                "the existing cluster has a lease term of \(duration)", "--term \(duration)")
        }
        let engine = DevCommand.Engine(of: first)
        guard options.engine ?? engine == engine else {
            throw self.mismatch(
                "the existing cluster has the engine \(engine)", "--engine \(engine)")
        }
        return try existing.enumerated().map { index, host in
            guard host.name.text == "h\(index + 1)", let port = host.listen?.port else {
                throw self.mismatch(
                    "h\(index + 1)/holdfast.yaml has the wrong 'name' or no 'listen'", "none")
            }
            guard DevClusterPortFinder.isFree(port) else {
                throw CommandFailure(
                    summary: "cannot use \(self.path)",
                    why: "port \(port) of \(host.name) is in use by another program",
                    next: "stop that program, or use another --directory",
                    exitStatus: .unavailable)
            }
            return Host(
                name: host.name.text, directory: "\(self.path)/\(host.name)", configuration: host)
        }
    }

    private func createHosts(_ ports: [UInt16], _ options: Options) throws -> [Host] {
        // Write the first host last, so that its presence implies that all hosts exist.
        try ports.enumerated().reversed().map { index, port in
            let name = "h\(index + 1)"
            let directory = "\(self.path)/\(name)"
            try Self.createHostDirectories(directory)
            let text = DevHostConfigGenerator.text(
                name, port: port, leaseDuration: options.leaseDuration ?? .seconds(6),
                engine: DevStore.configuration(of: options.engine, in: self.path))
            try Self.writeAtomically(text, to: directory + "/holdfast.yaml")
            guard let configuration = try self.readConfiguration(name) else {
                throw self.mismatch("\(name)/holdfast.yaml is missing", "none")
            }
            return Host(name: name, directory: directory, configuration: configuration)
        }.reversed()
    }

    private func mismatch(_ why: String, _ option: String) -> CommandFailure {
        CommandFailure(
            summary: "cannot use \(self.path)", why: why,
            next: option == "none"
                ? "use another --directory"
                : "omit the option, pass \(option), or use another --directory",
            exitStatus: .usage)
    }

    private func readConfiguration(_ name: String) throws -> HostConfiguration? {
        let file = "\(self.path)/\(name)/holdfast.yaml"
        guard access(file, F_OK) == 0 else { return nil }
        return try HostConfiguration.parse(bytes: try InputFile.read(file), file: file)
    }

    private static func createHostDirectories(_ directory: String) throws(CommandFailure) {
        for path in [directory, directory + "/logs"] { _ = try Self.create(path) }
    }

    /// Writes a file through a temporary file and a rename, so that a killed process cannot leave
    /// it incomplete.
    private static func writeAtomically(_ text: String, to file: String) throws(CommandFailure) {
        let temporaryPath = file + ".new"
        do {
            try FileDescriptor.withFile(
                temporaryPath, .writeOnly, [.create, .truncate], permissions: .init(rawValue: 0o644)
            ) { _ = try $0.writeAll(text.utf8) }
            try Errno.check(rename(temporaryPath, file))
        } catch {
            throw .system(
                "cannot write \(file)", cause: error, next: "use another --directory",
                exitStatus: .cannotCreate)
        }
    }
}
