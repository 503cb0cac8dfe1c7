import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastJSON
import HoldfastNode
import HoldfastRecords
import HoldfastSpec

/// Applies and deletes jobs, and saves each revision before it is replaced (C25).
///
/// Confined to the API loop.
struct JobUpdater {
    /// The parts of a client's request other than the definition.
    struct Options: Sendable {
        /// The job's new set, or `nil` to keep its set.
        var set: String?
        /// The revision that the job must have, or `nil` to replace any revision.
        var expectedRevision: UInt64?
    }

    /// The number of times that an update is attempted while other clients change the job.
    private static let maxAttempts = 20

    private let node: APILoopNodeClient

    init(_ node: APILoopNodeClient) { self.node = node }

    /// Replaces or deletes a job.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - spec: The new specification, or `nil` to delete the job.
    ///   - options: The set and the condition.
    ///   - record: The key's last known record. If it fails the condition, the update is refused.
    ///   - attempt: The number of this attempt.
    ///   - isActive: Returns whether the client still waits, so that a conflict may be retried.
    ///   - completion: Receives the node's response, and the job that the update replaced.
    func update(
        _ key: Key, to spec: JobSpec?, _ options: Options, over record: KeyRecord?,
        attempt: Int = 1, isActive: @escaping () -> Bool = { true },
        _ completion: @escaping (NodeResponse, _ replaced: JobDefinition?) -> Void
    ) {
        let current = record?.revisionNumber ?? 0
        guard options.expectedRevision ?? current == current else {
            let isDeleted = spec == nil && record?.job == nil
            return completion(.refused(isDeleted ? .unknownKey : .conflict, record), record?.job)
        }
        let stored = spec?.applied(over: record?.job)
        func fail() {
            let revisions = Self.entry(key).register
            completion(
                self.node.cache.unreadable.contains(revisions) ? .unreadable(revisions) : .noQuorum,
                record?.job)
        }
        self.prepare(key, record, for: stored) { floor in
            // The revision was not saved, so replacing it would lose it.
            guard let floor else { return fail() }
            // A deleted job starts afresh, unless `undo` restores it.
            let mayRestore = record?.job != nil || options.expectedRevision != nil
            self.checkCompletion(of: key, mayRestore ? stored : nil, over: record) { isComplete in
                guard let isComplete else { return fail() }
                var update = JobUpdate(stored, set: options.set, replacing: current, above: floor)
                update.isComplete = isComplete
                self.node.request(.change(key, .update(update))) { response in
                    guard case .refused(.conflict, let found) = response,
                        attempt < Self.maxAttempts, isActive()
                    else { return completion(response, record?.job) }
                    self.update(
                        key, to: spec, options, over: found, attempt: attempt + 1,
                        isActive: isActive, completion)
                }
            }
        }
    }

    /// Tells `completion` whether `spec` restores a one-time job that has already succeeded.
    ///
    /// `completion` receives `nil` if there was no quorum.
    private func checkCompletion(
        of key: Key, _ spec: JobSpec?, over record: KeyRecord?,
        _ completion: @escaping (_ isComplete: Bool?) -> Void
    ) {
        guard let spec, spec.isOneTime, record?.job?.spec.isRunEquivalent(to: spec) != true else {
            return completion(false)
        }
        self.node.request(.readEntry(Self.entry(key), within: nil)) { response in
            guard case .entry(let entry, _) = response else { return completion(nil) }
            let complete = JobRevision.list(in: entry).filter(\.isComplete).compactMap(\.job)
            completion(
                complete.contains {
                    (try? JobDocument(fields: $0).spec(of: key))?.isRunEquivalent(to: spec) == true
                })
        }
    }

