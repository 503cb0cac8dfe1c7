import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation
import Testing

extension Scenario {
    /// A cluster with the given number of voters, in which every host has an open session.
    static func formed(
        hosts: Int = 3, voters: Int = 3, seed: UInt64 = 1, term: Duration = .seconds(6)
    ) throws -> Scenario {
        var settings = WorldSettings.calm(seed: seed, hostCount: hosts, keyCount: 8)
        settings.lease = .defaults(term: term)
        settings.entryCount = 8
        settings.sweepCount = 3
        settings.sweepInterval = .seconds(1)
        settings.founderCount = voters
        var scenario = Scenario(settings)
        for host in voters..<hosts { scenario.world.join(host) }
        scenario.world.run(for: .seconds(7))
        try #require(scenario.world.voterIndices == Array(0..<voters))
        return scenario
    }

    /// Starts key `n` on host `n`, for every host.
    mutating func runOneJobPerHost() throws {
        for host in self.world.names.indices {
            let key = self.world.key(host)
            self.world.request(.change(key, .declare(self.spec(preferring: host))), on: 0)
            let runs = self.world.run(within: .seconds(2)) {
                $0.disorder(of: key) == nil && $0.holder(of: key) == host
            }
            try #require(runs)
        }
    }

    func spec(preferring host: Int) -> JobSpec {
        var spec = Self.spec
        spec.placement = Placement(prefer: [Label(name: "host", value: self.world.names[host].text)]
        )
        return spec
    }

    /// The token with which each host's key executes.
    var executingTokens: [Token?] {
        self.world.names.indices.map { self.world.run(executing: self.world.key($0))?.token }
    }
}

@Suite("Network-wide outages (S13)")
struct OutageScenarioTests {
    @Test(
        "frozen jobs resume with their tokens, although hosts reconnect one by one",
        arguments: [(3, 3, 6), (5, 5, 6), (5, 3, 6), (3, 3, 1)], [5, 20])
    func resume(_ shape: (hosts: Int, voters: Int, term: Int), outage: Int) throws {
        var scenario = try Scenario.formed(
            hosts: shape.hosts, voters: shape.voters, term: .seconds(shape.term))
        try scenario.runOneJobPerHost()
        let before = scenario.executingTokens
        scenario.world.cutAllLinks(for: .seconds(outage), stagger: .milliseconds(1400))
        scenario.world.run(for: .seconds(outage))
        #expect(scenario.executingTokens.allSatisfy { $0 == nil })
        scenario.world.run(for: .seconds(15))
        #expect(!scenario.world.observed.contains { $0.event.kind == .hostGone })
        // The simulator makes one freeze in ten so slow that the job is killed instead (G4).
        let killed = zip(before, scenario.executingTokens).count { $0 != $1 }
        #expect(killed <= scenario.world.figures.guardsKilledByTimer && killed < shape.hosts)
        #expect(scenario.world.violation == nil)
    }

    @Test("the job of a host that died during the outage fails over one lease after its end")
    func deadHost() throws {
        var scenario = try Scenario.formed()
        try scenario.runOneJobPerHost()
        let before = scenario.executingTokens
        scenario.world.cutAllLinks(for: .seconds(20))
        scenario.world.cutPower(2)
        scenario.world.run(for: .seconds(20))
        let key = scenario.world.key(2)
        let moved = scenario.world.run(within: .seconds(8)) { $0.holder(of: key) != nil }
        #expect(moved)
        #expect(scenario.executingTokens.prefix(2) == before.prefix(2))
    }

    @Test("in a cluster of two, jobs resume after the only voter's agent was stopped")
    func stoppedVoter() throws {
        var scenario = try Scenario.formed(hosts: 2, voters: 1)
        try scenario.runOneJobPerHost()
        let before = scenario.executingTokens
        scenario.world.isolate(0, for: .seconds(21))
        scenario.world.hangAgent(0, for: .seconds(20))
        scenario.world.run(for: .seconds(35))
        #expect(scenario.executingTokens == before)
    }

    @Test("a dead host is closed after one lease, even if the other voters have no sessions")
    func ordinaryFailover() throws {
        var scenario = try Scenario.formed()
        for host in 0..<2 { scenario.world.killGuard(host) }
        scenario.world.run(for: .seconds(20))
        scenario.world.cutPower(2)
        let isClosed = scenario.world.run(within: .milliseconds(6200)) {
            $0.chosenSession(of: 2)?.isOpen == false
        }
        #expect(isClosed)
    }

