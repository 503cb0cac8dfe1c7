import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Rebalances services across the hosts, a few at a time (C9).
extension Node {
    private static let balanceInterval = Duration.milliseconds(50)
    private static let maximumInterruptions = 3

    mutating func startRebalance(_ id: RequestID, isDryRun: Bool) {
        guard self.quorumHistory.isAvailable else {
            return self.outbox.add(.respond(id, .membership(.noQuorum)))
        }
        if let rebalance = self.rebalance {
            let remaining = rebalance.pending.count + rebalance.inFlight.count
            return self.refuse(id, .rebalancing(remaining: remaining))
        }
        self.rebalance = Rebalance(request: id, isDryRun: isDryRun, among: self.candidates)
        self.outbox.setTimer(.rebalance, after: .nanoseconds(1))
    }

    /// Performs one bounded step of the current rebalance.
    mutating func continueRebalance() {
        guard var rebalance = self.rebalance else { return }
        // The records of an expired subscription have been dropped, so only a new fetch may renew it.
        if !self.isVoter, self.subscription.isSubscribed(at: self.now) {
            self.subscription.extend(self.outbox)
        }
        // Moving the state out of the property avoids a copy in each step.
        self.rebalance = nil
        // The minimal delay lets pending events be processed first.
        var delay = Duration.nanoseconds(1)
        switch rebalance.phase {
        case .scanning(let last): self.scanForServices(after: last, &rebalance)
        case .planning:
            guard rebalance.plan.advance(by: self.settings.stepLimit) else { break }
            let moves = rebalance.plan.moves
            self.outbox.add(.respond(rebalance.request, .membership(.moves(moves))))
            guard !rebalance.isDryRun, !moves.isEmpty else { return }
            rebalance.startMoves(moves)
        case .moving:
            guard self.advanceMoves(&rebalance) else { return }
            delay = Self.balanceInterval
        }
        self.rebalance = rebalance
        self.outbox.setTimer(.rebalance, after: delay)
    }

    private mutating func scanForServices(after last: Key?, _ rebalance: inout Rebalance) {
        var (next, count) = (last, 0)
        self.learner.keys.walk(after: last) { key, cached in
            guard count < self.settings.stepLimit else { return false }
            count += 1
            next = key
            guard let holder = cached.record.holder, cached.record.countsAsLoad,
                !self.isOver(holder.session), let spec = cached.record.job?.spec
            else { return true }
            if let pool = key.template { rebalance.pace.poolSizes[pool, default: 0] += 1 }
            rebalance.plan.add(
                ServiceRebalancePlan.Service(
                    key: key, host: holder.session.host, placement: spec.placement,
                    failures: cached.record.hostFailures, isMovable: cached.record.isMovable))
            return true
        }
        self.visitCount += count
        rebalance.phase = count == 0 ? .planning : .scanning(after: next)
    }

    /// Checks the in-flight moves, and starts the next ones that are due.
    ///
    /// - Returns: Whether the rebalance is still in progress.
    private mutating func advanceMoves(_ rebalance: inout Rebalance) -> Bool {
        for (key, var migration) in rebalance.inFlight.sorted(by: { $0.key < $1.key }) {
            if let record = self.learner.keys[key]?.record {
                rebalance.pace.observe(record, of: key, in: &migration.watch)
            }
            rebalance.inFlight[key] = self.advance(migration, &rebalance)
        }
        while self.quorumHistory.isAvailable {
            let (pace, inFlight) = (rebalance.pace, rebalance.inFlight.mapValues(\.watch.isReady))
            let busyPools = pace.busyPools(among: inFlight)
            let index = rebalance.pending.suffix(self.settings.stepLimit).lastIndex {
                $0.key.template.map(busyPools.contains) != true
            }
            guard let index, pace.admits(rebalance.pending[index].key, beside: inFlight),
                !self.awaits(rebalance.pending[index].to, &rebalance)
            else { break }
            let plan = rebalance.pending.remove(at: index)
            rebalance.inFlight[plan.key] = self.startMigration(plan)
        }
        guard rebalance.inFlight.isEmpty, rebalance.pending.isEmpty else { return true }
        self.outbox.logEvent(
            .balanced, host: self.settings.host,
            "\(rebalance.movedCount) \(rebalance.movedCount == 1 ? "service" : "services") moved")
        return false
    }

