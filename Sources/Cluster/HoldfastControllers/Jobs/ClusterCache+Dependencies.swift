package import HoldfastCore
import HoldfastNode
package import HoldfastRecords

/// Decides whether the dependencies of a job let it start (C17).
///
/// An incomplete cache omits the dependencies that it does not have.
extension ClusterCache {
    /// The maximum number of jobs that the search for a cycle visits.
    private static let cycleSearchLimit = 256

    /// Returns the dependencies for which a job without a run waits, most serious first.
    package func unmetDependencies(of key: Key, _ record: KeyRecord, at time: WallTime)
        -> [UnmetDependency]
    {
        guard record.holder == nil, let spec = record.job?.spec, !spec.dependencies.isEmpty else {
            return []
        }
        let dueTick = self.calendars[key].flatMap { $0.latestTick(through: $0.tick(dueAt: time)) }
        let due = record.schedule?.run == nil ? dueTick : nil
        let unmet = self.unmet(
            among: spec.dependencies, for: record.dependentTick(of: key, due: due, in: self))
        if unmet.isEmpty, let run = record.followedRun(of: key, forTick: due, in: self),
            !self.hasOpenSession(run.host)
        {
            let readsTick = self.knownRecord(of: run.key)?.job?.spec.readsTick == true
            return [
                UnmetDependency(key: run.key, reason: .hostIsDown(run.host, readsTick: readsTick))
            ]
        }
        guard !unmet.isEmpty, let cycle = self.cycle(through: key, spec) else { return unmet }
        return [cycle] + unmet.filter { $0.key != cycle.key }
    }

    package func unmetDependency(of key: Key, _ record: KeyRecord, at time: WallTime)
        -> UnmetDependency?
    {
        self.unmetDependencies(of: key, record, at: time).first
    }

    /// Returns whether a chain of unmet dependencies ends at a run that follows no failure.
    package func isDependencyInProgress(of key: Key, _ record: KeyRecord, at time: WallTime) -> Bool
    {
        var (key, record) = (key, record)
        for _ in 0..<32 {
            guard let unmet = self.unmetDependency(of: key, record, at: time), !unmet.needsOperator,
                let dependency = self.keys[unmet.key]?.record, dependency.restarts == 0
            else { return false }
            if dependency.holder != nil { return true }
            (key, record) = (unmet.key, dependency)
        }
        return false
    }

    /// Returns why a job could not start again if its run ended now, most serious first.
    ///
    /// A cycle counts even while all of its jobs run, because they cannot start after a common
    /// failure. A dependency that starts on demand is no obstacle, but its own dependencies can be.
    ///
    /// - Parameters:
    ///   - key: The job's key.
    ///   - spec: The definition with which the job would start.
    ///   - findsCycles: Pass `false` if the cached definitions are about to be replaced.
    /// - Returns: An empty list if the job could start.
    package func restartObstacles(
        of key: Key, _ spec: JobSpec, findsCycles: Bool = true
    ) -> [UnmetDependency] {
        var (unmet, pending) = ([UnmetDependency](), self.unmet(among: spec.dependencies))
        var visited = Set<Key>()
        while !pending.isEmpty, visited.count < Self.cycleSearchLimit {
            let next = pending.removeFirst()
            guard visited.insert(next.key).inserted else { continue }
            if next.reason == .notStarted {
                pending += self.unmet(
                    among: self.keys[next.key]?.record.job?.spec.dependencies ?? [])
            } else {
                unmet.append(next)
            }
        }
        guard findsCycles, let cycle = self.cycle(through: key, spec) else { return unmet }
        return [cycle] + unmet.filter { $0.key != cycle.key }
    }

    /// Returns the `restartObstacles` of a job that runs and should keep running.
    package func restartObstacles(ofRunning key: Key, _ record: KeyRecord) -> [UnmetDependency] {
        guard record.holder != nil, record.shouldRun, let spec = record.job?.spec,
            spec.restart.condition != .never || record.isScheduled
        else { return [] }
        return self.restartObstacles(of: key, spec)
    }

    private func unmet(among dependencies: [Key], for tick: DependentTick? = nil)
        -> [UnmetDependency]
    {
        let unmet = dependencies.compactMap { key -> UnmetDependency? in
            if self.unreadable.contains(.key(key)) { return .init(key: key, reason: .unreadable) }
            let record = self.keys[key]?.record ?? (self.isComplete ? KeyRecord() : nil)
            return record?.reasonToWait(for: tick, self.calendars[key], self.isClosed).map {
                UnmetDependency(key: key, reason: $0)
            }
        }
        return unmet.filter(\.needsOperator) + unmet.filter { !$0.needsOperator }
    }

    /// Returns the dependency that begins the shortest cycle through a job, if there is one.
    private func cycle(through key: Key, _ spec: JobSpec) -> UnmetDependency? {
        guard !spec.dependencies.isEmpty else { return nil }
        var (queue, dependents) = ([key], [Key: Key]())
        var position = 0
        while position < min(queue.count, Self.cycleSearchLimit) {
            let current = queue[position]
            let job = position == 0 ? spec : self.keys[current]?.record.job?.spec
            position += 1
            for next in job?.dependencies ?? [] where dependents[next] == nil {
                guard next != key else {
                    let path = sequence(first: current) { dependents[$0] }.reversed() + [key]
                    return UnmetDependency(key: path[1], reason: .cycle(path))
                }
                dependents[next] = current
                queue.append(next)
            }
        }
        return nil
    }
}

extension ClusterCache: JobLookup {
    package func knownRecord(of key: Key) -> KeyRecord? { self.keys[key]?.record }

    package func calendar(of key: Key) -> TickCalendar? { self.calendars[key] }

    package func candidate(_ host: HostName) -> PlacementOrder.Candidate? {
        self.sessions[host]?.record.candidate(host)
    }

    package func hasOpenSession(_ host: HostName) -> Bool {
        self.sessions[host]?.record.isOpen == true
    }

    package func hasEnded(_ session: SessionID) -> Bool { self.isClosed(session) }
}

extension UnmetDependency {
    /// The description of an obstacle to the next start of a running job, without a subject.
    package var obstacleText: String {
        "could not start again, because it would be \(self.text)"
    }
}
