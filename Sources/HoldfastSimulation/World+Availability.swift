import HoldfastCore
import HoldfastNode
import HoldfastPaxos
package import HoldfastRecords

/// Steps that scenarios about outages and missed deletions share.
extension World {
    /// The hosts that vote in the newest chosen configuration.
    package var voterIndices: [Int] {
        self.names.indices.filter { self.chosenConfiguration?.voter(self.names[$0]) != nil }
    }

    /// Cuts every link; the links of host `n` return `stagger * n` after the end of `span`.
    package mutating func cutAllLinks(for span: Duration, stagger: Duration = .zero) {
        for host in self.names.indices { self.isolate(host, for: span + stagger * host) }
    }

    /// Deletes an entry and waits for the answer.
    package mutating func delete(_ entry: EntryID, on host: Int) {
        let deletion = EntryDeletion(at: WallTime(milliseconds: 0))
        _ = self.latency(of: .changeEntry(entry, .delete(deletion), within: nil), on: host)
    }

    /// Creates and deletes unused entries, and waits for the sweep that collects their tombstones.
    ///
    /// The world needs a small `sweepCount` and `sweepInterval`. It fails if no sweep comes.
    package mutating func causeSweep(on host: Int) {
        let version = self.chosenConfiguration?.version ?? 0
        for _ in 0..<max(self.settings.sweepCount + 1, 2 * self.names.count) {
            let entry = Self.entry(1000 + self.specCount)
            let id = self.put(entry, on: host) ?? 0
            _ = self.run(within: .seconds(1)) { $0.answers[id] != nil }
            self.delete(entry, on: host)
        }
        let isSwept = self.run(within: .seconds(15)) {
            $0.chosenConfiguration?.version ?? 0 > version
        }
        if !isSwept, self.violation == nil { self.fail("no sweep came") }
        self.run(for: .milliseconds(500))
    }
}