    @Test("one of five voters that alone reaches a majority takes the jobs over")
    func star() throws {
        var scenario = try Scenario.formed(hosts: 5, voters: 5)
        try scenario.runOneJobPerHost()
        scenario.world.cutPower(4)
        scenario.world.intercept = { _, from, to in from == 0 || to == 0 ? .pass : .drop }
        let key = scenario.world.key(4)
        let moved = scenario.world.run(within: .seconds(7)) { $0.holder(of: key) == 0 }
        #expect(moved)
    }
}

@Suite("One voter is down (P14)")
struct MinorityDownScenarioTests {
    /// A few round trips of at most 4 ms and syncs of at most 3 ms.
    private static let limit = Duration.milliseconds(45)

    private static func put(_ entry: EntryID, _ value: UInt8) -> NodeRequest {
        let put = EntryPut(value: [value], condition: .any, at: WallTime(milliseconds: 0))
        return .changeEntry(entry, .put(put), within: nil)
    }

    @Test("requests do not wait for it", arguments: 0..<3, 1...2)
    func requests(victim: Int, offset: Int) throws {
        var scenario = try Scenario.formed(hosts: 4)
        let asked = (victim + offset) % 3
        let restarted = scenario.other(than: victim, asked)
        // The restarted voter has a higher ceiling and lacks a row.
        scenario.world.killAgent(restarted)
        _ = scenario.world.latency(of: Self.put(scenario.world.entry(0), 1), on: asked)
        scenario.world.restartAgent(restarted)
        scenario.world.run(for: .milliseconds(100))
        scenario.world.cutPower(victim)
        scenario.world.run(for: .milliseconds(700))
        let first = scenario.world.latency(
            of: .readEntry(scenario.world.entry(0), within: nil), on: asked)
        #expect(try #require(first) < World.latencyLimit)
        scenario.world.run(for: .seconds(1))
        let requests =
            (1..<4).map { Self.put(scenario.world.entry($0), 2) }
            + [.time, .listKeys, .backup(1, after: nil)]
        for host in [asked, restarted, 3] {
            for request in requests {
                let latency = scenario.world.latency(of: request, on: host)
                #expect(try #require(latency) < Self.limit, "\(request) on h\(host)")
            }
        }
        #expect(scenario.world.violation == nil)
    }

    @Test("a job that prefers the dead host starts without a ranking delay", arguments: 0..<4)
    func ranking(victim: Int) throws {
        var scenario = try Scenario.formed(hosts: 4)
        let asked = scenario.other(than: victim)
        scenario.world.cutPower(victim)
        scenario.world.run(for: .milliseconds(1200))
        var spec = scenario.spec(preferring: victim)
        spec.placement.prefer +=
            spec.placement.prefer + scenario.spec(preferring: asked).placement.prefer
        let key = scenario.key
        scenario.world.request(.change(key, .declare(spec)), on: asked)
        let runs = scenario.world.run(within: .milliseconds(55)) { $0.holder(of: key) != nil }
        #expect(runs)
    }

    @Test("a host without a vote lists and starts jobs right after a voter died", arguments: 0..<3)
    func nonVoter(victim: Int) throws {
        var scenario = try Scenario.formed(hosts: 4)
        scenario.world.cutPower(victim)
        var spec = Scenario.spec
        spec.placement = Placement(require: scenario.spec(preferring: 3).placement.prefer)
        var listing = scenario.world
        #expect(try #require({ listing.latency(of: .learnAll, on: 3) }()) < World.latencyLimit)
        let keys = (0..<8).map(scenario.world.key)
        for key in keys {
            scenario.world.request(.change(key, .declare(spec)), on: scenario.other(than: victim))
        }
        let run = scenario.world.run(within: .milliseconds(200)) { world in
            keys.allSatisfy { world.holder(of: $0) == 3 }
        }
        #expect(run)
    }
}

