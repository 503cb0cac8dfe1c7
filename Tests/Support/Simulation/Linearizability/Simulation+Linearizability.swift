import HoldfastLinearizability

/// The linearizability check of the clients' job requests, at the end of a simulation (I4).
extension Simulation {
    /// The maximum number of search steps per key.
    ///
    /// A typical one-minute history needs a few hundred.
    private static let jobSearchLimit = 50_000

    mutating func checkJobHistories() {
        guard self.violation == nil else { return }
        let recorder = self.jobHistory.recorder
        self.statistics.histories += recorder.keys.count
        for (key, verdict) in recorder.failures(
            by: JobDefinitionModel(
                collectsTombstones: self.settings.initialMemberCount != nil
                    || self.settings.leaseChanges > 0 || self.settings.tombstoneThreshold == 1),
            stepLimit: Self.jobSearchLimit)
        {
            switch verdict {
            case .linearizable: break
            case .notLinearizable(let counterexample):
                self.checker.fail(
                    .linearizable,
                    "no linearization exists for \(key):\n\(counterexample)")
            case .undecided:
                // An undecided search is not a pass, so the summary reports it.
                self.statistics.undecidedHistories += 1
            }
        }
    }
}
