import HoldfastCalendar
package import HoldfastCore
import HoldfastNode
package import HoldfastRecords

/// Finds the problems of jobs, for alerts and for status output.
extension ClusterCache {
    /// The reason that is given for all waiting work while the cluster is on hold (R13).
    package var holdReason: String? {
        self.health.isOnHold ? "the restored cluster is on hold; see 'holdfast status'" : nil
    }

    /// Returns the reason that is given for work that no available host can do.
    package func noHostReason(_ placement: Placement) -> String {
        if let reason = self.holdReason { return reason }
        let live = self.servers { session, _ in session.isOpen }
        if let reason = PlacementOrder.cgroupObstacle(to: placement, among: live) { return reason }
        let drained = self.servers {
            $0.isOpen && $1?.isDrained(at: self.health.clusterTime) == true
        }
        .filter { PlacementOrder.isEligible($0, placement) }.map(\.host.text)
        guard let first = drained.first else {
            return "no available host matches"
                + (placement.addresses.isEmpty
                    ? ""
                    : " the job and its address "
                        + placement.addresses.map(\.description).joined(separator: ", "))
        }
        return drained.count == 1
            ? "the only matching host that is up, \(first), is drained"
            : "all matching hosts that are up are drained"
    }

    /// Returns the alert that the record of a job, or of a queue's tasks, shows.
    ///
    /// Every user may read its text, so it names no task.
    package func alert(
        of key: Key, _ record: KeyRecord, at time: WallTime, afterFailures count: UInt32 = 1
    ) -> KeyAlert? {
        if let limit = record.job?.spec.maxInstances {
            return self.alert(ofTemplate: key, limit: limit)
        }
        guard record.kind == .queue else {
            var alert = record.alert(at: time, afterFailures: count)
            if alert?.kind == .waiting,
                let dependency = self.unmetDependency(of: key, record, at: time)
            {
                alert?.text = dependency.text
            }
            return alert
        }
        guard let index = self.tasks[key], let id = index.newestFailedOrHeld,
            let name = QueuedTaskID(id, in: key)
        else { return nil }
        return self.entries[name.entry]?.record.task?.alert(
            nil, others: index.failedCount + index.heldCount - 1)
    }

    /// Returns an alert that the job's record alone does not show, such as a job that fits no host.
    ///
    /// - Parameters:
    ///   - key: The job's key.
    ///   - record: The job's chosen record.
    ///   - candidates: The hosts that accept jobs, or `nil` if this host does not know all of them.
    ///   - now: The current time.
    /// - Returns: `nil` if no such alert applies.
    package func derivedAlert(
        of key: Key, _ record: KeyRecord, _ candidates: [PlacementOrder.Candidate]?,
        at now: EventTime
    ) -> KeyAlert? {
        let record = record.withoutBackfill
        if record.isTemplate, self.templateKeys[key]?.unheld.isEmpty == false,
            let spec = record.job?.spec, self.fitsNowhere(spec, candidates)
        {
            return KeyAlert(.failed, token: 0, host: nil, self.noHostReason(spec.placement))
        }
        guard let job = record.job, job.kind.hasOwnProcess, job.kind != .task, record.holder == nil
        else { return nil }
        guard job.isWanted else {
            // The record of a job that has never started does not show when the job was declared.
            guard let duration = job.spec.alertHooks.expectedEvery, job.canStartOnDemand,
                record.lastOutcome == nil, let cached = self.keys[key],
                now.clocks.voterElapsed(since: cached.learnedAt) > duration
            else { return nil }
            return KeyAlert(
                .overdue, token: 0, host: nil,
                "not started for more than \(DurationFormat.format(duration))")
        }
        if let zone = self.missingZone(of: record, candidates, at: now) {
            return KeyAlert(
                .waiting, token: record.token, host: nil,
                "no tick runs, because no host that may run the job can load the time zone \(zone); "
                    + "'holdfast status' on those hosts has the cause")
        }
        let hasMissedTick = record.schedule?.latestOutcome?.kind == .missed(.dependency)
        if let dependency = self.unmetDependency(of: key, record, at: self.clusterTime(at: now)),
            // It is normal for a tick to wait for a long run of a scheduled dependency.
            dependency.reason != .tickInProgress || hasMissedTick,
            record.shouldRun ? dependency.needsOperator : self.hasWaitingTick(key, record, at: now)
        {
            return KeyAlert(.waiting, token: record.token, host: nil, dependency.text)
        }
        guard record.idleReason == .none, self.fitsNowhere(job.spec, candidates) else { return nil }
        let text: String
        if record.isScheduled, !record.shouldRun {
            guard self.hasWaitingTick(key, record, at: now) else { return nil }
            text = "a scheduled run is due, but \(self.noHostReason(job.spec.placement))"
        } else {
            guard !job.spec.placement.admitsAll(candidates ?? []) else { return nil }
            text = self.noHostReason(job.spec.placement)
        }
        return KeyAlert(.waiting, token: record.token, host: nil, text)
    }

