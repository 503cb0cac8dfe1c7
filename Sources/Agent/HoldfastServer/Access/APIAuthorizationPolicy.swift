package import HoldfastAPI
package import HoldfastSpec

/// The API's authorization policy, which grants read, write and administrative access based on a
/// client's user, groups or TLS role.
package struct APIAuthorizationPolicy: Hashable, Sendable {
    /// The ID of the user that the agent runs as.
    package var agentUserID: UInt32
    /// The ID of the administrators' group, whose members have full access.
    package var adminGroupID: UInt32?
    /// The ID of the operators' group, whose members may change jobs and values but not cluster
    /// membership.
    package var operatorGroupID: UInt32?
    /// The level of read access for all other users.
    package var others: HostConfiguration.AccessControl.Visibility
    /// The lock names that ordinary users may acquire, from `access.locks` in the host
    /// configuration.
    ///
    /// `nil` imposes no such restriction.
    package var lockNames: [String]?
    /// The grants of the host configuration, by the ID of their user or group.
    package var grants: [UInt32: [HostConfiguration.AccessControl.Grant]] = [:]
    package var quota = HostConfiguration.AccessControl.Quota()
    /// The name of the agent's user, for messages.
    package var agentUserName: String?
    package var adminGroupName: String?

    package init(
        agentUserID: UInt32, adminGroupID: UInt32? = nil, operatorGroupID: UInt32? = nil,
        others: HostConfiguration.AccessControl.Visibility = .state
    ) {
        self.agentUserID = agentUserID
        self.adminGroupID = adminGroupID
        self.operatorGroupID = operatorGroupID
        self.others = others
    }

    package func mayWrite(_ peer: APIClientIdentity) -> Bool {
        if let remote = peer.remote { return remote.role == .operate || remote.role == .administer }
        guard !peer.isConfined else { return false }
        return self.mayAdminister(peer) || peer.isMember(of: self.operatorGroupID)
    }

    /// Returns whether a client may change cluster membership, and back up, restore or recover the
    /// cluster.
    package func mayAdminister(_ peer: APIClientIdentity) -> Bool {
        if let remote = peer.remote { return remote.role == .administer }
        guard !peer.isConfined else { return false }
        return peer.userID == 0 || peer.userID == self.agentUserID
            || peer.isMember(of: self.adminGroupID)
    }

    package func mayRead(_ peer: APIClientIdentity) -> Bool {
        if let remote = peer.remote { return remote.role != nil }
        return self.others != .nothing || self.mayWrite(peer)
    }

    /// Returns whether a client may see sensitive data, such as stored values and the job
    /// definitions of other users.
    package func maySeeSecrets(_ peer: APIClientIdentity) -> Bool {
        self.others == .everything && peer.remote == nil || self.mayWrite(peer)
    }

    /// Checks that a client has a permission.
    ///
    /// - Throws: ``APIFailure`` with status 403 if it does not.
    func check(_ permission: Permission, for peer: APIClientIdentity) throws(APIFailure) {
        let isPermitted =
            switch permission {
            case .read, .holdLocks, .readSecrets: self.mayRead(peer)
            case .write: self.mayWrite(peer)
            case .administer: self.mayAdminister(peer)
            }
        guard isPermitted else {
            let why =
                self.mayWrite(peer)
                ? "can change jobs but cannot administer the cluster"
                : self.mayRead(peer) ? "has read-only access" : "has no access to this host"
            throw APIFailure(
                status: 403, summary: "permission denied", why: "\(peer.displayName) \(why)",
                next: self.permissionHint(for: peer, needing: permission), exit: .notPermitted)
        }
        if permission == .holdLocks, peer.remote != nil {
            throw APIFailure(
                status: 403, summary: "cannot hold a lock from another machine",
                why: "a lock must belong to a process on a host of the cluster",
                next: "run the command on a host of the cluster", exit: .notPermitted)
        }
        if permission == .readSecrets, !self.maySeeSecrets(peer) {
            throw .secretsDenied("cannot show values", peer, self, owner: "")
        }
    }

    /// Returns a hint that tells a denied client how to get permission.
    ///
    /// It names the administrators' group only if no lesser role is enough.
    package func permissionHint(for peer: APIClientIdentity, needing permission: Permission)
        -> String
    {
        guard peer.remote == nil else {
            return
                "give this certificate's name a sufficient role under 'api: {roles: …}' in "
                + "the host configuration"
        }
        guard !peer.isConfined else {
            return
                "a process in a container or a sandbox has no role. Run the command outside it, or "
                + "use 'access.grants' in the host configuration"
        }
        switch permission {
        case .read, .holdLocks:
            return
                "run the command as root, or set 'access.others' to 'state' in the host configuration"
        case .readSecrets, .write:
            return "run the command as root, or as a member of the group in 'access.operators'"
        case .administer: break
        }
        let group =
            self.adminGroupID.map {
                ", or as a member of group \(self.adminGroupName ?? String($0)), which has the power of root"
            } ?? ""
        return self.agentUserID == 0
            ? "run the command as root\(group)"
            : "run the command as root or as the agent's user "
                + "\(self.agentUserName ?? String(self.agentUserID))\(group)"
    }
}

extension APIClientIdentity {
    func isMember(of group: UInt32?) -> Bool {
        guard let group else { return false }
        return self.groupID == group || self.supplementaryGroups.contains(group)
    }
}
