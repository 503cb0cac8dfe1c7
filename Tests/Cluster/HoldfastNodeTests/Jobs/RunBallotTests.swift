import HoldfastCalendar
import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Counts the ballots of restarts and ticks, and checks their order (C20, C21).
@Suite("Ballots of restarts and ticks")
struct RunBallotTests {
    private let a = name("a")
    private let job = key("job")

    /// Returns a cluster whose host `a` runs a service without a restart delay.
    private func clusterWithService() throws -> TestCluster {
        var cluster = try TestCluster.serving()
        var spec = JobSpec(command: ["/bin/sleep"])
        spec.placement.prefer = [Label(name: "host", value: "a")]
        spec.restart.delay = .zero
        _ = cluster.perform(.change(self.job, .declare(spec)), at: self.a)
        cluster.run(for: .milliseconds(200))
        try #require(cluster.runners(of: self.job) == [self.a])
        return cluster
    }

    @Test("C20: One ballot stands between an exit and the next launch")
    func restartTakesOneBallot() throws {
        var cluster = try self.clusterWithService()
        let first = try #require(cluster.cachedRecord(self.job, on: self.a))
        var records: Set = [first]
        cluster.exit(self.job, on: self.a, code: 1)
        _ = cluster.run(
            until: { cluster in
                if let record = cluster.cachedRecord(self.job, on: self.a) {
                    records.insert(record)
                }
                return cluster.launches.count == 2
            }, within: .seconds(1))
        let second = try #require(records.subtracting([first]).first)
        #expect(records.count == 2 && cluster.launches.last?.name.token == second.token)
        #expect(second.lastOutcome?.token == first.token && second.restarts == 1)
        cluster.run(for: .milliseconds(8))
        #expect(cluster.cachedRecord(self.job, on: self.a) == second)
        cluster.run(for: .milliseconds(100))
        #expect(cluster.hosts[self.a]?.guardProcess?.unacknowledgedExits.isEmpty == true)
        let kinds = cluster.events.filter { $0.host == self.a && $0.event.key == self.job }
        #expect(kinds.suffix(3).map(\.event.kind) == [.runFailed, .claimed, .started])
    }

    @Test("C20: A service without a delay still moves after 'move_after' failures")
    func restartObeysMoveAfter() throws {
        var cluster = try self.clusterWithService()
        for _ in 1...3 {
            #expect(cluster.runners(of: self.job) == [self.a])
            cluster.exit(self.job, on: self.a, code: 1)
            cluster.run(for: .milliseconds(200))
        }
        #expect(cluster.runners(of: self.job).count == 1)
        #expect(cluster.runners(of: self.job) != [self.a])
    }

    @Test("C20: A stop that the holder has not learned prevents the restart")
    func restartObeysUnseenStop() throws {
        var cluster = try self.clusterWithService()
        cluster.shouldDeliver = { [a] _, _, to in to != a }
        _ = cluster.perform(.change(self.job, .stop), at: name("b"))
        cluster.shouldDeliver = { _, _, _ in true }
        cluster.exit(self.job, on: self.a, code: 1)
        cluster.run(for: .seconds(1))
        #expect(cluster.launches.count == 1)
        #expect(cluster.cachedRecord(self.job, on: self.a)?.holder == nil)
    }

    @Test(
        "C21: The start and end of a tick wait for the other launches, for at most 100 ms",
        arguments: [(launchMilliseconds: 40, waitMilliseconds: 40), (900, 100)])
    func ticksLaunchFirst(launchMilliseconds: Int64, waitMilliseconds: Int64) throws {
        var cluster = try TestCluster.serving()
        let slow = key("slow")
        cluster.launchDelays[slow.text] = .milliseconds(launchMilliseconds)
        var spec = JobSpec(
            command: ["/bin/true"],
            schedule: JobSchedule(.every(.seconds(4), anchor: WallTime(milliseconds: 0))))
        spec.placement.require = [Label(name: "host", value: "a")]
        for key in [self.job, slow] {
            _ = cluster.perform(.change(key, .declare(spec)), at: self.a)
        }
        let isLaunched = cluster.run(until: { !$0.launches.isEmpty }, within: .seconds(5))
        try #require(isLaunched)
        let launchedAt = cluster.currentTime.wall.milliseconds
        cluster.run(for: .milliseconds(5))
        cluster.exit(self.job, on: self.a, code: 0)
        cluster.run(for: .milliseconds(waitMilliseconds - 10))
        #expect(cluster.cachedRecord(self.job, on: self.a)?.holder?.phase == .starting)
        cluster.run(for: .milliseconds(25))
        let record = try #require(cluster.cachedRecord(self.job, on: self.a))
        guard case .ended(let result)? = record.schedule?.outcomes.last?.kind else {
            Issue.record("the tick has no outcome")
            return
        }
        #expect(abs(result.startedAt.milliseconds - launchedAt) <= 3)
        #expect(cluster.events.contains { $0.event.key == self.job && $0.event.kind == .started })
    }
}