    /// Reads the revisions of a job from a quorum, newest first.
    ///
    /// `completion` receives the response to the read of the key, or the response that failed.
    func revisions(
        of key: Key, _ completion: @escaping (NodeResponse, [JobRevisionDocument]) -> Void
    ) {
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response else { return completion(response, []) }
            self.node.request(.readEntry(Self.entry(key), within: nil)) { stored in
                guard case .entry(let entry, _) = stored else { return completion(stored, []) }
                completion(response, self.revisions(of: key, record, saved: entry))
            }
        }
    }

    /// Returns the revisions of a job from this host's cache, newest first.
    func cachedRevisions(of key: Key) -> [JobRevisionDocument] {
        let cache = self.node.cache
        return self.revisions(
            of: key, cache.keys[key]?.record, saved: cache.entries[Self.entry(key)]?.record)
    }

    private func revisions(of key: Key, _ record: KeyRecord?, saved entry: EntryRecord?)
        -> [JobRevisionDocument]
    {
        let current = self.currentRevision(of: key, record)
        let saved = JobRevision.list(in: entry)
        // The entry was read later, so it can have revisions that are newer still.
        let all = current.map { current in
            saved.filter { $0.number <= current.number }.merging(current)
        }
        return (all ?? saved).map { .init($0, isCurrent: $0.number == current?.number) }
    }

    private static func entry(_ key: Key) -> EntryID { EntryID(bucket: .jobRevisions, key: key) }

    /// Saves the revision that `spec` replaces.
    ///
    /// `completion` receives the last revision number of a deleted job with this key, or 0. It
    /// receives `nil` if there was no quorum.
    private func prepare(
        _ key: Key, _ record: KeyRecord?, for spec: JobSpec?,
        _ completion: @escaping (_ floor: UInt64?) -> Void
    ) {
        if record?.job?.revision != nil {
            guard record?.job?.spec != spec, let current = self.currentRevision(of: key, record)
            else { return completion(0) }
            return self.save(current, of: key, successor: spec) { completion($0 ? 0 : nil) }
        }
        guard spec != nil else { return completion(0) }
        func resume(_ entry: EntryRecord?) {
            guard let last = JobRevision.list(in: entry).first else { return completion(0) }
            // Saving it again cancels the expiry that the deletion of the job has started.
            self.save(last, of: key, successor: spec) { completion($0 ? last.number : nil) }
        }
        // A key without a record was not deleted recently, so the cache has its revisions.
        guard record != nil || !self.node.isCacheComplete || !self.node.cache.unreadable.isEmpty
        else {
            return resume(self.node.cache.entries[Self.entry(key)]?.record)
        }
        self.node.request(.readEntry(Self.entry(key), within: nil)) { response in
            guard case .entry(let entry, _) = response else { return completion(nil) }
            resume(entry)
        }
    }

    private func currentRevision(of key: Key, _ record: KeyRecord?) -> JobRevision? {
        guard let record, let job = record.job, let info = job.revision else { return nil }
        let status = record.revisionStatus(
            tasks: self.node.cache.tasks[key], at: self.node.cache.clusterTime(at: NodeDriver.now())
        )
        return JobRevision(
            number: info.number, status: status, applied: Timestamp.format(info.appliedAt),
            set: info.set, job: JobDocument(job.spec).fields, role: job.spec.role,
            isComplete: record.isComplete)
    }

    /// Saves a revision, and tells `completion` whether the update may proceed.
    private func save(
        _ revision: JobRevision, of key: Key, successor: JobSpec?,
        _ completion: @escaping (Bool) -> Void
    ) {
        let successor = successor.map { JobDocument($0).fields }
        self.node.controllers.submit(.saveRevision(key, revision, successor: successor)) { result in
            if result == .revisionTooLarge, revision.job != nil {
                let text =
                    "revision \(revision.number) does not fit in the \(Limits.entryBytes / 1024) "
                    + "KiB of JSON that are kept, so 'holdfast undo' cannot restore it"
                self.node.recordEvent(
                    ClusterEventLogEntry(kind: .warning, key: key, text: text), at: WallClock.read()
                )
            }
            completion([.done, .rateLimited, .revisionTooLarge].contains(result))
        }
    }

    /// Explains why an update was refused with `conflict`, given the record that it found.
    static func conflictText(_ record: KeyRecord?) -> String {
        guard let job = record?.job else { return "another client has deleted the job" }
        return "another client has changed the job"
            + (job.revision.map { "; it is now at revision \($0.number)" } ?? "")
    }
}

extension JobRevisionDocument {
    fileprivate init(_ revision: JobRevision, isCurrent: Bool) {
        let status: Status =
            switch revision.status {
            case .good: .good
            case .failed: .failed
            case .untested: .untested
            }
        self.init(
            revision: revision.number, current: isCurrent, status: status,
            applied: revision.applied, set: revision.set,
            job: revision.job.map { JobDocument(fields: $0) })
        self.byOperator = revision.role == .operator ? true : nil
        self.complete = revision.isComplete ? true : nil
    }
}
