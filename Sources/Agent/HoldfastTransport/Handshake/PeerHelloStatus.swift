/// Whether a peer's hello was accepted, or why it was rejected.
///
/// Encoded as one byte.
package enum PeerHelloStatus: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
    case accepted = 0
    case wrongVersion = 1
    /// The hello was addressed to a host with a different name.
    case wrongReceiver = 2
    /// The receiver knows nothing of the sender's data directory.
    case unknownSender = 3
    /// Another process is still connected under the sender's host name (S12).
    case nameTaken = 4
    /// The sender's data directory was removed from the cluster or replaced.
    case removed = 5
    /// The sender's key does not match the key on record for its host name.
    case wrongKey = 6
    /// The host that accepted the connection does not have the dialed peer's key.
    ///
    /// Never sent over the network.
    case unexpectedKey = 7
    /// The dialed address belongs to the dialing host itself.
    ///
    /// Never sent over the network.
    case connectedToSelf = 8
    /// As `nameTaken`, and that process is known to run beside the sender (M20).
    ///
    /// It is sent as `nameTaken` with a trailing field.
    case cloned = 9

    package var description: String {
        switch self {
        case .accepted: "welcome"
        case .wrongVersion: "the peer protocol versions differ"
        case .wrongReceiver: "the connection was meant for a different host"
        case .unknownSender: "the connecting host is not a known member"
        case .nameTaken: "an earlier connection still has the host's name"
        case .cloned: "two running hosts have the same name"
        case .wrongKey: "the connecting host's key does not match the recorded key"
        case .unexpectedKey: "the host at that address has an unexpected key"
        case .connectedToSelf: "the address points to this host"
        case .removed: "the connecting host was removed from the cluster"
        }
    }
}
