import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Rebalancing services")
struct ServiceRebalancePlanTests {
    private static func candidates(
        _ hosts: [String], ssd: Set<String> = []
    ) -> [PlacementOrder.Candidate] {
        hosts.map { host in
            PlacementOrder.Candidate(
                host: Fixture.host(host),
                labels: ssd.contains(host) ? [Label(name: "ssd", value: "yes")] : [])
        }
    }

    private static func services(
        _ count: Int, on host: String, _ placement: Placement = Placement()
    ) throws -> [ServiceRebalancePlan.Service] {
        try (0..<count).map {
            ServiceRebalancePlan.Service(
                key: try Key("\(host)/\($0)"), host: Fixture.host(host), placement: placement)
        }
    }

    /// Returns the number of services on each host after the moves.
    private static func counts(
        _ services: [ServiceRebalancePlan.Service], _ moves: [ServiceRebalancePlan.Move]
    ) -> [String: Int] {
        var counts: [String: Int] = [:]
        let destinations = Dictionary(uniqueKeysWithValues: moves.map { ($0.key, $0.to) })
        for service in services {
            counts[(destinations[service.key] ?? service.host).text, default: 0] += 1
        }
        return counts
    }

    @Test("C9: Instances are separated, and do not meet again for the sake of balance")
    func separatesInstances() throws {
        let candidates = zip(["a", "b", "c"], ["x", "x", "y"]).map {
            PlacementOrder.Candidate(
                host: Fixture.host($0), labels: [Label(name: "zone", value: $1)])
        }
        for (spread, hosts) in [(Placement.Spread.host, ["a", "a", "b"]), (.zone, ["a", "b"])] {
            let instances = try hosts.enumerated().map {
                ServiceRebalancePlan.Service(
                    key: try Key("w@\($0)"), host: Fixture.host($1),
                    placement: Placement(spread: spread))
            }
            let pinned = try Self.services(5, on: "c", Placement(require: candidates[2].labels))
            let moves = ServiceRebalancePlan.moves(of: instances + pinned, among: candidates)
            #expect(moves.map(\.to.text) == ["c"])
        }
    }

    @Test("C9: Services that all run on one host are spread evenly")
    func spreadsFromOneHost() throws {
        for count in [2, 3, 6, 7, 12, 100] {
            let services = try Self.services(count, on: "a")
            let moves = ServiceRebalancePlan.moves(
                of: services, among: Self.candidates(["a", "b", "c"]))
            let counts = Self.counts(services, moves)
            #expect(counts.values.max()! - (counts.count == 3 ? counts.values.min()! : 0) <= 1)
            #expect(counts.count == min(3, count))
            #expect(moves.allSatisfy { $0.from.text == "a" && $0.to.text != "a" })
            #expect(moves.count == count - (counts["a"] ?? 0), "nothing moves twice")
        }
    }

    @Test("C9: No service moves if the hosts' loads differ by at most one")
    func balancedHostsStay() throws {
        let services =
            try Self.services(5, on: "a") + Self.services(4, on: "b") + Self.services(5, on: "c")
        #expect(
            ServiceRebalancePlan.moves(of: services, among: Self.candidates(["a", "b", "c"]))
                .isEmpty)
    }

    @Test("C9: Most services move to their top-ranked host")
    func prefersTopRankedHost() throws {
        let services = try Self.services(300, on: "a")
        let candidates = Self.candidates(["a", "b", "c"])
        let moves = ServiceRebalancePlan.moves(of: services, among: candidates)
        let topRankedCount = moves.count { move in
            PlacementOrder.order(
                candidates, for: move.key, placement: Placement(), lastOutcome: nil
            ).first
                == move.to
        }
        #expect(topRankedCount * 10 > moves.count * 8)
    }

    @Test("C9: A service moves only to eligible hosts, and returns to a preferred host")
    func respectsPlacement() throws {
        let ssd = [Label(name: "ssd", value: "yes")]
        let candidates = Self.candidates(["a", "b", "c"], ssd: ["a", "b"])
        let constrained = try Self.services(6, on: "a", Placement(require: ssd))
        #expect(
            Self.counts(constrained, ServiceRebalancePlan.moves(of: constrained, among: candidates))
                == [
                    "a": 3, "b": 3,
                ])
        let misplaced = try Self.services(2, on: "c", Placement(prefer: ssd))
        let loads = Self.counts(
            misplaced, ServiceRebalancePlan.moves(of: misplaced, among: candidates))
        #expect(loads["c"] == nil)
        let pinned = try Self.services(
            6, on: "a", Placement(require: [Label(name: "host", value: "a")]))
        #expect(ServiceRebalancePlan.moves(of: pinned, among: candidates).isEmpty)
    }

    @Test("C9: Rebalancing does not move the services of a drained host")
    func ignoresDrainedHosts() throws {
        let services = try Self.services(6, on: "a")
        #expect(
            ServiceRebalancePlan.moves(of: services, among: Self.candidates(["b", "c"])).isEmpty)
        #expect(ServiceRebalancePlan.moves(of: services, among: []).isEmpty)
    }
}
