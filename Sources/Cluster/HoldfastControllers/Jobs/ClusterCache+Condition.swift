package import HoldfastCore
import HoldfastNode
package import HoldfastRecords
import HoldfastSessions

extension ClusterCache {
    /// Returns whether a service works, as far as this host has seen.
    package func condition(
        of key: Key, _ record: KeyRecord, minimum: Duration = ServiceCondition.minimumHealthyTime,
        at now: EventTime
    ) -> ServiceCondition {
        let age = self.age(of: key, record, at: now)
        let isReachable = record.holder.map { self.isAlive($0.session, at: now) } ?? true
        return record.condition(age: age, minimum: minimum, isReachable: isReachable) {
            guard let spec = record.job?.spec else { return false }
            return !self.restartObstacles(of: key, spec, findsCycles: false).contains(
                where: \.needsOperator)
                && self.servers { session, _ in session.isOpen }.contains {
                    PlacementOrder.isEligible($0, spec.placement)
                }
        }
    }

    /// Returns why no host could start a job under `spec` after its present run has stopped (C36).
    ///
    /// - Returns: `nil` if a host could, or if the job does not run.
    package func placementObstacle(replacing record: KeyRecord, by spec: JobSpec) -> String? {
        guard !spec.placement.isUnrestricted, let holder = record.holder,
            !self.isClosed(holder.session)
        else { return nil }
        return self.placementObstacle(to: spec)
    }

    /// Returns why no host that is up could run a job.
    package func placementObstacle(to spec: JobSpec) -> String? {
        // A service that has run before also returns to a drained host (C9).
        PlacementOrder.obstacle(
            to: spec.placement, among: self.servers { session, _ in session.isOpen })
    }

    /// Returns how long the present run has been ready, or `nil` if it is not or its host is unreachable.
    func readyTime(of key: Key, _ record: KeyRecord, at now: EventTime) -> Duration? {
        guard record.isServing, let holder = record.holder, self.isAlive(holder.session, at: now)
        else { return nil }
        return self.age(of: key, record, at: now)
    }

    private func age(of key: Key, _ record: KeyRecord, at now: EventTime) -> Duration {
        guard let cached = self.keys[key], cached.record.token == record.token else { return .zero }
        return now.clocks.voterElapsed(since: cached.learnedAt)
    }

    private func isAlive(_ session: SessionID, at now: EventTime) -> Bool {
        guard !self.isClosed(session) else { return false }
        guard session.host != self.host, let silence = self.silence(of: session.host, at: now)
        else {
            return true
        }
        let status = self.health.status
        // If no other host heard the holder, its session would be closed by now (S2, S3).
        return silence >= status.lease.leaseDuration * 2
            || silence < status.livenessTimeout
                && !self.wasRecentlyDisconnected(session.host, at: now)
    }
}
