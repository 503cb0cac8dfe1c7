import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec

extension APIServiceContext {
    /// The maximum number of dependencies that are read at a time.
    private static let dependencyReadConcurrency = 128

    /// Calls `body` if the dependencies of `jobs` exist and form no cycle, and otherwise `onFailure`.
    ///
    /// The other jobs that they reach are read from a quorum, because the cache may be incomplete.
    /// It also fails if it would stop a run that could not start again, which with `checksHosts` includes that
    /// no host is eligible. The jobs that earlier batches of `deployment` have staged count with their new definitions.
    /// `planned` are the jobs that a dry run would have staged.
    ///
    /// - Returns: A function that cancels the check, or the work that `body` has started.
    func checkDependencies(
        of jobs: [(Key, JobSpec)], in deployment: UInt64? = nil, checksHosts: Bool = false,
        isRollback: Bool = false, dropping dropped: Set<Key> = [], planned: Set<Key> = [],
        onFailure: @escaping (APIFailure) -> Void,
        then body: @escaping () -> Cancellation
    ) -> Cancellation {
        let restricted = checksHosts ? jobs.filter { !$1.placement.isUnrestricted } : []
        // A non-voter may not have known the ports and addresses of the other jobs when it validated these.
        let validatesAgain =
            !self.node.isCacheComplete
            && jobs.contains {
                $1.port?.hasListener == true || !$1.placement.addresses.isEmpty
                    || ($0.template != nil && $1.port != nil)
            }
        guard
            validatesAgain || !restricted.isEmpty
                || jobs.contains(where: { !$0.1.dependencies.isEmpty })
        else {
            return body()
        }
        var graph = DependencyGraph(jobs)
        var isCancelled = false
        var cancelBody = Cancellation?.none
        func advance() {
            guard !isCancelled else { return }
            let keys = Array(graph.unresolvedKeys.prefix(Self.dependencyReadConcurrency))
            guard !keys.isEmpty else {
                if let problem = graph.problems.first { return onFailure(APIFailure(problem)) }
                return self.requireCompleteCache(
                    "cannot check whether the jobs could start", onFailure
                ) {
                    guard !isCancelled else { return }
                    if validatesAgain,
                        let failure = self.validationFailure(for: jobs, dropping: dropped)
                    {
                        return onFailure(failure)
                    }
                    if !isRollback,
                        let problem = self.firstChangedJob(among: graph.ambiguousChains, of: jobs)
                    {
                        return onFailure(APIFailure(problem))
                    }
                    if let failure = self.interruptionFailure(jobs, in: deployment) {
                        return onFailure(failure)
                    }
                    for (key, spec) in restricted
                    where self.node.cache.keys[key]?.record.job?.spec.isInterrupted(by: spec)
                        == true
                    {
                        if let failure = self.placementFailure(
                            "cannot apply job '\(key)'", key, spec)
                        {
                            return onFailure(failure)
                        }
                    }
                    cancelBody = body()
                }
            }
            var remaining = keys.count
            var failure = APIFailure?.none
            for key in keys {
                self.node.request(.read(key)) { response in
                    if case .chosen(let record) = response {
                        let spec = record?.stagedSpec(in: deployment) ?? record?.job?.spec
                        graph.resolve(
                            key,
                            as: planned.contains(key) ? .leaf : spec.map { .init($0) } ?? .missing)
                    } else {
                        failure = self.readFailure("cannot check the dependency '\(key)'", response)
                    }
                    remaining -= 1
                    guard remaining == 0 else { return }
                    if let failure { onFailure(failure) } else { advance() }
                }
            }
        }
        advance()
        return {
            isCancelled = true
            cancelBody?()
        }
    }

    /// Returns the first problem of a job that the cluster does not have in the same form.
    private func firstChangedJob(
        among problems: [DependencyGraph.Problem], of jobs: [(Key, JobSpec)]
    )
        -> DependencyGraph.Problem?
    {
        guard !problems.isEmpty else { return nil }
        let specs = Dictionary(jobs) { $1 }
        return problems.first { problem in
            let stored = self.node.cache.keys[problem.key]?.record.job
            return specs[problem.key]?.applied(over: stored) != stored?.spec
        }
    }

    /// Returns an error if a job has a schedule, or runs and could not start again.
    ///
    /// The cache must be complete.
    func restartFailure(_ key: Key) -> APIFailure? {
        let cache = self.node.cache
        guard let record = cache.keys[key]?.record, let job = record.job else { return nil }
        guard !record.isScheduled else { return .restart(ofScheduledJob: key) }
        guard record.holder != nil else { return nil }
        return cache.restartObstacles(of: key, job.spec).first.map {
            APIFailure("cannot restart '\(key)'", $0)
        } ?? self.placementFailure("cannot restart '\(key)'", key, job.spec)
    }

