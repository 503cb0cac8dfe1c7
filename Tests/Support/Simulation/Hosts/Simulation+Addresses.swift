import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// One host's link to its clients, the floating addresses in its kernel, and its `hf-address`.
struct SimulatedInterface: Sendable {
    /// When the kernel removes each floating address.
    var expiries: [IPPrefix: VirtualTime] = [:]
    var announcedAt: [IPPrefix: VirtualTime] = [:]
    /// The latest fault, in which the link has no carrier or a network manager has removed all addresses.
    var fault = (start: VirtualTime.zero, end: VirtualTime.zero, hasFlushed: false)
    var isOffered = true
    /// The end of a time in which the kernel refuses to remove addresses.
    var stuckUntil = VirtualTime.zero

    var keeper = AddressKeeper()
    var order: AddressOrder?
    var keeperStalledUntil = VirtualTime.zero
    var timerID: UInt64 = 0
    /// The launches of this host that have addresses.
    var launches: [RunID: LaunchSpec] = [:]
    /// A run that was claimed just before a fault has a whole term from its launch.
    var lastLaunch = VirtualTime.zero

    func has(_ address: IPPrefix, at now: VirtualTime) -> Bool {
        self.expiries.contains { $0.key.bytes == address.bytes && $0.value > now }
    }
}

/// Drives each host's `AddressKeeper`, injects the faults of links, and checks I46 and I47.
extension Simulation {
    private static let floatingAddresses = [
        "10.0.0.100/24", "10.0.0.101/24", "fd00::100/64", "fd00::101/64",
    ].compactMap(IPPrefix.init)

    private func ownAddresses(of host: Int) -> [IPPrefix] {
        ["10.0.0.\(host + 1)/24", "fd00::\(host + 1)/64"].compactMap(IPPrefix.init)
    }

    func labels(of host: Int) -> [Label] {
        guard self.settings.hasAddresses else { return [] }
        let own = self.ownAddresses(of: host)
        return AddressOffer(ranges: own, subnets: self.hosts[host].interface.isOffered ? own : [])
            .labels
    }

    // MARK: Clients and faults

    /// Returns one or two addresses, which other jobs may have too.
    mutating func drawAddresses() -> [IPPrefix] {
        Set((0..<2).map { _ in self.random.pick(Self.floatingAddresses) }).sorted()
    }

    /// Returns whether another job has one of a job's addresses, so that only one of them can run.
    func sharesAddress(_ key: Key) -> Bool {
        let own = Set(self.chosen(key)?.job?.spec.placement.addresses ?? [])
        return self.keys.contains {
            $0 != key && !own.isDisjoint(with: self.chosen($0)?.job?.spec.placement.addresses ?? [])
        }
    }

    mutating func stepAddresses() {
        guard self.settings.hasAddresses, self.plan != .faultFree else { return }
        for (index, key) in self.keys.enumerated()
        where self.settings.isCalm && self.chosen(key) == nil {
            var spec = JobSpec(command: self.drawSpec().command)
            spec.placement.addresses = [
                Self.floatingAddresses[index], Self.floatingAddresses[index + 2],
            ]
            spec.stop.grace = .seconds(30)
            self.request(.change(key, .declare(spec)), on: 0)
        }
        for host in self.hosts.indices {
            if !self.haveFaultsEnded { self.drawInterfaceFaults(of: host) }
            let fault = self.hosts[host].interface.fault
            let isUp = self.now >= fault.end
            if exchange(&self.hosts[host].interface.isOffered, with: isUp) != isUp {
                self.deliverToAgent(host, .labelsChanged(self.labels(of: host)))
            }
            if self.settings.isCalm, !isUp,
                self.now - max(fault.start, self.hosts[host].interface.lastLaunch) > self.settings
                    .lease.leaseDuration + .seconds(1),
                let name = self.hosts[host].children.keys.min()
            {
                self.checker.fail(
                    .linkFaultIsHarmless, "\(name) has outlived its link by more than a term")
            }
        }
    }

