import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation
import Testing

extension Scenario {
    /// Returns a cluster with the given number of voters, in which every host has an open session.
    static func cluster(
        hosts: Int = 3, voters: Int = 3, seed: UInt64 = 1, leaseDuration: Duration = .seconds(6)
    ) throws -> Scenario {
        var settings = SimulationSettings.faultFree(seed: seed, hostCount: hosts, keyCount: 8)
        settings.lease = .defaults(leaseDuration: leaseDuration)
        settings.entryCount = 8
        settings.tombstoneThreshold = 3
        settings.tombstoneGCInterval = .seconds(1)
        settings.initialMemberCount = voters
        var scenario = Scenario(settings)
        for host in voters..<hosts { scenario.simulation.join(host) }
        scenario.simulation.run(for: .seconds(7))
        try #require(scenario.simulation.voterIndices == Array(0..<voters))
        return scenario
    }

    /// Starts one job on every host.
    ///
    /// Host `n` runs key `n`.
    mutating func runOneJobPerHost() throws {
        for host in self.simulation.names.indices {
            let key = self.simulation.key(host)
            self.simulation.request(.change(key, .declare(self.spec(preferring: host))), on: 0)
            let isRunning = self.simulation.run(within: .seconds(2)) {
                $0.convergenceProblem(of: key) == nil && $0.holder(of: key) == host
            }
            try #require(isRunning)
        }
    }

    func spec(preferring host: Int) -> JobSpec {
        var spec = Self.spec
        spec.placement = Placement(prefer: [
            Label(name: "host", value: self.simulation.names[host].text)
        ]
        )
        return spec
    }

    /// The fencing token of the executing run of each host's key, or `nil` if the key is not
    /// executing.
    var executingTokens: [Token?] {
        self.simulation.names.indices.map {
            self.simulation.run(executing: self.simulation.key($0))?.token
        }
    }
}

@Suite("Network-wide outages (S13)")
struct OutageScenarioTests {
    @Test(
        "Frozen jobs resume with their tokens although the hosts reconnect one by one",
        arguments: [(3, 3, 6), (5, 5, 6), (5, 3, 6), (3, 3, 1)], [5, 20])
    func frozenJobsResume(_ shape: (hosts: Int, voters: Int, leaseSeconds: Int), outage: Int) throws
    {
        var scenario = try Scenario.cluster(
            hosts: shape.hosts, voters: shape.voters, leaseDuration: .seconds(shape.leaseSeconds))
        try scenario.runOneJobPerHost()
        let before = scenario.executingTokens
        scenario.simulation.cutAllLinks(for: .seconds(outage), stagger: .milliseconds(1400))
        scenario.simulation.run(for: .seconds(outage))
        #expect(scenario.executingTokens.allSatisfy { $0 == nil })
        scenario.simulation.run(for: .seconds(15))
        #expect(!scenario.simulation.observed.contains { $0.event.kind == .hostDown })
        // The simulator makes one freeze in ten so slow that the job is killed instead (G11).
        let killed = zip(before, scenario.executingTokens).count { $0 != $1 }
        #expect(killed <= scenario.simulation.statistics.slowFreezes && killed < shape.hosts)
        #expect(scenario.simulation.violation == nil)
    }

    @Test("The job of a host that died in the outage fails over one lease after the outage")
    func hostDiesDuringOutage() throws {
        // With this seed, no freeze is so slow that the job is killed instead (G11).
        var scenario = try Scenario.cluster(seed: 2)
        try scenario.runOneJobPerHost()
        let before = scenario.executingTokens
        scenario.simulation.cutAllLinks(for: .seconds(20))
        scenario.simulation.cutPower(2)
        scenario.simulation.run(for: .seconds(20))
        let key = scenario.simulation.key(2)
        let moved = scenario.simulation.run(within: .seconds(8)) { $0.holder(of: key) != nil }
        #expect(moved)
        #expect(scenario.executingTokens.prefix(2) == before.prefix(2))
    }

    @Test("In a two-host cluster, jobs resume after the sole voter's agent was stopped")
    func stoppedVoter() throws {
        var scenario = try Scenario.cluster(hosts: 2, voters: 1)
        try scenario.runOneJobPerHost()
        // A freeze is otherwise sometimes slow, and the run is then killed instead (G11).
        scenario.simulation.endFaults()
        let before = scenario.executingTokens
        scenario.simulation.isolate(0, for: .seconds(21))
        scenario.simulation.hangAgent(0, for: .seconds(20))
        scenario.simulation.run(for: .seconds(15))
        #expect(scenario.executingTokens == [nil, nil])
        scenario.simulation.run(for: .seconds(20))
        #expect(scenario.executingTokens == before)
    }

