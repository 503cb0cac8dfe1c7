import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastRunCore
import HoldfastServer
import HoldfastSpec

/// Refuses a batch with a job that no host can launch, where no failed run would say so in time (C36).
struct LaunchAdmission {
    private typealias Problem = PrerequisiteQuery.Problem

    /// A new or changed job whose launch is rehearsed.
    private struct Job {
        var key: Key
        var spec: JobSpec
        var old: JobSpec?
        /// Whether any failure counts, and not only one that would lose state or share secrets.
        var mustLaunch: Bool
    }

    private let cache: ClusterCache
    private let request: DeploymentRequest
    private let dropped: Set<Key>
    private let changed: [Key: JobSpec]
    /// The migrations of the batch that are going to run.
    private let migrations: [Key]
    private var jobs: [Job] = []
    private var placementFailure: APIFailure?

    init(
        of jobs: [(Key, JobSpec)], in request: DeploymentRequest, dropping dropped: Set<Key>,
        prunes: Bool, _ cache: ClusterCache
    ) {
        self.cache = cache
        self.request = request
        self.dropped = dropped
        let changed = jobs.filter(cache.isNewOrChanged)
        self.changed = Dictionary(changed) { $1 }
        self.migrations = jobs.filter { Self.isDueMigration($1, cache.keys[$0]?.record) }.map(\.0)
        let predecessors = dropped.compactMap { cache.keys[$0]?.record }.filter {
            $0.job?.spec.plan[.state].isEmpty == false
        }
        for (key, spec) in changed {
            let record = cache.keys[key]?.record
            let old = record?.job?.spec
            let replaces = old.map { !$0.isRunEquivalent(to: spec) } ?? prunes
            if replaces, self.placementFailure == nil, old?.placement != spec.placement,
                !spec.placement.isUnrestricted, cache.isComplete,
                let obstacle = cache.placementObstacle(to: spec)
            {
                self.placementFailure = Self.refusal(
                    key, why: "it could not start, because \(obstacle)",
                    next: "compare the job with 'holdfast hosts'")
            }
            let isUnwatched = old == nil && spec.kind.waitsForWork && spec.kind != .clusterAlerts
            // A lower role or a stricter check restarts nothing, but applies to the next launch.
            let isAltered =
                replaces || old.map { RehearsedLaunch($0) != RehearsedLaunch(spec) } == true
            let mustLaunch = (isAltered || isUnwatched) && record?.skipsRun(of: spec) != true
            let hasSharedFiles = spec.user == nil && !spec.plan.environmentFiles.isEmpty
            guard mustLaunch || hasSharedFiles || spec.checks.contains(.stateDirectory) else {
                continue
            }
            var job = Job(
                key: key, spec: record?.withUsedState(spec) ?? spec,
                old: old.flatMap { record?.withUsedState($0) }, mustLaunch: mustLaunch)
            if old == nil {
                // C46: a new name is no consent to empty state.
                job.spec.usedStateDirectories = predecessors.flatMap {
                    $0.withUsedState(spec).usedStateDirectories
                }
            }
            self.jobs.append(job)
        }
    }

    /// Calls `completion` with the reason to refuse the batch, or with `nil`.
    func check(asking hosts: PrerequisiteService, _ completion: @escaping (APIFailure?) -> Void) {
        guard self.placementFailure == nil, !self.jobs.isEmpty else {
            return completion(self.placementFailure)
        }
        hosts.check(self.jobs.map { ($0.key, $0.spec) }, within: Self.timeout(self.jobs.count)) {
            survey in
            if let failure = self.stateFailure(survey) ?? self.sharingFailure(survey) {
                return completion(failure)
            }
            let failing = self.failingJobs(survey)
            let stored = failing.compactMap { failure in
                failure.job.old.map { (failure.job.key, $0) }
            }
            guard !stored.isEmpty else {
                return completion(failing.first.map { Self.refusal($0, survey) })
            }
            hosts.check(stored, within: Self.timeout(stored.count)) { before in
                let indices = Dictionary(zip(stored.map(\.0), stored.indices)) { $1 }
                let worse = failing.first { failure in
                    indices[failure.job.key].map { self.isWorse(failure, than: before, at: $0) }
                        ?? true
                }
                completion(worse.map { Self.refusal($0, survey) })
            }
        }
    }

    /// Returns how long the hosts may take for the launches of some jobs.
    private static func timeout(_ count: Int) -> Duration { .seconds(3) + .milliseconds(2 * count) }

    // MARK: Launches

