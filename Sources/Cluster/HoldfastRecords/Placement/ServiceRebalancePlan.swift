package import HoldfastCore

/// Plans which services to move so that they are spread evenly across the hosts (C9).
///
/// The first pass moves a service to the first host in its placement order (C6), if the job prefers
/// that host or the move reduces an imbalance. The second pass separates the instances of templates
/// with `spread`. The third pass moves services to the least loaded host. No service moves for
/// balance between hosts whose loads differ by only one, or closer to its siblings.
package struct ServiceRebalancePlan: Sendable {
    /// A continuously running job and its current host.
    package struct Service: Hashable, Sendable {
        package var key: Key
        package var host: HostName
        package var placement: Placement
        /// The hosts on which the service has failed, to which it is not moved (C15).
        package var failures: JobFailuresByHost
        /// Whether the job may move, and does not only count toward its host's load.
        package var isMovable: Bool

        package init(
            key: Key, host: HostName, placement: Placement,
            failures: JobFailuresByHost = JobFailuresByHost(), isMovable: Bool = true
        ) {
            self.isMovable = isMovable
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

    private enum Pass: Int {
        case topRanked
        case leastCrowded
        case leastLoaded
        case done
    }

    private let candidates: [PlacementOrder.Candidate]
    private var services: [Service] = []
    /// The planned host of each service, in the order of `services`.
    private var targets: [HostName] = []
    private var loads: [HostName: Int] = [:]
    /// The number of instances of each template that are planned on each host, and in each zone.
    private var hostInstances: [Key: [HostName: Int]] = [:]
    private var zoneInstances: [Key: [ByteEqualString?: Int]] = [:]
    private var zones: [HostName: ByteEqualString] = [:]
    private var pass = Pass.topRanked
    private var cursor = 0

    /// Creates an empty plan.
    ///
    /// - Parameter candidates: The hosts that accept jobs. Services on other hosts are not moved.
    package init(among candidates: [PlacementOrder.Candidate]) {
        self.candidates = candidates
        for candidate in candidates {
            self.loads[candidate.host] = 0
            self.zones[candidate.host] = candidate.zone
        }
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
        self.count(service, on: service.host, 1)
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
                self.pass = Pass(rawValue: self.pass.rawValue + 1) ?? .done
                guard self.pass != .done else { return true }
                continue
            }
            let service = self.services[self.cursor]
            let current = self.targets[self.cursor]
            let better: HostName? =
                switch self.pass {
                case _ where !service.isMovable: nil
                case .topRanked: self.topRankedHost(for: service)
                case .leastCrowded: self.leastCrowdedHost(for: service)
                case .leastLoaded, .done: self.leastLoadedHost(for: service)
                }
            if let better, better != current {
                self.count(service, on: current, -1)
                self.count(service, on: better, 1)
                self.targets[self.cursor] = better
            }
            self.cursor += 1
        }
        return self.pass == .done
    }

    private mutating func count(_ service: Service, on host: HostName, _ change: Int) {
        self.loads[host, default: 0] += change
        guard let template = service.placement.spreadTemplate(of: service.key) else { return }
        self.hostInstances[template, default: [:]][host, default: 0] += change
        self.zoneInstances[template, default: [:]][self.zones[host], default: 0] += change
    }

    /// Returns the number of siblings that the current service would have in a host's zone, and on
    /// the host itself.
    private func crowding(of service: Service, on host: HostName) -> (Int, Int) {
        guard let template = service.placement.spreadTemplate(of: service.key) else {
            return (0, 0)
        }
        let (current, zone) = (self.targets[self.cursor], self.zones[host])
        let inZone =
            (self.zoneInstances[template]?[zone] ?? 0) - (self.zones[current] == zone ? 1 : 0)
        let onHost = (self.hostInstances[template]?[host] ?? 0) - (current == host ? 1 : 0)
        return (service.placement.spread == .zone ? inZone : 0, onHost)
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
        let isApart =
            self.crowding(of: service, on: home) <= self.crowding(of: service, on: service.host)
        return isUneven && isApart && self.load(of: home) < share ? home : nil
    }

    /// Returns the hosts that suit the current service as well as its host does, least loaded first.
    private func alternatives(for service: Service) -> [HostName] {
        let preference = self.preference(of: service, for: self.targets[self.cursor])
        return self.candidates.filter {
            PlacementOrder.isEligible($0, service.placement) && !service.failures.avoids($0.host)
                && PlacementOrder.preference(for: $0, service.placement) >= preference
        }.map(\.host).sorted { (self.load(of: $0), $0) < (self.load(of: $1), $1) }
    }

    /// Returns the host with the fewest siblings, if it has fewer than the current one.
    private func leastCrowdedHost(for service: Service) -> HostName? {
        guard service.placement.spread != .none else { return nil }
        return ([self.targets[self.cursor]] + self.alternatives(for: service)).min {
            self.crowding(of: service, on: $0) < self.crowding(of: service, on: $1)
        }
    }

    /// Returns the least loaded host that suits the service as well as its current host does.
    ///
    /// Returns `nil` unless the current host has at least two more services.
    private func leastLoadedHost(for service: Service) -> HostName? {
        let current = self.targets[self.cursor]
        let least = self.alternatives(for: service).first {
            self.crowding(of: service, on: $0) <= self.crowding(of: service, on: current)
        }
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
