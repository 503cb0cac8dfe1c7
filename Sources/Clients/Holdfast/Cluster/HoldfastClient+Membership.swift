package import HoldfastAPI

/// Operations on the hosts and voters of the cluster.
extension HoldfastClient {
    /// Lists the hosts of the cluster, as seen from the local host.
    ///
    /// - Throws: ``HoldfastError/Code/unreachable`` if no agent is running.
    package func hosts() async throws(HoldfastError) -> HostList {
        try await self.call(EndpointRequest(.listHosts))
    }

    /// Creates a cluster with the local host as its only member.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if the host already belongs to a cluster;
    ///   ``HoldfastError/Code/invalidRequest`` if `name` is invalid.
    @discardableResult
    package func createCluster(_ name: String) async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.createCluster).with(.newClusterName, name))
    }

    /// Creates an invitation that lets other hosts join the cluster.
    ///
    /// - Parameters:
    ///   - uses: The number of hosts that can join with the invitation. The default is 1.
    ///   - validity: How long the invitation is valid, up to 30 days. The default is one hour.
    ///   - host: The only host that may use the invitation, or `nil` for any host.
    ///   - replaced: The permanently failed host that the new host replaces.
    ///   - invitation: An invitation from `holdfast invite --new`, to register instead of a new one.
    /// - Returns: The invitation, whose text is a secret.
    /// - Throws: ``HoldfastError/Code/conflict`` if no member listens for other hosts;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    package func invite(
        uses: Int? = nil, for validity: Duration? = nil, host: String? = nil,
        replacing replaced: String? = nil, accepting invitation: String? = nil
    ) async throws(HoldfastError) -> InvitationDocument {
        try await self.call(
            EndpointRequest(.invite).with(.uses, uses).with(.validity, validity)
                .with(.invitedHost, text: host).with(.replacedHost, text: replaced)
                .with(.pregeneratedInvitation, text: invitation))
    }

    /// Revokes all open invitations.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func revokeInvitations() async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.revokeInvitations))
    }

    /// Joins the local host to a cluster.
    ///
    /// `address` is the `HOST:PORT` of a member, and overrides the addresses in the invitation.
    /// `replaced` names a permanently failed host to replace. Without an invitation, the host
    /// reconnects to its own cluster at `address`. A witness votes and never runs a job.
    ///
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if the invitation is malformed;
    ///   ``HoldfastError/Code/conflict`` or ``HoldfastError/Code/busy`` if the cluster does not
    ///   admit the host.
    @discardableResult
    package func join(
        _ invitation: String? = nil, at address: String? = nil, replacing replaced: String? = nil,
        asWitness: Bool = false
    ) async throws(HoldfastError) -> MembershipDocument {
        try await self.call(
            EndpointRequest(.join).with(.invitation, text: invitation).with(
                .memberAddress, text: address
            ).with(.replacedHost, text: replaced).with(.witness, asWitness))
    }

    /// Rotates the local host's key.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func rotateKey() async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.rotateKey))
    }

    /// Removes the local host from its cluster.
    ///
    /// The last host must pass the cluster's name, because leaving deletes all jobs and values.
    ///
    /// The agent restarts after it responds, so a request can fail during the next second.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if `cluster` is missing or wrong;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func leave(destroying cluster: String? = nil) async throws(HoldfastError)
        -> MembershipDocument
    {
        try await self.call(EndpointRequest(.leave).with(.destroy, cluster))
    }

    /// Permanently removes a failed host from the cluster.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` or ``HoldfastError/Code/busy`` if the host cannot
    ///   be removed, for example because it is still running; ``HoldfastError/Code/unavailable`` if
    ///   there is no quorum.
    @discardableResult
    package func removeHost(_ host: String) async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.removeHost, host))
    }

    /// Returns the members and the voters of the cluster.
    ///
    /// - Throws: ``HoldfastError/Code/unreachable`` if no agent is running.
    package func voters() async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.listVoters))
    }

    /// Sets the number of voters, and waits until new voters have copied the data.
    ///
    /// - Throws: ``HoldfastError/Code/invalidRequest`` unless `count` is 1, 3, 5 or 7;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func setVoterCount(_ count: Int) async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.setVoterCount).with(.voterCount, count))
    }

    /// Sets how long a voter may be down before a non-voter replaces it.
    ///
    /// `nil` disables automatic replacement.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func setVoterReplacementDelay(_ delay: Duration?) async throws(HoldfastError)
        -> MembershipDocument
    {
        try await self.call(
            EndpointRequest(.setVoterReplacement).with(.replacementDelay, delay).with(
                .neverReplace, delay == nil))
    }

    /// Moves services off a host and starts no new jobs there.
    ///
    /// The drain lasts for `duration`, or until ``undrain(_:)`` if it is `nil`.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if the host is not a member;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func drain(_ host: String, for duration: Duration? = nil) async throws(HoldfastError)
        -> MembershipDocument
    {
        try await self.call(EndpointRequest(.drainHost, host).with(.drainDuration, duration))
    }

    /// Lets a drained host run jobs again.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if the host is not a member;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func undrain(_ host: String) async throws(HoldfastError) -> MembershipDocument {
        try await self.call(EndpointRequest(.undrainHost, host))
    }

    /// Spreads services evenly across the hosts.
    ///
    /// A dry run only lists the moves.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    package func balance(dryRun: Bool = false) async throws(HoldfastError) -> RebalancePlanDocument
    {
        try await self.call(EndpointRequest(dryRun ? .previewBalance : .balance))
    }
}
