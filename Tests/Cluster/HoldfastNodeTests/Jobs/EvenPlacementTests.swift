import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests how services are shared among the hosts (C6).
@Suite("Even placement")
struct EvenPlacementTests {
    private let hosts = ["a", "b", "c", "d", "e", "f", "g"].map(name(_:))

    /// Returns a cluster whose hosts have the given zones, one letter each.
    private func cluster(zones: String) throws -> TestCluster {
        try TestCluster.joined(Array(self.hosts.prefix(zones.count))) {
            $0.zones = Dictionary(uniqueKeysWithValues: zip(self.hosts, zones.map(String.init)))
        }
    }

    /// Declares jobs at once, and waits until all of them run.
    private func declare(_ names: [String], _ placement: Placement, _ cluster: inout TestCluster)
        -> [Key]
    {
        let keys = names.map(key(_:))
        let spec = JobSpec(command: ["/bin/sleep"], placement: placement)
        for key in keys { _ = cluster.submit(.change(key, .declare(spec)), at: self.hosts[0]) }
        cluster.run(for: .seconds(2))
        return keys
    }

    private func loads(_ keys: [Key], _ cluster: TestCluster) -> [Int] {
        let runners = keys.flatMap(cluster.runners(of:))
        return self.hosts.prefix(cluster.hosts.count).map { host in runners.count { $0 == host } }
    }

    @Test(
        "C6: New services and those of a failed host spread evenly, also over non-voters",
        arguments: [(3, 6), (3, 7), (3, 60), (5, 10), (7, 42)])
    func spreadsEvenly(hostCount: Int, count: Int) throws {
        var cluster = try self.cluster(zones: String(repeating: "x", count: hostCount))
        let keys = self.declare((1...count).map { "job-\($0)" }, Placement(), &cluster)
        for failed in 0...1 {
            let loads = self.loads(keys, cluster).dropFirst(failed)
            #expect(loads.reduce(0, +) == count)
            #expect(loads.max()! - loads.min()! <= 1, "\(loads)")
            cluster.crashMachine(self.hosts[0])
            cluster.run(for: .seconds(12))
        }
    }

    @Test("C6: Only the hosts that a job requires or prefers share it")
    func respectsLabels() throws {
        let label = [Label(name: "zone", value: "y")]
        for placement in [Placement(require: label), Placement(prefer: label)] {
            var cluster = try self.cluster(zones: "xxyyy")
            let keys = self.declare((1...12).map { "job-\($0)" }, placement, &cluster)
            #expect(self.loads(keys, cluster) == [0, 0, 4, 4, 4])
        }
    }

    @Test("C6: Instances keep to different hosts, also after a failover")
    func spreadsOverHosts() throws {
        var cluster = try self.cluster(zones: "xxxxx")
        // The loads alone would put all instances on the two idle hosts.
        for host in self.hosts.prefix(3) {
            let pinned = Placement(require: [Label(name: "host", value: host.text)])
            _ = self.declare((1...4).map { "\(host)/\($0)" }, pinned, &cluster)
        }
        let keys = self.declare(["w@1", "w@2", "w@3"], Placement(spread: .host), &cluster)
        #expect(self.loads(keys, cluster).count { $0 == 1 } == 3)
        cluster.crashMachine(self.hosts[4])
        cluster.run(for: .seconds(12))
        #expect(self.loads(keys, cluster).count { $0 == 1 } == 3)
    }

    @Test(
        "C6: Instances keep to different zones, whatever their names",
        arguments: [["1", "2"], ["1", "3"], ["primary", "replica"], ["2", "4", "6", "8"]])
    func spreadsOverZones(names: [String]) throws {
        var cluster = try self.cluster(zones: "xxxyy")
        let keys = self.declare(names.map { "w@" + $0 }, Placement(spread: .zone), &cluster)
        let loads = self.loads(keys, cluster)
        #expect(loads.max() == 1 && loads[3] + loads[4] == names.count / 2, "\(loads)")
        cluster.crashMachine(self.hosts[loads[3] > 0 ? 3 : 4])
        cluster.run(for: .seconds(12))
        #expect(self.loads(keys, cluster).suffix(2).reduce(0, +) == names.count / 2)
    }

    @Test(
        "C6: Surplus instances go to the zones that have a free host", arguments: ["za", "ff", "w"])
    func fillsUnequalZones(template: String) throws {
        var cluster = try self.cluster(zones: "aabbc")
        let keys = self.declare(
            (1...5).map { "\(template)@\($0)" }, Placement(spread: .zone), &cluster)
        #expect(self.loads(keys, cluster) == [1, 1, 1, 1, 1])
    }

    @Test("C6: An idle host that claims nothing delays a service by less than a second")
    func waitIsBounded() throws {
        var cluster = try self.cluster(zones: "xxxx")
        let idle = self.hosts[3]
        cluster.shouldDeliver = { envelope, _, receiver in
            if case .offer = envelope.message { receiver != idle } else { true }
        }
        let keys = (1...12).map { key("job-\($0)") }
        for key in keys {
            _ = cluster.submit(.change(key, .declare(JobSpec(command: ["/a"]))), at: self.hosts[0])
        }
        cluster.run(for: .milliseconds(1100))
        #expect(self.loads(keys, cluster).prefix(3).reduce(0, +) == 12)
    }
}
