import Glibc
import HoldfastAddresses
import HoldfastCore
import HoldfastLinux
import HoldfastServer
import HoldfastSpec
import HoldfastTransport
import NIOCore
import SystemPackage

/// Implements `holdfastd --check`, which validates a host configuration and tries its settings on
/// this machine, without disturbing a running agent.
struct CheckConfigurationCommand {
    private static let packagedFile = "/etc/holdfast/holdfast.yaml"
    /// The directories that systemd creates when it first starts the packaged agent.
    private static let packagedDirectories = ["/var/lib/holdfast", "/var/log/holdfast"]

    private let file: String
    private let settings: HostConfiguration
    /// The last good settings of this host, if they are known.
    private let previous: HostConfiguration?
    /// The user that the agent runs as, or `nil` if the file's directories do not exist here.
    private let agentUser: uid_t?
    private let isRunning: Bool
    private var problems: [ConfigurationProblem] = []
    /// The errors in the owner and mode of the file.
    private var fileErrors: [String] = []
    private var notes: [String] = []

    /// Checks a file.
    ///
    /// Root first switches to the agent's user, permanently.
    ///
    /// - Parameters:
    ///   - file: The path of the configuration file.
    ///   - lastGood: The agent's copy, or `nil` to look for it in the usual places.
    /// - Returns: The lines to print, and whether the file is usable.
    /// - Throws: The error of the agent's parser.
    static func run(
        _ file: String, lastGood: LastGoodConfiguration?
    ) throws -> (lines: [String], isUsable: Bool) {
        var check = try Self(file, lastGood)
        check.checkAccounts()
        check.checkDirectories()
        check.checkAddresses()
        check.checkPrograms()
        check.checkCertificates()
        check.checkEngineFiles()
        if let previous = check.previous, check.isAgentUser {
            let change = ConfigurationChange(
                from: previous, to: check.settings, isRunning: check.isRunning)
            let found = check.problems
            check.problems += (change.silentHazards + change.refusals).filter {
                !found.contains($0)
            }
            if check.settings.socket != previous.socket {
                check.notes.append(
                    "'socket' has changed, so clients need HOLDFAST_SOCKET=\(check.settings.socket)"
                )
            }
        }
        // A file for another machine is expected to name users and addresses that are not here.
        let isLocal = check.agentUser != nil
        let errors =
            check.fileErrors + check.problems.map { "\($0.summary): \($0.why); \($0.next)" }
        let lines = errors.map { "\(file): \(isLocal ? "" : "note: ")\($0)" }
        return (check.notes.map { "\(file): note: \($0)" } + lines, !isLocal || lines.isEmpty)
    }

    private init(_ file: String, _ lastGood: LastGoodConfiguration?) throws {
        func parse(_ bytes: [UInt8], _ file: String, _ name: HostName?) throws -> HostConfiguration
        {
            try HostConfiguration.parse(
                bytes: bytes, file: file, machineName: LocalAddresses.hostName,
                storedName: { _ in name })
        }
        let bytes = try ConfigurationFile.read(file)
        // The host's name is not known yet, and only the paths are needed.
        let paths = try parse(bytes, file, try? HostName("host"))
        let isPackaged =
            file.hasPrefix("/etc/holdfast/") || paths.dataDirectory == "/var/lib/holdfast"
            || paths.socket == "/run/holdfast/holdfast.sock"
        let copy = lastGood ?? (isPackaged ? .packaged : nil)
        let copies = [copy, .beside(file)].compactMap(\.self)
        let owner = AgentUser(of: paths, copies: copies)
        let agentUser = owner?.id
        // The owner and mode of a draft may change when it is installed, so they are only notes.
        let isPackagedFile = Self.isSameFile(file, Self.packagedFile)
        let isInstalled = isPackagedFile || access(file + ".last-good", F_OK) == 0
        let isEnforced = isPackagedFile || access(file + ".guard-last-good", F_OK) == 0
        if let agentUser, agentUser != 0, geteuid() == 0 || isEnforced {
            do {
                try PrintPolicyCommand.checkOwnership(of: file, acceptsAnyDirectoryOwner: true)
            } catch let refusal as PrintPolicyCommand.Refusal where isEnforced || isPackaged {
                let text =
                    "the guard starts no jobs with this file: \(refusal.why); \(refusal.next)"
                if isEnforced { self.fileErrors.append(text) } else { self.notes.append(text) }
            } catch is PrintPolicyCommand.Refusal {
                // The guard of a user service runs as the owner of the file.
            }
            try owner?.become()
        }
        // The agent can write its copy, so root reads it only after the switch.
        let saved = copies.lazy.compactMap { $0.peek() }.first
        let isAgentUser = agentUser == geteuid()
        let name = saved?.host ?? (isAgentUser ? nil : paths.name)
        self.file = file
        self.agentUser = agentUser
        self.previous = saved.flatMap { try? parse($0.bytes, file, name) }
        self.isRunning = ConfigurationChange.isBound((self.previous ?? paths).socket)
        self.settings = try parse(
            bytes, file,
            name ?? (self.isRunning ? paths.name : StoredHostName.find(in: paths.dataDirectory)))
        if agentUser == nil {
            self.notes.append(
                "neither \(paths.dataDirectory) nor the directory of \(paths.socket) exists here; "
                    + "check the file again on its own host")
        } else if !isAgentUser {
            self.notes.append(
                "permissions and certificates were not checked; run the check as root")
        } else if access(file, R_OK) != 0 {
            let text = "the agent's user, \(Self.userName), cannot read the file"
            if isInstalled {
                self.fileErrors.append(
                    "\(text); run 'chmod 644 \(shell: file)', and check its directory")
            } else {
                self.notes.append("\(text) at this path; install it with mode 644")
            }
        }
    }