    private mutating func drawInterfaceFaults(of host: Int) {
        let term = self.settings.lease.leaseDuration
        if !self.settings.isCalm {
            if self.occurs(3) {
                let duration = self.random.duration(upTo: term * 2)
                self.hosts[host].interface.stuckUntil = self.now + duration
                // Then only its lifetime removes an address before the failover.
                if self.random.chance(0.3) { self.isolate(host, for: duration) }
            }
            if self.occurs(3) {
                // Every keeper blocks in the kernel, and the guard replaces it.
                self.hosts[host].interface.keeperStalledUntil =
                    self.now + self.random.duration(upTo: term * 2)
                self.hosts[host].interface.keeper = AddressKeeper()
            }
        }
        // Without other faults, each fault of a link is judged by itself.
        let isDue =
            self.settings.isCalm
            ? self.hosts.allSatisfy { self.now - $0.interface.fault.end > term }
            : self.now >= self.hosts[host].interface.fault.end
        guard isDue, self.occurs(self.settings.isCalm ? 20 : 3) else { return }
        let isLong = self.random.chance(0.2)
        let duration =
            isLong
            ? term * 3 / 2 + self.random.duration(upTo: term / 2)
            : self.random.duration(upTo: term / 2)
        let hasFlushed = self.random.chance(0.4)
        self.statistics.linkFlaps += 1
        self.log(host, "net", "loses its \(hasFlushed ? "addresses" : "carrier") for \(duration)")
        self.hosts[host].interface.fault = (self.now, self.now + duration, hasFlushed)
        if hasFlushed { self.hosts[host].interface.expiries = [:] }
        // The cluster may use the same link.
        if !(isLong && self.settings.isCalm), self.random.chance(0.5) {
            self.isolate(host, for: duration)
        }
    }

    // MARK: Reservations

    mutating func reserveAddresses(for spec: LaunchSpec, on host: Int) {
        guard let key = try? Key(spec.name.key) else { return }
        self.hosts[host].interface.launches[spec.name] = spec
        self.submit(
            .reserveAddresses(spec.addresses, for: .init(key: key, token: spec.name.token)),
            on: host)
    }

    mutating func finishReservation(
        of run: EntryBoundKeyHolding, _ result: ControllerOperationResult, on host: Int
    ) {
        let name = RunID(key: run.key.text, token: run.token)
        if case .addressRefused(let reason, let isTransient) = result {
            let event = NodeEvent.launchPreparationFailed(
                name, reason: reason, isTransient: isTransient)
            self.queue.add(
                .agentReceives(host, incarnation: self.hosts[host].agentIncarnation, event),
                at: self.now)
        } else if let spec = self.hosts[host].interface.launches[name] {
            self.hosts[host].interface.lastLaunch = self.now
            self.sendToGuard(host, .launch(spec), after: .milliseconds(1))
        }
    }

    // MARK: The keeper

    /// Sends the guard's order to its keeper, if it has changed.
    mutating func updateAddresses(_ host: Int) {
        let order = self.hosts[host].guardProcess?.addressOrder
        guard exchange(&self.hosts[host].interface.order, with: order) != order else { return }
        if order == nil { self.hosts[host].interface.keeper = AddressKeeper() }
        self.scheduleKeeper(host, after: self.random.duration(upTo: .milliseconds(5)))
    }

    private mutating func scheduleKeeper(_ host: Int, after delay: Duration) {
        self.hosts[host].interface.timerID += 1
        let interface = self.hosts[host].interface
        self.queue.add(
            .keeperWakes(host, timerID: interface.timerID),
            at: max(self.now + delay, interface.keeperStalledUntil))
    }

    mutating func wakeKeeper(_ host: Int, _ timerID: UInt64) {
        let interface = self.hosts[host].interface
        guard interface.timerID == timerID, let order = interface.order else { return }
        var (keeper, network) = (interface.keeper, AddressKeeper.Network())
        let isUp = self.now >= interface.fault.end
        network.floating = interface.expiries.filter { $0.value > self.now }.keys.sorted().map {
            .init($0, interface: 1)
        }
        if isUp || !interface.fault.hasFlushed {
            network.own = self.ownAddresses(of: host).map { .init($0, interface: 1) }
        }
        if isUp { network.upLinks = [1] }
        let now = self.hosts[host].clock.read(at: self.now).clocks
        let report = keeper.apply(order, to: network, at: now) {
            (now, self.perform($0, $1.prefix, on: host))
        }
        self.hosts[host].interface.keeper = keeper
        self.scheduleKeeper(host, after: .milliseconds(keeper.intervalMilliseconds))
        self.deliverToGuard(host, .event(.addresses(report)))
    }