@Suite("Deletions that were swept (X4, X5)")
struct MissedDeletionScenarioTests {
    /// Three voters and a listening h3, all of which know an entry and a job.
    private static func watched(seed: UInt64 = 1) throws -> Scenario {
        var scenario = try Scenario.formed(hosts: 4, seed: seed)
        scenario.world.listen(on: 3)
        var spec = Scenario.spec
        spec.start = .onDemand
        scenario.world.request(.change(scenario.key, .declare(spec)), on: 0)
        scenario.world.put(scenario.world.entry(0), on: 0)
        scenario.world.run(for: .seconds(1))
        try #require(scenario.world.watcher(on: 3).present == [scenario.world.entry(0)])
        return scenario
    }

    private static func deleteAndSweep(_ scenario: inout Scenario, on host: Int) {
        scenario.world.request(.change(scenario.key, .remove), on: host)
        scenario.world.delete(scenario.world.entry(0), on: host)
        scenario.world.causeSweep(on: host)
    }

    private static func expectDeletionSeen(_ scenario: Scenario, on host: Int) {
        #expect(scenario.world.violation == nil)
        #expect(scenario.world.staleRecord(on: host) == nil)
        #expect(scenario.world.watcher(on: host).deleted.contains(scenario.world.entry(0)))
    }

    @Test("a partitioned host reports the deletion and a gap", arguments: [2, 3], 1...2)
    func partition(host: Int, sweeps: Int) throws {
        var scenario = try Self.watched()
        scenario.world.isolate(host, for: .seconds(60))
        Self.deleteAndSweep(&scenario, on: 0)
        for _ in 1..<sweeps { scenario.world.causeSweep(on: 0) }
        scenario.world.run(for: .seconds(1))
        scenario.world.healNetwork()
        scenario.world.run(for: .seconds(2))
        Self.expectDeletionSeen(scenario, on: host)
        #expect(scenario.world.watcher(on: host).gapCount == 1)
        #expect(scenario.world.observed.contains { $0.host == host && $0.event.kind == .removed })
    }

    @Test("a host without a vote reports the deletion whichever voter dies", arguments: 0..<3)
    func sourceDies(victim: Int) throws {
        var scenario = try Self.watched()
        scenario.world.cutPower(victim)
        Self.deleteAndSweep(&scenario, on: scenario.other(than: victim))
        scenario.world.run(for: .seconds(2))
        Self.expectDeletionSeen(scenario, on: 3)
    }

    @Test("a host that gains a vote before it has caught up reports the deletion")
    func promoted() throws {
        var scenario = try Self.watched()
        scenario.world.isolate(3, for: .seconds(60))
        Self.deleteAndSweep(&scenario, on: 0)
        scenario.world.intercept = { envelope, _, _ in
            switch envelope.message {
            case .known, .digest, .inventory: .drop
            default: .pass
            }
        }
        scenario.world.healNetwork()
        scenario.world.run(for: .seconds(8))
        try #require(scenario.world.staleRecord(on: 3) != nil)
        scenario.world.request(.seats(3, [0, 1, 3].map { scenario.world.names[$0] }), on: 0)
        scenario.world.run(for: .seconds(2))
        try #require(scenario.world.voterIndices == [0, 1, 3])
        Self.expectDeletionSeen(scenario, on: 3)
    }

    @Test("a sweep in a healthy cluster causes no gap", arguments: UInt64(1)...3)
    func healthy(seed: UInt64) throws {
        var scenario = try Self.watched(seed: seed)
        scenario.world.run(for: .seconds(12))
        Self.deleteAndSweep(&scenario, on: 0)
        scenario.world.run(for: .seconds(15))
        for host in 0..<4 {
            Self.expectDeletionSeen(scenario, on: host)
            #expect(scenario.world.watcher(on: host).gapCount == 0)
        }
    }

    @Test("a host without a vote reports a gap when it stops listening")
    func lapse() throws {
        var scenario = try Self.watched()
        scenario.world.run(for: .seconds(62))
        #expect(scenario.world.watcher(on: 3).gapCount == 1)
    }

    @Test("the deletion is found even if every quorum read times out")
    func slowReads() throws {
        var scenario = try Self.watched()
        scenario.world.isolate(3, for: .seconds(60))
        Self.deleteAndSweep(&scenario, on: 0)
        scenario.world.intercept = { envelope, _, to in
            if case .report = envelope.message, to == 3 { .drop } else { .pass }
        }
        scenario.world.healNetwork()
        scenario.world.run(for: .seconds(2))
        Self.expectDeletionSeen(scenario, on: 3)
    }
}
