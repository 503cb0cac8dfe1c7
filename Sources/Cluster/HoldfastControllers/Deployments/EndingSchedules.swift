import HoldfastCore
import HoldfastRecords

/// The schedules that one batch of a deployment deletes, removes or retimes (C47).
struct EndingSchedules: Sendable {
    private struct Job: Sendable {
        let key: Key
        let record: KeyRecord
        let target: JobSpec?
    }

    /// The jobs by their index in the request.
    private var jobs: [Int: Job] = [:]

    var isEmpty: Bool { self.jobs.isEmpty }

    /// Notes the latest record that a quorum has returned for a job of the request.
    mutating func update(_ job: DeploymentRequest.Job, at index: Int, _ record: KeyRecord) {
        let isRelease = job.target.action == .define || job.target.action == .delete
        let ends = isRelease && record.job?.spec.endsSchedule(becoming: job.target.spec) == true
        self.jobs[index] = ends ? Job(key: job.key, record: record, target: job.target.spec) : nil
    }

    /// Returns the ticks that each job would give up, in the order of the request.
    func ticksGivenUp(by row: Deployment, _ cache: ClusterCache, at now: WallTime)
        -> [(index: Int, record: KeyRecord, ticks: TickSpan)]
    {
        let starts = self.jobs.values.filter { $0.target?.schedule == nil }
            .compactMap { $0.record.successorStart(at: now) }
        let cutOver = max(row.startedAt, starts.max() ?? row.startedAt)
        return self.jobs.sorted { $0.key < $1.key }.compactMap { index, job in
            let calendar = job.record.job?.spec.schedule.flatMap {
                cache.calendar(of: job.key, with: $0)
            }
            let end = job.target?.schedule == nil ? cutOver : row.startedAt
            return job.record.ticksGivenUp(becoming: job.target, through: end, calendar, at: now)
                .map { (index, job.record, $0) }
        }
    }
}
