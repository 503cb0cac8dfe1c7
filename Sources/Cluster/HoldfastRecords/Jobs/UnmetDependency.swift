package import HoldfastCore

/// A job in `depends_on` that keeps its dependent from starting (C17).
package struct UnmetDependency: Hashable, Sendable {
    package enum Reason: Hashable, Sendable {
        /// The dependency is a service that is not ready.
        case notReady
        /// The dependency has yet to succeed under its present definition.
        case notFinished
        /// The dependency has a schedule, is not running, and has yet to succeed.
        case awaitsTick
        /// The dependency starts on demand, and nothing has started it.
        case notStarted
        case stopped
        /// The dependency has failed and is not restarted.
        case failed
        case missing
        /// The dependency depends on the job in turn. The keys begin and end with the job.
        case cycle([Key])
    }

    package var key: Key
    package var reason: Reason

    /// Whether the dependency stays unmet until a user acts.
    package var needsOperator: Bool {
        switch self.reason {
        case .stopped, .failed, .missing, .cycle: true
        case .notReady, .notFinished, .awaitsTick, .notStarted: false
        }
    }

    package init(key: Key, reason: Reason) { (self.key, self.reason) = (key, reason) }

    /// The description for users, such as "waiting for db".
    package var text: String {
        switch self.reason {
        case .notReady, .notStarted: "waiting for \(self.key)"
        case .notFinished: "waiting for \(self.key) to finish (set 'ready' if it is a service)"
        case .awaitsTick: "waiting for a scheduled run of \(self.key) to succeed"
        case .stopped: "waiting for \(self.key), which is stopped"
        case .failed: "waiting for \(self.key), which has failed"
        case .missing: "waiting for \(self.key), which does not exist"
        case .cycle(let keys):
            "waiting for \(self.key) in a dependency cycle: "
                + keys.prefix(20).map(\.text).joined(separator: " -> ")
        }
    }
}

extension JobSpec {
    /// Whether dependents wait for this job to be ready, rather than for it to succeed.
    package var isService: Bool {
        guard self.schedule == nil else { return false }
        if self.restart.condition == .always || self.port != nil { return true }
        let plan = self.plan
        return plan.ready != nil || plan.health != nil || plan.pidFile != nil
    }
}

extension KeyRecord {
    /// Whether any run of the job's present definition has succeeded.
    private var hasSucceeded: Bool {
        // mutant c17PresentDefinition: self.totals?.lastSuccessAt != nil
        let hasSucceeded = self.totals?.definitionRuns.hasSucceeded == true
        // mutant c17SuccessIsKept: if self.lastOutcome?.status != .succeeded { return false }
        return hasSucceeded
    }

    /// Returns the dependencies that keep this job from starting, in the order of their keys.
    ///
    /// - Parameters:
    ///   - record: Returns the known record of a key.
    ///   - isClosed: Returns whether a session is known to be closed.
    /// - Returns: An empty list if the job may start.
    package func unmetDependencies(
        record: (Key) -> KeyRecord?, isClosed: (SessionID) -> Bool
    ) -> [UnmetDependency] {
        (self.job?.spec.dependencies ?? []).compactMap { key in
            (record(key) ?? KeyRecord()).reasonToWait(isClosed).map {
                UnmetDependency(key: key, reason: $0)
            }
        }
    }

    /// Returns why the dependents of this job must wait, or `nil` if they may start.
    package func reasonToWait(_ isClosed: (SessionID) -> Bool) -> UnmetDependency.Reason? {
        guard let job = self.job else { return .missing }
        if self.hasSucceeded {
            guard job.spec.isService else { return nil }
            // A service satisfies its dependents without running only if it has finished its work.
            if self.idleReason == .finished, self.lastOutcome?.status == .succeeded { return nil }
        }
        guard job.isWanted else { return job.canStartOnDemand ? .notStarted : .stopped }
        guard self.idleReason == .none else { return .failed }
        guard job.spec.hasOwnProcess else { return nil }
        guard job.spec.isService else {
            return self.isScheduled && self.holder == nil ? .awaitsTick : .notFinished
        }
        guard let holder = self.holder, holder.generation == job.generation,
            !isClosed(holder.session),
            self.destination ?? holder.session.host == holder.session.host
        else { return .notReady }
        // mutant c16StoppingIsNotReady: false
        let isStopping = holder.isStopping
        return holder.isReady && !isStopping ? nil : .notReady
    }
}

extension [(key: Key, dependencies: [Key])] {
    /// Groups the indices of the jobs so that each job comes after its dependencies in the list.
    ///
    /// The jobs of a cycle, and their dependents, form the last group.
    package var dependencyLevels: [[Int]] {
        var dependents = Dictionary(self.map { ($0.key, [Int]()) }) { first, _ in first }
        var waiting = [Int](repeating: 0, count: self.count)
        for (index, job) in self.enumerated() {
            for dependency in job.dependencies where dependents[dependency] != nil {
                dependents[dependency]?.append(index)
                waiting[index] += 1
            }
        }
        var (levels, level) = ([[Int]](), self.indices.filter { waiting[$0] == 0 })
        while !level.isEmpty {
            levels.append(level)
            level = level.flatMap { dependents.removeValue(forKey: self[$0].key) ?? [] }.filter {
                waiting[$0] -= 1
                return waiting[$0] == 0
            }
        }
        let cyclic = self.indices.filter { waiting[$0] > 0 }
        return cyclic.isEmpty ? levels : levels + [cyclic]
    }
}
