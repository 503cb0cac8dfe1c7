import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Applies the jobs of one jobs file with bounded concurrency, and reports the outcome for each
/// job.
///
/// If the client disconnects, the remaining jobs are not applied.
///
/// Every key is first read from a quorum. If any key is a lock, no job is applied. A job is applied
/// after its dependencies, so that it waits for their new definitions.
final class JobsFileApplyOperation {
    enum Outcome {
        case declared([ApplyResult.JobResult])
        /// No job was changed, because these keys are locks.
        case locked([(Key, LockState)])
        /// No job was changed, because a key could not be read or no change could be proposed.
        case failed
    }

    private let jobs: [(Key, JobSpec)]
    private let node: APILoopNodeClient
    private let options: [Key: JobUpdater.Options]
    private let concurrency: Int
    private let auditor: Auditor
    private let finish: (Outcome) -> Void
    private var locked: [(index: Int, lock: LockState)] = []
    /// The record of each job that the quorum read found, until the job is applied.
    private var records: [Int: KeyRecord] = [:]
    private var hasReadFailed = false
    private var isCancelled = false
    private var noQuorumCount = 0
    /// The jobs whose outcome is a failure or unknown.
    private var unappliedKeys: Set<Key> = []
    private var rows: [ApplyResult.JobResult?]

    init(
        jobs: [(Key, JobSpec)], options: [Key: JobUpdater.Options], node: APILoopNodeClient,
        concurrency: Int,
        auditor: Auditor, finish: @escaping (Outcome) -> Void
    ) {
        self.jobs = jobs
        self.node = node
        self.options = options
        self.concurrency = concurrency
        self.auditor = auditor
        self.finish = finish
        self.rows = Array(repeating: nil, count: jobs.count)
    }

    func start() {
        self.forEachJob(
            Array(self.jobs.indices), { self.checkKey($0, then: $1) }, then: self.didCheckKeys)
    }

    func cancel() { self.isCancelled = true }

    /// Runs `body` for the given jobs, at most `concurrency` at a time, and then calls `finish`.
    ///
    /// `body` may complete synchronously. `isDispatching` prevents recursion in that case.
    private func forEachJob(
        _ indices: [Int], _ body: @escaping (Int, _ done: @escaping () -> Void) -> Void,
        then finish: @escaping () -> Void
    ) {
        let count = indices.count
        guard count > 0 else { return finish() }
        var (next, inFlight, remaining, isDispatching) = (0, 0, count, false)
        func dispatch() {
            guard !isDispatching else { return }
            isDispatching = true
            defer { isDispatching = false }
            while next < count, inFlight < self.concurrency {
                next += 1
                inFlight += 1
                body(indices[next - 1]) {
                    inFlight -= 1
                    remaining -= 1
                    if remaining == 0 { finish() } else { dispatch() }
                }
            }
        }
        dispatch()
    }

    private func checkKey(_ index: Int, then done: @escaping () -> Void) {
        // No job will be applied, so the remaining keys need not be read.
        guard !self.hasReadFailed, !self.isCancelled else { return done() }
        self.node.request(.read(self.jobs[index].0)) { response in
            if case .chosen(let record) = response {
                self.records[index] = record
                if let lock = record?.lock { self.locked.append((index, lock)) }
            } else {
                self.hasReadFailed = true
            }
            done()
        }
    }

    private func didCheckKeys() {
        guard !self.isCancelled else { return }
        if self.hasReadFailed { return self.finish(.failed) }
        guard self.locked.isEmpty else {
            let locked = self.locked.sorted { $0.index < $1.index }
            return self.finish(.locked(locked.map { (self.jobs[$0.index].0, $0.lock) }))
        }
        self.declare(
            self.jobs.map { (key: $0, dependencies: $1.dependencies) }.dependencyLevels[...])
    }

    private func declare(_ levels: ArraySlice<[Int]>) {
        guard let level = levels.first, !self.isCancelled else { return self.didDeclareJobs() }
        self.forEachJob(level, { self.declare($0, then: $1) }) {
            // Unwind the stack, because a level of skipped jobs completes synchronously.
            self.node.loop.assumeIsolated().execute { self.declare(levels.dropFirst()) }
        }
    }

    private func declare(_ index: Int, then done: @escaping () -> Void) {
        // Stop after a cancellation, because a later request may define these jobs differently.
        guard !self.isCancelled else { return done() }
        let (key, spec) = self.jobs[index]
        if let other = spec.dependencies.first(where: self.unappliedKeys.contains) {
            self.unappliedKeys.insert(key)
            self.rows[index] = ApplyResult.JobResult(
                key: key.text, outcome: .failed,
                error: "not attempted, because its dependency '\(other)' may not have been applied")
            return done()
        }
        JobUpdater(self.node).update(
            key, to: spec, self.options[key] ?? .init(),
            over: self.records.removeValue(forKey: index), isActive: { !self.isCancelled }
        ) { response, old in
            self.auditor.record(old == nil ? "apply (create)" : "apply (change)", of: key, response)
            self.rows[index] = Self.row(key, spec, response, replacing: old)
            if [.failed, .unknown].contains(self.rows[index]?.outcome) {
                self.unappliedKeys.insert(key)
            }
            if case .noQuorum = response { self.noQuorumCount += 1 }
            done()
        }
    }

    private func didDeclareJobs() {
        guard !self.isCancelled else { return }
        let rows = self.rows.compactMap { $0 }
        let isNothingDone = !rows.isEmpty && self.noQuorumCount == rows.count
        self.finish(isNothingDone ? .failed : .declared(rows))
    }

    private static func row(
        _ key: Key, _ spec: JobSpec, _ response: NodeResponse, replacing old: JobDefinition?
    ) -> ApplyResult.JobResult {
        var row = ApplyResult.JobResult(key: key.text, outcome: .unchanged)
        switch response {
        case .chosen(let record):
            if old?.spec != spec || old?.isTransient == true {
                row.outcome = old == nil ? .created : .changed
            }
            // The record can include a later change that shared the ballot.
            if let job = record?.job, job.spec == spec {
                row.revision = job.revision?.number
                if job.revision?.set != old?.revision?.set { row.previousSet = old?.revision?.set }
            }
        case .refused(.already, let record): row.revision = record?.job?.revision?.number
        default: row = Self.failedRow(key, response)
        }
        return row
    }

    private static func failedRow(_ key: Key, _ response: NodeResponse) -> ApplyResult.JobResult {
        switch response {
        case .refused(.conflict, let record):
            ApplyResult.JobResult(
                key: key.text, outcome: .failed, error: JobUpdater.conflictText(record))
        case .refused(.locked, let record):
            ApplyResult.JobResult(
                key: key.text, outcome: .failed,
                error: "the name is in use by a lock: \(LockStateDocument.text(record?.lock)); "
                    + LockBreakHints.breakLock(key.text, all: true))
        case .refused(.tooLarge, _):
            ApplyResult.JobResult(
                key: key.text, outcome: .failed, error: APIFailure.oversizedRecord)
        case .refused(let refusal, _):
            ApplyResult.JobResult(key: key.text, outcome: .failed, error: "refused: \(refusal)")
        case .unknown, .chosen, .entry, .keys, .synced, .membership, .backup:
            ApplyResult.JobResult(
                key: key.text, outcome: .unknown,
                error: "not confirmed by a quorum in time; the change may still take effect")
        case .noQuorum:
            ApplyResult.JobResult(
                key: key.text, outcome: .failed, error: "no quorum; nothing was changed")
        }
    }
}
