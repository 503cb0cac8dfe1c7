package import HoldfastCore

/// A summary of all runs of a job, for monitoring and for `holdfast undo`.
///
/// It is part of the job's record, so every host reports the same values, and they outlast the run
/// history and agent restarts. Its successes also decide whether dependents may start (C17).
package struct RunTotals: Hashable, Sendable {
    /// The number of runs that ended without a request and were to be followed by another attempt.
    package var restartCount: UInt64
    /// The time at which the latest successful run ended, by the wall clock of its host.
    package var lastSuccessAt: WallTime?
    /// The summary of the runs whose token is above `KeyRecord.definitionToken`.
    package var definitionRuns = DefinitionRuns()

    package init(restartCount: UInt64 = 0, lastSuccessAt: WallTime? = nil) {
        self.restartCount = restartCount
        self.lastSuccessAt = lastSuccessAt
    }
}

extension KeyRecord {
    /// Adds the last run to `totals`, after it has been decided whether the job runs again.
    mutating func addLastRunToTotals(of holder: Holder) {
        guard let last = self.lastOutcome, self.kind != .task else { return }
        var totals = self.totals ?? RunTotals()
        if self.job != nil, last.token > self.definitionToken {
            totals.definitionRuns.add(last, of: holder)
        }
        if last.status == .succeeded { totals.lastSuccessAt = last.endedAt }
        // The first attempt of the next tick is not a restart.
        if last.status != .none, self.shouldRun,
            !self.isScheduled || self.schedule?.run?.attempt ?? 0 > 1
        {
            totals.restartCount &+= 1
        }
        self.totals = totals
    }
}

extension ByteWriter {
    mutating func write(_ totals: RunTotals) {
        self.writeVarint(totals.restartCount)
        self.write(totals.lastSuccessAt) { $0.write($1.milliseconds) }
        self.write(totals.definitionRuns)
    }
}

extension ByteReader {
    mutating func runTotals() throws(WireFormatError) -> RunTotals {
        var totals = RunTotals(
            restartCount: try self.varint(),
            lastSuccessAt: try self.optional { (r) throws(WireFormatError) in try r.wallTime() })
        totals.definitionRuns = try self.definitionRuns()
        return totals
    }
}
