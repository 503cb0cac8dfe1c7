package import HoldfastCore

/// An invitation that was made, or taken over.
package struct InvitationDocument: Codable, Hashable, Sendable {
    /// The secret itself: nobody can read it again.
    package var invitation: String
    /// How many hosts it is good for.
    package var uses: Int
    /// When it ends, by the cluster's time (RFC 3339).
    package var until: String
    /// Why other hosts may be unable to use this host's address; absent if no problem is known.
    package var warnings: [String]?

    package init(invitation: String, uses: Int, until: String, warnings: [String]? = nil) {
        self.invitation = invitation
        self.uses = uses
        self.until = until
        self.warnings = warnings
    }
}

/// What somebody wants of an invitation.
package struct InvitationRequest: Hashable, Sendable {
    package var uses: Int
    /// How long it is good for.
    package var span: Duration
    /// The only host that may use it.
    package var host: HostName?
    /// The host whose place it gives away.
    package var replaces: HostName?
    /// One that was made before there was a cluster.
    package var accepted: Invitation?

    package static let usualSpan = Duration.seconds(3600)

    package init(
        uses: Int = 1, span: Duration = Self.usualSpan, host: HostName? = nil,
        replaces: HostName? = nil, accepted: Invitation? = nil
    ) {
        self.uses = uses
        self.span = span
        self.host = host
        self.replaces = replaces
        self.accepted = accepted
    }
}

/// With what a host enters a cluster, or finds its own again.
package struct JoinRequest: Hashable, Sendable {
    /// Where to ask, instead of the addresses that the invitation names.
    package var address: PeerAddress?
    package var invitation: Invitation?
    /// The host whose place this one takes.
    package var replaces: HostName?

    package init(
        address: PeerAddress? = nil, invitation: Invitation? = nil, replaces: HostName? = nil
    ) {
        self.address = address
        self.invitation = invitation
        self.replaces = replaces
    }
}
