import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Changes the lease duration of a running cluster (M19).
extension Node {
    /// The configured lease duration of each member, or `nil` for one without a session.
    private var configuredLeaseDurations: [(host: HostName, duration: Duration?)] {
        var durations: [(HostName, Duration?)] = []
        for member in self.membership.members where !member.isLeaving {
            let details = self.learner.sessions[member.host]?.record.details
            durations.append((member.host, details?.leaseDuration))
        }
        return durations
    }

    /// Returns for how long this host has voted with the current lease duration, or `nil` if it does not vote.
    ///
    /// It also slows down the commits to an external store, once no shorter lease depends on them.
    mutating func trackLeaseDuration() -> Duration? {
        guard let configuration = self.configuration, self.mayVote else { return nil }
        let time = self.reconfiguration.recordActivity(in: configuration, at: self.now.clocks)
        if time >= self.externalStore.lease.leaseDuration {
            self.externalStore.lease = self.settings.lease
        }
        return time
    }

    /// Returns the configuration that takes the next step toward the configured duration, if one is due.
    func leaseChange(of configuration: ClusterConfiguration, activeFor time: Duration)
        -> ClusterConfiguration?
    {
        let wanted = self.settings.configuredLease.leaseDuration
        let keepsAddresses =
            wanted >= min(Limits.addressLeaseDuration, configuration.leaseDuration)
            || self.isCacheComplete && self.learner.dependencies.addressJobs.isEmpty
        if wanted != configuration.leaseDuration, keepsAddresses,
            self.configuredLeaseDurations.allSatisfy({ $0.duration == wanted })
        {
            return configuration.next(leaseDuration: wanted)
        }
        return configuration.nextWithoutLongerLeases(activeFor: time)
    }

    /// Switches all components to the lease duration of a configuration that has taken effect.
    mutating func useLeaseDuration(of configuration: ClusterConfiguration) {
        guard configuration.leaseDuration != self.settings.lease.leaseDuration else { return }
        self.settings.useLeaseDuration(of: configuration)
        let lease = self.settings.lease
        self.session.settings = self.settings
        self.sessionVoter.leaseDuration = lease.leaseDuration
        self.externalStore.use(lease)
        self.backups.retryInterval = lease.heartbeatInterval
        self.quorumContact = QuorumReachability(lease: lease, now: self.now.clocks)
        // These periodic timers may be minutes away.
        let timers: [TimerName] = [
            .digest, .reconcileAll, .livenessCheck, .isolationCheck, .replicaPoll,
            .sessionExpiryCheck,
        ]
        for timer in timers where self.outbox.timers.isSet(timer) {
            self.outbox.setTimer(timer, within: lease.heartbeatInterval)
        }
    }

    /// A warning if the cluster does not use the configured lease duration of every member.
    var leaseDurationWarning: String? {
        let (current, members) = (self.settings.lease.leaseDuration, self.configuredLeaseDurations)
        guard let wanted = members.compactMap(\.duration).first(where: { $0 != current }) else {
            return nil
        }
        let ready = members.filter { $0.duration == wanted }.map(\.host.text)
        let others = members.filter { $0.duration != wanted }.map(\.host.text)
        let state =
            "lease.term is \(DurationFormat.format(wanted)) on \(ready.joined(separator: ", ")), "
            + "but the cluster keeps \(DurationFormat.format(current))"
        let isTooShort = wanted < min(Limits.addressLeaseDuration, current)
        if isTooShort,
            let job = self.learner.dependencies.addressJobs.min()
        {
            return "\(state), because the address of job '\(job)' needs at least "
                + DurationFormat.format(Limits.addressLeaseDuration)
                + "; once no job has an address, the shorter term takes effect and new addresses are refused"
        }
        guard !others.isEmpty else {
            return isTooShort && !self.isCacheComplete
                ? "\(state) while any job has an address" : nil
        }
        return
            "\(state) until every host runs with the same term; it waits for \(others.joined(separator: ", "))"
    }
}
