import HoldfastAddresses
import HoldfastCore

/// The network addresses that are known to work, saved across agent restarts.
///
/// The text format has one line per address: `self ADDRESS INTERFACE` or `peer NAME ADDRESS`.
struct AddressBook: Equatable, Sendable {
    /// An external address of this host and the local interface behind it.
    struct LocalAddress: Equatable, Sendable {
        var address: PeerAddress
        /// The IP address of the local interface that `address` reaches.
        ///
        /// The two differ behind NAT.
        var interface: String
    }

    /// The address at which another host has reached this host.
    var local: LocalAddress?
    var peers: [HostName: PeerAddress] = [:]

    /// Parses a saved address book and skips malformed lines.
    init(text: String = "") {
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 3 else { continue }
            if words[0] == "self", let address = try? PeerAddress(words[1]) {
                self.local = LocalAddress(address: address, interface: words[2])
            } else if words[0] == "peer", let host = try? HostName(words[1]) {
                self.peers[host] = try? PeerAddress(words[2])
            }
        }
    }

    var text: String {
        (self.local.map { "self \($0.address) \($0.interface)\n" } ?? "")
            + self.peers.sorted { $0.key < $1.key }.map { "peer \($0) \($1)\n" }.joined()
    }
}
