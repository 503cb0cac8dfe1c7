import HoldfastAPI
import HoldfastAddresses
import HoldfastCore
import HoldfastNode
import HoldfastStorage
import HoldfastTransport
import NIOCore

/// Keeps this host's advertised address reachable, saves working addresses and warns about broken
/// ones.
///
/// Unless the host configuration fixes the address, it starts as a guess. The guess is replaced by
/// the address that a join used, or by the address at which peers reach this host.
///
/// Confined to the API loop.
final class AdvertisedAddressManager {
    /// How long a peer may be connected in only one direction before a warning appears.
    private static let oneWayWarningDelay = TimeAmount.seconds(5)
    private static let checkInterval = TimeAmount.seconds(2)

    private let node: APILoopNodeClient
    private let plan: PeerListenAddressPlan
    /// The address that this host advertises.
    private(set) var advertised: PeerAddress
    private var book: AddressBook
    private var routes: [HostName: PeerConnectionState] = [:]
    private var oneWaySince: [HostName: NIODeadline] = [:]
    /// The replacement address that the previous check guessed after the machine lost its address.
    private var lastGuess: String?
    /// The address book as last written to disk, or `nil` after a failed write.
    private var savedBook: AddressBook?
    private var isSaving = false

    /// Creates the manager and starts its periodic check.
    ///
    /// The node client retains it.
    init(node: APILoopNodeClient, plan: PeerListenAddressPlan) {
        self.node = node
        self.plan = plan
        self.advertised = plan.advertised
        self.book = plan.book
        self.savedBook = plan.book
        let this = NIOLoopBound(self, eventLoop: node.loop)
        node.loop.execute { this.value.check() }
        node.loop.scheduleHousekeeping(every: Self.checkInterval) { this.value.check() }
    }

    /// The machine's other addresses at which the agent listens.
    ///
    /// Empty if the configuration fixes the address.
    var alternatives: [PeerAddress] {
        guard self.plan.isAutomatic else { return [] }
        return LocalAddresses.all.compactMap {
            try? PeerAddress(host: $0, port: self.plan.listen.port)
        }
        .filter { $0 != self.advertised }
    }

    func isConnected(_ host: HostName) -> Bool { self.routes[host]?.isConnected == true }

    /// Returns `member` with the address at which this host last reached it.
    func withReachableAddress(_ member: Member) -> Member {
        var member = member
        let route = self.routes[member.host]
        if member.host == self.node.host {
            member.address = "\(self.advertised)"
        } else if route?.isConnected == true, let address = route?.verified {
            member.address = "\(address)"
        }
        return member
    }

    /// Advertises the local IP address over which a join has just succeeded.
    func didJoin(over interface: String) {
        // Behind NAT, the external address of this interface may already be known.
        guard interface != self.book.local?.interface,
            let address = try? PeerAddress(host: interface, port: self.plan.listen.port)
        else { return }
        self.adopt(AddressBook.LocalAddress(address: address, interface: interface))
    }

    func record(_ route: PeerConnectionState?, of host: HostName) {
        self.routes[host] = route
        self.oneWaySince[host] = route?.isOneWay == true ? self.oneWaySince[host] ?? .now() : nil
        self.book.peers[host] = route?.verified
        if route?.inbound?.fallback != nil { self.adoptFallback() }
        self.save()
    }

    private func check() {
        self.adoptFallback()
        self.replaceLostAddress()
        self.save()
        self.node.setWarnings(.address, self.warnings, about: "addresses")
    }

    // MARK: The advertised address

    /// An inbound connection that fell back to another address because the advertised address
    /// failed.
    ///
    /// It is `nil` if any peer connects through the advertised address.
    private var fallbackRoute: (host: HostName, address: PeerAddress, interface: String?)? {
        var found: (host: HostName, address: PeerAddress, interface: String?)?
        for (host, route) in self.routes {
            guard let inbound = route.inbound else { continue }
            guard let fallback = inbound.fallback, fallback.used != self.advertised else {
                return nil
            }
            guard fallback.failed == self.advertised, host < found?.host ?? host || found == nil
            else { continue }
            found = (host, fallback.used, inbound.local?.host)
        }
        return found
    }

