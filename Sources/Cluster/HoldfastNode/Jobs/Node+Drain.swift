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
        let changed = exchange(&self.drainedHosts, with: drained).symmetricDifference(drained)
            .sorted()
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

    /// Stops a local service that must leave, and records how its move or this host's drain proceeds.
    mutating func handOverIfNeeded(_ key: Key, _ record: KeyRecord) {
        if record.isTemplateKey {
            // C38: the key is forgotten, and its next caller starts it elsewhere.
            guard self.isDrained || self.session.isEvacuating, self.runs.isRunning(key),
                !self.alternatives(for: record).isEmpty
            else { return }
            return self.runs.handOver(key, &self.outbox)
        }
        if self.session.isEvacuating, record.isMovable, self.mayLaunch, self.runs.isRunning(key),
            self.healthyAlternatives.contains(where: record.fits),
            self.checkDependencies(of: key, record, retry: .reconcile(key))?.isEmpty == true
        {
            return self.runs.handOver(key, &self.outbox)
        }
        guard record.move != nil || self.isDrained, self.mayLaunch, self.runs.isRunning(key),
            self.runs[key]?.token == record.token
        else { return }
        guard !record.isLeaving else { return self.runs.handOver(key, &self.outbox) }
        guard record.isMovable, let spec = record.job?.spec else { return }
        if let move = record.move, move.isUnsettled, record.isServing,
            self.runs[key]?.isStopping == false
        {
            let remaining = self.runs.timeUntilWorking(key, self.outbox)
            guard remaining > .zero else {
                return self.propose(
                    move.advanced(to: move.phase == .started ? .done : .recovered), of: key, record)
            }
            self.outbox.setTimer(.reconcile(key), within: remaining)
        }
        let waiting = record.move.flatMap { $0.phase == .waiting ? $0 : nil }
        if let waiting {
            // The reasons for the move can end before it has its turn.
            self.outbox.setTimer(.reconcile(key), within: Runs.retryDelay)
            guard waiting.drain == nil || self.isDrained else {
                return self.propose(waiting.advanced(to: .done), of: key, record)
            }
        }
        guard
            let move = waiting
                ?? (self.drainOrder.contains(key) ? nil : self.drainMove(of: key, record))
        else { return }
        if let rejected = self.rejection(of: move, record) {
            return self.propose(rejected, of: key, record)
        }
        guard let unmet = self.checkDependencies(of: key, record, retry: .reconcile(key)) else {
            // A non-voter is reading the dependencies, and none of them may leave in the meantime.
            if waiting == nil, !self.drainOrder.isEmpty {
                self.outbox.setTimer(.drainStep, after: Self.drainStepInterval)
            }
            return
        }
        if let dependency = unmet.first {
            let phase: JobMove.Phase = move.drain == nil ? .refused : .blocked
            return self.propose(move.advanced(to: phase, because: dependency.text), of: key, record)
        }
        guard waiting == nil else { return }
        // A service without a runner is ready at once, so no other move needs to wait for it.
        guard
            spec.needsRunner || !spec.dependencies.isEmpty || key.template != nil
                || self.learner.dependencies.dependentsByKey[key] != nil
        else { return self.propose(move, of: key, record) }
        self.drainOrder.add(key, dependencies: spec.dependencies)
        self.outbox.setTimer(.drainStep, within: Self.drainStepInterval)
    }

    /// Returns the move that this host's drain asks of a service, or `nil` if it has failed or there is none.
    private func drainMove(of key: Key, _ record: KeyRecord) -> JobMove? {
        let host = self.settings.host
        guard self.isDrained, record.move?.phase != .failed, record.move?.phase != .waiting else {
            return nil
        }
        var move = JobMove(after: record, from: host, to: nil, needsTurn: key.template != nil)
        move.drain = self.learner.hosts[host]?.record.drainCount ?? 0
        let earlier = record.move.flatMap { $0.origin == host && $0.drain != nil ? $0 : nil }
        let others = self.alternatives(for: record)
        if let earlier, earlier.drain ?? 0 >= move.drain ?? 0 {
            guard !earlier.isFailure else { return nil }
            move.wasBlocked = earlier.phase == .blocked
        } else if earlier?.isFailure == true || record.hostFailures.avoids(host),
            !others.contains(where: record.fits)
        {
            // The user has asked again, or the failures were not the fault of a host.
            move.target = record.placementOrder(others, for: key).first
        }
        return move
    }

    /// Returns a move as blocked or refused if no other host could run the service.
    private func rejection(of move: JobMove, _ record: KeyRecord) -> JobMove? {
        let others = self.alternatives(for: record)
        if let failure = self.drainOrder.failure, failure.drain == move.drain, !others.isEmpty {
            return move.advanced(to: .refused, because: failure.reason)
        }
        if let target = move.target {
            return others.contains { $0.host == target }
                ? nil : move.advanced(to: .refused, because: "\(target) is no longer available")
        }
        // mutant c9FitsElsewhere: false
        guard !others.contains(where: record.fits) else { return nil }
        guard !others.isEmpty else {
            return move.advanced(to: .blocked, because: "no other available host matches")
        }
        let names = others.map(\.host.text).joined(separator: ", ")
        return move.advanced(to: .refused, because: "it keeps failing on \(names)")
    }

    /// Proposes a move, unless one is in flight or the record already says enough.
    mutating func propose(_ move: JobMove, of key: Key, _ record: KeyRecord) {
        guard !self.proposals.isQueued(.move(key), at: .key(key)) else { return }
        if let old = record.move, move.phase == .blocked || move.phase == .refused {
            // The result of the previous move must be known first.
            guard !old.isUnsettled,
                (old.phase, old.origin, old.drain, old.reason) != (
                    move.phase, move.origin, move.drain, move.reason
                )
            else { return }
        }
        self.submit(
            .key(.move(move, record.token)), to: .key(key), for: .move(key), within: .seconds(2))
    }

    /// Stops the next services of this drained host, as far as the previous ones allow (C18).
    mutating func continueDrain() {
        guard self.isDrained else {
            self.drainOrder = DrainQueue()
            return
        }
        for (key, handover) in self.drainOrder.inFlight.sorted(by: { $0.key < $1.key }) {
            if let record = self.learner.keys[key]?.record { self.drainOrder.observe(key, record) }
            if let move = self.learner.keys[key]?.record.move, move.number == handover.move.number,
                move.isFailure, move.hadWorked
            {
                self.drainOrder.failure = .init(
                    drain: move.drain, reason: "\(key) moved first, and \(move.reason ?? "")")
            }
            if let record = self.learner.keys[key]?.record, record.move?.phase == .waiting {
                self.drainOrder.start(key, MoveWatch(handover.move, record, self.outbox))
            } else if self.isComplete(handover, of: key) {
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
            guard let record = self.learner.keys[key]?.record, record.isMovable,
                self.runs.isRunning(key),
                let move = self.drainMove(of: key, record), self.rejection(of: move, record) == nil,
                !self.isVoter || self.unmetDependencies(of: key, record).isEmpty
            else {
                self.drainOrder.remove(key)
                self.outbox.setTimer(.reconcile(key), within: .zero)
                continue
            }
            self.drainOrder.start(key, MoveWatch(move, record, self.outbox))
            self.propose(move, of: key, record)
        }
        guard !self.drainOrder.isEmpty else { return }
        self.outbox.setTimer(.drainStep, after: Self.drainStepInterval)
    }

    /// Returns whether a move has a result, was not recorded, or is taking too long.
    private func isComplete(_ watch: MoveWatch, of key: Key) -> Bool {
        // mutant c18NextMoveWaits: return true
        guard !self.outbox.hasExpired(watch.deadlineNanoseconds) else { return true }
        return self.learner.keys[key]?.record.move?.isInProgress != true
            && !self.proposals.isQueued(.move(key), at: .key(key))
    }

    /// Returns the other hosts that are up, are not drained, and are eligible for a job.
    private func alternatives(for record: KeyRecord) -> [PlacementOrder.Candidate] {
        let placement = record.job?.spec.placement ?? Placement()
        return self.candidates.filter {
            $0.host != self.settings.host && PlacementOrder.isEligible($0, placement)
                && self.isUp($0.host)
        }
    }

    func matchesLocalHost(_ placement: Placement) -> Bool {
        !self.session.lacksCgroups
            && PlacementOrder.isEligible(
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
        let accepting = self.candidates
        if accepting.contains(where: {
            PlacementOrder.isEligible($0, placement) && self.mayBeUp($0.host)
        }) {
            return accepting
        }
        let undrained = self.hosts.filter {
            !self.drainedHosts.contains($0) && !self.membership.witnesses.contains($0)
                && self.membership.record(of: $0)?.isMember != false
        }.compactMap { self.learner.sessions[$0]?.record.candidate($0) }
        return isRestart
            || PlacementOrder.needsDrainedHosts(
                placement, undrained: undrained, isUp: { self.mayBeUp($0) })
            ? self.liveHosts : accepting
    }

    private func mayBeUp(_ host: HostName) -> Bool {
        self.learner.sessions[host]?.record.isOpen == true
            && (!self.isDown(host) || self.outbox.brokenLinks[host] != nil)
    }

    /// Returns the hosts among which a job's next run is placed, after the run `last`.
    ///
    /// They include drained hosts if a service keeps failing on all others, or returns after a failed move.
    /// A tick follows its dependency even to a drained host (C17).
    func candidates(
        for key: Key, _ record: KeyRecord, last: RunOutcome? = nil, forTick due: WallTime? = nil
    ) -> [PlacementOrder.Candidate] {
        if let host = self.chainHost(of: key, record, forTick: due) {
            return self.liveHosts.filter { $0.host == host }
        }
        guard !self.drainedHosts.isEmpty, !self.mayBeChainHost(of: record) else {
            return self.liveHosts
        }
        let usual = self.candidates(
            for: record.job?.spec.placement ?? Placement(),
            isRestart: record.isMovable && (last != nil || record.lastOutcome != nil))
        let origin = record.move.flatMap { $0.phase == .failed ? $0.origin : nil }
        // mutant c9DrainedRanksAboveAvoided: false
        guard record.isMovable else { return usual }
        guard origin != nil || !record.hostFailures.entries.isEmpty else { return usual }
        func isGood(_ host: PlacementOrder.Candidate) -> Bool {
            record.fits(host) && self.mayBeUp(host.host)
        }
        let returns = origin != nil && origin == record.destination ?? record.holder?.session.host
        guard returns || !usual.contains(where: isGood) else { return usual }
        let hosts = self.liveHosts.filter {
            $0.host == origin || !self.drainedHosts.contains($0.host)
        }
        return hosts.contains(where: isGood) ? hosts : self.liveHosts
    }

    /// Returns whether neither a drain nor the host of a dependency keeps a job from starting here.
    func acceptsWork(of key: Key, _ record: KeyRecord, forTick due: WallTime? = nil) -> Bool {
        self.chainHost(of: key, record, forTick: due).map { $0 == self.settings.host }
            ?? self.acceptsWork(among: self.candidates(for: key, record, forTick: due))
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