    private func failingJobs(_ survey: PrerequisiteSurvey) -> [(job: Job, problem: Problem)] {
        guard !survey.problems.isEmpty else { return [] }
        let staged = self.request.continues == nil ? [] : self.request.sets?.declared ?? []
        let migrations =
            self.migrations
            + staged.filter { key in
                let record = self.cache.keys[key]?.record
                return record?.stagedSpec(in: self.request.continues).map {
                    Self.isDueMigration($0, record)
                } == true
            }
        let directories = self.changed.flatMap { key, spec in
            spec.plan.directories.map { (key: key, path: "\($0.kind.names.parent)/\($0.name)/") }
        }
        return self.jobs.enumerated().compactMap { index, job in
            guard job.mustLaunch else { return nil }
            func isLasting(_ problem: Problem) -> Bool {
                guard problem.isFatal else { return false }
                guard problem.obstacle != .forbidden, problem.obstacle != .lostState else {
                    return true
                }
                guard !migrations.contains(where: { $0 != job.key }) else { return false }
                guard problem.isAbsence else { return true }
                let paths = RehearsedLaunch(job.spec).paths.map { $0 + "/" }
                return !job.spec.dependencies.contains(where: self.hasWorkAhead)
                    && !directories.contains { other in
                        other.key != job.key && paths.contains { $0.hasPrefix(other.path) }
                    }
            }
            return survey.commonProblem(ofJob: index, where: isLasting).map { (job, $0) }
        }
    }

    /// Returns whether a definition is a migration that runs without a further request.
    private static func isDueMigration(_ spec: JobSpec, _ record: KeyRecord?) -> Bool {
        guard spec.kind.isMigration else { return false }
        guard let record, let job = record.job else { return spec.start == .automatic }
        guard !record.shouldRun else { return true }
        return !job.isStoppedByUser && (job.isWanted || spec.start == .automatic)
            && !job.spec.isRunEquivalent(to: spec) && !record.skipsRun(of: spec)
    }

    /// Returns whether a dependency has yet to work for the first time with its definition.
    private func hasWorkAhead(_ key: Key) -> Bool {
        guard let record = self.cache.keys[key]?.record, let stored = record.job?.spec else {
            return true
        }
        let next = self.changed[key] ?? record.stagedSpec(in: self.request.continues) ?? stored
        let hasWorked =
            record.isServing || record.isComplete
            || record.totals?.definitionRuns.hasSucceeded == true
        return !hasWorked || !stored.isRunEquivalent(to: next)
    }

    /// Returns whether a job would be worse off than with its stored definition, which has this index.
    private func isWorse(
        _ failure: (job: Job, problem: Problem), than before: PrerequisiteSurvey, at index: Int
    ) -> Bool {
        guard before.commonProblem(ofJob: index, where: \.isFatal) != nil else { return true }
        // A run can outlive its program, as when an old release is deleted.
        return self.cache.keys[failure.job.key]?.record.isServing == true
            && before.commonProblem(ofJob: index, where: { $0 == failure.problem }) == nil
    }

    // MARK: State and secrets

    private func stateFailure(_ survey: PrerequisiteSurvey) -> APIFailure? {
        let inherited = self.cache.localStates(of: self.dropped)
        for (index, job) in self.jobs.enumerated() where job.spec.checks.contains(.stateDirectory) {
            func isOnLocalDisk(_ problem: Problem) -> Bool { problem.obstacle == .localDisk }
            func failure(_ problem: Problem, _ place: String, host: String?) -> APIFailure {
                let text =
                    "the 'state_directory' '\(problem.directory ?? "")' is on a local disk" + place
                return APIFailure(JobHazard.localState(of: job.key, text, host: host))
            }
            // A network file system on another host does not have the files of a local disk.
            for (host, problems) in survey.problems(ofJob: index) {
                for problem in problems.filter(isOnLocalDisk) {
                    let sources = self.cache.sources(
                        of: problem.directory ?? "", for: job.key, inheriting: inherited)
                    guard sources.contains(where: { $0.host == host.text }) else { continue }
                    return failure(problem, " of \(host)", host: host.text)
                }
            }
            guard let problem = survey.commonProblem(ofJob: index, where: isOnLocalDisk) else {
                continue
            }
            return failure(problem, "", host: self.cache.lastHost(of: job.key)?.text)
        }
        return nil
    }

    private func sharingFailure(_ survey: PrerequisiteSurvey) -> APIFailure? {
        for (index, job) in self.jobs.enumerated() {
            guard
                let problem = survey.commonProblem(
                    ofJob: index, where: { $0.obstacle == .sharedAccount })
            else { continue }
            return Self.refusal(
                job.key, why: problem.text + ", and every job without 'user' could read its values",
                next: "give the job its own 'user'")
        }
        return nil
    }

    // MARK: Errors

    private static func refusal(
        _ failure: (job: Job, problem: Problem), _ survey: PrerequisiteSurvey
    ) -> APIFailure {
        let silent = survey.uncheckedHosts.sorted().map(\.text)
        let list = PrerequisiteSurvey.list(silent, of: silent.count, showing: 5)
        return Self.refusal(
            failure.job.key, why: "no host can launch it: \(failure.problem.cause)",
            next: "correct the job, or first install what it needs"
                + (silent.isEmpty
                    ? ""
                    : "; if it is meant for \(list), which did not answer, say so with 'hosts.require'")
        )
    }

    private static func refusal(_ key: Key, why: String, next: String) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot apply job '\(key)'", why: why,
            next: next + "; nothing was changed", exit: .badData)
    }
}

extension KeyRecord {
    /// Returns whether the job would get a definition without launching it, because its work is done (C35).
    fileprivate func skipsRun(of spec: JobSpec) -> Bool {
        self.keepsOutcome(changingTo: spec) || self.hasEarlierSuccess(of: spec)
    }
}