    private func adoptFallback() {
        guard let fallback = self.fallbackRoute, let interface = fallback.interface else { return }
        self.adopt(AddressBook.LocalAddress(address: fallback.address, interface: interface))
    }

    private func adopt(_ local: AddressBook.LocalAddress) {
        guard self.plan.isAutomatic, !local.address.isLoopback,
            LocalAddresses.all.contains(local.interface)
        else { return }
        self.book.local = local
        self.advertise(local.address)
        self.save()
    }

    /// Guesses a new address to advertise if the machine no longer has the current one.
    private func replaceLostAddress() {
        let previous = self.lastGuess.take()
        guard self.plan.isAutomatic,
            !LocalAddresses.all.contains(self.book.local?.interface ?? self.advertised.host),
            let guess = LocalAddresses.guess()
        else { return }
        self.lastGuess = guess
        // Require the same guess twice, because one check may run in the middle of a network
        // change.
        guard guess == previous,
            let address = try? PeerAddress(host: guess, port: self.plan.listen.port)
        else { return }
        self.book.local = nil
        self.advertise(address)
    }

    private func advertise(_ address: PeerAddress) {
        guard exchange(&self.advertised, with: address) != address else { return }
        self.node.advertise(address)
    }

    /// Writes the address book on the data loop.
    ///
    /// The periodic check retries a failed write.
    private func save() {
        guard !self.isSaving, self.book != self.savedBook else { return }
        self.isSaving = true
        let (book, directory) = (self.book, self.plan.dataDirectory)
        self.node.onDataLoop {
            try HintFile.addresses.write(book.text, in: directory)
        } completion: { result in
            self.isSaving = false
            self.savedBook = (try? result.get()) == nil ? nil : book
            if self.savedBook != nil { self.save() }
        }
    }

    // MARK: Warnings

    /// The address problems that `holdfast status` reports.
    var warnings: [String] {
        // A cluster on one machine may use loopback addresses deliberately.
        let isLocal =
            self.plan.listen.isLoopback
            && self.node.cache.members.allSatisfy {
                (try? PeerAddress($0.address))?.isLoopback ?? true
            }
        return self.warnings(reportsLoopback: !isLocal)
    }

    /// The address problems that could prevent another host from joining.
    var warningsForJoining: [String] { self.warnings(reportsLoopback: true) }

    private func warnings(reportsLoopback: Bool) -> [String] {
        var warnings = [self.plan.warning].compactMap(\.self)
        if reportsLoopback, self.advertised.isLoopback {
            let advice =
                if self.plan.isAutomatic {
                    "connect this machine to a network"
                } else if self.plan.listen.isLoopback {
                    "set 'listen: 0.0.0.0:\(self.plan.listen.port)' and restart the agent"
                } else {
                    "correct or remove 'advertise' and restart the agent"
                }
            warnings.append(
                "this host advertises the loopback address \(self.advertised), which other machines "
                    + "cannot use; \(advice)")
        } else if !self.plan.isAutomatic, let fallback = self.fallbackRoute {
            warnings.append(
                "\(fallback.host) cannot connect to \(self.advertised), which this host advertises, "
                    + "and uses \(fallback.address) instead; set 'advertise: \"\(fallback.address)\"' "
                    + "and restart the agent")
        }
        let oneWay = self.oneWaySince.filter { $1 + Self.oneWayWarningDelay <= .now() }.keys
            .sorted()
        let outboundOnly = oneWay.filter { self.routes[$0]?.isConnected == true }
        if !outboundOnly.isEmpty {
            warnings.append(
                "\(outboundOnly.map(\.text).joined(separator: ", ")) cannot connect to this host at "
                    + "\(self.advertised). Open that port in the firewall, or set "
                    + "'advertise' to this host's external address and port and restart "
                    + "the agent")
        }
        for host in oneWay {
            guard let route = self.routes[host], !route.isConnected, let address = route.advertised
            else { continue }
            warnings.append(
                "this host cannot connect to \(host) at \(address), although \(host) is running; "
                    + "open that port in the firewall, or set 'advertise' on \(host)")
        }
        return warnings
    }
}
