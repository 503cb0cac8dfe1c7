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
/// after its dependencies, so that it waits for their new definitions. Its change is deferred
/// while a one-time dependency has yet to succeed, so that its old definition keeps running (C17).
///
/// A change that timed out before it was proposed is repeated. One that may have been proposed is
/// only looked up, because a repetition could replace the change of another client.
final class JobsFileApplyOperation {
    enum Outcome {
        case declared([ApplyResult.JobResult])
        /// No job was changed, because these keys are locks.
        case locked([(Key, LockState)])
        /// No job was changed, because a key could not be read or no change could be proposed.
        case failed(NodeResponse)
    }

    private static let maxDependencyDepth = 64

    private let jobs: [(Key, JobSpec)]
    private let node: APILoopNodeClient
    private let options: [Key: JobUpdater.Options]
    private let batch: AdaptiveBatch
    private let auditor: Auditor
    private let finish: (Outcome) -> Void
    private var locked: [(index: Int, lock: LockState)] = []
    /// The record of each job that the quorum read found, until the job is applied.
    private var records: [Int: KeyRecord] = [:]
    private var failedRead: NodeResponse?
    private var isCancelled = false
    /// The job that each change with an unknown outcome would have replaced.
    private var unconfirmed: [Int: JobDefinition?] = [:]
    private var unproposedCount = 0
    /// The jobs whose outcome is a failure or unknown.
    private var unappliedKeys: Set<Key> = []
    /// The record of each job after it was applied.
    private var appliedRecords: [Key: KeyRecord] = [:]
    /// The one-time job that each deferred job waits for.
    private var awaitedKeys: [Key: Key] = [:]
    /// The one-time jobs that have yet to succeed among each job and its dependencies, even indirect ones.
    private var unfinishedKeys: [Key: Set<Key>] = [:]
    private var rows: [ApplyResult.JobResult?]

    init(
        jobs: [(Key, JobSpec)], options: [Key: JobUpdater.Options], node: APILoopNodeClient,
        concurrency: Int,
        auditor: Auditor, finish: @escaping (Outcome) -> Void
    ) {
        self.jobs = jobs
        self.node = node
        self.options = options
        self.batch = AdaptiveBatch(concurrency: concurrency)
        self.auditor = auditor
        self.finish = finish
        self.rows = Array(repeating: nil, count: jobs.count)
    }

    func start() {
        self.batch.run(Array(self.jobs.indices)) { index, done in
            self.checkKey(index) { done(.completed) }
        } then: { _ in
            self.didCheckKeys()
        }
    }

    func cancel() { self.isCancelled = true }

    private func checkKey(_ index: Int, then done: @escaping () -> Void) {
        // No job will be applied, so the remaining keys need not be read.
        guard self.failedRead == nil, !self.isCancelled else { return done() }
        self.node.request(.read(self.jobs[index].0)) { response in
            if case .chosen(let record) = response {
                self.records[index] = record
                if let lock = record?.lock { self.locked.append((index, lock)) }
            } else {
                self.failedRead = response
            }
            done()
        }
    }

    private func didCheckKeys() {
        guard !self.isCancelled else { return }
        if let response = self.failedRead { return self.finish(.failed(response)) }
        guard self.locked.isEmpty else {
            let locked = self.locked.sorted { $0.index < $1.index }
            return self.finish(.locked(locked.map { (self.jobs[$0.index].0, $0.lock) }))
        }
        self.declare(
            self.jobs.map { (key: $0, dependencies: $1.dependencies) }.dependencyLevels[...])
    }

    private func declare(_ levels: ArraySlice<[Int]>) {
        guard let level = levels.first, !self.isCancelled else { return self.didDeclareJobs() }
        self.batch.run(level, { self.declare($0, then: $1) }) { incomplete in
            for index in incomplete {
                self.unproposedCount += self.unconfirmed[index] == nil ? 1 : 0
                self.finishJob(index, self.unconfirmed[index] == nil ? .noQuorum : .unknown, nil)
            }
            // Unwind the stack, because a level of skipped jobs completes synchronously.
            self.node.loop.assumeIsolated().execute { self.declare(levels.dropFirst()) }
        }
    }