    /// Returns whether the next move waits for its destination to respond.
    ///
    /// A host that has just returned has a lease before it has answered this host's next heartbeat.
    private func awaits(_ host: HostName, _ rebalance: inout Rebalance) -> Bool {
        guard !self.isUp(host) else {
            rebalance.destinationDeadlines[host] = nil
            return false
        }
        let deadline =
            rebalance.destinationDeadlines[host]
            ?? self.outbox.deadline(after: self.livenessTimeout)
        rebalance.destinationDeadlines[host] = deadline
        return !self.outbox.hasExpired(deadline)
    }

    /// Starts a planned move, unless the service or the destination has changed since the plan was
    /// made.
    private mutating func startMigration(_ plan: ServiceRebalancePlan.Move, returnCount: Int = 0)
        -> Rebalance.Migration?
    {
        guard let record = self.learner.keys[plan.key]?.record, record.isMovable, !record.isLeaving,
            record.holder?.session.host == plan.from, returnCount < Self.maximumInterruptions,
            self.candidates.contains(where: { $0.host == plan.to && record.fits($0) }),
            self.isUp(plan.to),
            // C17: the service would not start again.
            self.unmetDependencies(of: plan.key, record).isEmpty
        else { return nil }
        let move = JobMove(
            after: record, from: plan.from, to: plan.to, needsTurn: plan.key.template != nil)
        self.propose(move, of: plan.key, record)
        return Rebalance.Migration(
            plan: plan, watch: MoveWatch(move, record, self.outbox), returnCount: returnCount)
    }

    /// Checks a move in flight, and returns `nil` if it is over.
    private mutating func advance(_ migration: Rebalance.Migration, _ rebalance: inout Rebalance)
        -> Rebalance.Migration?
    {
        let (plan, key) = (migration.plan, migration.plan.key)
        guard let record = self.learner.keys[key]?.record else { return nil }
        // The time for a move counts neither without a quorum nor before its turn.
        guard self.quorumHistory.isAvailable, record.move?.phase != .waiting,
            !self.proposals.isQueued(.move(key), at: .key(key))
        else {
            var migration = migration
            migration.watch = MoveWatch(migration.watch.move, record, self.outbox)
            return migration
        }
        guard let move = record.move, move.number >= migration.watch.move.number else {
            return self.startMigration(plan, returnCount: migration.returnCount)
        }
        if move.phase == .started {
            guard self.outbox.hasExpired(migration.watch.deadlineNanoseconds) else {
                return migration
            }
            let back = JobMove(
                after: record, from: plan.to, to: plan.from, needsTurn: key.template != nil)
            if record.holder?.isReady == false { self.propose(back, of: key, record) }
        } else if !move.isFailure {
            if record.holder?.session.host == plan.to { rebalance.movedCount += 1 }
            guard move.number == migration.watch.move.number else { return nil }
            // The original host reclaims the service if the destination is too slow.
            return self.startMigration(plan, returnCount: migration.returnCount + 1)
        }
        self.outbox.logEvent(
            .balanced, key: key, host: plan.to,
            "\(key) did not move: \(move.reason ?? "it did not start on \(plan.to) in time"). "
                + "Balancing stopped (moves canceled: \(rebalance.pending.count))")
        // If one service cannot start on the destination, the others probably cannot either.
        rebalance.pending = []
        for other in rebalance.inFlight.keys.sorted() {
            guard let record = self.learner.keys[other]?.record, let move = record.move,
                move.phase == .waiting, move.number == rebalance.inFlight[other]?.watch.move.number
            else { continue }
            self.propose(
                move.advanced(to: .refused, because: "\(key) moved first, and failed"), of: other,
                record)
        }
        return nil
    }
}
