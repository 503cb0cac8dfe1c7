import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests a voter that keeps a tombstone which the other voters have collected.
@Suite("Leftover tombstones")
struct LeftoverTombstoneTests {
    private let a = TestCluster.names[0]
    private let b = TestCluster.names[1]
    private let c = TestCluster.names[2]
    private let entry = EntryID(key: key("x"))

    private func createAndDelete(_ entry: EntryID, _ cluster: inout TestCluster) {
        let time = cluster.currentTime.wall
        _ = cluster.perform(
            .changeEntry(entry, .put(EntryPut(value: [1], at: time)), within: nil), at: self.c)
        _ = cluster.perform(
            .changeEntry(entry, .delete(EntryDeletion(at: time)), within: nil), at: self.c)
    }

    /// Creates and deletes other entries until the voters have collected their tombstones.
    private func collect(_ cluster: inout TestCluster) {
        let version = cluster.hosts[self.c]?.disk.activeConfiguration?.version
        for number in 0..<6 { self.createAndDelete(EntryID(key: key("y\(number)")), &cluster) }
        let hasCollected = cluster.run(
            until: {
                $0.hosts.values.allSatisfy { $0.disk.activeConfiguration?.version != version }
            },
            within: .seconds(30))
        #expect(hasCollected)
        cluster.run(for: .seconds(1))
    }

    private func hostsWithRow(_ cluster: TestCluster) -> [HostName] {
        TestCluster.names.prefix(3).filter {
            cluster.hosts[$0]?.disk.registers[self.entry.register] != nil
        }
    }

    /// Returns a cluster in which only `a` has the tombstone, and has had no answer to a read of it.
    ///
    /// `knowsValue` is whether `a` has learned the value that was deleted.
    private func clusterWithLeftover(knowsValue: Bool = false) -> TestCluster {
        var cluster = TestCluster()
        cluster.tombstoneThreshold = 5
        cluster.start()
        cluster.run(for: .seconds(8))
        if knowsValue {
            let put = EntryPut(value: [0], at: cluster.currentTime.wall)
            _ = cluster.perform(.changeEntry(self.entry, .put(put), within: nil), at: self.c)
            cluster.run(for: .seconds(1))
        }
        let isActivated = SharedFlag()
        cluster.shouldDeliver = { [a, b, entry] envelope, from, to in
            // `a` activates first and is copied by nobody, so each voter decides what it drops.
            if case .activated = envelope.message, from == a { isActivated.isSet = true }
            return switch envelope.message {
            case .transferRequest(_, _, since: 1..., _): from == a || isActivated.isSet && to != a
            case .accept(_, entry.register, _, _): to != b
            case .chosen(entry.register, _), .chosenBallot(entry.register, _),
                .acceptChosen(_, entry.register, _), .listBallotsResponse, .inventory:
                to != a
            case .read(_, entry.register), .prepare(_, entry.register, _): from != a
            default: true
            }
        }
        self.createAndDelete(self.entry, &cluster)
        self.collect(&cluster)
        #expect(self.hostsWithRow(cluster) == [self.a])
        cluster.shouldDeliver = { _, _, _ in true }
        return cluster
    }

    @Test("P3: A read that finds no record keeps a promise that was made in the meantime")
    func promiseSurvivesRead() throws {
        var cluster = self.clusterWithLeftover()
        let ballot = Ballot(counter: cluster.baseCounter + 5000, incarnation: 7)
        cluster.inject(.prepare(attempt: 1, self.entry.register, ballot), from: self.c, to: self.a)
        _ = cluster.perform(.readEntry(self.entry, within: nil), at: self.a)
        cluster.run(for: .seconds(4))
        let promise = cluster.hosts[self.a]?.node?.value.acceptor.promise(of: self.entry.register)
        #expect(try #require(promise) >= ballot)
    }

    @Test(
        "X1: Every host reports the deletion once, and the next collection removes the leftover",
        arguments: [false, true])
    func leftoverIsCollectedNextTime(knowsValue: Bool) {
        var cluster = self.clusterWithLeftover(knowsValue: knowsValue)
        cluster.run(for: .seconds(8))
        let reporters = cluster.deletions.filter { $0.entry == self.entry }.map(\.host)
        #expect(reporters.sorted() == [self.a, self.b, self.c])
        self.collect(&cluster)
        #expect(self.hostsWithRow(cluster) == [])
    }
}