    /// Returns the time zone of an active schedule, if no host that may run it can compute its ticks.
    private func missingZone(
        of record: KeyRecord, _ candidates: [PlacementOrder.Candidate]?, at now: EventTime
    ) -> String? {
        guard let spec = record.job?.spec, let zone = spec.schedule?.zone,
            let lacking = self.health.hostsWithoutZones[zone], let candidates,
            self.health.status.quorum.isAvailable, self.health.knowsPeerLiveness,
            record.pause(at: self.clusterTime(at: now)) == nil
        else { return nil }
        let hasHost = candidates.contains {
            !lacking.contains($0.host) && PlacementOrder.isEligible($0, spec.placement)
        }
        let lacksZone = candidates.contains {
            lacking.contains($0.host) && PlacementOrder.isEligible($0, spec.placement)
        }
        // Without a calendar, this host cannot tell that a tick waits for a host.
        return !hasHost && (lacksZone || lacking.contains(self.host)) ? zone : nil
    }

    /// Returns whether it is certain that no available host satisfies the job's placement.
    package func fitsNowhere(_ spec: JobSpec, _ candidates: [PlacementOrder.Candidate]?) -> Bool {
        candidates.map { self.hasHost(for: spec.placement, among: $0) } == false
            && self.health.status.quorum.isAvailable
    }

    /// Returns whether a host can take work, given those that accept jobs.
    package func hasHost(for placement: Placement, among accepting: [PlacementOrder.Candidate])
        -> Bool
    {
        !self.health.isOnHold
            && self.candidates(for: placement, among: accepting).contains {
                PlacementOrder.isEligible($0, placement)
            }
    }

    /// Returns whether a tick has been due for longer than `limit` without any host deciding it.
    ///
    /// Ticks that were missed for a dependency still count while it is unmet. A single tick is
    /// usually declared missed before anything would report its wait.
    package func hasWaitingTick(
        _ key: Key, _ record: KeyRecord, longerThan limit: Duration = .seconds(2), at now: EventTime
    ) -> Bool {
        let time = self.clusterTime(at: now)
        guard record.isScheduled, record.job?.isWanted == true,
            let state = record.schedule, state.held == nil,
            record.pause(at: time) == nil || (state.run != nil && record.canStart(at: time)),
            let calendar = self.calendars[key], calendar.definition == record.job?.spec.schedule,
            let tick = calendar.next(
                after: max(state.decidedThrough, calendar.tick(dueAt: state.since)))
        else { return false }
        var oldest = tick
        if let last = state.latestOutcome,
            last.kind == .missed(.drained)
                || (last.kind == .missed(.dependency)
                    && self.unmetDependency(of: key, record, at: time) != nil)
        {
            oldest = last.first
        }
        return .milliseconds(time.milliseconds - calendar.due(oldest).milliseconds) > limit
    }
}
