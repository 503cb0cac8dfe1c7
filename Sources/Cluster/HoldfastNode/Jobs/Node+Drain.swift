package import HoldfastCore
package import HoldfastRecords
package import HoldfastSessions

/// Drains hosts and hands their services over to other hosts (C9).
extension Node {
    /// The maximum interval between checks of a timed drain, because the cluster time may change.
    private static let maximumDrainCheckInterval = Duration.seconds(10)
    /// The interval between checks of a timed drain while this host does not know the cluster time.
    private static let clockRetryMilliseconds: Int64 = 100
    private static let drainStepInterval = Duration.milliseconds(100)

    /// Whether this host is drained or is a witness.
    var isDrained: Bool { self.drainedHosts.contains(self.settings.host) || self.isWitness }

    /// Whether this host only votes, and never runs a job (M18).
    var isWitness: Bool { self.membership.witnesses.contains(self.settings.host) }

    /// Drains a host, or ends its drain if `drain` is `nil`.
    mutating func drain(_ host: HostName, _ drain: HostRecord.Drain?, _ id: RequestID) {
        guard let until = drain?.until else { return self.submit(drain, of: host, for: id) }
        // The client computed the end time from this host's view of the time.
        let duration = Duration.milliseconds(until.milliseconds - self.wall.milliseconds)
        self.submitWhenTimeKnown(
            ClusterClock.DeferredRequest(id: id, action: .drain(host, for: duration)))
    }

    mutating func submit(_ drain: HostRecord.Drain?, of host: HostName, for id: RequestID) {
        guard let acceptor = self.membership.acceptor(of: host),
            self.membership.record(of: host)?.isMember != false
        else {
            return self.refuse(id, .unknownHost(host))
        }
        // A witness can be drained before it is shut down, which suppresses the alert.
        if drain == nil, self.membership.witnesses.contains(host),
            self.membership.record(of: host)?.drain == nil
        {
            return self.refuse(id, .isWitness(host))
        }
        self.submit(
            .host(
                .drain(
                    acceptor, drain, request: self.outbox.randomness.nextIdentifier(),
                    at: self.wall)),
            to: .host(host), for: .hostRequest(id), within: self.requestTimeout)
    }

    /// Recomputes the set of drained hosts, and schedules the next check for when a drain expires.
    mutating func updateDrains() {
        let now = self.wall
        var drained: Set<HostName> = []
        var next: Int64?
        for (host, cached) in self.learner.hosts {
            // A drain may only appear to have expired, because the clock of a booting machine can
            // be wrong.
            if cached.record.drain?.until != nil, !self.isClusterTimeKnown {
                next = Self.clockRetryMilliseconds
            }
            guard cached.record.isMember, cached.record.isDrained(at: now) else { continue }
            drained.insert(host)
            guard let until = cached.record.drain?.until else { continue }
            next = min(next ?? .max, until.milliseconds - now.milliseconds)
        }
        if let next {
            self.outbox.setTimer(
                .drainExpiry, after: min(.milliseconds(next), Self.maximumDrainCheckInterval))
            if !self.outbox.timers.isSet(.clockBroadcast) { self.startClockExchange() }
        } else {
            self.outbox.timers.cancel(.drainExpiry)
        }
        let changed = self.drainedHosts.replace(with: drained)
        guard !changed.isEmpty else { return }
        for host in changed where self.membership.record(of: host)?.isMember != false {
            let isDrained = drained.contains(host)
            self.outbox.logEvent(
                isDrained ? .hostDrained : .hostUndrained, host: host,
                isDrained ? "draining" : "accepts jobs again")
        }
        // The placement order of scheduled jobs must be recomputed.
        self.placementVersion += 1
        self.startScan(of: .keysOf(self.settings.host), .keys)
    }

    // MARK: Services

    /// Stops a local service if its record names another destination, or if this host is drained
    /// and another host can run it.
    mutating func handOverIfNeeded(_ key: Key, _ record: KeyRecord) {
        if self.session.isEvacuating, record.isMovable, self.mayLaunch, self.runs.isRunning(key),
            self.healthyAlternatives.contains(where: record.fits),
            self.checkDependencies(of: key, record, retry: .reconcile(key))?.isEmpty == true
        {
            return self.runs.handOver(key, &self.outbox)
        }
        guard record.destination != nil || self.isDrained, record.isMovable, self.mayLaunch,
            self.runs.isRunning(key)
        else { return }
        if let destination = record.destination, destination != self.settings.host {
            return self.runs.handOver(key, &self.outbox)
        }
        guard self.isDrained, let spec = record.job?.spec, !self.drainOrder.contains(key) else {
            return
        }
        // mutant c9FitsElsewhere: true
        guard self.hasAlternativeHost(for: spec.placement) else {
            return self.drainedHosts.reportBlockedMove(
                key, record.token, reason: "no other available host matches", &self.outbox)
        }
        guard let unmet = self.checkDependencies(of: key, record, retry: .reconcile(key)) else {
            // A non-voter is reading the dependencies, and none of them may leave in the meantime.
            if !self.drainOrder.isEmpty {
                self.outbox.setTimer(.drainStep, after: Self.drainStepInterval)
            }
            return
        }
        if let dependency = unmet.first {
            return self.drainedHosts.reportBlockedMove(
                key, record.token, reason: dependency.text, &self.outbox)
        }
        // A service without a runner is ready at once, so no other move needs to wait for it.
        guard
            spec.needsRunner || !spec.dependencies.isEmpty
                || self.learner.dependencies.dependentsByKey[key] != nil
        else { return self.runs.handOver(key, &self.outbox) }
        self.drainOrder.add(key, dependencies: spec.dependencies)
        self.outbox.setTimer(.drainStep, within: Self.drainStepInterval)
    }

