package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Helpers for scenarios about outages and missed deletions.
extension Simulation {
    /// The indices of the hosts that vote in the newest chosen configuration.
    package var voterIndices: [Int] {
        self.names.indices.filter { self.chosenConfiguration?.voter(self.names[$0]) != nil }
    }

    /// Isolates every host.
    ///
    /// Host `n` is isolated for `duration` plus `stagger * n`.
    package mutating func cutAllLinks(for duration: Duration, stagger: Duration = .zero) {
        for host in self.names.indices { self.isolate(host, for: duration + stagger * host) }
    }

    /// Lets the second host take over from the first, and restarts it with its earlier disk (V12).
    ///
    /// It then reaches the old voter, but not the store. A third host stays cut off from the old voter.
    package mutating func rollBackSuccessor(losingEarlierWrite: Bool) {
        let lease = self.settings.lease.leaseDuration
        var state = self.hosts[1].disk.durable
        _ = self.put(Self.entry(0), on: 0)
        self.run(for: lease)
        if !losingEarlierWrite { state = self.hosts[1].disk.durable }
        self.cutFromStore(0, for: lease * 6)
        self.isolate(0, for: lease * 3)
        for other in self.names.indices.dropFirst(2) {
            self.cut(0, other, for: lease * 6)
            self.cut(other, 0, for: lease * 6)
        }
        self.run(for: lease * 3)
        self.cutFromStore(1, for: lease * 3)
        self.killAgent(1)
        self.rollBackDisk(1, state)
        self.restartAgent(1, after: .milliseconds(1))
        self.run(for: lease * 3)
    }

    /// Deletes an entry through `host` and waits for the response.
    package mutating func delete(_ entry: EntryID, on host: Int) {
        let deletion = EntryDeletion(at: WallTime(milliseconds: 0))
        _ = self.latency(of: .changeEntry(entry, .delete(deletion), within: nil), on: host)
    }

    /// Creates and deletes unused entries, and waits until their tombstones are garbage collected.
    ///
    /// The settings need a small `tombstoneThreshold` and `tombstoneGCInterval`. The simulation
    /// fails if no collection occurs.
    package mutating func triggerTombstoneGC(
        on host: Int, thenWait pause: Duration = .milliseconds(500)
    ) {
        let version = self.chosenConfiguration?.version ?? 0
        for _ in 0..<max(self.settings.tombstoneThreshold + 1, 2 * self.names.count) {
            let entry = Self.entry(1000 + self.uniqueCounter)
            let id = self.put(entry, on: host) ?? 0
            _ = self.run(within: .seconds(1)) { $0.responses[id] != nil }
            self.delete(entry, on: host)
        }
        let isCollected = self.run(within: .seconds(15)) {
            $0.chosenConfiguration?.version ?? 0 > version
        }
        if !isCollected, self.violation == nil { self.fail("no tombstone collection occurred") }
        self.run(for: pause)
    }
}