    @Test("A dead host's session closes after one lease, even if no other voter has a session")
    func ordinaryFailover() throws {
        var scenario = try Scenario.cluster()
        for host in 0..<2 { scenario.simulation.killGuard(host) }
        scenario.simulation.run(for: .seconds(20))
        scenario.simulation.cutPower(2)
        let isClosed = scenario.simulation.run(within: .milliseconds(6200)) {
            $0.chosenSession(of: 2)?.isOpen == false
        }
        #expect(isClosed)
    }

    @Test("The only one of five voters that reaches a majority takes over the jobs")
    func starTopology() throws {
        var scenario = try Scenario.cluster(hosts: 5, voters: 5)
        try scenario.runOneJobPerHost()
        scenario.simulation.cutPower(4)
        scenario.simulation.intercept = { _, from, to in from == 0 || to == 0 ? .pass : .drop }
        let key = scenario.simulation.key(4)
        let moved = scenario.simulation.run(within: .seconds(7)) { $0.holder(of: key) == 0 }
        #expect(moved)
    }
}

@Suite("One voter is down (P14)")
struct MinorityDownScenarioTests {
    /// The latency limit, which allows a few round trips of at most 4 ms and syncs of at most 3 ms.
    private static let latencyLimit = Duration.milliseconds(45)

    private static func put(_ entry: EntryID, _ value: UInt8) -> NodeRequest {
        let put = EntryPut(value: [value], condition: .any, at: WallTime(milliseconds: 0))
        return .changeEntry(entry, .put(put), within: nil)
    }

    @Test("Requests do not wait for the dead voter", arguments: 0..<3, 1...2)
    func requestsDoNotWait(victim: Int, offset: Int) throws {
        var scenario = try Scenario.cluster(hosts: 4)
        let proposer = (victim + offset) % 3
        let restarted = scenario.host(otherThan: victim, proposer)
        // The restarted voter has a higher ceiling and lacks a row.
        scenario.simulation.killAgent(restarted)
        _ = scenario.simulation.latency(of: Self.put(scenario.simulation.entry(0), 1), on: proposer)
        scenario.simulation.restartAgent(restarted)
        scenario.simulation.run(for: .milliseconds(100))
        scenario.simulation.cutPower(victim)
        scenario.simulation.run(for: .milliseconds(700))
        let first = scenario.simulation.latency(
            of: .readEntry(scenario.simulation.entry(0), within: nil), on: proposer)
        #expect(try #require(first) < Simulation.latencyLimit)
        scenario.simulation.run(for: .seconds(1))
        let requests =
            (1..<4).map { Self.put(scenario.simulation.entry($0), 2) }
            + [.syncClock, .listKeys, .backup(1, after: nil)]
        for host in [proposer, restarted, 3] {
            for request in requests {
                let latency = scenario.simulation.latency(of: request, on: host)
                #expect(try #require(latency) < Self.latencyLimit, "\(request) on h\(host)")
            }
        }
        #expect(scenario.simulation.violation == nil)
    }

    @Test("A job that prefers the dead host starts without a ranking delay", arguments: 0..<4)
    func noRankingDelay(victim: Int) throws {
        var scenario = try Scenario.cluster(hosts: 4)
        let proposer = scenario.host(otherThan: victim)
        scenario.simulation.cutPower(victim)
        // The others leave a job to its preferred host until that host counts as down.
        scenario.simulation.run(for: .milliseconds(1700))
        var spec = scenario.spec(preferring: victim)
        spec.placement.prefer +=
            spec.placement.prefer + scenario.spec(preferring: proposer).placement.prefer
        let key = scenario.key
        scenario.simulation.request(.change(key, .declare(spec)), on: proposer)
        let isRunning = scenario.simulation.run(within: .milliseconds(55)) {
            $0.holder(of: key) != nil
        }
        #expect(isRunning)
    }

    @Test("A non-voter lists and starts jobs immediately after a voter dies", arguments: 0..<3)
    func nonVoter(victim: Int) throws {
        var scenario = try Scenario.cluster(hosts: 4)
        scenario.simulation.cutPower(victim)
        var spec = Scenario.spec
        spec.placement = Placement(require: scenario.spec(preferring: 3).placement.prefer)
        var listing = scenario.simulation
        #expect(try #require({ listing.latency(of: .syncAll, on: 3) }()) < Simulation.latencyLimit)
        let keys = (0..<8).map(scenario.simulation.key)
        for key in keys {
            scenario.simulation.request(
                .change(key, .declare(spec)), on: scenario.host(otherThan: victim))
        }
        let run = scenario.simulation.run(within: .milliseconds(200)) { simulation in
            keys.allSatisfy { simulation.holder(of: $0) == 3 }
        }
        #expect(run)
    }
}

