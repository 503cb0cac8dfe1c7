package import HoldfastCore

/// Moves a job away from the hosts on which it fails (C15).
extension KeyRecord {
    /// The run duration after which earlier failures on the same host no longer count.
    private static let failureResetDuration = Duration.seconds(3600)

    /// Returns the hosts that may run the job, best first (C6).
    ///
    /// `last` replaces the record's last outcome.
    package func placementOrder(
        _ candidates: [PlacementOrder.Candidate], for key: Key, last: RunOutcome? = nil
    ) -> [HostName] {
        self.placementTiers(candidates, for: key, last: last, limit: .max).tiers.flatMap(\.self)
    }

    /// Returns the placement order in groups of hosts that suit the job equally well.
    ///
    /// It has at most `limit` hosts. `omitted` counts the further hosts of the last group.
    package func placementTiers(
        _ candidates: [PlacementOrder.Candidate], for key: Key, last: RunOutcome?, limit: Int
    ) -> (tiers: [[HostName]], omitted: Int) {
        PlacementOrder.tiers(
            candidates, for: key, placement: self.job?.spec.placement ?? Placement(),
            lastOutcome: last ?? self.lastOutcome, destination: self.destination,
            failures: self.hostFailures, staysAfterFailure: !self.isScheduled, limit: limit)
    }

    /// The session whose host ranks first for the next run, because the last one exited there.
    package var restartSession: SessionID? {
        guard let last = self.lastOutcome, self.destination == nil,
            !self.hostFailures.avoids(last.session.host),
            PlacementOrder.affinity(of: last.session.host, last) == 2
        else { return nil }
        return last.session
    }

    /// Returns whether an eligible host other than `host` has yet to be tried.
    package func hasUntriedHost(
        among candidates: [PlacementOrder.Candidate], besides host: HostName
    ) -> Bool {
        guard let spec = self.job?.spec, spec.restart.moveAfter != nil else { return false }
        return candidates.contains {
            $0.host != host && self.hostFailures[$0.host]?.wasTried != true
                && PlacementOrder.isEligible($0, spec.placement)
        }
    }

    /// Updates `hostFailures` with the outcome of the run that `holder` has just ended.
    ///
    /// - Returns: Whether the run failed, and the job must try another host before it is abandoned.
    mutating func countFailure(_ outcome: RunOutcome, of holder: Holder, hasUntriedHost: Bool)
        -> Bool
    {
        guard let policy = self.job?.spec.restart, self.token > self.definitionToken else {
            return false
        }
        let host = holder.session.host
        let isFailure = outcome.status == .failed
        let hasWorked =
            outcome.status == .succeeded || outcome.duration > Self.failureResetDuration
            || (!isFailure && holder.isReady && outcome.duration > Self.minimumStablePeriod)
        if hasWorked {
            self.hostFailures.remove(host)
            self.hostFailures.removeExpired(at: outcome.endedAt)
            self.hostFailures.startRound()
        }
        guard isFailure, let moveAfter = policy.moveAfter else { return false }
        // mutant c15FailingJobMoves: UInt32.max
        let limit = outcome.failedBeforeCommand ? 1 : moveAfter
        self.hostFailures.record(on: host, limit: limit, at: outcome.endedAt)
        // mutant c15OtherHostsAreTried: false
        return hasUntriedHost && self.hostFailures.triedCount < JobFailuresByHost.requiredHostCount
    }

    /// Prepares the record for `spec`, which replaces the job's specification.
    ///
    /// The runs of a different specification say nothing about the new one.
    mutating func prepare(for spec: JobSpec) {
        self.keepUsedState(for: spec)
        let isSame = self.job?.spec.isRunEquivalent(to: spec) == true
        if !isSame {
            if self.job?.isTransient == false { self.noteSucceededWork() }
            self.definitionToken = self.token
            self.totals?.definitionRuns = DefinitionRuns()
        }
        if !isSame || spec.restart.moveAfter == nil { self.hostFailures = JobFailuresByHost() }
        if spec.kind != .queue { self.queuePause = nil }
        if !spec.kind.canBePaused { self.dropWindowPause() }
    }
}

extension RunOutcome {
    /// Whether the run failed before the job's own command was executed.
    package var failedBeforeCommand: Bool {
        switch self.termination {
        case .launchFailed, .refused: true
        case .exited, .signalled: self.cause == .preStartFailed
        case .lost, .neverStarted: false
        }
    }
}
