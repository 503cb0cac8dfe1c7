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
        guard isReported, self.hasHealthyAlternative(for: nil) else {
            return self.runs.liveCount > 0 || self.locks.attempts.count > 0
        }
        return self.runs.liveKeys.contains { key in
            guard let record = self.learner.keys[key]?.record else { return false }
            return !self.hasHealthyAlternative(for: record)
                || record.isMovable && self.isVoter && !self.unmetDependencies(of: record).isEmpty
        }
    }

    /// Returns whether another host with working disks would run a job, or any job for `nil`.
    func hasHealthyAlternative(for record: KeyRecord?) -> Bool {
        let placement = record?.job?.spec.placement ?? Placement()
        return self.candidates.contains {
            $0.host != self.settings.host && !$0.hasFailedDisk
                && PlacementOrder.isEligible($0, placement)
                && record?.hostFailures.avoids($0.host) != true && self.isUp($0.host)
        }
    }
}