    private func placementFailure(_ summary: @autoclosure () -> String, _ key: Key, _ spec: JobSpec)
        -> APIFailure?
    {
        guard let record = self.node.cache.keys[key]?.record,
            let obstacle = self.node.cache.placementObstacle(replacing: record, by: spec)
        else { return nil }
        return APIFailure(
            status: 409, summary: summary(),
            why: "it would stop and could not start again, because \(obstacle)",
            next: "compare the job with 'holdfast hosts'; nothing was changed", exit: .badData)
    }

    /// Returns an error if applying `jobs` would stop a run that could not start again.
    ///
    /// A dependency that is on its way, or that the same request starts again, does not count.
    private func interruptionFailure(_ jobs: [(Key, JobSpec)], in deployment: UInt64?)
        -> APIFailure?
    {
        let cache = self.node.cache
        let now = NodeDriver.now()
        let changed = jobs.filter {
            cache.keys[$0]?.record.job?.spec.isRunEquivalent(to: $1) != true
        }
        let newSpecs = Dictionary(changed) { $1 }
        let named = Set(jobs.map(\.0))
        let candidates = cache.candidates(at: now)
        func isLasting(_ obstacle: UnmetDependency) -> Bool {
            // A new definition runs at once, unless a user has stopped the job.
            let record = cache.keys[obstacle.key]?.record ?? KeyRecord()
            guard newSpecs[obstacle.key] ?? record.stagedSpec(in: deployment) == nil else {
                return obstacle.reason == .stopped
            }
            // C35: the deployment repeats it.
            if record.hasRepeatableFailure,
                named.contains(obstacle.key) || record.fence == deployment
            {
                return false
            }
            return obstacle.needsOperator || obstacle.reason == .awaitsTick
                || cache.failure(of: obstacle.key, record, candidates, at: now) != nil
        }
        for (key, spec) in changed
        where cache.keys[key]?.record.holder != nil && spec.kind != .scheduled {
            let summary = "cannot apply job '\(key)'"
            let unrun = spec.dependencies.first {
                newSpecs[$0]?.kind == .scheduled && cache.keys[$0]?.record.hasEverSucceeded != true
            }
            if let other = unrun {
                let name = TerminalSanitizer.shellQuote(other.text)
                return APIFailure(
                    status: 409, summary: summary,
                    why: "it \(UnmetDependency(key: other, reason: .awaitsTick).obstacleText)",
                    next:
                        "apply \(name) by itself first, and run 'holdfast run-now \(shell: other) --wait'; "
                        + "nothing was changed", exit: .badData)
            }
            let obstacles = cache.restartObstacles(of: key, spec, findsCycles: false)
            if let obstacle = obstacles.first(where: isLasting) {
                return APIFailure(summary, obstacle)
            }
        }
        return nil
    }
}

extension KeyRecord {
    /// Returns the definition that an earlier batch of a deployment has staged.
    func stagedSpec(in deployment: UInt64?) -> JobSpec? {
        self.fence == deployment ? self.mark?.target?.spec : nil
    }
}

extension APIFailure {
    /// Creates the error for a request that would stop a job that could not start again.
    init(_ summary: String, _ obstacle: UnmetDependency) {
        let key = TerminalSanitizer.shellQuote(obstacle.key.text)
        let next =
            switch obstacle.reason {
            case .cycle: "remove one of these dependencies"
            case .stopped: "run 'holdfast start \(shell: obstacle.key)' first"
            case .awaitsTick, .tickInProgress, .tickFailed, .hostIsDown:
                "run 'holdfast run-now \(shell: obstacle.key) --wait' first"
            case .missing: "define \(key), or remove it from 'depends_on'"
            case .notReady, .notFinished, .notStarted, .failed, .unreadable:
                "see 'holdfast show \(shell: obstacle.key)'"
            }
        self.init(
            status: 409, summary: summary, why: "it \(obstacle.obstacleText)",
            next: next + "; nothing was changed", exit: .badData)
    }

    fileprivate init(_ problem: DependencyGraph.Problem) {
        self.init(
            status: 409, summary: "cannot apply job '\(problem.key)'", why: problem.reason,
            next: "\(problem.remedy); nothing was changed", exit: .badData)
    }
}
