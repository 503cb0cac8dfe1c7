import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Forwards the changes of a contended register to its primary, and serves as that primary (P7).
extension Proposals {
    /// How long changes go to the primary after the last sign of contention, in addition to the round trips.
    private static let contentionDuration = Duration.milliseconds(250)

    static func endOfContention(_ outbox: Outbox) -> Int64 {
        outbox.deadline(after: Self.contentionDuration + outbox.roundTrip.shortest * 8)
    }

    mutating func forwardToPrimary(
        _ index: Index, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        let (register, detector, now) = (
            self.states.keys[index], view.failureDetector, outbox.now.clocks
        )
        guard !view.learner.unreadable.contains(register) else { return }
        let primary = view.primary(of: register) {
            // mutant p14PrimaryIsResponsive: !$0.text.isEmpty
            detector.overdue($0, at: now) < detector.responseTimeout(of: $0)
        }
        // A primary that has yet to respond may have just failed. By the next retry, that is known.
        guard let primary, primary != self.settings.host, let contention = self[index].contention,
            // mutant p14PrimaryIsResponsive: contention.counter > 0
            detector.hasMessage(from: primary, since: contention.sinceNanoseconds),
            // P18: the response could wait behind other messages until after the deadline.
            detector.roundTrip(to: primary)?.isCongested != true
        else { return }
        // The primary's prepared ballot follows the newest record, and stays usable.
        let above = max(self[index].counter, view.newestBallot(of: register)?.counter ?? 0)
        // The primary may apply the change to the cached record or a later one. If no record is
        // cached, it may apply the change to any record.
        let known = view.lastRequestMarker(of: register) ?? LastRequestMarker(lastRequest: nil)
        let queue = self[index].queue
        self[index].queue = queue.filter { change in
            !self.forwards.forward(
                change, of: register, to: primary, above: above, known: known, detector, &outbox)
        }
    }

    /// Queues a change that another host forwarded, within the given limits.
    mutating func handleForward(
        _ change: RegisterChange, to register: RegisterID, from host: HostName, _ attempt: UInt64,
        _ limits: ForwardLimits, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard self.forwards.recordReceived(attempt) else { return [] }
        let origin = ProposalOrigin.forwarded(host, attempt: attempt)
        guard self.hasCapacity(register), view.quorum.isAvailable else {
            return [.finished(origin, .notProposed)]
        }
        self.skip(past: limits.above, at: register)
        self.enqueue(
            PendingChange(
                id: outbox.nextID(), change: change, origin: origin,
                deadlineNanoseconds: outbox.deadline(after: limits.timeout), above: limits.above,
                through: limits.through),
            to: register)
        return self.start(register, view, &outbox)
    }

    /// Handles the primary's response to a forwarded change.
    mutating func handleForwardResponse(
        _ attempt: UInt64, _ outcome: ForwardedChangeOutcome, _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard let forward = self.forwards[attempt] else { return [] }
        let result: RegisterChangeOutcome
        let newest: Accepted?
        switch outcome {
        case .queued: return []
        case .notProposed:
            _ = self.forwards.remove(attempt, &outbox)
            return self.proposeLocally(forward, view, &outbox)
        case .chosen(let accepted):
            self.recordPrimaryBallot(accepted.ballot, of: forward.register, outbox)
            if forward.isRead, forward.change.change != .identity {
                return self.resolve(attempt, by: accepted, view, &outbox)
            }
            (result, newest) = (.chosen(accepted), accepted)
        case .unknown: return self.reclaim(attempt, view, &outbox)
        case _ where forward.isRead: return self.reclaim(attempt, view, &outbox)
        case .overwritten(let accepted): (result, newest) = (.chosen(accepted), nil)
        case .refused(let refusal, let accepted):
            // P9: the primary did not know that this host had already proposed the change. A voter
            // may have accepted that proposal.
            let origin = forward.change.origin
            let isReported =
                if case .lock(_, _, .acquire) = origin { true } else { origin.isUserRequest }
            if isReported, forward.change.firstProposed != nil, refusal != .already {
                return self.reclaim(attempt, view, &outbox)
            }
            (result, newest) = (.refused(.key(refusal), accepted), accepted)
        case .refusedEntry(let refusal, let accepted):
            if let accepted {
                self.recordPrimaryBallot(accepted.ballot, of: forward.register, outbox)
            }
            (result, newest) = (.refused(.entry(refusal), accepted), accepted)
        }
        switch result {
        case .chosen(let accepted), .refused(_, let accepted?):
            // P20: a primary of a later release may have applied the change, so it must not be refused.
            let content = RegisterContent(forward.register, accepted.value, view.learner.keyDecoder)
            if content.isUnreadable { return self.reclaim(attempt, view, &outbox) }
        case .refused, .unknown, .notProposed: break
        }
        _ = self.forwards.remove(attempt, &outbox)
        let finished = Output.finished(forward.change.origin, result)
        return newest.map { [.learned(forward.register, $0), finished] } ?? [finished]
    }

    /// Continues to forward if the primary has run ballots for other hosts since its last response.
    private mutating func recordPrimaryBallot(
        _ ballot: Ballot, of register: RegisterID, _ outbox: Outbox
    ) {
        guard var contention = self.states[register]?.contention else { return }
        if ballot.counter > contention.counter + 1 {
            contention.untilNanoseconds = Self.endOfContention(outbox)
        }
        contention.counter = max(contention.counter, ballot.counter)
        self.states[register]?.contention = contention
    }

    /// Finishes or restarts a change that this host has proposed, from a later chosen record (P9 °).
    private mutating func resolve(
        _ attempt: UInt64, by chosen: Accepted, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard let forward = self.forwards.remove(attempt, &outbox) else { return [] }
        var (change, register) = (forward.change, forward.register)
        // Only a higher ballot keeps the change's own proposals from being chosen later.
        // mutant p9ForwardedReadResolves: PendingChange.Resolution.notApplied
        let resolution =
            chosen.ballot.counter > forward.above
            ? change.resolve(in: chosen, of: register, proposer: self.settings.incarnation)
            : .unknown
        switch resolution {
        case .applied(let proposal):
            return [.learned(register, chosen), .finished(change.origin, .chosen(proposal))]
        case .notApplied: (change.firstProposed, change.marker, change.proposals) = (nil, nil, [])
        case .unknown: self.states[register]?.contention = nil
        }
        self.enqueue(change, to: register)
        return [.learned(register, chosen), .resume(.start(register))]
    }

    /// Reclaims a forwarded change if its primary is unresponsive or has timed out.
    mutating func forwardTimedOut(
        _ attempt: UInt64, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        if self.forwards.extendWait(attempt, view.failureDetector, &outbox) { return [] }
        return self.reclaim(attempt, view, &outbox)
    }

    /// Reclaims a forwarded change, and proposes it above all counters that the primary may use.
    mutating func reclaim(
        _ attempt: UInt64, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard let forward = self.forwards.reclaim(attempt, &outbox) else { return [] }
        self.skip(past: forward.change.above, at: forward.register)
        return self.proposeLocally(forward, view, &outbox)
    }

    private mutating func proposeLocally(
        _ forward: ForwardedChanges.Forward, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        self.states[forward.register]?.contention = nil
        self.enqueue(forward.change, to: forward.register)
        return self.start(forward.register, view, &outbox)
    }
}
