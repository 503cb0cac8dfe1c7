internal import Glibc
package import HoldfastAPI
internal import HoldfastCore

/// The identity of an API client.
///
/// For a local client, it contains the credentials that the kernel recorded at connect time. For a
/// remote client, it contains the name from the TLS certificate.
package struct APIClientIdentity: Hashable, Sendable {
    /// A client on another machine that has authenticated with a TLS certificate.
    package struct Remote: Hashable, Sendable {
        package var name: String
        package var address: String
        /// The role granted to the certificate's name, or `nil` if the client has no access.
        package var role: RemoteClientRole?
    }

    package private(set) var remote: Remote?
    package var userID: UInt32
    package var groupID: UInt32
    package var supplementaryGroups: [UInt32]
    /// The client's process ID in the agent's PID namespace, or 0 if the process is not visible
    /// there.
    package var processID: Int32
    /// The descriptor of the Unix socket, valid while the connection is open.
    package private(set) var socket: CInt?
    /// Whether the client runs in a container or a sandbox.
    ///
    /// Its user and groups then select grants, but give it no role and no ownership of jobs.
    package private(set) var isConfined = false
    /// Whether the client is the agent of another member, which has authorized and audits the request.
    package private(set) var isOtherHost = false
    /// The account to which the client's use of resources is charged, usually `userID`.
    package var quotaID: UInt32

    /// The account of the confined clients that have the ID of root or of the agent's user.
    static let confinedQuotaID: UInt32 = 0xEFFF_FFFE

    /// Whether the client is root on this host.
    package var isRoot: Bool { self.userID == 0 && !self.isConfined }
    /// Whether the client is root or the agent's user on this host.
    package var isPrivileged: Bool { [0, geteuid()].contains(self.userID) && !self.isConfined }

    package mutating func confine() {
        if self.isPrivileged { self.quotaID = Self.confinedQuotaID }
        self.isConfined = true
    }

    package init(
        userID: UInt32, groupID: UInt32, supplementaryGroups: [UInt32] = [], processID: Int32 = 0
    ) {
        (self.userID, self.quotaID) = (userID, userID)
        self.groupID = groupID
        self.supplementaryGroups = supplementaryGroups
        self.processID = processID
    }

    /// Creates the credentials of a remote client, which owns no local process or job.
    ///
    /// The user ID is derived from the name and is used only for quota accounting. It lies in a
    /// range that systems leave unused.
    package init(name: String, address: String, role: RemoteClientRole?) {
        self.init(userID: 0xF000_0000 | UInt32(StableHash.of(name) >> 40), groupID: .max)
        self.remote = Remote(name: name, address: address, role: role)
    }

    /// The identity of all other members of the cluster, whose quotas are those of the agent's user.
    static var member: Self {
        var member = Self(name: "another host", address: "the peer port", role: .administer)
        (member.isOtherHost, member.quotaID) = (true, geteuid())
        return member
    }

    /// The client's certificate name or user ID, for messages.
    package var displayName: String { self.remote.map { "'\($0.name)'" } ?? "user \(self.userID)" }

    /// Reads the credentials of the peer of a connected Unix socket, or returns `nil` if they are
    /// unavailable.
    ///
    /// See `SO_PEERCRED` in unix(7) and `SO_PEERGROUPS` in socket(7), which requires Linux 4.13.
    package static func of(socket descriptor: CInt) -> APIClientIdentity? {
        // This tuple matches `struct ucred` (pid, uid, gid), which Glibc hides from Swift behind
        // `_GNU_SOURCE`.
        var credentials: (CInt, UInt32, UInt32) = (0, 0, 0)
        var size = socklen_t(MemoryLayout.size(ofValue: credentials))
        guard getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &size) == 0 else {
            return nil
        }
        var peer = APIClientIdentity(
            userID: credentials.1, groupID: credentials.2,
            supplementaryGroups: Self.groups(of: descriptor), processID: credentials.0)
        peer.socket = descriptor
        return peer
    }

    /// The kernel's limit on supplementary groups, `NGROUPS_MAX` in `limits.h`.
    private static let groupLimit = 65_536
    private static let peerGroupsOption: CInt = 59

    private static func groups(of descriptor: CInt) -> [UInt32] {
        var size: socklen_t = 0
        // Given an empty buffer, the kernel reports the required size.
        _ = getsockopt(descriptor, SOL_SOCKET, Self.peerGroupsOption, nil, &size)
        let count = Int(size) / MemoryLayout<UInt32>.size
        guard (1...Self.groupLimit).contains(count) else { return [] }
        var groups = [UInt32](repeating: 0, count: count)
        guard getsockopt(descriptor, SOL_SOCKET, Self.peerGroupsOption, &groups, &size) == 0
        else { return [] }
        return Array(groups.prefix(Int(size) / MemoryLayout<UInt32>.size))
    }
}
