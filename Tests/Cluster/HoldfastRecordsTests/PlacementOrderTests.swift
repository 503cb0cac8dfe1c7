import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Placement order of hosts")
struct PlacementOrderTests {
    private static func candidate(_ host: String, _ labels: [String: String] = [:])
        -> PlacementOrder.Candidate
    {
        PlacementOrder.Candidate(
            host: Fixture.host(host),
            labels: labels.sorted { $0.key < $1.key }.map { Label(name: $0.key, value: $0.value) })
    }

    private static let hosts = ["a", "b", "c", "d"].map { candidate($0) }

    private static func order(
        _ candidates: [PlacementOrder.Candidate], key: String = "k",
        _ placement: Placement = Placement(),
        last: RunOutcome? = nil
    ) throws -> [String] {
        PlacementOrder.order(candidates, for: try Key(key), placement: placement, lastOutcome: last)
            .map(\.text)
    }

    @Test("G33: No job goes to a host without cgroups")
    func withoutCgroups() throws {
        let hosts = [Self.candidate("a", ["no-cgroups": "true"]), Self.candidate("b")]
        #expect(try Self.order(hosts) == ["b"])
        #expect(PlacementOrder.obstacle(to: Placement(), among: hosts) == nil)
        #expect(
            PlacementOrder.obstacle(to: Placement(), among: [hosts[0]])?.contains("cgroups") == true
        )
    }

    @Test("C6: The ranking does not depend on the order of the candidates")
    func independentOfInputOrder() throws {
        let forward = try Self.order(Self.hosts)
        #expect(try Self.order(Self.hosts.reversed()) == forward)
        #expect(forward.sorted() == ["a", "b", "c", "d"])
    }

    @Test("C6: A limited order is the beginning of the whole order", arguments: [1, 7, 64, 200])
    func limitedOrder(limit: Int) throws {
        let hosts = (0..<150).map { Self.candidate("h\($0)", $0 % 30 == 0 ? ["ssd": "yes"] : [:]) }
        let placement = Placement(prefer: [Label(name: "ssd", value: "yes")])
        for key in ["a", "b", "c"] {
            let limited = PlacementOrder.order(
                hosts, for: try Key(key), placement: placement, lastOutcome: nil, limit: limit)
            let whole = try Self.order(hosts, key: key, placement)
            #expect(limited.map(\.text) == Array(whole.prefix(limit)))
        }
    }

    @Test("C6: Hosts without a required label are excluded, and 'host' matches the host name")
    func requiredLabels() throws {
        let candidates = [
            Self.candidate("a", ["zone": "eu"]), Self.candidate("b", ["zone": "us"]),
            Self.candidate("c"),
        ]
        let zone = Placement(require: [Label(name: "zone", value: "eu")])
        #expect(try Self.order(candidates, zone) == ["a"])
        let host = Placement(require: [Label(name: "host", value: "c")])
        #expect(try Self.order(candidates, host) == ["c"])
        let both = Placement(require: zone.require + host.require)
        #expect(try Self.order(candidates, both).isEmpty)
    }

    @Test("C6: The number of preferred labels is the primary sort key")
    func preferredLabels() throws {
        let candidates = [
            Self.candidate("a"), Self.candidate("b", ["x": "1"]),
            Self.candidate("c", ["x": "1", "y": "2"]),
        ]
        let placement = Placement(
            prefer: [Label(name: "x", value: "1"), Label(name: "y", value: "2")])
        let last = Fixture.runOutcome(1, .exited(code: 0), .spontaneous)
        #expect(try Self.order(candidates, placement, last: last) == ["c", "b", "a"])
    }

    @Test(
        "C6: The previous host ranks first after an exit, and last after a loss",
        arguments: [
            (RunOutcome.Termination.exited(code: 1), RunOutcome.Cause.spontaneous, true),
            (.signalled(9, dumpedCore: false), .stopped, true),
            (.exited(code: 0), .hostShutdown, false), (.exited(code: 0), .fenced, false),
            (.lost, .fenced, false), (.launchFailed(step: 1, errorNumber: 2), .spontaneous, false),
            (.refused("x"), .spontaneous, false), (.exited(code: 0), .moved, false),
        ])
    func lastHostAffinity(how: RunOutcome.Termination, cause: RunOutcome.Cause, isFirst: Bool)
        throws
    {
        for key in (0..<20).map({ "k\($0)" }) {
            let last = Fixture.runOutcome(1, how, cause)
            let order = try Self.order(Self.hosts, key: key, last: last)
            #expect((isFirst ? order.first : order.last) == "a")
        }
    }

    @Test("C6: Keys are spread evenly over all hosts")
    func spreadsKeys() throws {
        var counts: [String: Int] = [:]
        for index in 0..<1000 {
            counts[try Self.order(Self.hosts, key: "key-\(index)")[0], default: 0] += 1
        }
        #expect(counts.count == 4)
        #expect(counts.values.allSatisfy { (180...320).contains($0) })
    }
}
