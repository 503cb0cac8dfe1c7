import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec

/// Lists the revisions of jobs, and saves the last one before a job is deleted (C25).
///
/// Confined to the API loop.
struct JobRevisionStore {
    /// The number of times that a deletion is attempted while other clients change the job.
    private static let maxAttempts = 20

    private let node: APILoopNodeClient

    init(_ node: APILoopNodeClient) { self.node = node }

    /// Deletes a job.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - expected: The revision that the job must have, or `nil` to delete any revision.
    ///   - record: The key's last known record. If it fails the condition, the deletion is refused.
    ///   - attempt: The number of this attempt.
    ///   - completion: Receives the node's response, and the job that was deleted.
    func delete(
        _ key: Key, ifRevision expected: UInt64?, over record: KeyRecord?, attempt: Int = 1,
        _ completion: @escaping (NodeResponse, _ deleted: JobDefinition?) -> Void
    ) {
        let current = record?.revisionNumber ?? 0
        guard expected ?? current == current else {
            return completion(
                .refused(record?.job == nil ? .unknownKey : .conflict, record), record?.job)
        }
        func remove() {
            self.node.request(.change(key, .removeRevision(current))) { response in
                guard case .refused(.conflict, let found) = response, attempt < Self.maxAttempts
                else { return completion(response, record?.job) }
                self.delete(
                    key, ifRevision: expected, over: found, attempt: attempt + 1, completion)
            }
        }
        guard record?.job?.revision != nil else { return remove() }
        self.save(key, record) { result in
            guard result != .done, result != .rateLimited else {
                return remove()
            }
            // The revision was not saved, so the deletion would lose it.
            let history = RevisionHistory.entry(of: key).register
            completion(
                self.node.cache.unreadable.contains(history) ? .unreadable(history) : .noQuorum,
                record?.job)
        }
    }

    /// Saves the revision of a job that is about to be deleted, with the rollback point after that (C37).
    private func save(
        _ key: Key, _ record: KeyRecord?,
        _ completion: @escaping (ControllerOperationResult?) -> Void
    ) {
        func save() {
            let (cache, now) = (self.node.cache, self.node.cache.clusterTime(at: NodeDriver.now()))
            var record = record ?? KeyRecord()
            record.closeMark(isCommitted: cache.deployments[record.fence]?.isCommitted == true)
            guard var revision = JobRevision(of: record, tasks: cache.tasks[key], at: now) else {
                return
            }
            // The caller's record may lack a pause that another host has just stored.
            revision.savedState = SavedJobState(of: cache.keys[key]?.record ?? record, at: now)
            revision.deletion = RollbackPoint(
                at: 2 * max(cache.deployments.counter, record.fence) + 1)
            if !record.isSound(tasks: cache.tasks[key], at: now) {
                revision.deletion?.base = record.rollbackPoint?.base ?? 0
            }
            self.node.controllers.submit(.saveRevision(key, revision), completion)
        }
        guard !self.node.isCacheComplete else { return save() }
        self.node.request(.readEntry(DeploymentLedger.entry, within: nil)) {
            guard case .entry = $0 else { return completion(nil) }
            self.node.request(.read(key)) { $0.isChosen ? save() : completion(nil) }
        }
    }

    /// Reads the revisions of a job from a quorum, newest first.
    ///
    /// `completion` receives the response to the read of the key, or the response that failed.
    func revisions(
        of key: Key, _ completion: @escaping (NodeResponse, [JobRevisionDocument]) -> Void
    ) {
        self.node.request(.read(key)) { response in
            guard response.isChosen else { return completion(response, []) }
            self.node.request(.readEntry(RevisionHistory.entry(of: key), within: nil)) { stored in
                guard case .entry = stored else { return completion(stored, []) }
                completion(response, self.cachedRevisions(of: key))
            }
        }
    }

    /// Returns the revisions of a job from this host's cache, newest first.
    func cachedRevisions(of key: Key) -> [JobRevisionDocument] {
        let cache = self.node.cache
        let group = RollbackGroup(of: key, cache, at: cache.clusterTime(at: NodeDriver.now()))
        let (current, point) = (
            cache.keys[key]?.record.revisionNumber, group.restoredRevision(of: key)
        )
        return group.revisions(of: key).map {
            .init($0, isCurrent: $0.number == current, isPoint: $0.number == point)
        }
    }

    /// Explains why a change was refused with `conflict`, given the record that it found.
    static func conflictText(_ record: KeyRecord?) -> String {
        guard let job = record?.job else { return "another client has deleted the job" }
        return "another client has changed the job"
            + (job.revision.map { "; it is now at revision \($0.number)" } ?? "")
    }
}

extension JobRevisionDocument {
    fileprivate init(_ revision: JobRevision, isCurrent: Bool, isPoint: Bool) {
        let status: Status =
            switch revision.status {
            case .good: .good
            case .failed: .failed
            case .untested: .untested
            }
        let spec = revision.spec
        self.init(
            revision: revision.number, current: isCurrent, status: status,
            applied: Timestamp.format(revision.info.appliedAt), set: revision.info.set,
            job: spec.map { JobDocument($0) })
        self.byOperator = spec?.role == .operator ? true : nil
        (self.deployment, self.undo) = (revision.info.lineage.release, isPoint ? true : nil)
        self.complete = revision.isComplete ? true : nil
    }
}
