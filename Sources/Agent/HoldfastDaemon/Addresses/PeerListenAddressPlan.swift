import HoldfastAddresses
import HoldfastCore
import HoldfastSpec
import HoldfastStorage

/// The address on which the agent listens for peers, and the address that it advertises at startup.
package struct PeerListenAddressPlan: Sendable {
    let listen: PeerAddress
    let advertised: PeerAddress
    /// Whether the agent chooses the advertised address because the host configuration does not fix
    /// one.
    let isAutomatic: Bool
    /// The addresses that the previous agent saved.
    let book: AddressBook
    let dataDirectory: String
    /// A warning for the operator if the agent does not listen on the configured address.
    let warning: String?

    /// Creates the plan for a host configuration, or returns `nil` if `listen` is not set.
    init?(_ configuration: HostConfiguration) {
        guard var listen = configuration.listen else { return nil }
        // Debian maps the machine's own name to 127.0.1.1, although other machines resolve it to a
        // routable address.
        if !listen.isNumeric, !listen.isLoopback, LocalAddresses.resolvesToLoopback(listen.host),
            let wildcard = try? PeerAddress(host: "0.0.0.0", port: listen.port)
        {
            self.warning =
                "'listen' is \(listen), but \(listen.host) resolves to a loopback "
                + "address, so the agent listens on all addresses instead. Set 'listen: "
                + "\(wildcard)' or an IP address of this machine, and restart the agent"
            listen = wildcard
        } else {
            self.warning = nil
        }
        self.listen = listen
        self.isAutomatic = configuration.advertise == nil && listen.isWildcard
        self.dataDirectory = configuration.dataDirectory
        var book = AddressBook(text: HintFile.addresses.read(in: self.dataDirectory) ?? "")
        if let local = book.local,
            !self.isAutomatic || local.address.port != listen.port
                || !LocalAddresses.all.contains(local.interface)
        {
            book.local = nil
        }
        self.book = book
        let guess =
            self.isAutomatic
            ? try? PeerAddress(host: LocalAddresses.guess() ?? "127.0.0.1", port: listen.port) : nil
        self.advertised = configuration.advertise ?? book.local?.address ?? guess ?? listen
    }
}
