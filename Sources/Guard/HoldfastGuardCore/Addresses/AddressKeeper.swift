package import HoldfastCore

/// Decides when a host probes, adds, announces and removes floating addresses (G30).
///
/// Each round compares the whole order with the kernel's state, so a new keeper can continue where another one died.
package struct AddressKeeper: Sendable {
    /// An IP address on the interface with an index.
    package struct Address: Hashable, Sendable {
        package var prefix: IPPrefix
        package var interface: UInt32

        package init(_ prefix: IPPrefix, interface: UInt32) {
            (self.prefix, self.interface) = (prefix, interface)
        }
    }

    /// The state of the host's network at the start of a round.
    package struct Network: Sendable {
        /// The floating addresses that have this guard's mark.
        package var floating: [Address] = []
        /// Those that are the first IPv4 address of their interface, which the kernel prefers as a source.
        package var leading: Set<Address> = []
        /// The host's own addresses that programs can use.
        package var own: [Address] = []
        /// All addresses without this guard's mark.
        package var taken: [Address] = []
        /// The interfaces that are up and have a carrier.
        package var upLinks: Set<UInt32> = []
        /// The bytes of the addresses for which a machine has answered since the last round, by interface.
        package var answers: [UInt32: Set<[UInt8]>] = [:]

        package init() {}
    }

    /// A call to the kernel about one address.
    package enum Action: Hashable, Sendable {
        /// Fails if a route has the address as its gateway, which is refused even while it is silent.
        case checkGateways
        case probe
        /// Adds or renews the address, which the kernel removes after this lifetime.
        case add(seconds: UInt32)
        case announce
        case remove
    }

    /// Performs an action, and returns the time afterward and the state that a failure means.
    package typealias Performer = (Action, Address) -> (
        now: ClockReading, failure: AddressReport.State?
    )

    /// An address that this keeper has added or renewed.
    private struct Holding {
        var expiry: ClockReading
        var announcedAt: ClockReading
        /// The number of announcements since the address was added or its link came up.
        var announcementCount = 0
    }

    /// How long another machine has to answer for an address.
    private static let probeDuration = Duration.milliseconds(50)
    /// An announcement can be lost, so the first rounds all send one.
    private static let initialAnnouncementCount = 5
    /// The time between the later announcements, which reach a neighbor that was cut off.
    private static let announcementInterval = Duration.seconds(3)

    private var holdings: [Address: Holding] = [:]
    /// The start of the probe of each address that is about to be added.
    private var probes: [Address: ClockReading] = [:]
    /// The addresses that still lacked their mark at the start of the last round.
    private var rewritten: Set<Address> = []
    /// When this keeper first saw that each run had ended.
    private var releases: [AddressOrder.Entry: ClockReading] = [:]
    private var now = ClockReading(boot: 0, monotonic: 0, raw: 0)

    package init() {}

    /// The longest time until the next round.
    package var intervalMilliseconds: Int32 { self.probes.isEmpty ? 250 : 17 }

    /// Performs one round, in which `network` is `nil` if the kernel's state is unreadable.
    package mutating func apply(
        _ order: AddressOrder, to network: Network?, at now: ClockReading, _ perform: Performer
    ) -> AddressReport {
        var before = exchange(&self, with: Self())
        let network = network.map { before.reclaimRewritten(in: $0, at: now) }
        self.rewritten = before.rewritten
        self.now = now
        var states = order.entries.map { entry -> AddressReport.State in
            guard entry.isWanted, let network, let lease = order.lease,
                !self.now.hasReached(lease.deadline)
            else { return .pending }
            return self.keep(entry.addresses, network, lease, before, perform)
        }
        let remaining = network?.floating.filter {
            self.holdings[$0] == nil && perform(.remove, $0).failure != nil
        }
        for (index, entry) in order.entries.enumerated() where !entry.isWanted {
            let since = before.releases[entry] ?? now
            self.releases[entry] = since
            // After `longestRemainder`, the kernel has expired an address that could not be removed.
            let hasExpired = now.voterElapsed(since: since) > AddressLease.longestRemainder
            // mutant g30RemovalIsConfirmed: true
            if remaining?.isEmpty == true || hasExpired { states[index] = .gone }
        }
        return AddressReport(order: order, states: states)
    }

    /// Counts the addresses as floating again from which another program has just erased the mark and the lifetime.
    private mutating func reclaimRewritten(in network: Network, at now: ClockReading) -> Network {
        var network = network
        self.rewritten = Set(
            network.taken.filter {
                self.rewritten.contains($0)
                    || self.holdings[$0].map { !now.hasReached($0.expiry) } == true
            })
        for address in network.taken where self.rewritten.contains(address) {
            // Only a renewal restores both.
            self.holdings[address]?.expiry = now
            network.floating.append(address)
            network.taken.removeAll { $0 == address }
            network.own.removeAll { $0 == address }
        }
        return network
    }

    /// Renews the addresses of one run, and adds the missing ones once all of their probes have ended.
    private mutating func keep(
        _ prefixes: [IPPrefix], _ network: Network, _ lease: AddressLease, _ before: Self,
        _ perform: Performer
    ) -> AddressReport.State {
        var (result, probed) = (AddressReport.State.held, [(IPPrefix, Address)]())
        for prefix in prefixes {
            do throws(AddressReport.State) {
                let address = try Self.place(prefix, in: network)
                let (isPresent, isUp) = (
                    network.floating.contains(address), network.upLinks.contains(address.interface)
                )
                if isPresent {
                    self.holdings[address] =
                        before.holdings[address] ?? Holding(expiry: self.now, announcedAt: self.now)
                    if network.leading.contains(address) {
                        try self.call(.remove, address, perform)
                        self.holdings[address] = nil
                    }
                    try self.renew(address, lease, perform)
                    self.announce(address, isLinkUp: isUp, lease, perform)
                }
                guard isUp else { throw .unavailable("the link is down") }
                guard !isPresent else { continue }
                try self.probe(address, since: before.probes[address], network, perform)
                probed.append((prefix, address))
            } catch {
                result.add(error, of: prefix)
            }
        }
        for (prefix, address) in probed where result == .held {
            do throws(AddressReport.State) {
                self.probes[address] = nil
                try self.renew(address, lease, perform)
                self.announce(address, isLinkUp: true, lease, perform)
            } catch {
                result.add(error, of: prefix)
            }
        }
        return result
    }

    /// Returns the address as the kernel gets it, on the interface that has its subnet.
    ///
    /// It must not become the source of the host's connections. It therefore exists only beside one of the host's own,
    /// and an IPv4 address gets no subnet in which the kernel could promote it.
    private static func place(_ prefix: IPPrefix, in network: Network) throws(AddressReport.State)
        -> Address
    {
        guard prefix.isHostAddress else { throw .refused("no host can have that address") }
        guard !network.taken.contains(where: { $0.prefix.bytes == prefix.bytes }) else {
            throw .refused("the host already has that address")
        }
        let current = network.floating.first { $0.prefix.bytes == prefix.bytes }?.interface
        let all = network.own.filter { $0.prefix.subnet == prefix.subnet }.map(\.interface)
        let usable =
            all.contains(where: network.upLinks.contains)
            ? all.filter(network.upLinks.contains) : all
        guard let interface = usable.first(where: { $0 == current }) ?? usable.first else {
            throw .unavailable("no interface has the subnet \(prefix.subnet)")
        }
        let length = prefix.bytes.count == 4 ? 32 : prefix.length
        return Address(
            IPPrefix(bytes: prefix.bytes, length: length) ?? prefix, interface: interface)
    }

    /// Starts or continues to ask whether another machine has an address, and throws `pending` until that is complete.
    private mutating func probe(
        _ address: Address, since start: ClockReading?, _ network: Network, _ perform: Performer
    ) throws(AddressReport.State) {
        if start == nil {
            try self.call(.checkGateways, address, perform)
        } else if network.answers[address.interface]?.contains(address.prefix.bytes) == true {
            throw .refused("another machine answers for that address")
        }
        let isComplete = self.now.voterElapsed(since: start ?? self.now) >= Self.probeDuration
        if !isComplete { try self.call(.probe, address, perform) }
        self.probes[address] = start ?? self.now
        guard isComplete else { throw .pending }
    }

    /// Adds or renews an address as far as the lease allows.
    private mutating func renew(_ address: Address, _ lease: AddressLease, _ perform: Performer)
        throws(AddressReport.State)
    {
        // mutant g30LifetimeEndsWithLease: AddressLease(deadline: lease.deadline, end: lease.end.advanced(by: .seconds(9)))
        let lease = lease
        guard let seconds = lease.lifetime(at: self.now) else { throw .pending }
        var holding = self.holdings[address] ?? Holding(expiry: self.now, announcedAt: self.now)
        let expiry = self.now.advanced(by: .seconds(seconds))
        guard expiry.hasReached(holding.expiry.advanced(by: .milliseconds(200))) else { return }
        try self.call(.add(seconds: seconds), address, perform)
        // If the call was delayed, the lifetime can end after the lease.
        guard lease.covers(seconds: seconds, from: self.now) else {
            self.holdings[address] = nil
            try self.call(.remove, address, perform)
            throw .pending
        }
        holding.expiry = expiry
        self.holdings[address] = holding
    }

    private mutating func announce(
        _ address: Address, isLinkUp: Bool, _ lease: AddressLease, _ perform: Performer
    ) {
        guard var holding = self.holdings[address], !self.now.hasReached(lease.deadline) else {
            return
        }
        defer { self.holdings[address] = holding }
        guard isLinkUp else { return holding.announcementCount = 0 }
        // mutant g30AnnouncementsContinue: false
        let isDue = self.now.holderElapsed(since: holding.announcedAt) >= Self.announcementInterval
        guard isDue || holding.announcementCount < Self.initialAnnouncementCount,
            (try? self.call(.announce, address, perform)) != nil
        else { return }
        holding.announcedAt = self.now
        holding.announcementCount += 1
    }

    private mutating func call(_ action: Action, _ address: Address, _ perform: Performer)
        throws(AddressReport.State)
    {
        let result = perform(action, address)
        self.now = result.now
        if let failure = result.failure { throw failure }
    }
}

extension AddressReport.State {
    /// Combines the state of a run's addresses with that of one more, keeping the worse.
    fileprivate mutating func add(_ other: Self, of prefix: IPPrefix) {
        switch (self, other) {
        case (.refused, _): break
        case (_, .refused(let reason)): self = .refused("cannot have \(prefix): \(reason)")
        case (.unavailable, _): break
        case (_, .unavailable(let reason)): self = .unavailable("cannot have \(prefix): \(reason)")
        case (.failing, _): break
        case (_, .failing(let reason)): self = .failing("cannot have \(prefix): \(reason)")
        default: self = other
        }
    }
}
