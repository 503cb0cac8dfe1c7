package import HoldfastCore
import HoldfastPaxos
package import HoldfastRecords

/// Delays the start of a job until the jobs in its `depends_on` allow it (C17).
extension Node {
    /// Returns the dependencies that keep a job from starting, according to the cache.
    func unmetDependencies(of key: Key, _ record: KeyRecord) -> [UnmetDependency] {
        // mutant c17StartWaits: return []
        guard record.job?.spec.dependencies.isEmpty == false else { return [] }
        return record.unmetDependencies(of: key, in: self)
    }

    /// Returns the only host on which an undecided tick, or else the job's present attempt, may start.
    func chainHost(of key: Key, _ record: KeyRecord, forTick due: WallTime? = nil) -> HostName? {
        // mutant c17ChainStaysOnHost: return nil
        guard record.job?.spec.mayFollowDependency == true else { return nil }
        return record.followedRun(of: key, forTick: due, in: self)?.host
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
    mutating func checkDependencies(of key: Key, _ record: KeyRecord, retry: TimerName)
        -> [UnmetDependency]?
    {
        guard self.knowsDependencies(of: key, record, retry: retry) else { return nil }
        let unmet = self.unmetDependencies(of: key, record)
        self.startDependencies(among: unmet)
        return unmet
    }

    /// Returns whether the cache is fresh enough to judge the dependencies of a job.
    ///
    /// Otherwise this host reads them, and `retry` fires after that.
    mutating func knowsDependencies(of key: Key, _ record: KeyRecord, retry: TimerName) -> Bool {
        guard let dependencies = record.job?.spec.dependencies, !dependencies.isEmpty else {
            return true
        }
        if self.dependencyReads.consume(key, self.outbox) || self.isVoter { return true }
        guard self.dependencyReads.start(key, count: dependencies.count, then: retry) else {
            return false
        }
        for dependency in dependencies {
            self.subscription.recordRead(dependency, self.outbox)
            self.read(.key(dependency), for: .readDependency(of: key), within: .seconds(2))
        }
        return false
    }

    /// Starts those of a job's unmet dependencies that start on demand.
    mutating func startDependencies(among unmet: [UnmetDependency]) {
        for dependency in unmet where dependency.reason == .notStarted {
            let register = RegisterID.key(dependency.key)
            guard !self.proposals.isQueued(.startDependency, at: register) else { continue }
            let request = self.outbox.randomness.nextIdentifier()
            self.submit(
                .key(.automatic(.startForDependent, request: request, at: self.wall)),
                to: register, for: .startDependency, within: .seconds(2))
        }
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

extension Node: JobLookup {
    package func knownRecord(of key: Key) -> KeyRecord? { self.learner.keys[key]?.record }

    package func candidate(_ host: HostName) -> PlacementOrder.Candidate? {
        self.learner.sessions[host]?.record.candidate(host)
    }

    package func hasOpenSession(_ host: HostName) -> Bool {
        self.learner.sessions[host]?.record.isOpen == true
    }

    package func hasEnded(_ session: SessionID) -> Bool { self.isOver(session) }
}
