/// The answer to a greeting; one byte on the wire.
package enum Verdict: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
    case welcome = 0
    case wrongVersion = 1
    /// The greeting was meant for a host of another name.
    case wrongReceiver = 2
    /// The receiver has no peer of the sender's name.
    case unknownSender = 3
    /// Another process speaks for the sender's name: two hosts under one name (S12).
    case nameTaken = 4
    /// The sender's data directory belonged to the cluster, and was removed or replaced.
    case removed = 5
    /// The sender has shown another key than that of the host it says it is.
    case wrongKey = 6
    /// Whoever took the connection has shown another key than the host that was dialled; never sent.
    case impostor = 7
    /// The address of the host that was dialled leads to the dialling host; never sent.
    case ownAddress = 8

    package var description: String {
        switch self {
        case .welcome: "welcome"
        case .wrongVersion: "it speaks another version of the peer protocol"
        case .wrongReceiver: "it was meant for a host of another name at this address"
        case .unknownSender: "it knows no host of that name"
        case .nameTaken: "another process speaks for that host: two hosts have one name"
        case .wrongKey: "it knows this host by another key"
        case .impostor: "whoever is at its address has another key than that host"
        case .ownAddress: "its address leads to this host itself"
        case .removed: "its data directory was removed from the cluster"
        }
    }
}