    private func declare(_ index: Int, then done: @escaping (AdaptiveBatch.StepResult) -> Void) {
        // Stop after a cancellation, because a later request may define these jobs differently.
        guard !self.isCancelled else { return done(.completed) }
        let (key, spec) = self.jobs[index]
        if let other = spec.dependencies.first(where: self.unappliedKeys.contains) {
            self.unappliedKeys.insert(key)
            self.rows[index] = ApplyResult.JobResult(
                key: key.text, outcome: .failed,
                error: "not attempted, because its dependency '\(other)' may not have been applied")
            return done(.completed)
        }
        if let old = self.unconfirmed[index] {
            return self.confirm(index, replacing: old, then: done)
        }
        let old = self.records[index]?.job
        if old?.spec != spec.applied(over: old),
            let awaited = self.awaitedKey(among: spec.dependencies, of: old)
        {
            var row = ApplyResult.JobResult(
                key: key.text, outcome: .deferred,
                error: "not applied, because '\(awaited)' has yet to succeed")
            (row.waitingFor, self.awaitedKeys[key]) = (awaited.text, awaited)
            self.rows[index] = row
            guard self.record(of: awaited)?.job?.canStartOnDemand == true else {
                return done(.completed)
            }
            return self.node.request(.change(awaited, .automatic(.startForDependent))) { _ in
                done(.completed)
            }
        }
        JobUpdater(self.node).update(
            key, to: spec, self.options[key] ?? .init(), over: self.records[index],
            isActive: { !self.isCancelled }
        ) { response, old in
            self.auditor.record(old == nil ? "apply (create)" : "apply (change)", of: key, response)
            if case .noQuorum = response { return done(.timedOut) }
            if case .unknown = response {
                self.unconfirmed[index] = .some(old)
                return done(.timedOut)
            }
            self.finishJob(index, response, old)
            done(.completed)
        }
    }

    /// Returns a one-time job that must succeed before a job with these dependencies changes.
    private func awaitedKey(among dependencies: [Key], of job: JobDefinition?) -> Key? {
        dependencies.compactMap { self.awaitedKeys[$0] }.first
            ?? dependencies.flatMap { self.unfinishedJobs(behind: $0) }
            .filter { self.record(of: $0)?.delaysChange(ofDependent: job) == true }.min()
    }

    private func unfinishedJobs(behind key: Key, depth: Int = 0) -> Set<Key> {
        if let known = self.unfinishedKeys[key] { return known }
        guard let record = self.record(of: key), depth < Self.maxDependencyDepth else { return [] }
        var keys: Set<Key> = record.awaitsSuccess ? [key] : []
        // Concurrent requests can create a cycle.
        self.unfinishedKeys[key] = keys
        for other in record.job?.spec.dependencies ?? [] {
            keys.formUnion(self.unfinishedJobs(behind: other, depth: depth + 1))
        }
        self.unfinishedKeys[key] = keys
        return keys
    }

    private func record(of key: Key) -> KeyRecord? {
        self.appliedRecords[key] ?? self.node.cache.keys[key]?.record
    }

    /// Reads a job from a quorum, to learn whether a change with an unknown outcome took effect.
    private func confirm(
        _ index: Int, replacing old: JobDefinition?,
        then done: @escaping (AdaptiveBatch.StepResult) -> Void
    ) {
        let (key, spec) = self.jobs[index]
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response else { return done(.timedOut) }
            let (job, set) = (record?.job, self.options[key]?.set)
            let isApplied =
                job?.spec == spec.applied(over: job) && job?.revision != nil
                && (set == nil || set.hasSameBytes(as: job?.revision?.set))
            self.finishJob(index, isApplied ? response : .unknown, old)
            done(.completed)
        }
    }

    private func finishJob(_ index: Int, _ response: NodeResponse, _ old: JobDefinition?) {
        let (key, spec) = self.jobs[index]
        let row = Self.row(key, spec.applied(over: old), response, replacing: old)
        (self.rows[index], self.records[index]) = (row, nil)
        switch response {
        case .chosen(let record), .refused(_, let record): self.appliedRecords[key] = record
        default: break
        }
        if [.failed, .unknown].contains(row.outcome) { self.unappliedKeys.insert(key) }
    }

    private func didDeclareJobs() {
        guard !self.isCancelled else { return }
        let rows = self.rows.compactMap { $0 }
        let isNothingDone = !rows.isEmpty && self.unproposedCount == rows.count
        self.finish(isNothingDone ? .failed(.noQuorum) : .declared(rows))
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
                if row.isModified, record?.isComplete == true, record?.lastOutcome == nil {
                    row.note = "has succeeded before, and is not run again"
                }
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
        case .unreadable(let register):
            ApplyResult.JobResult(
                key: key.text, outcome: .failed,
                error: APIFailure.unreadable("not applied", register).description)
        case .noQuorum:
            ApplyResult.JobResult(
                key: key.text, outcome: .failed, error: "no quorum; nothing was changed")
        }
    }
}
