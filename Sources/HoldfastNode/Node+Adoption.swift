package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords

/// The commit that turns a copy of a data directory into the start of a recovered cluster (R9).
package struct Adoption: Sendable {
    package var writes: [DurableWrite] = []
    /// The number of the commit (D4).
    package var operation: UInt64 = 0
    /// What the recovery will hold (R8).
    package var holds: RecoveryHolds
}

extension Node {
    /// Begins a recovery without all other hosts, on a node that is never started (R9).
    ///
    /// The agent that starts on the committed result waits, raises the counters and applies the
    /// holds, as it does after `recover`.
    ///
    /// - Parameter above: The highest token that was ever issued, if the operator names one.
    /// - Returns: The commit; `nil` if the directory has none of the cluster's data.
    /// - Throws: The reason why the wall clock cannot provide new tokens (R7).
    package mutating func adoptCopy(above: Token?) throws(RecoveryBase.ClockError) -> Adoption? {
        guard let configuration = self.configuration, self.dataReport.mark != nil else {
            return nil
        }
        let time = self.now.wall
        let preview = self.recoveryPreview
        let base = try preview.base(clock: time, above: above)
        var adoption = Adoption(holds: preview.holds())
        let lost = self.members.filter { $0.host != self.settings.host }.map {
            ClusterConfiguration.Voter(host: $0.host, acceptor: $0.acceptor)
        }
        let next = configuration.recovered(
            by: self.ownSeat, without: lost, nonce: self.outbox.randomness.nextIdentifier(),
            base: base, time: time)
        self.beginRecovery(as: next, adopting: SurvivingRows())
        for case .write(let writes, let number) in self.takeEffects() {
            adoption.writes += writes
            adoption.operation = number
        }
        return adoption
    }
}
