import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("Dormant schedules (C7)")
struct DormantScheduleTests {
    private let voter = name("a")
    private let worker = name("d")
    private let keys = (1...20).map { key("job\($0)") }

    /// Returns a cluster whose jobs can run only on a non-voter, with a tick after `delay`.
    private func cluster(tickAfter delay: Duration) throws -> TestCluster {
        var cluster = try TestCluster.withNonVoters()
        var spec = JobSpec(command: ["/bin/job"])
        spec.placement.require = [Label(name: "host", value: self.worker.text)]
        spec.schedule = JobSchedule(.every(delay, anchor: cluster.currentTime.wall))
        for key in self.keys { _ = cluster.perform(.change(key, .declare(spec)), at: self.voter) }
        cluster.run(for: .seconds(15))
        return cluster
    }

    @Test("Nothing visits or offers a schedule until shortly before its tick, which is on time")
    func wakeUp() throws {
        var cluster = try self.cluster(tickAfter: .seconds(120))
        #expect(cluster.hosts[self.voter]?.node?.activeKeys.isEmpty == true)
        #expect(self.keys.allSatisfy { cluster.cachedRecord($0, on: self.worker) == nil })
        cluster.crashAgent(self.worker)
        cluster.start(self.worker)
        cluster.run(for: .seconds(103))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0).isEmpty })
        cluster.run(for: .seconds(3))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0) == [self.worker] })
    }

    @Test("A tick that a step of all clocks makes due runs at once")
    func clockStep() throws {
        var cluster = try self.cluster(tickAfter: .seconds(3600))
        for host in cluster.hosts.keys { cluster.clockSkewMilliseconds[host] = 3_580_000 }
        cluster.run(for: .seconds(15))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0) == [self.worker] })
    }
}
