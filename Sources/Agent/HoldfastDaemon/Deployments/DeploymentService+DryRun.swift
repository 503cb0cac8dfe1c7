import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import HoldfastSpec

/// Describes what a deployment would do.
extension DeploymentService {
    /// Plans a batch like `deploy`, and replies with its effects and the error that it would get.
    ///
    /// `denial` is the error for the client's rights, if it has one.
    func plan(
        _ batch: DeploymentRequest, denial: APIFailure?,
        for request: APIRequest<ApplyRequest, PlanDocument>,
        _ redaction: RedactionPolicy, asking hosts: PrerequisiteService?
    ) {
        var batch = batch
        batch.isDryRun = true
        batch.continues = nil
        if batch.sets == nil {
            batch.sets = JobSets(
                [], declaring: batch.jobs.filter { $0.target.action == .define }.map(\.key))
            batch.sets?.overrides = true
        }
        func finish(_ refusal: APIFailure?) {
            self.node.controllers.submit(.deploy(batch)) { result in
                switch result {
                case .deployment(.planned(let plan), _):
                    let refusal = plan.refusal.map { self.failure(.plan($0), of: batch) } ?? refusal
                    request.reply(
                        Result { () throws(APIFailure) in
                            try Self.requireVisible(plan, batch, for: request, redaction)
                            return PlanDocument(
                                jobs: self.describe(
                                    plan, batch, showsEnvironment: request[.showsEnvironment]),
                                refusal: (denial ?? refusal ?? self.obstacle(to: plan, batch))?
                                    .document)
                        })
                case .deployment(.refused(let refusal), _):
                    request.fail(self.failure(refusal, of: batch))
                default: break
                }
            }
        }
        self.check(
            batch, asking: hosts,
            onFailure: { $0.status == 409 ? finish($0) : request.fail($0) }
        ) {
            finish(nil)
            return {}
        }
    }

    /// Throws if the plan compares a definition that the client may not see.
    private static func requireVisible(
        _ plan: JobSetPlan, _ batch: DeploymentRequest,
        for request: APIRequest<ApplyRequest, PlanDocument>,
        _ redaction: RedactionPolicy
    ) throws(APIFailure) {
        guard !redaction.seesSecrets else { return }
        let oneTime = plan.leftovers.map(\.key).filter {
            plan.records[$0]?.kind?.isDoneAfterSuccess == true
        }
        for key in batch.jobs.map(\.key) + (plan.creates ? oneTime : []) {
            guard let job = plan.records[key]?.job, !redaction.owns(jobOf: job.spec.user) else {
                continue
            }
            throw .secretsDenied(
                "cannot compare the definition of '\(key)'", request.peer, request.access,
                owner: ", or as the job's user")
        }
    }

    /// Returns the error for a lock or a deployment that has one of the jobs now.
    private func obstacle(to plan: JobSetPlan, _ batch: DeploymentRequest) -> APIFailure? {
        for (key, record) in plan.records.sorted(by: { $0.key < $1.key }) {
            if let row = self.node.cache.deployments[record.fence], row.isProtected {
                return self.failure(.inProgress(key, row), of: batch)
            }
            if let lock = record.lock { return self.failure(.locked([key: lock]), of: batch) }
        }
        return nil
    }

    private func describe(_ plan: JobSetPlan, _ batch: DeploymentRequest, showsEnvironment: Bool)
        -> [PlanDocument.Job]
    {
        let named = Set(batch.jobs.map(\.key))
        let leftovers = plan.leftovers.filter { batch.isLast && !named.contains($0.key) }.map {
            leftover in
            var job = PlanDocument.Job(
                key: leftover.key.text,
                outcome: leftover.reasonToKeep == nil ? .deleted : .unchanged)
            job.revision = plan.records[leftover.key]?.job?.revision?.number
            job.warning =
                leftover.reasonToKeep.map { "is not pruned: \($0)" }
                ?? plan.records[leftover.key].flatMap {
                    self.warning(aboutTicksOf: leftover.key, $0, becoming: nil)
                }
            return job
        }
        return batch.jobs.compactMap {
            self.describe(
                $0, plan.records[$0.key] ?? KeyRecord(), showsEnvironment: showsEnvironment)
        } + leftovers
    }

    private func describe(
        _ request: DeploymentRequest.Job, _ record: KeyRecord, showsEnvironment: Bool
    )
        -> PlanDocument.Job?
    {
        let key = request.key
        let old = record.job?.spec
        let change = request.target.change(of: record.job)
        var job = PlanDocument.Job(key: key.text, outcome: .init(change))
        job.revision = record.job?.revision?.number
        job.previousSet = request.target.previousSet(of: record.job)
        if let mark = record.mark, mark.isPending, mark.attempt.change != .keep {
            job.notes.append(
                "deployment \(mark.number) will change it, unless 'apply' supersedes that; see 'holdfast show \(shell: key)'"
            )
            if change == .keep { job.outcome = .changed }
        }
        if change.isRelease {
            job.warning = self.warning(aboutTicksOf: key, record, becoming: request.target.spec)
        }
        guard change != .keep, let spec = request.target.spec else {
            return job.outcome == .unchanged && job.previousSet == nil ? nil : job
        }
        job.fields = JobDifference(from: old, to: spec, hidesEnvironment: !showsEnvironment).fields
            .map {
                .init(name: $0.name, old: $0.old, new: $0.new)
            }
        let isRestarted = record.holder != nil && old?.isInterrupted(by: spec) == true
        job.restarts = isRestarted
        if let old, old.role != spec.role {
            job.notes.append(
                spec.role == .operator
                    ? "the job keeps only the rights of an operator"
                    : "an operator has written this job, and it gets the rights of an administrator"
            )
        } else if record.job?.isTransient == true {
            job.notes.append("the file takes over this job from 'holdfast run'")
        }
        if let old, record.mayHaveDoneWork, spec.kind.isDoneAfterSuccess, !old.hasSameWork(as: spec)
        {
            job.notes.append(
                record.hasEarlierSuccess(of: spec) || request.target.isComplete
                    ? "this work has succeeded before the rollback, so it does not run again"
                    : "its work changes, so it runs again")
        }
        if case .command = spec.reload, old?.needsRunner == false, !isRestarted,
            record.holder != nil
        {
            job.notes.append("the 'reload' command works after the job's next start")
        }
        if !spec.placement.isUnrestricted,
            let obstacle = self.node.cache.placementObstacle(to: spec)
        {
            job.warning = "could not start, because \(obstacle)"
        }
        return job
    }
}