    /// Stops the next services of this drained host, once the previous ones are ready (C18).
    mutating func continueDrain() {
        guard self.isDrained else {
            self.drainOrder = DrainQueue()
            return
        }
        for (key, handover) in self.drainOrder.inFlight.sorted(by: { $0.key < $1.key }) {
            if self.isComplete(handover, of: key) {
                self.drainOrder.remove(key)
                self.reconcile(key)
            } else if !self.isVoter {
                // A non-voter is not notified of a key that another host holds.
                self.subscription.recordRead(key, self.outbox)
                self.scheduleRead(.key(key))
            }
        }
        // The order is not known until all local keys have been reconciled.
        var budget = self.scans.contains(.keysOf(self.settings.host)) ? 0 : self.settings.stepLimit
        while budget > 0, self.mayLaunch, let key = self.drainOrder.next {
            budget -= 1
            guard let record = self.learner.keys[key]?.record, let spec = record.job?.spec,
                record.isMovable, self.runs.isRunning(key),
                self.hasAlternativeHost(for: spec.placement)
            else {
                self.drainOrder.remove(key)
                continue
            }
            let deadline = self.outbox.deadline(after: spec.moveTimeout)
            self.drainOrder.start(key, .init(token: record.token, deadlineNanoseconds: deadline))
            self.runs.handOver(key, &self.outbox)
        }
        guard !self.drainOrder.isEmpty else { return }
        self.outbox.setTimer(.drainStep, after: Self.drainStepInterval)
    }

    /// Returns whether a service that left this host is ready, has failed, or is taking too long.
    private func isComplete(_ handover: DrainQueue.Handover, of key: Key) -> Bool {
        // mutant c18NextMoveWaits: return true
        guard let record = self.learner.keys[key]?.record, record.isMovable,
            !self.outbox.hasExpired(handover.deadlineNanoseconds)
        else { return true }
        if let last = record.lastOutcome, last.token > handover.token, last.status == .failed {
            return true
        }
        return record.token > handover.token && record.holder?.isReady == true
    }

    /// Returns whether another host is up, is not drained, and has all labels that `placement`
    /// requires.
    private func hasAlternativeHost(for placement: Placement) -> Bool {
        self.candidates.contains {
            $0.host != self.settings.host && PlacementOrder.isEligible($0, placement)
                && self.isUp($0.host)
        }
    }

    func matchesLocalHost(_ placement: Placement) -> Bool {
        PlacementOrder.isEligible(
            PlacementOrder.Candidate(host: self.settings.host, labels: self.settings.labels),
            placement)
    }

    // MARK: The last resort

    /// Returns the hosts among which work is placed.
    ///
    /// They include the drained hosts if no other host can do the work. A service that has run before
    /// (`isRestart`) also returns to a drained host if every eligible host is drained.
    package func candidates(for placement: Placement, isRestart: Bool = false) -> [PlacementOrder
        .Candidate]
    {
        guard !self.drainedHosts.isEmpty else { return self.liveHosts }
        func isUp(_ host: HostName) -> Bool {
            self.learner.sessions[host]?.record.isOpen == true
                && (!self.isDown(host) || self.outbox.brokenLinks[host] != nil)
        }
        let accepting = self.candidates
        if accepting.contains(where: { PlacementOrder.isEligible($0, placement) && isUp($0.host) })
        {
            return accepting
        }
        let undrained = self.hosts.filter {
            !self.drainedHosts.contains($0) && !self.membership.witnesses.contains($0)
                && self.membership.record(of: $0)?.isMember != false
        }.compactMap { self.learner.sessions[$0]?.record.candidate($0) }
        return isRestart
            || PlacementOrder.needsDrainedHosts(placement, undrained: undrained, isUp: isUp)
            ? self.liveHosts : accepting
    }

    /// Returns the hosts among which a job's next run is placed, after the run `last`.
    func candidates(for record: KeyRecord, last: RunOutcome? = nil) -> [PlacementOrder.Candidate] {
        guard !self.drainedHosts.isEmpty else { return self.liveHosts }
        return self.candidates(
            for: record.job?.spec.placement ?? Placement(),
            isRestart: record.isMovable && (last != nil || record.lastOutcome != nil))
    }

    /// Returns whether this host takes new work, given the hosts among which it is placed.
    func acceptsWork(among candidates: @autoclosure () -> [PlacementOrder.Candidate]) -> Bool {
        !self.isDrained || candidates().contains { $0.host == self.settings.host }
    }
}

extension SessionRecord {
    /// Returns the session's host with its last known labels.
    package func candidate(_ host: HostName) -> PlacementOrder.Candidate {
        .init(host: host, labels: self.labels.map { Label(name: $0.name, value: $0.value) })
    }
}