    private mutating func perform(_ action: AddressKeeper.Action, _ address: IPPrefix, on host: Int)
        -> AddressReport.State?
    {
        switch action {
        // No host answers a probe, because mutual exclusion must not depend on that.
        case .checkGateways, .probe: break
        case .add(let seconds):
            // An overlap would also need a failed removal and a failover within a second, which is rare.
            let latest = self.hosts[host].clock.read(at: self.now).clocks.advanced(
                by: .seconds(seconds) + .milliseconds(1250))
            if self.hosts[host].interface.order?.lease.map({ latest.hasReached($0.end) }) != false {
                self.checker.fail(
                    .addressIsExclusive, "\(address) can outlive the lease of \(self.names[host])")
            }
            if !self.hosts[host].interface.has(address, at: self.now) {
                self.log(host, "kernel", "adds \(address)")
            }
            if let other = self.hosts.first(where: {
                $0.index != host && $0.interface.has(address, at: self.now)
            }) {
                self.checker.fail(
                    .addressIsExclusive,
                    "\(address.host) is on \(other.name) and \(self.names[host])")
            }
            self.hosts[host].interface.expiries[address] =
                self.now + .seconds(seconds) + self.random.duration(upTo: .milliseconds(1250))
        case .announce: self.hosts[host].interface.announcedAt[address] = self.now
        case .remove:
            guard self.now >= self.hosts[host].interface.stuckUntil else { return .pending }
            self.log(host, "kernel", "removes \(address)")
            self.hosts[host].interface.expiries[address] = nil
        }
        return nil
    }

    // MARK: Checks

    /// Checks that a run has left no address, that only a long fault has ended it, and that the job is not blamed.
    mutating func checkLink(atExitOf name: RunID, _ exit: RunExit, on host: Int) {
        guard self.settings.hasAddresses else { return }
        let fault = self.hosts[host].interface.fault
        for address in self.hosts[host].interface.launches.removeValue(forKey: name)?.addresses
            ?? [] where self.hosts[host].interface.has(address, at: self.now)
        {
            self.checker.fail(
                .addressIsExclusive, "\(name) has ended, and its host still has \(address)")
        }
        let isShort = fault.end - fault.start <= self.settings.lease.leaseDuration / 2
        if self.settings.isCalm, exit.cause == .addressLost || isShort {
            self.checker.fail(
                .linkFaultIsHarmless,
                "\(name) ends as \(exit.cause) after a fault of \(fault.end - fault.start)")
        }
    }

    mutating func checkAddresses(atThawOf name: RunID, on host: Int) {
        let interface = self.hosts[host].interface
        // A stopped guard reads a report late, and a fault may have begun since.
        guard self.plan.guardStops == 0 else { return }
        for address in interface.launches[name]?.addresses ?? []
        where !interface.has(address, at: self.now) {
            self.checker.fail(.linkFaultIsHarmless, "\(name) resumes without \(address)")
        }
    }

    /// Requires that every run has its addresses, and that the neighbors have heard of them recently.
    mutating func requireAnnouncedAddresses() {
        for host in self.hosts where self.settings.hasAddresses {
            for name in host.children.keys.sorted()
            where (try? Key(name.key)).map(self.sharesAddress) == false {
                for address in host.interface.launches[name]?.addresses ?? [] {
                    let time =
                        host.interface.announcedAt.first { $0.key.bytes == address.bytes }?.value
                        ?? .zero
                    guard
                        !host.interface.has(address, at: self.now) || self.now - time > .seconds(4)
                    else { continue }
                    self.checker.fail(
                        .linkFaultIsHarmless,
                        "\(host.name) does not announce \(address) for \(name)")
                }
            }
        }
    }
}
