import HoldfastCore
import HoldfastRecords

/// Moves work away from a host whose disk does not respond, unless no other host can take it (D6).
extension Node {
    /// How long a stall lasts until the other hosts are told, which must precede the limit of S11.
    private static let diskReportDelay = Duration.seconds(8)
    /// How long it lasts until services leave.
    ///
    /// By then, the hosts that share the same storage have reported their own stalls.
    private static let evacuationDelay = Duration.seconds(12)

    /// Acts on the length of the current stall, and sets a timer for as long as it lasts.
    mutating func checkDisks() {
        // The voters renew a lease only under their own version. A swap is not chosen yet (V4).
        if self.session.isDiskStalled, !self.reconfiguration.isActivating,
            self.externalStore.ownership?.head.state != .loading,
            self.membership.switchEarly()
        {
            self.didSeal()
        }
        let now = self.now.clocks
        let starts = [self.session.diskStallStart, self.session.directoryStallStart]
        let stall = starts.compactMap { $0.map(now.holderElapsed) }.max()
        let hasFailed = stall ?? .zero >= Self.diskReportDelay && !self.isWitness
        if exchange(&self.session.reportsFailedDisk, with: hasFailed) != hasFailed {
            self.publishSessionDetails()
        }
        // If the cluster cannot even record the report, it cannot record a new holder.
        let isReported =
            hasFailed
            && self.liveHosts.contains { $0.host == self.settings.host && $0.hasFailedDisk }
        self.session.hasStrandedWork =
            hasFailed && self.session.isDiskStalled && self.hasStrandedWork(isReported: isReported)
        // mutant d6ServicesLeave: false
        let isEvacuating = isReported && stall ?? .zero >= Self.evacuationDelay
        self.session.isEvacuating = isEvacuating
        if isEvacuating, !self.scans.contains(.keysOf(self.settings.host)) {
            self.startScan(of: .keysOf(self.settings.host))
        }
        guard let stall else { return self.outbox.timers.cancel(.diskCheck) }
        self.outbox.setTimer(
            .diskCheck, after: max(Self.diskReportDelay - stall, .milliseconds(800)))
    }

    /// Returns whether the end of the lease would stop work that no other host can take.
    private func hasStrandedWork(isReported: Bool) -> Bool {
        let hosts = self.healthyAlternatives
        guard isReported, !hosts.isEmpty else {
            return self.runs.liveCount > 0 || self.locks.attempts.count > 0
        }
        return self.runs.liveKeys.contains { key in
            guard let record = self.learner.keys[key]?.record else {
                return self.learner.unreadable.contains(.key(key))
            }
            return !hosts.contains(where: record.fits)
                || (record.isMovable && self.isVoter
                    && !self.unmetDependencies(of: key, record).isEmpty)
        }
    }

    /// The other hosts that take work, and whose disks respond.
    var healthyAlternatives: [PlacementOrder.Candidate] {
        self.candidates.filter {
            $0.host != self.settings.host && !$0.hasFailedDisk && self.isUp($0.host)
        }
    }
}

extension KeyRecord {
    /// Returns whether a host is eligible for this job, and the job does not keep failing there.
    func fits(_ host: PlacementOrder.Candidate) -> Bool {
        PlacementOrder.isEligible(host, self.job?.spec.placement ?? Placement())
            && !self.hostFailures.avoids(host.host)
    }
}
