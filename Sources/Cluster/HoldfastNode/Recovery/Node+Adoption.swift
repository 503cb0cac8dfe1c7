package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords

/// The commit that turns a copy of a data directory into the start of a recovered cluster (R9).
package struct DirectoryAdoptionCommit: Sendable {
    package var writes: [DurableAcceptorWrite] = []
    /// The number of the commit (D4).
    package var commitNumber: UInt64 = 0
    /// The work that the recovery will put on hold (R8).
    ///
    /// It is `nil` if the recovery must be requested once the agent runs, because it also needs the
    /// rows of an external store (V7).
    package var holds: RecoveryRecordRewriter?
}

extension Node {
    /// Starts a recovery that declares all other hosts lost, on a node that is never started (R9).
    ///
    /// The agent that starts from the committed result waits out the lease, raises the counters and
    /// applies the holds, as it does after `recover`.
    ///
    /// - Parameter above: The highest fencing token that was ever issued, if the operator specifies
    ///   one.
    /// - Returns: The commit to persist, or `nil` if the directory contains no cluster data.
    /// - Throws: `RecoveryCounterBase.ClockError` if the wall clock cannot provide new fencing tokens
    ///   (R7).
    package mutating func adoptCopy(above: Token?) throws(RecoveryCounterBase.ClockError)
        -> DirectoryAdoptionCommit?
    {
        guard let configuration = self.configuration else { return nil }
        guard self.externalStore.areDisksAuthoritative else {
            // The store may have been rolled back together with this directory.
            let watermark = StoreWatermark.unreachable(in: configuration.cluster)
            self.write([.storeWatermark(watermark)], number: self.acceptor.nextWrite())
            return self.popAdoption(holds: nil)
        }
        guard self.survivorReport.mark != nil else { return nil }
        let time = self.now.wall
        let preview = self.recoveryPreview
        let base = try preview.base(clock: time, above: above)
        let lost = self.members.filter { $0.host != self.settings.host }.map {
            ClusterConfiguration.Voter(host: $0.host, acceptor: $0.acceptor)
        }
        let next = configuration.recovered(
            by: self.localVoter, without: lost, nonce: self.outbox.randomness.nextIdentifier(),
            base: base, time: time)
        self.commitRecovery(as: next, adopting: SurvivorRowMerger())
        return self.popAdoption(holds: preview.holds())
    }

    private mutating func popAdoption(holds: RecoveryRecordRewriter?) -> DirectoryAdoptionCommit {
        var adoption = DirectoryAdoptionCommit(holds: holds)
        for case .write(let writes, let number) in self.popEffects() {
            adoption.writes += writes
            adoption.commitNumber = number
        }
        return adoption
    }
}
