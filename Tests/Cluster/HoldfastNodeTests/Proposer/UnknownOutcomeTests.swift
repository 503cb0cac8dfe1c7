import HoldfastCore
import HoldfastPaxos
import Testing

@testable import HoldfastNode
@testable import HoldfastRecords

/// Tests requests that may have taken effect.
@Suite("Unknown outcomes")
struct UnknownOutcomeTests {
    private let a = TestCluster.names[0]
    private let c = TestCluster.names[2]

    @Test(
        "P21: A read that misses a proposal of its own voter does not keep that proposal alive",
        arguments: [false, true])
    func readBeforeSettlement(hasMissedDeletion: Bool) throws {
        var cluster = try TestCluster.serving()
        let entry = EntryID(key: key("x"))
        let put = EntryPut(value: [1], at: cluster.currentTime.wall)
        let request = NodeRequest.changeEntry(entry, .put(put), within: .milliseconds(100))
        let isProposed = SharedFlag()
        cluster.shouldDeliver = { envelope, _, _ in
            switch envelope.message {
            case .accept(_, entry.register, _, _):
                isProposed.isSet = true
                return false
            case .prepare(_, entry.register, _), .read(_, entry.register): return !isProposed.isSet
            default: return true
            }
        }
        #expect(cluster.perform(request, at: self.a) == .unknown)
        if hasMissedDeletion {
            var old = EntryRecord()
            old.update(
                to: [0], EntryLifetimeBindings(), token: 1, by: EntryRecordChange.internalNonce,
                at: cluster.currentTime.wall, deletionCause: nil)
            let stale = Accepted(ballot: Ballot(counter: 1, incarnation: 0), value: old.bytes)
            cluster.inject(.chosen(entry.register, stale), from: self.c, to: self.a)
            cluster.run(for: .milliseconds(2))
        }
        cluster.heal()
        #expect(cluster.perform(.readEntry(entry, within: nil), at: self.a) == .entry(nil, nil))
        cluster.run(for: .seconds(10))
        let settled = cluster.value(of: "x", at: self.a)
        cluster.isolate(self.c)
        #expect(cluster.value(of: "x", at: self.a) == settled)
    }

    /// Returns a cluster in which a reconfiguration that names `leaver` has an unknown outcome.
    private func offeringVote(of leaver: HostName) throws -> TestCluster {
        var cluster = try TestCluster.withNonVoters()
        let isProposed = SharedFlag()
        cluster.run(for: .seconds(5))
        cluster.shouldDeliver = { [a = self.a] envelope, from, to in
            switch envelope.message {
            case .accept(_, .successor, _, _) where from == a:
                isProposed.isSet = true
                return false
            // Nothing of the proposer's disk reaches the others.
            default: return !isProposed.isSet || from != a && to != a
            }
        }
        #expect(cluster.perform(.setVoters(1, [leaver]), at: self.a) == .membership(.unknown))
        cluster.run(for: .seconds(10))
        return cluster
    }

    @Test("M22: An offer to vote does not keep a host that cannot remove itself")
    func strandedOffer() throws {
        let leaver = name("d")
        var cluster = try self.offeringVote(of: leaver)
        cluster.isolate(leaver)
        cluster.run(for: .seconds(30))
        let response = cluster.perform(
            .departure(.releaseSession(precedesRemoval: false)), at: leaver)
        #expect(
            response
                == cluster.hosts[leaver]?.node?.value.configuration.map { .membership(.done($0)) })
    }

    @Test("M22: A reconfiguration of unknown outcome cannot name a host that has left")
    func sleepingReconfiguration() throws {
        let leaver = name("d")
        var cluster = try self.offeringVote(of: leaver)
        let response = cluster.perform(
            .departure(.releaseSession(precedesRemoval: true)), at: leaver)
        #expect(
            response
                == cluster.hosts[leaver]?.node?.value.configuration.map { .membership(.done($0)) })
        cluster.crashMachine(leaver)
        cluster.heal()
        cluster.isolate(self.c)
        cluster.run(for: .seconds(15))
        #expect(cluster.hosts[self.a]?.node?.value.configuration?.voter(leaver) == nil)
    }
}
