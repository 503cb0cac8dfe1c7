import HoldfastCore

/// Fails runs whatever their exit status, because they could not start a program (G32).
extension GuardStateMachine {
    /// Records the first reason for which a run has failed, and lets the run continue.
    mutating func recordFailure(_ slot: Int, _ reason: String) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.attachment == nil, run.failure == nil else {
            return []
        }
        self.runs[slot]?.failure = RunDetails.truncated(reason)
        // The report of the launch comes first, and then includes the failure.
        return run.isStarting ? [] : self.runs[slot]?.statusReport ?? []
    }

    mutating func handleExecHelperDied(_ slot: Int) -> [GuardEffect] {
        let reason = "the guard's helper hf-exec died, without which the job could start no program"
        // mutant g32RunEndsWithHelper: return self.recordFailure(slot, reason)
        return self.recordFailure(slot, reason) + self.kill(slot, .natural)
    }

    /// Returns whether a run was refused a program, or has lost its helper.
    package func hasFailed(_ slot: Int) -> Bool { self.run(in: slot)?.failure != nil }

    /// The failure of a live run or of an unacknowledged exit, as the serialized state has it.
    struct StoredFailure: Equatable {
        let name: RunID
        let reason: String

        static let codec = ByteCodec<Self> {
            $0.write($1.name.key)
            $0.write($1.name.token)
            $0.write($1.reason)
        } read: { (r) throws(WireFormatError) in
            Self(
                name: RunID(key: try r.text(limit: Limits.keyBytes), token: try r.integer()),
                reason: try r.text(limit: Limits.runMessageBytes))
        }
    }

    var storedFailures: [StoredFailure] {
        get {
            let live = self.runs.compactMap { $0.map { ($0.name, $0.failure) } }
            return (live + self.exits.entries.map { ($0.name, $0.exit.failure) })
                .compactMap { name, reason in reason.map { StoredFailure(name: name, reason: $0) } }
        }
        set {
            let reasons = Dictionary(newValue.map { ($0.name, $0.reason) }) { first, _ in first }
            for (slot, run) in self.runs.enumerated() where run?.attachment == nil {
                self.runs[slot]?.failure = run.flatMap { reasons[$0.name] }
            }
            self.exits.setFailures(reasons)
        }
    }
}
