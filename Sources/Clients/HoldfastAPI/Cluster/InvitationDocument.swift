/// An invitation (join token) that the cluster has created or registered.
package struct InvitationDocument: Codable, Hashable, Sendable {
    /// The secret text of the invitation.
    ///
    /// It cannot be retrieved again later.
    package var invitation: String
    /// The number of hosts that can join with the invitation.
    package var uses: Int
    /// The expiry time of the invitation by the cluster's clock, in RFC 3339 format.
    package var until: String
    /// Reasons why other hosts may be unable to reach this host's address.
    ///
    /// It is absent if no problem is known.
    package var warnings: [String]?

    package init(invitation: String, uses: Int, until: String, warnings: [String]? = nil) {
        self.invitation = invitation
        self.uses = uses
        self.until = until
        self.warnings = warnings
    }
}