    private var isAgentUser: Bool { self.agentUser == geteuid() }
    private static var userName: String { UserAccount.name(of: geteuid()) ?? "\(geteuid())" }

    private static func isSameFile(_ first: String, _ second: String) -> Bool {
        var (one, other) = (stat(), stat())
        return stat(first, &one) == 0 && stat(second, &other) == 0
            && (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)
    }

    private mutating func report(_ field: String, _ why: String, next: String) {
        self.problems.append(ConfigurationProblem(field, why, next: next))
    }

    private mutating func checkAccounts() {
        var users = self.settings.user.map { [("user", $0)] } ?? []
        if case .only(let names) = self.settings.users {
            users += names.filter { $0 != self.settings.user }.map { ("users", $0) }
            if let user = self.settings.user,
                let id = try? UserAccount.resolve(user: user, group: nil).userID,
                !names.contains(where: {
                    (try? UserAccount.resolve(user: $0, group: nil).userID) == id
                })
            {
                self.notes.append(
                    "the default user '\(user)' is not in 'users', so jobs that do not set 'user' "
                        + "cannot start")
            }
        }
        for (field, name) in users where !UserAccount.userExists(name) {
            self.problems.append(.unknownUser(name, in: field))
        }
        let access = self.settings.access
        for (field, name) in [("group", access.group), ("operators", access.operators)] {
            guard let name, UserAccount.groupID(of: name) == nil else { continue }
            self.report(
                "access.\(field)", "group '\(name)' does not exist",
                next: "create the group, or correct the name")
        }
        for grant in access.grants where grant.accountID == nil {
            self.report(
                "access.grants", grant.missingAccountText,
                next: "create the account, or correct the name")
        }
        if self.settings.hasOperators, self.settings.user == nil {
            self.notes.append(
                "this host has no 'user', so an operator's jobs that do not set 'user' cannot start"
            )
        }
    }

    private mutating func checkDirectories() {
        guard self.isAgentUser else { return }
        // The agent creates a missing data or log directory, but not its parent.
        let directories = [
            ("data", self.settings.dataDirectory, true),
            ("logs", self.settings.logsDirectory, true),
            ("socket", ConfigurationFile.directory(of: self.settings.socket), false),
        ]
        for (field, path, isCreated) in directories {
            let isMissing = access(path, F_OK) != 0 && errno == ENOENT
            if isMissing, Self.userName == "holdfast", Self.packagedDirectories.contains(path) {
                continue
            }
            let writable = Self.packagedDirectories + ["/run/holdfast"]
            if Self.userName == "holdfast", getenv("MAINPID") == nil,
                !writable.contains(where: { (path + "/").hasPrefix($0 + "/") })
            {
                self.notes.append(
                    "'\(field)' uses \(path), so holdfast-agent.service needs that directory in "
                        + "ReadWritePaths=")
            }
            let needed = isMissing && isCreated ? ConfigurationFile.directory(of: path) : path
            guard access(needed + "/.", W_OK | X_OK) != 0 else { continue }
            let cause = Errno.last
            let remedy =
                cause == .readOnlyFileSystem
                ? "add it to ReadWritePaths= with 'systemctl edit holdfast-agent'"
                : "run 'install -d -o \(shell: Self.userName) \(shell: path)'"
            self.report(
                field,
                "user \(Self.userName) cannot \(needed == path ? "write to" : "create") \(path): "
                    + cause.fragment,
                next: "correct the path, or \(remedy)")
        }
    }

