import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import HoldfastSpec

/// Refuses the definitions that conflict with the cluster, or that are known to fail.
extension DeploymentService {
    /// How long the hosts may take to say whether they have what a job needs.
    private static let surveyTimeout = Duration.seconds(3)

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
                ?? self.upgradeFailure(request, jobs)
                ?? self.context.accountFailure(for: request.options.kind == .apply ? jobs : [])
                ?? self.node.cache.admissionFailure(
                    for: request.options.kind == .apply ? jobs : [], areDeclared: true,
                    dropping: dropped)
            {
                return fail(failure)
            }
            let cancelChecks = self.context.checkDependencies(
                of: jobs, in: request.continues, checksHosts: true,
                isRollback: request.options.kind == .undo, dropping: dropped,
                planned: request.isDryRun ? request.sets?.declared ?? [] : [], onFailure: fail
            ) {
                self.checkLaunches(
                    of: hosts == nil ? [] : jobs, dropping: dropped, prunes: prunes, asking: hosts
                ) {
                    failure in
                    guard !isCancelled else { return }
                    if let failure { fail(failure) } else { cancel = body() }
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

    /// Returns an error if a host with an earlier release could perform the deployment wrongly.
    private func upgradeFailure(_ request: DeploymentRequest, _ jobs: [(Key, JobSpec)])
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
        guard cache.host(earlierThan: Version.text) != nil,
            let (key, _) = jobs.first(where: {
                cache.keys[$0]?.record.mayBeRepeatedByRC4(changingTo: $1) == true
            })
        else { return nil }
        return self.context.upgradeFailure(
            "cannot apply job '\(key)'",
            feature: "changing the settings of a job that must not run twice",
            until: "leave the job as 'holdfast get \(shell: key)' prints it")
    }

    /// Reports a job that no host can launch, if it replaces or follows one that exists (C36).
    private func checkLaunches(
        of jobs: [(Key, JobSpec)], dropping dropped: Set<Key>, prunes: Bool,
        asking hosts: PrerequisiteService?,
        _ completion: @escaping (APIFailure?) -> Void
    ) {
        let cache = self.node.cache
        func refusal(_ key: Key, why: String, next: String) -> APIFailure {
            APIFailure(
                status: 409, summary: "cannot apply job '\(key)'", why: why,
                next: next + "; nothing was changed", exit: .badData)
        }
        // A migration may install what is missing.
        let dependencies = Set(jobs.flatMap(\.1.dependencies))
        let installers = jobs.filter { key, spec in
            let record = cache.keys[key]?.record
            return spec.kind.isMigration(hasDependent: dependencies.contains(key))
                && (record?.isComplete != true || record?.job?.spec.hasSameWork(as: spec) != true)
        }.map(\.0)
        var asked: [(key: Key, spec: JobSpec, old: JobSpec?)] = []
        for (key, spec) in jobs {
            let old = cache.keys[key]?.record.job?.spec
            guard old.map({ !$0.isRunEquivalent(to: spec) }) ?? prunes else { continue }
            if old?.placement != spec.placement || old == nil, !spec.placement.isUnrestricted,
                cache.isComplete, let obstacle = cache.placementObstacle(to: spec)
            {
                return completion(
                    refusal(
                        key, why: "it could not start, because \(obstacle)",
                        next: "compare the job with 'holdfast hosts'"))
            }
            guard installers.isEmpty || installers == [key],
                !spec.launchPrerequisites(besidesThoseOf: old).isEmpty
            else { continue }
            asked.append((key, spec, old))
        }
        let stateful = jobs.filter {
            $1.checks.contains(.stateDirectory) && cache.isNewOrChanged($0, $1)
        }
        let sharing = jobs.filter {
            $1.user == nil && !$1.plan.environmentFiles.isEmpty && cache.isNewOrChanged($0, $1)
        }
        guard !asked.isEmpty || !stateful.isEmpty || !sharing.isEmpty, let hosts else {
            return completion(nil)
        }
        hosts.check(
            asked.map { ($0.key, $0.spec) } + stateful + sharing, within: Self.surveyTimeout
        ) {
            survey in
            let inherited = cache.localStates(of: dropped)
            for (key, spec) in stateful {
                // A network file system on another host does not have the files of a local disk.
                for name in spec.plan[.state] {
                    for source in cache.sources(of: name, for: key, inheriting: inherited) {
                        let found = survey.problems.first { $0.key.text == source.host }?.value
                        guard let problem = found?[.networkState(name)]?.text else { continue }
                        let hazard = JobHazard.localState(
                            of: key, problem + " of \(source.host)", host: source.host)
                        return completion(APIFailure(hazard))
                    }
                }
                let needs = spec.plan[.state].map(Prerequisite.networkState)
                guard let problem = survey.commonProblem(with: needs, of: spec) else { continue }
                let host = cache.lastHost(of: key)?.text
                return completion(APIFailure(JobHazard.localState(of: key, problem, host: host)))
            }
            for (key, spec) in sharing {
                let needs = spec.plan.environmentFiles.map { Prerequisite.sharedFile($0.path) }
                guard let problem = survey.commonProblem(with: needs, of: spec) else { continue }
                return completion(
                    refusal(
                        key, why: problem + ", and every job without 'user' could read its values",
                        next: "give the job its own 'user'"))
            }
            for (key, spec, old) in asked {
                guard
                    let problem = survey.commonProblem(
                        with: spec.launchPrerequisites(besidesThoseOf: old), of: spec)
                else { continue }
                return completion(
                    refusal(
                        key, why: "no host can launch it: \(problem)",
                        next: "correct the job, or first install what it needs"))
            }
            completion(nil)
        }
    }
}

extension JobSpec {
    /// Returns what a launch needs, and `old` did not.
    fileprivate func launchPrerequisites(besidesThoseOf old: JobSpec?) -> [Prerequisite] {
        let known = Set(old?.prerequisites.map(\.prerequisite) ?? [])
        return self.prerequisites.filter {
            ![.onFailure, .onRecovery, .reload, .stop].contains($0.field)
                && !known.contains($0.prerequisite)
        }.map(\.prerequisite)
    }
}
