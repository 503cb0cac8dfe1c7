import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests that a host lists all records or none (P10).
@Suite("Complete caches")
struct CompleteCacheTests {
    private let a = name("a")
    private let c = name("c")
    private let e = name("e")
    private static let count = 600

    private func declareJobs(_ cluster: inout TestCluster) {
        for index in 0..<Self.count {
            var spec = JobSpec(command: ["/bin/true"])
            spec.start = .onDemand
            _ = cluster.submit(.change(key("k\(index)"), .declare(spec)), at: self.a)
        }
        cluster.run(for: .seconds(5))
    }

    @Test("A voter that returns lists all that it has missed", arguments: [false, true])
    func returningVoter(isRestarted: Bool) throws {
        var cluster = try TestCluster.serving()
        if isRestarted { cluster.crashAgent(self.c) } else { cluster.isolate(self.c) }
        self.declareJobs(&cluster)
        cluster.heal()
        if isRestarted { cluster.start(self.c) }
        let hasQuorum = cluster.run(
            until: {
                $0.hosts[self.c]?.node?.value.quorumContact.isLost(at: $0.currentTime.clocks)
                    == false
            },
            within: .seconds(10))
        #expect(hasQuorum)
        #expect(cluster.perform(.syncAll, at: self.c) == .synced)
        #expect(cluster.hosts[self.c]?.node?.value.cache.keys.count == Self.count)
    }

    @Test("A listing fails while the records that a scan has found cannot be read")
    func pendingReads() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.c)
        self.declareJobs(&cluster)
        cluster.shouldDeliver = { envelope, _, to in
            switch envelope.message {
            case .readResponse, .promise, .chosen: to != self.c
            default: true
            }
        }
        cluster.start(self.c)
        cluster.run(for: .seconds(3))
        #expect(cluster.perform(.syncAll, at: self.c) == .noQuorum)
        cluster.heal()
        cluster.run(for: .seconds(5))
        #expect(cluster.perform(.syncAll, at: self.c) == .synced)
    }

    @Test("A non-voter does not trust a voter that is cut off from the others")
    func staleSource() throws {
        var cluster = try TestCluster.withNonVoters()
        cluster.isolate(self.c)
        self.declareJobs(&cluster)
        cluster.shouldDeliver = { envelope, from, to in
            if case .syncRequest = envelope.message { return to == self.c }
            return (from != self.c && to != self.c) || from == self.e || to == self.e
        }
        cluster.run(for: .seconds(3))
        #expect(cluster.perform(.syncAll, at: self.e) == .synced)
        #expect(cluster.hosts[self.e]?.node?.value.cache.keys.count == Self.count)
    }

    @Test("A voter that was asked for all records keeps them after it loses its vote")
    func formerVoterSubscribes() throws {
        var cluster = try TestCluster.serving()
        cluster.run(for: .seconds(4))
        #expect(cluster.perform(.syncAll, at: self.c) == .synced)
        try cluster.changeMembership(.setVoters(1, [self.a]), at: self.a)
        cluster.run(for: .seconds(5))
        #expect(cluster.hosts[self.c]?.node?.value.isCacheComplete == true)
    }

    @Test("A waiting request gets a response although its host loses its vote")
    func readerOfFormerVoter() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.c)
        // The end of the ballot scan would also answer the request.
        cluster.shouldDeliver = { envelope, _, to in
            if case .listBallotsResponse = envelope.message { to != self.c } else { true }
        }
        cluster.start(self.c)
        cluster.run(for: .seconds(4))
        let request = cluster.submit(.syncAll, at: self.c)
        try cluster.changeMembership(.setVoters(1, [self.a]), at: self.a)
        try #require(cluster.responses[request] == nil)
        cluster.run(for: .seconds(12))
        #expect(cluster.voterNames(at: self.c) == "a" && cluster.responses[request] == .noQuorum)
    }
}
