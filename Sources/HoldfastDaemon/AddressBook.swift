import HoldfastCore

/// The addresses that are known to work, as they are kept across restarts.
///
/// The text has one line per address: `self ADDRESS INTERFACE` or `peer NAME ADDRESS`.
struct AddressBook: Equatable, Sendable {
    /// An address of this host.
    struct Own: Equatable, Sendable {
        var address: PeerAddress
        /// The IP address of this machine to which `address` leads; they differ behind NAT.
        var interface: String
    }

    /// The address at which another host has reached this one.
    var own: Own?
    var peers: [HostName: PeerAddress] = [:]

    /// Reads the text, and skips lines that it does not understand.
    init(text: String = "") {
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 3 else { continue }
            if words[0] == "self", let address = try? PeerAddress(words[1]) {
                self.own = Own(address: address, interface: words[2])
            } else if words[0] == "peer", let host = try? HostName(words[1]) {
                self.peers[host] = try? PeerAddress(words[2])
            }
        }
    }

    var text: String {
        (self.own.map { "self \($0.address) \($0.interface)\n" } ?? "")
            + self.peers.sorted { $0.key < $1.key }.map { "peer \($0) \($1)\n" }.joined()
    }
}
