import Glibc
import HoldfastAPI
import HoldfastAddresses
import HoldfastCore
import HoldfastJSON
import HoldfastNode
import HoldfastSpec
import HoldfastStorage
import HoldfastSystem
import NIOCore
import SystemPackage

/// Finds the changes of a valid host configuration that would cost the host its jobs.
struct ConfigurationChange {
    private let old: HostConfiguration
    private let new: HostConfiguration
    /// Whether the old data directory belongs to a cluster.
    private let isMember: Bool
    private let hasPeers: Bool

    /// Compares two configurations.
    ///
    /// A running agent locks its store, so it is asked instead. Without an answer, its host is
    /// assumed to belong to a cluster.
    init(from old: HostConfiguration, to new: HostConfiguration, isRunning: Bool) {
        (self.old, self.new) = (old, new)
        if isRunning {
            let book = AddressBook(text: HintFile.addresses.read(in: old.dataDirectory) ?? "")
            self.isMember = Self.status(at: old.socket)?.cluster != ""
            self.hasPeers = self.isMember && !book.peers.isEmpty
        } else {
            switch Stored<Member.List>(StoreSummary(directory: old.dataDirectory)?.members) {
            case .present(let list):
                let others = DataDirectoryAdvice.others(among: list.members, than: old.name.text)
                (self.isMember, self.hasPeers) = (others != nil, others?.isEmpty == false)
            case .absent: (self.isMember, self.hasPeers) = (false, false)
            case .unreadable: (self.isMember, self.hasPeers) = (true, true)
            }
        }
    }

    /// The changes with which the agent would start, but lose its data, its peers, its guard or its
    /// default user.
    var silentHazards: [ConfigurationProblem] {
        var problems: [ConfigurationProblem] = []
        let (old, new) = (self.old, self.new)
        if self.isMember, new.dataDirectory != old.dataDirectory, !new.hasStore {
            problems.append(
                ConfigurationProblem(
                    "data",
                    "this host's data is in \(old.dataDirectory), not in "
                        + new.dataDirectory,
                    next: "set 'data: \(old.dataDirectory)', or run 'holdfast leave' before you "
                        + "change it"))
        }
        if self.hasPeers, let listen = old.listen,
            new.listen.map({ $0.isLoopback && !listen.isLoopback && new.advertise == nil }) ?? true
        {
            problems.append(
                ConfigurationProblem(
                    "listen", "the other hosts of the cluster could no longer reach this host",
                    next: "set 'listen: \(listen)', or run 'holdfast leave' before you change it"))
        }
        if new.guardSocket != old.guardSocket, Self.isBound(old.guardSocket),
            !Self.isBound(new.guardSocket)
        {
            problems.append(
                ConfigurationProblem(
                    "guard_socket",
                    "the guard listens on \(old.guardSocket), not on \(new.guardSocket)",
                    next: "set 'guard_socket: \(old.guardSocket)', or move the guard with its "
                        + "option --socket"))
        }
        if let user = new.user, user != old.user, !UserAccount.userExists(user),
            old.user.map(UserAccount.userExists) ?? true
        {
            problems.append(.unknownUser(user, in: "user"))
        }
        return problems
    }

    /// The changes with which the agent would refuse to start.
    var refusals: [ConfigurationProblem] {
        let (old, new) = (self.old, self.new)
        guard self.isMember, new.dataDirectory == old.dataDirectory, new.name != old.name else {
            return []
        }
        return [
            ConfigurationProblem(
                "name", "a member of a cluster cannot be renamed", next: "set 'name: \(old.name)'")
        ]
    }

    /// Returns the status of the agent at a Unix socket, or `nil` if it is silent for 5 seconds.
    private static func status(at path: String) -> StatusDocument? {
        guard let address = try? SocketAddress(unixDomainSocketPath: path) else { return nil }
        let connection = FileDescriptor(rawValue: socket(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0))
        defer { try? connection.close() }
        var limit = timeval(tv_sec: 5, tv_usec: 0)
        for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
            setsockopt(
                connection.rawValue, SOL_SOCKET, option, &limit,
                socklen_t(MemoryLayout<timeval>.size))
        }
        let request = "GET /v1/status HTTP/1.0\r\n\r\n"
        guard address.withSockAddr({ connect(connection.rawValue, $0, socklen_t($1)) }) == 0,
            send(connection.rawValue, request, request.utf8.count, CInt(MSG_NOSIGNAL)) > 0,
            let response = try? connection.read(upTo: 1 << 20)
        else { return nil }
        return try? JSON.decode(
            StatusDocument.self, from: response.drop { $0 != UInt8(ascii: "{") })
    }

    /// Returns whether a process has bound the Unix socket at `path`.
    ///
    /// It does not connect, because the guard would then disconnect its agent.
    static func isBound(_ path: String) -> Bool {
        var wanted = stat()
        guard stat(path, &wanted) == 0, wanted.st_mode & S_IFMT == S_IFSOCK,
            let table = try? FileDescriptor.withFile(
                "/proc/net/unix", .readOnly, [],
                {
                    try $0.read(upTo: 64 << 20)
                })
        else { return false }
        let name = path.utf8.split(separator: UInt8(ascii: "/")).last.map(Array.init) ?? []
        return table.split(separator: UInt8(ascii: "\n")).contains { line in
            let fields = line.split(separator: UInt8(ascii: " "), maxSplits: 7)
            guard fields.count == 8, fields[7].suffix(name.count).elementsEqual(name) else {
                return false
            }
            // A relative path depends on the working directory of its process.
            guard fields[7].first == UInt8(ascii: "/") else { return true }
            var found = stat()
            return stat(String(decoding: fields[7], as: UTF8.self), &found) == 0
                && (found.st_dev, found.st_ino) == (wanted.st_dev, wanted.st_ino)
        }
    }
}

/// A setting of the host configuration that is valid but cannot work on this machine.
struct ConfigurationProblem: UserFacingError, Hashable {
    let field: String
    let why: String
    let next: String

    init(_ field: String, _ why: String, next: String) {
        (self.field, self.why, self.next) = (field, why, next)
    }

    static func unknownUser(_ name: String, in field: String) -> Self {
        Self(field, "user '\(name)' does not exist", next: "create the user, or correct the name")
    }

    var summary: String { "cannot use '\(self.field)'" }
    var exitStatus: ExitStatusCode { .configuration }
}
