import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("Distant hosts, zones and wrong clocks")
struct DistanceTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let job = JobSpec(command: ["/bin/job"])

    private func status(_ cluster: TestCluster, of peer: HostName, on host: HostName) -> NodeStatus
        .Peer?
    {
        cluster.hosts[host]?.node?.value.status(at: cluster.currentTime).peers.first {
            $0.host == peer
        }
    }

    @Test("The round trip follows the distance in both directions (P14)")
    func roundTrip() throws {
        var cluster = try TestCluster.withNonVoters()
        for delay in [150, 5] {
            cluster.latency = { _, _ in .milliseconds(delay) }
            cluster.run(for: .seconds(5))
            for (host, peer) in [(self.a, self.b), (self.a, name("d")), (name("d"), self.a)] {
                #expect(
                    self.status(cluster, of: peer, on: host)?.roundTrip == .milliseconds(2 * delay))
            }
        }
    }

    @Test("Services and ticks run on a preferred host that is far away (C6)", arguments: [40, 150])
    func distantPreference(delay: Int) throws {
        var cluster = try TestCluster.serving()
        cluster.latency = { [c] in .milliseconds($0 == c || $1 == c ? delay : 1) }
        cluster.run(for: .seconds(4))
        let keys = (0..<8).map { key("job\($0)") }
        for (index, key) in keys.enumerated() {
            var spec = self.job
            spec.placement.prefer = [Label(name: "host", value: self.c.text)]
            if index > 5 {
                spec.schedule = JobSchedule(.every(.seconds(2), anchor: cluster.currentTime.wall))
            }
            _ = cluster.submit(.change(key, .declare(spec)), at: self.a)
        }
        cluster.run(for: .seconds(6))
        #expect(keys.allSatisfy { cluster.runners(of: $0) == [self.c] })
    }

    @Test("At 150 ms, services spread evenly and fail over within the lease plus 3 s")
    func distantFailover() throws {
        var cluster = try TestCluster.serving()
        cluster.latency = { _, _ in .milliseconds(150) }
        cluster.run(for: .seconds(4))
        let keys = (0..<90).map { key("job\($0)") }
        for key in keys { _ = cluster.submit(.change(key, .declare(self.job)), at: self.a) }
        cluster.run(for: .seconds(8))
        for host in [self.a, self.b, self.c] {
            #expect((28...32).contains(keys.count { cluster.runners(of: $0) == [host] }))
        }
        cluster.crashMachine(self.b)
        cluster.run(for: cluster.lease.leaseDuration + .seconds(3))
        #expect(keys.allSatisfy { cluster.cachedRecord($0, on: self.a)?.holder?.isReady == true })
        #expect(keys.allSatisfy { [[self.a], [self.c]].contains(cluster.runners(of: $0)) })
    }

    @Test("A broken link is told from a failed host, and delays no change (P19)")
    func brokenLink() throws {
        var cluster = try TestCluster.serving()
        var spec = self.job
        spec.placement.require = [Label(name: "host", value: self.b.text)]
        _ = cluster.perform(.change(key("web"), .declare(spec)), at: self.a)
        cluster.shouldDeliver = { [c] _, from, to in from == c || to == c }
        cluster.run(for: .seconds(4))
        #expect(self.status(cluster, of: self.b, on: self.a)?.reachedBy == self.c)
        _ = cluster.perform(.change(key("web"), .stop), at: self.a)
        cluster.run(for: .milliseconds(100))
        #expect(cluster.runners(of: key("web")).isEmpty)
        // The two hosts do not repair each other's write-backs forever.
        cluster.run(for: .seconds(5))
        let ballot = cluster.hosts[self.c]?.node?.value.cache.keys[key("web")]?.ballot
        cluster.run(for: .seconds(10))
        #expect(cluster.hosts[self.c]?.node?.value.cache.keys[key("web")]?.ballot == ballot)
        cluster.crashMachine(self.b)
        cluster.run(for: .seconds(3))
        #expect(self.status(cluster, of: self.b, on: self.a)?.reachedBy == nil)
    }

    @Test("A vote leaves a zone that has a majority, unless the voters were named (M13)")
    func zones() throws {
        var cluster = try TestCluster.withNonVoters()
        cluster.zones = [self.a: "x", self.b: "x", self.c: "y", name("d"): "z"]
        for host in cluster.zones.keys.sorted() {
            cluster.crashAgent(host)
            cluster.start(host)
            cluster.run(for: .seconds(5))
        }
        func voters() -> [HostName]? {
            cluster.hosts[self.c]?.node?.value.configuration?.voters.map(\.host)
        }
        cluster.run(for: .seconds(5))
        #expect(voters() == [self.a, self.c, name("d")])
        _ = cluster.perform(.setVoters(3, [self.a, self.b, self.c]), at: self.c)
        cluster.run(for: .seconds(30))
        #expect(voters() == [self.a, self.b, self.c])
    }

    @Test("A wrong clock is named, also without a schedule (C7)")
    func wrongClock() throws {
        var cluster = try TestCluster.serving()
        cluster.clockSkewMilliseconds[self.b] = -3_600_000
        cluster.run(for: .seconds(3))
        for host in [self.a, self.b] {
            let health = cluster.hosts[host]?.node?.value.health(
                .warnings, at: cluster.currentTime(of: host))
            #expect(
                health?.warnings.first?.hasPrefix("the clock of b is 1h behind the cluster time")
                    == true)
            #expect((health?.wrongClock != nil) == (host == self.b))
        }
    }

    @Test("Resuming releases a schedule that clocks in the future have blocked (C7)")
    func blockedSchedule() throws {
        var cluster = try TestCluster.serving()
        var spec = self.job
        spec.schedule = JobSchedule(.every(.seconds(5), anchor: cluster.currentTime.wall))
        let report = key("report")
        _ = cluster.perform(.change(report, .declare(spec)), at: self.a)
        for skew: Int64 in [86_400_000, 0] {
            for host in cluster.hosts.keys { cluster.clockSkewMilliseconds[host] = skew }
            cluster.run(for: .seconds(8))
        }
        let host = try #require(cluster.runners(of: report).first)
        func resume() -> NodeResponse? {
            cluster.perform(.change(report, .schedule(.resume)), at: self.a)
        }
        let refusal = resume()
        #expect(refusal == .refused(.running, cluster.cachedRecord(report, on: self.a)))
        cluster.exit(report, on: host, code: 0)
        cluster.run(for: .seconds(8))
        #expect(cluster.runners(of: report).isEmpty)
        _ = resume()
        cluster.run(for: .seconds(6))
        #expect(cluster.runners(of: report).count == 1)
    }
}
