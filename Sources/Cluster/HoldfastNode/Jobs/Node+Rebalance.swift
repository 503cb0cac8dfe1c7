import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Rebalances services across the hosts, a few at a time (C9).
extension Node {
    private static let balanceInterval = Duration.milliseconds(50)
    /// How long a service must run on its new host before the move counts as complete.
    private static let minimumUptime = Duration.seconds(1)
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
        if !self.isVoter { self.subscription.extend(self.outbox) }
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
        case .moving(let concurrency):
            guard self.advanceMoves(&rebalance, concurrency) else { return }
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
            rebalance.plan.add(
                ServiceRebalancePlan.Service(
                    key: key, host: holder.session.host, placement: spec.placement,
                    failures: cached.record.hostFailures, isMovable: cached.record.isMovable))
            return true
        }
        self.visitCount += count
        rebalance.phase = count == 0 ? .planning : .scanning(after: next)
    }

    /// Checks the in-flight moves, and starts new ones up to the concurrency limit.
    ///
    /// - Returns: Whether the rebalance is still in progress.
    private mutating func advanceMoves(_ rebalance: inout Rebalance, _ concurrency: Int) -> Bool {
        guard self.quorumHistory.isAvailable else {
            // No move can complete without a quorum, so all timeouts restart.
            for (key, migration) in rebalance.inFlight {
                rebalance.inFlight[key]?.deadlineNanoseconds = self.outbox.deadline(
                    after: migration.timeout)
            }
            return true
        }
        for (key, migration) in rebalance.inFlight.sorted(by: { $0.key < $1.key }) {
            rebalance.inFlight[key]?.run = self.destinationRun(of: key, migration)
            if self.isMigrationComplete(key, rebalance.inFlight[key] ?? migration) {
                rebalance.inFlight[key] = nil
                let host = self.learner.keys[key]?.record.holder?.session.host
                rebalance.movedCount += host == migration.to && !migration.isRollback ? 1 : 0
            } else if self.outbox.hasExpired(migration.deadlineNanoseconds)
                || self.hasFailed(key, migration)
            {
                rebalance.inFlight[key] = migration.isRollback ? nil : self.rollBack(key, migration)
                guard !migration.isRollback else { continue }
                self.outbox.logEvent(
                    .balanced, key: key, host: migration.to,
                    "\(key) did not start on \(migration.to)"
                        + (rebalance.inFlight[key] == nil ? "" : " and is moving back")
                        + ". Balancing stopped (moves canceled: \(rebalance.pending.count))")
                // If one service cannot start on the destination, the others probably cannot
                // either.
                rebalance.pending = []
            } else {
                var migration = rebalance.inFlight[key] ?? migration
                self.proposeMove(key, &migration)
                rebalance.inFlight[key] = migration
            }
        }
        while rebalance.inFlight.count < concurrency {
            guard let move = rebalance.pending.popLast() else { break }
            rebalance.inFlight[move.key] = self.startMigration(move)
        }
        guard rebalance.inFlight.isEmpty, rebalance.pending.isEmpty else { return true }
        self.outbox.logEvent(
            .balanced, host: self.settings.host,
            "\(rebalance.movedCount) \(rebalance.movedCount == 1 ? "service" : "services") moved")
        return false
    }

    /// Starts a planned move, unless the service or the destination has changed since the plan was
    /// made.
    private mutating func startMigration(_ move: ServiceRebalancePlan.Move) -> Rebalance.Migration?
    {
        guard let record = self.learner.keys[move.key]?.record, record.isMovable,
            record.holder?.session.host == move.from, let spec = record.job?.spec,
            self.canRun(move.to, spec.placement),
            // C17: the service would not start again.
            self.unmetDependencies(of: record).isEmpty
        else { return nil }
        let timeout = spec.moveTimeout
        var migration = Rebalance.Migration(
            from: move.from, to: move.to, token: record.token, timeout: timeout,
            deadlineNanoseconds: self.outbox.deadline(after: timeout))
        self.proposeMove(move.key, &migration)
        return migration
    }

    private func canRun(_ host: HostName, _ placement: Placement) -> Bool {
        self.isUp(host)
            && self.candidates.contains {
                $0.host == host && PlacementOrder.isEligible($0, placement)
            }
    }

    /// Proposes to set a service's destination, unless the record already contains it.
    ///
    /// The original host may reclaim the service if the destination is too slow. Each attempt
    /// interrupts the service, so the attempts are limited. A service that a third host has claimed
    /// stays there.
    private mutating func proposeMove(_ key: Key, _ migration: inout Rebalance.Migration) {
        guard let record = self.learner.keys[key]?.record, record.isMovable,
            // A failed service may be between two runs.
            record.holder.map({ $0.session.host == migration.from }) ?? migration.isRollback,
            record.destination != migration.to,
            !record.hostFailures.avoids(migration.to),
            let spec = record.job?.spec, self.canRun(migration.to, spec.placement),
            !self.proposals.isQueued(.move(key), at: .key(key))
        else { return }
        let count = migration.interruptions?.count ?? 0
        if migration.interruptions?.token != record.token {
            guard count < Self.maximumInterruptions else { return }
            migration.interruptions = (record.token, count + 1)
        }
        self.submit(
            .key(.move(to: migration.to, record.token)), to: .key(key), for: .move(key),
            within: .seconds(2))
    }

    /// Returns whether a service has reached its restart limit or left its destination (C15) since
    /// it was moved.
    private func hasFailed(_ key: Key, _ migration: Rebalance.Migration) -> Bool {
        guard let record = self.learner.keys[key]?.record else { return false }
        return record.token > migration.token
            && (record.idleReason == .gaveUp || record.hostFailures.avoids(migration.to))
    }

    /// Moves a service back to its original host, unless it is no longer restarted or runs on a
    /// third host.
    private mutating func rollBack(
        _ key: Key, _ migration: Rebalance.Migration
    ) -> Rebalance.Migration? {
        guard let record = self.learner.keys[key]?.record, record.isMovable,
            record.holder.map({ $0.session.host == migration.to }) ?? true
        else { return nil }
        var rollback = Rebalance.Migration(
            from: migration.to, to: migration.from, token: record.token, timeout: migration.timeout,
            deadlineNanoseconds: self.outbox.deadline(after: migration.timeout))
        rollback.isRollback = true
        self.proposeMove(key, &rollback)
        return rollback
    }

    /// Returns whether a move is complete, because the service is running again or no longer needs
    /// to run.
    private func isMigrationComplete(_ key: Key, _ migration: Rebalance.Migration) -> Bool {
        guard let cached = self.learner.keys[key] else { return true }
        guard cached.record.isMovable else { return cached.record.idleReason != .gaveUp }
        if let host = cached.record.holder?.session.host, host != migration.from,
            host != migration.to
        {
            // A third host has claimed the service, and may keep it.
            return cached.record.holder?.isReady == true
        }
        return migration.run.map { self.outbox.hasExpired($0.stableAt) } ?? false
    }

    /// Returns the token of a service's run on its new host, and the monotonic time in nanoseconds
    /// at which that run counts as stable.
    private func destinationRun(
        of key: Key, _ migration: Rebalance.Migration
    ) -> (token: Token, stableAt: Int64)? {
        guard let record = self.learner.keys[key]?.record, record.token > migration.token,
            let holder = record.holder, holder.session.host == migration.to, holder.isReady
        else { return nil }
        return migration.run?.token == record.token
            ? migration.run : (record.token, self.outbox.deadline(after: Self.minimumUptime))
    }
}
