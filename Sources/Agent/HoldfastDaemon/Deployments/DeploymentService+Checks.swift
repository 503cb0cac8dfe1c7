import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import HoldfastSpec

/// Refuses the definitions that conflict with the cluster, or that are known to fail.
extension DeploymentService {
    /// Calls `body` if nothing speaks against a batch, and otherwise `onFailure`.
    ///
    /// Without `hosts`, nobody asks whether the jobs could be launched.
    ///
    /// - Returns: A function that cancels the checks, or the work that `body` has started.
    @discardableResult
    func check(
        _ request: DeploymentRequest, asking hosts: PrerequisiteService?,
        onFailure: @escaping (APIFailure) -> Void,
        then body: @escaping () -> Cancellation
    ) -> Cancellation {
        var isCancelled = false
        var cancel = Cancellation?.none
        func run(_ plan: JobSetPlan?) {
            guard !isCancelled else { return }
            // A job in the way usually means that the request has the wrong sets.
            let fail = { (failure: APIFailure) in
                onFailure(plan?.refusal.map { self.failure(.plan($0), of: request) } ?? failure)
            }
            let deleted = request.jobs.filter { $0.target.action == .delete }.map(\.key)
            let dropped = Set(deleted + (plan?.dropped ?? []))
            let jobs = request.jobs.compactMap { job -> (Key, JobSpec)? in
                // A rollback repeats the definitions that it does not change.
                guard !job.target.isRestoration || job.restoredRevision != nil else { return nil }
                return job.target.spec.map { (job.key, $0) }
            }
            let prunes =
                plan?.prunes ?? deleted.contains { self.node.cache.keys[$0]?.record.canRun == true }
            if let failure = self.context.validationFailure(for: jobs, dropping: dropped)
                ?? self.upgradeFailure(request, jobs, dropping: dropped)
                ?? self.windowFailure(request, jobs)
                ?? self.context.accountFailure(for: request.options.kind == .apply ? jobs : [])
                ?? self.node.cache.admissionFailure(
                    for: request.options.kind == .apply ? jobs : [], areDeclared: true,
                    dropping: dropped)
                ?? self.kindFailure(request, jobs, dropping: dropped)
            {
                return fail(failure)
            }
            let cancelChecks = self.context.checkDependencies(
                of: jobs, in: request.continues, checksHosts: true,
                isRollback: request.options.kind == .undo, dropping: dropped,
                planned: request.isDryRun ? request.sets?.declared ?? [] : [], onFailure: fail
            ) {
                let finish = { (failure: APIFailure?) in
                    guard !isCancelled else { return }
                    if let failure { fail(failure) } else { cancel = body() }
                }
                if let hosts {
                    LaunchAdmission(
                        of: jobs, in: request, dropping: dropped, prunes: prunes, self.node.cache
                    )
                    .check(asking: hosts, finish)
                } else {
                    finish(nil)
                }
                return {}
            }
            cancel = cancel ?? cancelChecks
        }
        if let sets = request.sets {
            self.context.requireCompleteCache(Self.summary(ofRefused: request), onFailure) {
                let cache = self.node.cache
                run(
                    JobSetPlan(
                        request, sets, cache, cache.deployments, at: cache.health.clusterTime))
            }
        } else {
            run(nil)
        }
        return {
            isCancelled = true
            cancel?()
        }
    }

    /// Returns an error if the request creates a job that could not join the open maintenance window (C40).
    private func windowFailure(_ request: DeploymentRequest, _ jobs: [(Key, JobSpec)])
        -> APIFailure?
    {
        let cache = self.node.cache
        let first = jobs.first { key, spec in
            let record = cache.keys[key]?.record ?? KeyRecord()
            return record.job?.spec != spec && record.needsWindow(becoming: spec)
        }
        return first.flatMap {
            self.context.incompleteWindowFailure(Self.summary(ofRefused: request), for: $0.0)
        }
    }

    /// Returns an error if a job needs a `type`, which a rollback cannot add.
    private func kindFailure(
        _ request: DeploymentRequest, _ jobs: [(Key, JobSpec)], dropping dropped: Set<Key>
    ) -> APIFailure? {
        guard request.options.kind == .apply else { return nil }
        return self.node.cache.openKind(among: jobs, of: request, dropping: dropped).map(
            APIFailure.init)
    }

    /// Returns an error if a host with an earlier release could perform the deployment wrongly.
    private func upgradeFailure(
        _ request: DeploymentRequest, _ jobs: [(Key, JobSpec)], dropping dropped: Set<Key>
    )
        -> APIFailure?
    {
        let cache = self.node.cache
        if let host = cache.host(earlierThan: Version.oldestPeer) {
            return APIFailure(
                status: 409, summary: Self.summary(ofRefused: request),
                why:
                    "\(host) has a version before \(Version.oldestPeer), which cannot share a cluster with this one",
                next: "upgrade or remove that host; nothing was changed", exit: .badData)
        }
        guard cache.host(earlierThan: Version.text) != nil else { return nil }
        let changes = jobs.map { ($0, JobSpec?.some($1)) } + dropped.sorted().map { ($0, nil) }
        for (key, spec) in changes
        where cache.keys[key]?.record.job?.spec.endsSchedule(becoming: spec) == true {
            return self.context.upgradeFailure(
                Self.summary(ofRefused: request),
                feature: "deleting or retiming the schedule of '\(key)' without losing a tick",
                until: "keep that job and its times until then")
        }
        for (key, spec) in jobs {
            guard let record = cache.keys[key]?.record else { continue }
            let summary = "cannot apply job '\(key)'"
            if record.mayBeRepeatedByRC4(changingTo: spec) {
                return self.context.upgradeFailure(
                    summary, feature: "changing the settings of a job that must not run twice",
                    until: "leave the job as 'holdfast get \(shell: key)' prints it")
            }
            guard request.options.kind == .apply, record.hasSkippedRun else { continue }
            let history = RevisionHistory(in: cache.entries[RevisionHistory.entry(of: key)]?.record)
            if let number = record.revisionRepeatedByRC4(changingTo: spec, history) {
                return self.context.upgradeFailure(
                    summary, feature: "skipping a migration that has succeeded before a rollback",
                    until:
                        "first run 'holdfast undo \(shell: key) --to \(shell: number)', which does not run it"
                )
            }
        }
        return nil
    }
}
