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
        #expect(cluster.hosts[self.voter]?.node?.value.activeKeys.isEmpty == true)
        #expect(self.keys.allSatisfy { cluster.cachedRecord($0, on: self.worker) == nil })
        cluster.crashAgent(self.worker)
        cluster.start(self.worker)
        cluster.run(for: .seconds(103))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0).isEmpty })
        cluster.run(for: .seconds(3))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0) == [self.worker] })
    }

    @Test("A tick is on time although its first offers are lost")
    func lostOffers() throws {
        var cluster = try self.cluster(tickAfter: .seconds(120))
        cluster.shouldDeliver = { envelope, _, _ in
            !envelope.messages.contains { if case .offer = $0 { true } else { false } }
        }
        cluster.run(for: .seconds(85))
        cluster.heal()
        cluster.run(for: .seconds(21))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0) == [self.worker] })
    }

    @Test("R8: A non-voter that caches no schedule knows the voters' time for a recovery")
    func timeForRecovery() throws {
        var cluster = try self.cluster(tickAfter: .seconds(3600))
        cluster.clockSkewMilliseconds[self.worker] = -300_000
        cluster.crashAgent(self.worker)
        cluster.start(self.worker)
        cluster.run(for: .seconds(35))
        let node = try #require(cluster.hosts[self.worker]?.node)
        let time = node.value.clock.latestWall(
            among: node.value.hosts, at: cluster.currentTime(of: self.worker))
        #expect(abs(time.milliseconds - cluster.currentTime.wall.milliseconds) < 100)
    }

    @Test("The clocks of hosts that have fallen silent make room for others")
    func silentClocks() throws {
        var cluster = try self.cluster(tickAfter: .seconds(3600))
        var clock = try #require(cluster.hosts[self.voter]?.node).value.clock
        let start = cluster.currentTime
        for number in 1...16 {
            clock.record(
                start.wall, clusterTime: nil, delay: .zero, [], from: name("h\(number)"), at: start)
        }
        let hadRoom = clock.makeRoom(for: name("new"), keeping: [], at: start)
        cluster.run(for: .seconds(11))
        let hasRoom = clock.makeRoom(for: name("new"), keeping: [], at: cluster.currentTime)
        #expect(!hadRoom && hasRoom)
    }

    @Test("A tick that a step of all clocks makes due runs at once")
    func clockStep() throws {
        var cluster = try self.cluster(tickAfter: .seconds(3600))
        for host in cluster.hosts.keys { cluster.clockSkewMilliseconds[host] = 3_580_000 }
        cluster.run(for: .seconds(15))
        #expect(self.keys.allSatisfy { cluster.runners(of: $0) == [self.worker] })
    }

    @Test(
        "Timers are set again after a brief change of the time",
        arguments: [-5000, 0, 5000] as [Int64])
    func briefChange(step: Int64) {
        let now = TestCluster().currentTime
        let other = EventTime(
            clocks: now.clocks, wall: WallTime(milliseconds: now.wall.milliseconds + step))
        var clock = ClusterClock(
            settings: NodeSettings(
                host: self.voter, incarnation: 1, labels: [], address: "", lease: .defaults()))
        for time in [now, other, now] { clock.recordTimer(at: time) }
        var outbox = Outbox(host: self.voter, randomness: SeededRandom(seed: 1), now: now)
        let isChanged = clock.broadcast([], [], asking: [], &outbox)
        #expect(isChanged == (step != 0))
    }
}
