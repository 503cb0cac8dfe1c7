package import HoldfastCore
package import HoldfastSessions
import HoldfastSpec
package import HoldfastTransport

/// Static information about this host that API responses need.
///
/// It is available without querying the node.
package struct HostInfo: Sendable {
    package var host: HostName
    /// The acceptor ID, which identifies this host's data directory.
    package var acceptor: AcceptorID
    package var version: String
    package var users: String
    /// The configuration warnings that every `holdfast status` shows.
    package var warnings: [String]
    /// The lease settings of the host configuration, which can differ from those in `NodeStatus`.
    package var lease: LeaseSettings
    /// The source of candidate peer addresses, if `discover` is configured.
    private(set) var discovery: PeerDiscovery?
    /// The absolute path of the host configuration file.
    var configurationFile: String?
    /// The accounts that an operator may choose for a job.
    private(set) var operatorUsers: [String] = []
    /// The driver of the external store, if the host configuration names one.
    private(set) var store: StoreDriver?
    var crashHistory: CrashHistory?
    /// The source of the hints for a data directory that is damaged or outdated.
    var advice: DataDirectoryAdvice?
    private(set) var sequences: IDSequenceAllocatorClient?
    /// This host's key and its TLS settings for peer connections, or `nil` if they are not set up.
    package var security: PeerTLSContext?

    package init(
        host: HostName, acceptor: AcceptorID, version: String, users: String,
        warnings: [String], lease: LeaseSettings,
        security: PeerTLSContext? = nil
    ) {
        self.host = host
        self.acceptor = acceptor
        self.version = version
        self.users = users
        self.warnings = warnings
        self.lease = lease
        self.security = security
    }
}

extension HostInfo {
    init(
        _ source: AgentConfiguration, acceptor: AcceptorID, security: PeerTLSContext,
        crashHistory: CrashHistory?, advice: DataDirectoryAdvice,
        sequences: IDSequenceAllocatorClient
    ) {
        let configuration = source.settings
        self.init(
            host: configuration.name, acceptor: acceptor, version: Version.text,
            users: Self.text(configuration.users) + Self.text(configuration.allow)
                + (configuration.user.map { "; default user: \($0)" } ?? ""),
            warnings: Self.warnings(configuration),
            lease: configuration.lease,
            security: security)
        (self.crashHistory, self.advice, self.sequences) = (crashHistory, advice, sequences)
        self.configurationFile = ConfigurationFile.absolutePath(source.file)
        self.store = StoreDriver(configuration)
        self.operatorUsers = configuration.operatorUsers
        self.discovery = configuration.discover.map {
            PeerDiscovery(source: $0, defaultPort: configuration.listen?.port ?? 7411)
        }
    }

    private static func text(_ users: HostConfiguration.AllowedUsers) -> String {
        switch users {
        case .agentUser: "only the agent's user"
        case .any: "any"
        case .only(let names): names.joined(separator: ", ")
        }
    }

    private static func text(_ allow: HostConfiguration.JobRestrictions) -> String {
        var text = allow.root ? "" : ", except root"
        if !allow.shell { text += "; no shell" }
        if let directories = allow.directories {
            text += "; only in \(directories.joined(separator: ", "))"
        }
        return text
    }

    static func warnings(_ configuration: HostConfiguration) -> [String] {
        var warnings: [String] = []
        // A missing user is only a warning: no job can run as that user, but the host can vote.
        if case .only(let names) = configuration.users {
            for name in names where !UserAccount.userExists(name) {
                warnings.append(
                    "user '\(name)' in 'users' does not exist on this host, so no job "
                        + "can run as that user")
            }
        }
        if configuration.hasOperators, configuration.user == nil {
            warnings.append(
                "an operator's jobs cannot run as the agent's user; set "
                    + "'user' in the host configuration to the default account for jobs")
        }
        let groups = [configuration.access.group, configuration.access.operators]
        for group in groups.compactMap(\.self) where UserAccount.groupID(of: group) == nil {
            warnings.append(
                "group '\(group)' in 'access' does not exist on this host")
        }
        for grant in configuration.access.grants where grant.accountID == nil {
            warnings.append(
                "'access.grants': \(grant.missingAccountText) on this host; create it, and "
                    + "restart the agent")
        }
        return warnings
    }
}
