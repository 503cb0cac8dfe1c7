package import HoldfastAPI
package import HoldfastAddresses
package import HoldfastCore
package import HoldfastRecords
package import HoldfastSessions
package import HoldfastStoreSettings

/// The validated configuration of one host, with all defaults applied.
///
/// Relative paths in the file are already joined with the file's directory, as the caller specified
/// it.
package struct HostConfiguration: Equatable, Sendable {
    package var name: HostName
    /// Whether the file omits `name`, so that the name comes from the data directory or the
    /// machine's hostname.
    package var hasDefaultName = false
    /// The host's labels, sorted by name.
    ///
    /// The implicit `host` label, which is the host's name, is not included.
    package var labels: [Label]
    package var dataDirectory: String
    package var logsDirectory: String
    /// The path of the API's Unix socket.
    package var socket: String
    package var guardSocket: String
    /// The address at which this host listens for peers, or `nil` for a standalone host.
    package var listen: PeerAddress?
    /// The address that this host advertises to peers, or `nil` to derive it from `listen`.
    package var advertise: PeerAddress?
    /// The address of the unauthenticated, read-only dashboard and metrics, or `nil` for none.
    package var http: PeerAddress?
    /// The IP address at which this host listens on the ports of jobs.
    package var ports = "127.0.0.1"
    /// The settings for serving the API over TLS, or `nil` to serve it only on the Unix socket.
    package var api: RemoteAPI?
    /// How to discover peers whose addresses are unknown, or `nil` to disable discovery.
    package var discover: Discovery?
    package var users: AllowedUsers
    /// The default user for jobs, or `nil` to use the agent's user.
    package var user: String?
    package var allow: JobRestrictions
    /// The ranges from which jobs may have a floating address.
    package var addressRanges: [IPPrefix] = []
    /// The kinds of work that this host takes even if they get no cgroup.
    package var workWithoutCgroups: Set<Work> = []
    package var access: AccessControl
    /// Whether the audit trail includes value writes and sequence numbers.
    package var auditsValues = false
    package var lease: LeaseSettings
    /// How to reach an external store, or `nil` if this host never votes in a cluster on one.
    package var store: StoreSettings?

    package init(
        name: HostName, labels: [Label] = [], dataDirectory: String, logsDirectory: String,
        socket: String, guardSocket: String, listen: PeerAddress?,
        discover: Discovery? = nil, users: AllowedUsers = .agentUser,
        allow: JobRestrictions = JobRestrictions(),
        access: AccessControl = AccessControl(),
        lease: LeaseSettings = .defaults()
    ) {
        self.name = name
        self.labels = labels
        self.dataDirectory = dataDirectory
        self.logsDirectory = logsDirectory
        self.socket = socket
        self.guardSocket = guardSocket
        self.listen = listen
        self.discover = discover
        self.users = users
        self.allow = allow
        self.access = access
        self.lease = lease
    }

    /// Whether any local group or client certificate has the operator role, which can change jobs
    /// but not cluster membership.
    package var hasOperators: Bool {
        self.access.operators != nil || self.api?.roles.values.contains(.operate) == true
    }

    /// The accounts that an operator may choose for a job.
    package var operatorUsers: [String] {
        self.access.operatorUsers + (self.user.map { [$0] } ?? [])
    }

    /// The settings for serving the API over TCP to clients that have a TLS certificate.
    package struct RemoteAPI: Equatable, Sendable {
        package var listen: PeerAddress
        /// The path of the server's certificate, in PEM format.
        package var certificate: String
        /// The path of the server's private key, in PEM format.
        package var key: String
        /// The path of the CA certificates that client certificates are verified against, in PEM
        /// format.
        package var clientCA: String
        /// The role of each client, by the common name in its certificate.
        ///
        /// Clients that are not listed have no access.
        package var roles: [ByteEqualString: RemoteClientRole]
    }

    /// A source from which a host discovers the addresses of its peers.
    package enum Discovery: Equatable, Sendable {
        /// A DNS name that resolves to one address per host.
        case dns(String)
        /// A command that prints one address per line.
        case exec([String])
    }

    /// The users that jobs may run as on this host.
    package enum AllowedUsers: Equatable, Sendable {
        /// Only the user that the agent runs as.
        case agentUser
        case any
        /// Only the listed users, by name or decimal ID.
        ///
        /// The list is not empty and has no duplicates.
        case only([String])
    }

    /// Restrictions on the jobs that this host runs, regardless of who defined them.
    package struct JobRestrictions: Equatable, Sendable {
        /// The directories that must contain a job's programs and working directory, or `nil` for
        /// no restriction.
        package var directories: [String]?
        /// Whether an administrator's jobs may run as root or as an administrator.
        package var root: Bool
        /// Whether jobs may be shell scripts.
        package var shell: Bool
        /// The names of the variables that a job may set, where a final `*` stands for any text.
        ///
        /// If it is `nil`, a host that restricts programs permits none, and any other permits all.
        package var variables: [String]?

        package init(directories: [String]? = nil, root: Bool = true, shell: Bool = true) {
            self.directories = directories
            self.root = root
            self.shell = shell
        }
    }

    /// A word of `allow.without_cgroups`.
    package enum Work: String, Hashable, Sendable, CaseIterable {
        case jobs
        case locks
    }

    /// The access control settings for the local users of this host's API.
    package struct AccessControl: Equatable, Sendable {
        /// How much information is visible to users who have no permission to make changes.
        package enum Visibility: String, Equatable, Sendable, CaseIterable {
            case nothing
            /// Which jobs exist, whether they are running, on which host and since when.
            case state
            /// The state of jobs, and also their commands, environments and output, and stored
            /// values.
            case everything
        }

        /// The access of one user or group to named buckets, queues, locks and sequences.
        package struct Grant: Hashable, Sendable {
            /// The name or ID of the user or group.
            package var account: String
            package var isGroup = false
            /// The names for each kind of access, where a final `*` matches any suffix.
            package var names: [GrantedAccess: [String]]

            package init(account: String, isGroup: Bool = false, names: [GrantedAccess: [String]]) {
                (self.account, self.isGroup, self.names) = (account, isGroup, names)
            }
        }

        /// The limits on the data of each user who is not an operator.
        package struct Quota: Hashable, Sendable {
            /// The bytes that the user may keep in the cluster.
            package var storedBytes = 64 << 20
            /// The bytes that the user may write per minute through this host, if that is set.
            package var writtenBytes: Int?

            package init() {}

            /// Returns the write quota, whose default is lower on a store that keeps a history.
            package func writtenBytes(isStoreExternal: Bool) -> Int {
                self.writtenBytes ?? (isStoreExternal ? 8 << 20 : 256 << 20)
            }
        }

        package var others: Visibility
        /// The visibility of the dashboard on the unauthenticated `http` address.
        package var http = Visibility.state
        /// The group whose members have the same API permissions as root.
        ///
        /// If `nil`, `defaultGroup` is used if it exists.
        package var group: String?
        /// The group whose members may change jobs, locks and values, but not cluster membership.
        package var operators: String?
        /// The accounts that an operator may choose for a job, besides the default one.
        package var operatorUsers: [String] = []
        /// Whether the members of `group` have no role, because the file that would say so cannot be read.
        package var isGroupSuspended = false
        /// The lock names that users other than operators may acquire, or `nil` to allow every
        /// name.
        ///
        /// An entry that ends in `*` is a prefix.
        package var locks: [String]?
        package var grants: [Grant] = []
        package var quota = Quota()

        package static let defaultGroup = "holdfast"
        static let fields = [
            "others", "http", "group", "operators", "operator_users", "locks", "grants", "quota",
        ]

        package init(others: Visibility = .state, group: String? = nil, operators: String? = nil) {
            self.others = others
            self.group = group
            self.operators = operators
        }
    }

    /// Returns whether a file is meant as a host configuration rather than as a jobs file.
    ///
    /// The top-level fields decide, even if the YAML is invalid. If the file has no known field,
    /// its name decides.
    package static func isHostConfiguration(_ bytes: [UInt8], file: String) -> Bool {
        HostConfigurationParser.recognizes(bytes) ?? file.hasSuffix("holdfast.yaml")
    }

    /// Parses a host configuration.
    ///
    /// `file` is the path of the file, and relative paths are resolved against its directory. If
    /// the file sets no name, the name is derived from `machineName`.
    ///
    /// - Throws: `InvalidConfigFileError` with all errors in the file, including lease settings that violate
    ///   S6.
    package static func parse(
        text: String, file: String, machineName: String? = nil
    ) throws(InvalidConfigFileError) -> Self {
        try Self.parse(bytes: Array(text.utf8), file: file, machineName: machineName)
    }

    /// Parses a host configuration from bytes that may not be valid UTF-8.
    ///
    /// If the file sets no name, the host uses the name that `storedName` finds in the data
    /// directory, or else `machineName`.
    ///
    /// - Throws: `InvalidConfigFileError` with all errors in the file, including lease settings that violate
    ///   S6.
    package static func parse(
        bytes: [UInt8], file: String, machineName: String? = nil,
        storedName: (_ dataDirectory: String) -> HostName? = { _ in nil }
    ) throws(InvalidConfigFileError) -> Self {
        var diagnostics = DiagnosticCollector(file: file)
        let configuration = HostConfigurationParser.parse(
            bytes, machineName: machineName, storedName: storedName, &diagnostics)
        let errors = diagnostics.sortedErrors()
        guard errors.isEmpty, let configuration else {
            throw InvalidConfigFileError(file: file, errors: errors, exitStatus: .configuration)
        }
        return configuration
    }
}
