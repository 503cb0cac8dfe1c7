import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Collects what the change of one record cannot know about ticks, rollbacks and the window.
extension DeploymentScan {
    /// Returns the facts for a job's promotion, or `nil` after it has requested a read that they need.
    mutating func facts(for job: Job, _ row: Deployment) -> DeploymentStep.LocalFacts? {
        var facts = DeploymentStep.LocalFacts()
        if job.change == .create, job.mark.isRestoration {
            let entry = RevisionHistory.entry(of: job.key)
            guard self.memory.readHistories.contains(job.key) else {
                self.requests.append((job.key, .readEntry(entry, within: nil)))
                return nil
            }
            let last = RevisionHistory(in: self.cache.entries[entry]?.record).revisions.first
            facts.savedState = last.flatMap { $0.deletion == nil ? nil : $0.savedState }
        }
        if job.record.awaitsWindow {
            guard let reading = self.memory.windows[job.key],
                reading.lastRequest == job.record.lastRequest
            else {
                if self.windowReaders.isEmpty {
                    self.requests.append((job.key, .readEntry(WindowEntry.id, within: nil)))
                }
                self.windowReaders.updateValue(job.record.lastRequest, forKey: job.key)
                return nil
            }
            facts.window = reading
        }
        // mutant c47SchedulesCountFromStart: false
        let hasCutOver = row.endsSchedules || job.record.isScheduleEnding
        if hasCutOver, job.change.isRelease { self.addTicks(of: job, to: &facts, row) }
        return facts
    }

    private mutating func addTicks(
        of job: Job, to facts: inout DeploymentStep.LocalFacts, _ row: Deployment
    ) {
        let old = job.record.job?.spec.schedule
        let new = job.mark.target?.spec?.schedule
        guard old != nil || new != nil else { return }
        // A job that keeps its name knows its own decided ticks.
        let end = old != nil && new != nil ? row.startedAt : self.cutOver(row)
        if new != nil { facts.cutOver = end }
        if let old, job.record.isScheduleEnding {
            facts.givenUp = job.record.undecidedTicks(
                through: end, self.cache.calendar(of: job.key, with: old), at: self.time)
        } else if old == nil, let new, job.mark.isRevert, let state = job.record.schedule {
            let start = max(state.decidedThrough, row.startedAt)
            guard let calendar = self.cache.calendar(of: job.key, with: new) else {
                return facts.givenUp =
                    start < end ? TickSpan(first: start, last: end, count: 0) : nil
            }
            facts.givenUp = calendar.span(after: start, through: end)
        }
    }

    /// Returns the deployment's start, or the last tick of a schedule that it takes away if that is later.
    ///
    /// Such a schedule decides nothing once it is marked, so every scan finds the same time.
    private mutating func cutOver(_ row: Deployment) -> WallTime {
        if let known = self.cutOver { return known }
        var time = row.startedAt
        // mutant c47SuccessorFollowsLastTick: [Key]()
        let keys = self.cache.index.marks[self.number]?.all ?? []
        for job in keys.compactMap(self.job)
        where [.delete, .replace].contains(job.change) && job.phase != .blocked
            && self.finalSpec(of: job.key)?.schedule == nil
        {
            time = max(time, job.record.successorStart(at: self.time) ?? time)
        }
        self.cost += keys.count
        self.cutOver = time
        return time
    }
}
