package import HoldfastCore

/// The part of a job's record that its deletion keeps, so that a rollback restores the job as it was (C37).
package struct SavedJobState: Hashable, Sendable {
    /// The pause that a user has given the job by its name.
    var pause: SchedulePause?
    /// Whether a user has stopped the job by its name.
    var isStopped = false
    /// The end of the last successful run, unless the job is a service.
    var lastSuccessAt: WallTime?

    package init() {}

    package init(of record: KeyRecord, at now: WallTime) {
        self.pause = record.ownPause.flatMap { $0.lasts(beyond: now) ? $0 : nil }
        self.isStopped = record.job?.isStoppedByUser == true && !record.isStoppedByWindow
        self.lastSuccessAt = record.kind == .service ? nil : record.totals?.lastSuccessAt
    }
}

extension KeyRecord {
    /// Gives a job that a rollback has just created what its deletion has saved.
    ///
    /// The record has kept the outcomes of its ticks, and with them the host of that success.
    mutating func restore(_ state: SavedJobState, at now: WallTime) {
        if let time = state.lastSuccessAt, self.kind != .service {
            var totals = self.totals ?? RunTotals()
            totals.lastSuccessAt = time
            self.totals = totals
        }
        if let pause = state.pause, pause.lasts(beyond: now) {
            if self.isScheduled { self.schedule?.pause = pause }
            if self.kind == .queue { self.queuePause = pause }
        }
        if state.isStopped { self = self.after(.stop(request: Nonce(high: 0, low: 0))) }
    }
}
