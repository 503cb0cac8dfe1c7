import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Delays the start of a job until the jobs in its `depends_on` allow it (C17).
extension Node {
    /// Returns the dependencies that keep a job from starting, according to the cache.
    func unmetDependencies(of record: KeyRecord, forTick tick: WallTime? = nil) -> [UnmetDependency]
    {
        // mutant c17StartWaits: return []
        guard record.job?.spec.dependencies.isEmpty == false else { return [] }
        return record.unmetDependencies(
            forTick: tick, record: { self.learner.keys[$0]?.record },
            calendar: { self.calendar(of: $0) }, isClosed: { self.isOver($0) })
    }

    /// Returns the only host on which a job's next tick may start, according to the cache.
    func chainHost(of record: KeyRecord) -> HostName? {
        // mutant c17ChainStaysOnHost: return nil
        guard record.job?.spec.mayFollowDependency == true else { return nil }
        return record.followedRun(
            record: { self.learner.keys[$0]?.record },
            candidate: { self.learner.sessions[$0]?.record.candidate($0) })?.host
    }

    /// Returns whether a tick of the job may have to run on this non-voter, which has yet to read its dependencies.
    func mayBeChainHost(of record: KeyRecord) -> Bool {
        guard !self.isVoter, let spec = record.job?.spec, spec.mayFollowDependency else {
            return false
        }
        return spec.dependencies.contains { self.learner.keys[$0] == nil }
    }

    /// Returns the dependencies that keep a job from starting, and starts those that are on demand.
    ///
    /// - Returns: `nil` if this host must first read the dependencies. `retry` fires after that.
    mutating func checkDependencies(
        of key: Key, _ record: KeyRecord, forTick tick: WallTime? = nil, retry: TimerName
    ) -> [UnmetDependency]? {
        guard let dependencies = record.job?.spec.dependencies, !dependencies.isEmpty else {
            return []
        }
        guard self.dependencyReads.consume(key, self.outbox) || self.isVoter else {
            guard self.dependencyReads.start(key, count: dependencies.count, then: retry) else {
                return nil
            }
            for dependency in dependencies {
                self.subscription.recordRead(dependency, self.outbox)
                self.read(.key(dependency), for: .readDependency(of: key), within: .seconds(2))
            }
            return nil
        }
        let unmet = self.unmetDependencies(of: record, forTick: tick)
        for dependency in unmet where dependency.reason == .notStarted {
            let register = RegisterID.key(dependency.key)
            guard !self.proposals.isQueued(.startDependency, at: register) else { continue }
            let request = self.outbox.randomness.nextIdentifier()
            self.submit(
                .key(.automatic(.startForDependent, request: request, at: self.wall)),
                to: register, for: .startDependency, within: .seconds(2))
        }
        return unmet
    }

    mutating func didReadDependency(of key: Key, _ outcome: RegisterChangeOutcome) {
        var isSuccess = false
        switch outcome {
        case .chosen, .refused(.identity, nil): isSuccess = true
        case .refused, .unknown, .notProposed: break
        }
        self.dependencyReads.finishRead(for: key, isSuccess: isSuccess, &self.outbox)
    }

    /// Reconciles the jobs that depend on `key`, after its record has changed.
    mutating func wakeDependents(of key: Key) {
        guard self.isVoter, self.learner.dependencies.dependentsByKey[key] != nil else { return }
        self.startScan(of: .dependentsOf(key))
    }

    /// Reconciles a job whose dependencies may have become met.
    mutating func wakeDependent(_ key: Key) {
        guard let record = self.learner.keys[key]?.record,
            record.job?.spec.dependencies.isEmpty == false
        else { return }
        if record.isScheduled {
            // A due tick may be waiting, with its timer set to the time at which it is missed.
            self.outbox.timers.cancel(.tick(key))
            self.offerTicks(key, record, isForced: true)
        }
        self.reconcile(key)
    }
}
