import HoldfastAddresses
import HoldfastCore

/// The parameters with which a host joins a cluster or reconnects to its own cluster.
struct JoinParameters: Hashable, Sendable {
    /// The address of a member to contact, which overrides the addresses in the invitation.
    var address: PeerAddress?
    var invitation: Invitation?
    /// The existing host that the joining host replaces.
    var replaces: HostName?
    /// Whether the host joins only to vote.
    var isWitness = false
}
