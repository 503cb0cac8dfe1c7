package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// Builds the input of `AlertPolicy`, which `holdfast alert list` also shows.
extension ClusterCache {
    /// Returns the status of a job or queue, or of each problem that the cluster alerts cover.
    package func alertStatuses(
        of key: Key, _ record: KeyRecord, _ candidates: [PlacementOrder.Candidate],
        _ settings: ControllerManager.Settings, at now: EventTime
    ) -> [AlertPolicy.JobStatus] {
        guard let job = record.job else { return [] }
        let time = self.clusterTime(at: now)
        guard job.kind != .clusterAlerts else {
            guard job.isWanted else {
                return self.closingStatuses(of: key, job.spec, isDeleted: false)
            }
            return self.clusterStatuses(job.spec, at: time)
        }
        let count = job.spec.alertHooks.failureCount
        let alert = self.currentAlert(of: key, record, candidates, at: now, afterFailures: count)
            .map {
                settings.explain($0, key, record, self)
            }
        // P20: an unreadable task may still have failed.
        let isHealthy = record.isHealthy(at: time) && self.firstUnreadable(inQueue: key) == nil
        var status = self.status(of: key, job.spec, alert, isHealthy: isHealthy)
        status.isWanted = job.isWanted || alert?.kind == .overdue
        status.isPaused = record.isPaused(at: time)
        status.failedKeyCount = self.templateKeys[key]?.failed.count ?? 0
        if record.isTemplate {
            status.recoveryReason =
                "no key is failing or refused now, but a forgotten one can fail again"
        }
        if !status.isWanted { status.recoveryReason = "stopped" }
        return [status]
    }

    /// Returns the statuses that resolve the alerts of a key that was stopped or deleted.
    func closingStatuses(of key: Key, _ spec: JobSpec, isDeleted: Bool) -> [AlertPolicy.JobStatus] {
        (spec.kind == .clusterAlerts ? self.alerts.clusterKeys.sorted() : [key]).map {
            var status = self.status(of: $0, spec, nil, isHealthy: false)
            status.isWanted = false
            status.isDeleted = isDeleted
            status.recoveryReason = isDeleted ? "deleted" : "stopped"
            return status
        }
    }

    private func status(of key: Key, _ spec: JobSpec, _ alert: KeyAlert?, isHealthy: Bool)
        -> AlertPolicy.JobStatus
    {
        var status = AlertPolicy.JobStatus(
            key: key, spec: spec, alert: alert, isHealthy: isHealthy, state: self.alerts.states[key]
        )
        status.silenceEnd = self.alerts.silenceEnd(of: key)
        return status
    }

    /// Returns the status of each cluster problem that exists or has an alert state.
    ///
    /// The problems follow from chosen records, so that a new first voter finds the same ones.
    private func clusterStatuses(_ spec: JobSpec, at time: WallTime) -> [AlertPolicy.JobStatus] {
        var problems: [Key: String] = [:]
        var reasons: [Key: String] = [:]
        for host in self.hosts {
            if self.sessions[host]?.record.isOpen != true {
                let key = ClusterAlerts.Problem.hostDown.key(of: host)
                if self.hostRecords[host]?.isDrained(at: time) == true {
                    reasons[key] = "host \(host) is drained"
                } else {
                    problems[key] = "host \(host) is down"
                }
            }
            for problem in (try? Key(host.text)).flatMap({ self.alerts.hostProblems[$0] }) ?? [] {
                problems[problem.kind.key(of: host)] = "on \(host), \(problem.text)"
            }
        }
        let tolerance = ClusterAlerts.Problem.noFailureTolerated.key(of: self.host)
        problems[tolerance] = self.faultToleranceProblem(
            isReported: self.alerts.states[tolerance]?.isOver == false)
        let outageKey = ClusterAlerts.Problem.storeOutage.key(of: self.host)
        let outage = self.recentOutage
        problems[outageKey] = outage?.text
        reasons[outageKey] = "the external store is available"
        let deploymentKey = ClusterAlerts.Problem.deploymentFailed.key(of: self.host)
        let deployment = self.failedDeployments(at: time).filter { !$0.isOpen }.max {
            $0.updatedAt < $1.updatedAt
        }
        problems[deploymentKey] = deployment?.summary
        reasons[deploymentKey] =
            "the job works now, or the failed deployment was replaced or is an hour old"
        return self.alerts.clusterKeys.union(problems.keys).sorted().map { key in
            let alert = problems[key].map { KeyAlert(.waiting, token: 0, host: nil, $0) }
            var status = self.status(of: key, spec, alert, isHealthy: alert == nil)
            if let reason = reasons[key] { status.recoveryReason = reason }
            if key == outageKey { status.eventEnd = outage?.end }
            if key == deploymentKey { status.eventEnd = deployment?.updatedAt }
            if alert == nil, status.state?.isOver == false,
                ![tolerance, outageKey, deploymentKey].contains(key),
                let host = key.text.split(separator: "/", maxSplits: 2).last,
                !self.hosts.contains(where: { $0.text == host })
            {
                status.recoveryReason = "host \(host) was removed"
            }
            return status
        }
    }

    /// Describes an outage of the external store that has just ended, because no alert can be sent during it.
    ///
    /// It counts as a problem for long enough to pass the rate limit of the alerts.
    private var recentOutage: (text: String, end: WallTime)? {
        guard let outage = self.health.status.store?.lastOutage, outage.age < .seconds(60),
            let engine = self.configuration?.engine
        else { return nil }
        let end = self.health.clusterTime.subtracting(outage.age)
        let start = end.subtracting(outage.duration)
        let missed = self.calendars.compactMap { key, calendar -> (key: Key, count: UInt32)? in
            let outcomes = self.keys[key]?.record.schedule?.outcomes ?? []
            let outcome = outcomes.last {
                $0.kind == .missed(.noHost) && calendar.due($0.last) >= start
            }
            return outcome.map { (key, $0.count) }
        }.sorted { $0.key < $1.key }
        let shown =
            missed.prefix(10).map { "\($0.key) (\($0.count))" }
            + (missed.count > 10 ? ["\(missed.count - 10) more jobs"] : [])
        let duration = DurationFormat.format(.seconds(outage.duration.components.seconds))
        return (
            "\(engine) was unavailable for \(duration), and nothing could start"
                + (shown.isEmpty ? "" : "; missed ticks: " + shown.joined(separator: ", ")),
            end
        )
    }

    /// Describes a cluster that loses its quorum with the next voter.
    ///
    /// A cluster that is too small to tolerate a failure raises no alert. Removing the failed host
    /// does not resolve one either.
    private func faultToleranceProblem(isReported: Bool) -> String? {
        if let store = self.health.status.store {
            let isAnyDown = self.hosts.contains { self.sessions[$0]?.record.isOpen != true }
            return store.standbys.isEmpty && (isAnyDown || isReported)
                ? "no host failure is tolerated without a standby" : nil
        }
        let voters = self.configuration?.voters.map(\.host) ?? []
        let missing = voters.filter {
            self.sessions[$0]?.record.isOpen != true || self.health.amnesicHosts.contains($0)
        }
        guard voters.count - missing.count <= voters.count / 2 + 1 else { return nil }
        guard missing.isEmpty else {
            let names = missing.sorted().map(\.text).joined(separator: ", ")
            return "no further host failure is tolerated while \(names) cannot vote"
        }
        return isReported ? "no host failure is tolerated with fewer than three voters" : nil
    }
}
