package import HoldfastCore
import HoldfastNode
package import HoldfastRecords

/// The definition of "failed", which alerts, the API, the dashboard and the metrics share.
extension ClusterCache {
    /// How long a job may wait to start before it counts as failed.
    static let startGrace = Duration.seconds(60)

    /// Returns the condition that `on_failure` reports for a job or queue.
    ///
    /// `candidates` are the hosts that accept jobs, or `nil` if this host does not know them all.
    /// Fewer than `count` failures in a row are ignored.
    func currentAlert(
        of key: Key, _ record: KeyRecord, _ candidates: [PlacementOrder.Candidate]?,
        at now: EventTime, afterFailures count: UInt32 = 1
    ) -> KeyAlert? {
        let time = self.clusterTime(at: now)
        let alert = self.alert(of: key, record, at: time, afterFailures: count)
        guard alert == nil || alert?.kind == .waiting else { return alert }
        // The record shows that a job waits, but not why.
        return self.derivedAlert(of: key, record, candidates, at: now)
            ?? record.unrunTickAlert(at: time) ?? alert
    }

    /// Returns whether a tick waits for that of another job, and that is not a failure of its own.
    ///
    /// A missed tick is one, unless an earlier job of the chain shows the cause.
    private func isWaitingInChain(_ key: Key, _ record: KeyRecord, at time: WallTime) -> Bool {
        let hasMissedTick = record.schedule?.latestOutcome?.kind == .missed(.dependency)
        var key = key
        var record = record.withoutBackfill
        for _ in 0..<32 {
            guard let unmet = self.unmetDependency(of: key, record, at: time),
                unmet.reason == .tickFailed || unmet.reason == .tickInProgress,
                let dependency = self.keys[unmet.key]?.record
            else { return false }
            if !hasMissedTick || dependency.alert(at: time).map({ $0.kind != .waiting }) == true {
                return true
            }
            key = unmet.key
            record = dependency
        }
        return false
    }

    /// Returns why a job or queue counts as failed, or `nil` if it does not.
    ///
    /// This is the current alert, unless it is one that resolves by itself: a service that is back
    /// after a single failure, or a job that has only just been asked to start.
    package func failure(
        of key: Key, _ record: KeyRecord, _ candidates: [PlacementOrder.Candidate]?,
        at now: EventTime
    ) -> KeyAlert? {
        // A task that fails is reported by its queue.
        guard record.kind != .task,
            let alert = self.currentAlert(of: key, record, candidates, at: now)
        else { return nil }
        switch alert.kind {
        case .gaveUp, .failed, .held, .overdue: return alert
        case .waiting where record.isTemplate: return alert
        case .restarting:
            return record.holder?.isReady == true && record.restarts <= 1 ? nil : alert
        case .lost:
            guard !record.isScheduled, record.shouldRun, record.losses <= 1 else { return alert }
            // The service is failing over, which is a start like any other.
            if record.holder?.isReady == true { return nil }
            fallthrough
        case .waiting:
            if self.isWaitingInChain(key, record, at: self.clusterTime(at: now)) { return nil }
            if let obstacle = self.derivedAlert(of: key, record, candidates, at: now) {
                // A tick gets as much time as a service to wait for a dependency in progress.
                let mayWait =
                    self.unmetDependency(of: key, record, at: self.clusterTime(at: now))?
                    .needsOperator == false
                guard mayWait, !record.shouldRun else { return obstacle }
                return self.hasWaitingTick(key, record, longerThan: Self.startGrace, at: now)
                    ? obstacle : nil
            }
            let waited = self.keys[key].map { now.clocks.voterElapsed(since: $0.learnedAt) }
            return waited ?? .zero >= record.delay + Self.startGrace ? alert : nil
        }
    }
}