    private mutating func checkAddresses() {
        let listeners = [
            ("listen", PeerListenAddressPlan(self.settings)?.listen), ("http", self.settings.http),
            ("api.listen", self.settings.api?.listen),
        ].compactMap { field, address in address.map { (field: field, address: $0) } }
        for (index, (field, address)) in listeners.enumerated() {
            if let other = listeners[..<index].first(where: {
                $0.address.port == address.port
                    && ($0.address == address || $0.address.isWildcard || address.isWildcard)
            }) {
                self.report(
                    field, "'\(other.field)' also uses port \(address.port)",
                    next: "choose another port")
            } else {
                self.checkBinding(field, address.host, port: address.port)
            }
        }
        self.checkBinding("ports", self.settings.ports, port: 0)
        if let address = self.settings.advertise, !address.isNumeric,
            PeerDiscovery.lookUp(address.host, address.port).isEmpty
        {
            self.notes.append("'advertise' is \(address), which does not resolve on this machine")
        }
    }

    /// Binds a socket without listening on it, so that no client can connect.
    private mutating func checkBinding(_ field: String, _ host: String, port: UInt16) {
        // A wildcard also works on a machine without IPv6.
        let name = host == "::" ? "0.0.0.0" : host
        guard let address = try? SocketAddress.makeAddressResolvingHost(name, port: Int(port))
        else {
            return self.report(field, "cannot resolve \(host)", next: "correct the name")
        }
        let descriptor = socket(address.protocol.rawValue, CInt(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var one: CInt = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<CInt>.size))
        let failure = address.withSockAddr {
            bind(descriptor, $0, socklen_t($1)) == 0 ? nil : Errno.last
        }
        switch failure {
        case nil: break
        case .addressInUse?:
            let owners = ListeningPorts.owners(of: Int(port))
            let used = self.previous.map { [$0.listen, $0.http, $0.api?.listen].map { $0?.port } }
            if self.isRunning, used?.contains(port) ?? owners.contains(self.agentUser ?? 0) {
                return
            }
            let users = owners.sorted().map { "user " + (UserAccount.name(of: $0) ?? "\($0)") }
            self.report(
                field, "port \(port) is in use by \(users.first ?? "another process")",
                next: "choose another port, or stop that process (see 'ss -tanp sport = :\(port)')")
        case .permissionDenied? where getenv("MAINPID") != nil:
            // A reload runs the check with the capabilities of the agent's unit.
            self.report(
                field, "port \(port) requires CAP_NET_BIND_SERVICE",
                next: "choose a port above 1023, or grant the capability to the agent's unit")
        case .permissionDenied?:
            // The agent's unit may grant the capability, which this process does not inherit.
            self.notes.append(
                "'\(field)' uses port \(port), so the agent needs CAP_NET_BIND_SERVICE")
        case let failure?:
            self.report(
                field,
                failure == .addressNotAvailable || descriptor < 0
                    ? "\(host) is not an address of this machine" : failure.fragment,
                next: "use an address of this machine, or 0.0.0.0 for all of them")
        }
    }

    private mutating func checkPrograms() {
        for path in self.settings.allow.directories ?? []
        where access(path, F_OK) != 0 && errno == ENOENT {
            self.notes.append("\(path) in 'allow.directories' does not exist")
        }
        guard self.isAgentUser, case .exec(let command)? = self.settings.discover,
            command[0].contains("/"), access(command[0], X_OK) != 0
        else { return }
        let cause = Errno.last.fragment
        self.report(
            "discover.exec", "user \(Self.userName) cannot execute \(command[0]): \(cause)",
            next: "install the program, or correct the path")
    }

    private mutating func checkEngineFiles() {
        guard self.isAgentUser, let store = self.settings.store else { return }
        for case (let field, let path?) in store.files { _ = self.read(path, of: field) }
    }

    private mutating func read(_ path: String, of field: String) -> [UInt8]? {
        do {
            return try BoundedFileReader.read(path)
        } catch {
            self.report(
                field, "user \(Self.userName) cannot read \(path): \(error.why)", next: error.next)
            return nil
        }
    }

    private mutating func checkCertificates() {
        guard self.isAgentUser, let api = self.settings.api else { return }
        let files = [
            ("certificate", api.certificate), ("key", api.key), ("client_ca", api.clientCA),
        ]
        let contents = files.compactMap { self.read($1, of: "api.\($0)") }
        guard contents.count == files.count,
            (try? TLSAPIListener(
                certificate: contents[0], key: contents[1], clientCA: contents[2]
            ) { _, _, _ in }) == nil
        else { return }
        self.report(
            "api", "a certificate or the key is invalid, or they do not belong together",
            next: "use PEM files, and a key without a passphrase")
    }
}
