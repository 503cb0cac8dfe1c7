package import HoldfastCore

/// Plans which services to move so that they are spread evenly across the hosts (C9).
///
/// The first pass moves a service to the first host in its placement order (C6), if the job prefers
/// that host or the move reduces an imbalance. The second pass moves services to the least loaded
/// host. No service moves for balance between hosts whose loads differ by only one.
package struct ServiceRebalancePlan: Sendable {
    /// A continuously running job and its current host.
    package struct Service: Hashable, Sendable {
        package var key: Key
        package var host: HostName
        package var placement: Placement
        /// The hosts on which the service has failed, to which it is not moved (C15).
        package var failures: JobFailuresByHost

        package init(
            key: Key, host: HostName, placement: Placement,
            failures: JobFailuresByHost = JobFailuresByHost()
        ) {
            self.failures = failures
            self.key = key
            self.host = host
            self.placement = placement
        }
    }

    package struct Move: Hashable, Sendable {
        package var key: Key
        package var from: HostName
        package var to: HostName

        package init(key: Key, from: HostName, to: HostName) {
            self.key = key
            self.from = from
            self.to = to
        }
    }

    private enum Pass {
        case topRanked
        case leastLoaded
        case done
    }

    private let candidates: [PlacementOrder.Candidate]
    private var services: [Service] = []
    /// The planned host of each service, in the order of `services`.
    private var targets: [HostName] = []
    private var loads: [HostName: Int] = [:]
    private var pass = Pass.topRanked
    private var cursor = 0

    /// Creates an empty plan.
    ///
    /// - Parameter candidates: The hosts that accept jobs. Services on other hosts are not moved.
    package init(among candidates: [PlacementOrder.Candidate]) {
        self.candidates = candidates
        for candidate in candidates { self.loads[candidate.host] = 0 }
    }

    /// Computes a complete plan in one call and returns its moves.
    package static func moves(
        of services: [Service], among candidates: [PlacementOrder.Candidate]
    ) -> [Move] {
        var plan = ServiceRebalancePlan(among: candidates)
        for service in services { plan.add(service) }
        while !plan.advance(by: services.count + 1) {}
        return plan.moves
    }

    package var serviceCount: Int { self.services.count }

    /// The moves of the finished plan, in the order in which the services were added.
    package var moves: [Move] {
        zip(self.services, self.targets).compactMap { service, target in
            guard service.host != target else { return nil }
            return Move(key: service.key, from: service.host, to: target)
        }
    }

    package mutating func add(_ service: Service) {
        guard self.loads[service.host] != nil else { return }
        self.loads[service.host, default: 0] += 1
        self.services.append(service)
        self.targets.append(service.host)
    }

    /// Plans up to `count` more services.
    ///
    /// - Returns: Whether the plan is complete.
    package mutating func advance(by count: Int) -> Bool {
        for _ in 0..<count {
            guard self.cursor < self.services.count else {
                self.cursor = 0
                self.pass = self.pass == .topRanked ? .leastLoaded : .done
                guard self.pass == .leastLoaded else { return true }
                continue
            }
            let service = self.services[self.cursor]
            let current = self.targets[self.cursor]
            let better =
                self.pass == .topRanked
                ? self.topRankedHost(for: service) : self.leastLoadedHost(for: service)
            if let better, better != current {
                self.loads[current, default: 0] -= 1
                self.loads[better, default: 0] += 1
                self.targets[self.cursor] = better
            }
            self.cursor += 1
        }
        return self.pass == .done
    }

    private func load(of host: HostName) -> Int { self.loads[host] ?? 0 }

    /// Returns the first host in the service's placement order, if the service should move there.
    private func topRankedHost(for service: Service) -> HostName? {
        let order = PlacementOrder.order(
            self.candidates, for: service.key, placement: service.placement, lastOutcome: nil)
        guard let home = order.first(where: { !service.failures.avoids($0) }) else { return nil }
        if self.preference(of: service, for: home) > self.preference(of: service, for: service.host)
        {
            return home
        }
        let share = (self.services.count + self.candidates.count - 1) / self.candidates.count
        let isUneven = self.load(of: service.host) > self.load(of: home) + 1
        return isUneven && self.load(of: home) < share ? home : nil
    }

    /// Returns the least loaded host that suits the service as well as its current host does.
    ///
    /// Returns `nil` unless the current host has at least two more services.
    private func leastLoadedHost(for service: Service) -> HostName? {
        let current = self.targets[self.cursor]
        let preference = self.preference(of: service, for: current)
        let others = self.candidates.filter {
            PlacementOrder.isEligible($0, service.placement) && !service.failures.avoids($0.host)
                && PlacementOrder.preference(for: $0, service.placement) >= preference
        }
        let least = others.map(\.host).min { (self.load(of: $0), $0) < (self.load(of: $1), $1) }
        return least.flatMap { self.load(of: current) > self.load(of: $0) + 1 ? $0 : nil }
    }

    /// Returns how many of the job's preferred labels `host` has, or -1 if the job may not run
    /// there.
    private func preference(of service: Service, for host: HostName) -> Int {
        guard let candidate = self.candidates.first(where: { $0.host == host }),
            PlacementOrder.isEligible(candidate, service.placement)
        else { return -1 }
        return PlacementOrder.preference(for: candidate, service.placement)
    }
}