@Suite("Deletions whose tombstones were collected (X4, X5)")
struct MissedDeletionScenarioTests {
    /// Returns a cluster of three voters and the subscribed non-voter h3.
    ///
    /// All four hosts know one entry and one job.
    private static func clusterWithWatcher(seed: UInt64 = 1) throws -> Scenario {
        var scenario = try Scenario.cluster(hosts: 4, seed: seed)
        scenario.simulation.subscribe(on: 3)
        var spec = Scenario.spec
        spec.start = .onDemand
        scenario.simulation.request(.change(scenario.key, .declare(spec)), on: 0)
        scenario.simulation.put(scenario.simulation.entry(0), on: 0)
        scenario.simulation.run(for: .seconds(1))
        try #require(scenario.simulation.watcher(on: 3).present == [scenario.simulation.entry(0)])
        return scenario
    }

    private static func deleteAndCollectTombstones(_ scenario: inout Scenario, on host: Int) {
        scenario.simulation.request(.change(scenario.key, .remove), on: host)
        scenario.simulation.delete(scenario.simulation.entry(0), on: host)
        scenario.simulation.triggerTombstoneGC(on: host)
    }

    private static func expectDeletionSeen(_ scenario: Scenario, on host: Int) {
        #expect(scenario.simulation.violation == nil)
        #expect(scenario.simulation.staleRecord(on: host) == nil)
        #expect(
            scenario.simulation.watcher(on: host).deleted.contains(scenario.simulation.entry(0)))
    }

    @Test("A partitioned host reports the deletion and a gap", arguments: [2, 3], 1...2)
    func partition(host: Int, collections: Int) throws {
        var scenario = try Self.clusterWithWatcher()
        scenario.simulation.isolate(host, for: .seconds(60))
        Self.deleteAndCollectTombstones(&scenario, on: 0)
        for _ in 1..<collections { scenario.simulation.triggerTombstoneGC(on: 0) }
        scenario.simulation.run(for: .seconds(1))
        scenario.simulation.healNetwork()
        scenario.simulation.run(for: .seconds(2))
        Self.expectDeletionSeen(scenario, on: host)
        #expect(scenario.simulation.watcher(on: host).gapCount == 1)
        #expect(
            scenario.simulation.observed.contains { $0.host == host && $0.event.kind == .deleted })
    }

    @Test("A non-voter reports the deletion regardless of which voter dies", arguments: 0..<3)
    func sourceDies(victim: Int) throws {
        var scenario = try Self.clusterWithWatcher()
        scenario.simulation.cutPower(victim)
        Self.deleteAndCollectTombstones(&scenario, on: scenario.host(otherThan: victim))
        scenario.simulation.run(for: .seconds(2))
        Self.expectDeletionSeen(scenario, on: 3)
    }

    @Test("A host that becomes a voter before it has caught up reports the deletion")
    func promoted() throws {
        var scenario = try Self.clusterWithWatcher()
        scenario.simulation.isolate(3, for: .seconds(60))
        Self.deleteAndCollectTombstones(&scenario, on: 0)
        scenario.simulation.intercept = { envelope, _, _ in
            switch envelope.message {
            case .syncResponse, .digest, .inventory: .drop
            default: .pass
            }
        }
        scenario.simulation.healNetwork()
        scenario.simulation.run(for: .seconds(8))
        try #require(scenario.simulation.staleRecord(on: 3) != nil)
        scenario.simulation.request(
            .setVoters(3, [0, 1, 3].map { scenario.simulation.names[$0] }), on: 0)
        scenario.simulation.run(for: .seconds(2))
        try #require(scenario.simulation.voterIndices == [0, 1, 3])
        Self.expectDeletionSeen(scenario, on: 3)
    }

    @Test("Tombstone collection in a healthy cluster causes no gap", arguments: UInt64(1)...3)
    func healthy(seed: UInt64) throws {
        var scenario = try Self.clusterWithWatcher(seed: seed)
        scenario.simulation.run(for: .seconds(12))
        Self.deleteAndCollectTombstones(&scenario, on: 0)
        scenario.simulation.run(for: .seconds(15))
        for host in 0..<4 {
            Self.expectDeletionSeen(scenario, on: host)
            #expect(scenario.simulation.watcher(on: host).gapCount == 0)
        }
    }

    @Test("A non-voter reports a gap when its subscription expires")
    func subscriptionExpires() throws {
        var scenario = try Self.clusterWithWatcher()
        scenario.simulation.run(for: .seconds(62))
        #expect(scenario.simulation.watcher(on: 3).gapCount == 1)
    }

    @Test("The deletion is detected even if every quorum read times out")
    func slowReads() throws {
        var scenario = try Self.clusterWithWatcher()
        scenario.simulation.isolate(3, for: .seconds(60))
        Self.deleteAndCollectTombstones(&scenario, on: 0)
        scenario.simulation.intercept = { envelope, _, to in
            if case .readResponse = envelope.message, to == 3 { .drop } else { .pass }
        }
        scenario.simulation.healNetwork()
        scenario.simulation.run(for: .seconds(2))
        Self.expectDeletionSeen(scenario, on: 3)
    }
}
