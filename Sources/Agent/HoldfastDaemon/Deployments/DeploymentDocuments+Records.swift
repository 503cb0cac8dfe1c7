import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastServer

extension DeploymentDocument {
    init(_ row: Deployment, _ cache: ClusterCache) {
        var row = row
        // No controller runs, so none can say that itself.
        if row.isOpen, row.isCommitted, cache.isComplete,
            cache.configuration?.voters.contains(where: {
                cache.sessions[$0.host]?.record.isOpen == true
            }) == false
        {
            row.waitsFor = "a voter whose guard is running"
        }
        let state: State =
            switch row.state {
            case .staging: .staging
            case .rolling: .rolling
            case .pruning: .pruning
            case .reverting: .reverting
            case .succeeded: .succeeded
            case .failed: .failed
            case .superseded: .superseded
            case .abandoned: .abandoned
            }
        self.init(
            number: row.number, state: state, started: Timestamp.format(row.startedAt),
            jobs: Int(row.markCount), done: Int(row.doneCount), summary: row.summary)
        self.ended = row.isOpen ? nil : Timestamp.format(row.updatedAt)
        (self.waitingFor, self.failure, self.failedJob) = (
            row.waitsFor, row.failure, row.culprit?.text
        )
        (self.reverted, self.supersededBy) = (
            row.isReverted, row.successor > 0 ? row.successor : nil
        )
    }
}

extension ApplyResult.Outcome {
    init(_ change: DeploymentMark.Change) {
        self =
            switch change {
            case .keep: .unchanged
            case .create: .created
            case .replace: .changed
            case .restart: .restarted
            case .delete: .deleted
            }
    }
}

extension KeyDocumentBuilder {
    /// Describes a job's part in a deployment, or returns `nil` if a later one has marked the job.
    func describe(_ key: Key, in number: UInt64, for redaction: RedactionPolicy) -> ApplyResult
        .JobResult?
    {
        guard let record = self.cache.keys[key]?.record, let mark = record.mark,
            mark.number == number
        else { return nil }
        let first = mark.reverted ?? mark.attempt
        var row = ApplyResult.JobResult(key: key.text, outcome: .init(first.change))
        row.skippedTicks = mark.givenUp.map(ScheduleTickDocument.init(givenUp:))
        if first.phase.isApplied {
            row.runs = first.phase == .started ? nil : first.phase == .succeeded
            // A later crash says nothing about a deployment that has ended.
            if first.hasRelapsed, mark.isRevert { row.runs = false }
            row.revision = mark.isRevert ? nil : record.job?.revision?.number
            row.note = first.note
        } else {
            let isKept = first.change == .keep || first.change == .delete && first.phase == .blocked
            (row.outcome, row.error) = (isKept ? .unchanged : .deferred, first.note)
        }
        if let run = first.failedRun, !first.hasRelapsed || row.runs == false {
            row.failedRun = RunDocument(
                run, includesOutput: redaction.mayReadLog(of: run.token, record.job))
            if case .launchFailed(let step, let number) = run.termination {
                row.failedRun?.message = Self.reason(step, number, of: mark.isRevert ? nil : record)
            }
        }
        if mark.isRevert, row.isModified || mark.attempt.change != .keep {
            let revert = mark.attempt
            let isLost = record.keepsRevertedRelease
            row.reverted = revert.phase.isApplied && !isLost
            row.error =
                isLost
                ? "it has no earlier release that had not failed"
                : revert.phase == .failed
                    ? revert.failedRun.map { $0.termination.text($0.cause, $0.details) }
                        ?? revert.note
                    : revert.phase == .blocked ? revert.note : nil
        }
        if record.job != nil {
            let status = self.describe(key, record, basis: .cached, withJob: false)
            row.status = redaction.redact(self.addingOutput(to: status, for: redaction))
        }
        return row
    }

    /// Adds what an open deployment, or one that has left a pool mixed, means for a job.
    func describeDeployment(_ key: Key, _ record: KeyRecord, in document: inout KeyDocument) {
        guard let mark = record.mark else { return }
        if mark.isInProgress, !record.awaitsCreation {
            let action =
                switch (mark.attempt.phase, mark.attempt.change) {
                case (.started, _), (_, .keep): "is watching it"
                case (_, .delete): "will delete it"
                case (_, .restart): "will restart it"
                default: mark.isRevert ? "will revert it" : "will change it"
                }
            document.deployment = .init(
                number: mark.number, text: "deployment \(mark.number) \(action)")
        } else if mark.isInstance, key.template.map(self.mixedPools.contains) == true {
            let release = record.job?.revision?.lineage.release ?? 0
            document.deployment = .init(
                number: release, text: "has the release of deployment \(release), in a mixed pool")
        }
        if record.awaitsCreation {
            document.deployment = .init(
                number: mark.number, text: "deployment \(mark.number) will create it")
            (document.revision, document.set) = (0, mark.target?.set)
        }
        if mark.isPending, mark.attempt.change != .keep { document.deployment?.pending = true }
    }
}
