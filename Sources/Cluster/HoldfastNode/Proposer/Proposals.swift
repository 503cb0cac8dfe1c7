import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The CASPaxos proposer, which queues changes per register and runs ballots for them.
///
///     submit ─▶ queued ─▶ in a ballot ──chosen──▶ finished
///                 ▲            │
///                 │            ├─ preempted or timed out: queued again
///                 └─ reclaimed ┴─ preempted by another host: forwarded to the primary (P7)
///
/// See Rystsov, "CASPaxos: Replicated State Machines without logs" (2018). This implementation also
/// batches changes, and forwards contended changes to a primary.
struct Proposals: Sendable {
    /// The position of a register in `states`, which is valid until a register is added or evicted.
    ///
    /// Each step hashes its register once, and then changes the state in place.
    typealias Index = Dictionary<RegisterID, ProposerState>.Index

    /// The initial timeout of a ballot, which doubles with each failure up to
    /// `maximumTimeoutDoublings` times, so that slow disks and links still make progress.
    private static let ballotTimeout = Duration.milliseconds(400)
    private static let maximumTimeoutDoublings = 3
    /// The base of the randomized exponential backoff between the ballots of a register.
    private static let baseBackoff = Duration.milliseconds(5)
    private static let maximumBackoff = Duration.milliseconds(500)
    /// The idle time after which a register's failure count is reset.
    private static let failureResetInterval = Duration.seconds(5)

    let settings: NodeSettings
    var states: [RegisterID: ProposerState] = [:]
    /// The register of each in-flight ballot and of each register's previous ballot, by attempt ID.
    private(set) var attempts: [UInt64: RegisterID] = [:]
    var forwards: ForwardedChanges
    private var window = LargeWriteWindow()
    /// The registers in the order in which they last became idle, for evicting the oldest first.
    private var idle = TimerQueue<RegisterID>()
    /// The counter above which ballots start for a register that has no proposer state (P2).
    private var counterFloor: UInt64 = 0

    init(settings: NodeSettings) {
        self.settings = settings
        self.forwards = ForwardedChanges()
    }

    subscript(index: Index) -> ProposerState {
        get { self.states.values[index] }
        _modify { yield &self.states.values[index] }
    }

    // MARK: Queueing

    /// Queues a change for the next ballot that `start` begins; `origin` receives its outcome.
    mutating func enqueue(
        _ change: RegisterChange, to register: RegisterID, for origin: ProposalOrigin,
        within timeout: Duration, _ outbox: inout Outbox
    ) -> [Output] {
        let pending = PendingChange(
            id: outbox.nextID(), change: change, origin: origin,
            deadlineNanoseconds: outbox.deadline(after: timeout))
        if let id = origin.request, change != .identity {
            outbox.record(.submitted(id, register, change))
        }
        guard self.hasCapacity(register) else { return [.finished(origin, .notProposed)] }
        self.enqueue(pending, to: register)
        return []
    }

    /// Returns whether a change with this origin is queued, in flight or forwarded for a register.
    func isQueued(_ origin: ProposalOrigin, at register: RegisterID) -> Bool {
        self.states[register]?.queue.contains { $0.origin == origin } == true
            || self.forwards.contains(origin, at: register)
    }

    func hasCapacity(_ register: RegisterID) -> Bool {
        self.states[register]?.queue.count ?? 0 < Limits.queuedChangesPerRegister
    }

    mutating func enqueue(_ change: PendingChange, to register: RegisterID) {
        self.states[register, default: ProposerState(counter: self.counterFloor)].queue
            .append(change)
    }

    /// Records that another host has read a register, which makes it contended (P16).
    mutating func recordPeerRead(of register: RegisterID, at now: ClockReading) {
        self.states[register]?.lastPeerReadNanoseconds = now.monotonicNanoseconds
    }

    /// Makes the next prepare phase of a register use a counter above `counter` (P7).
    mutating func raiseCounter(to counter: UInt64, at register: RegisterID) {
        let known = self.states[register]?.counter ?? self.counterFloor
        self.states[register, default: ProposerState()].counter = max(known, counter)
    }

    /// Makes all further ballots of a register exceed `counter`, including a prepared ballot (P6).
    mutating func skip(past counter: UInt64, at register: RegisterID) {
        self.raiseCounter(to: counter, at: register)
        guard let prepared = self.states[register]?.prepared, prepared.ballot.counter <= counter
        else { return }
        self.states[register]?.prepared = nil
    }

    /// Starts a ballot for a register's queued changes, unless one is in flight.
    mutating func start(
        _ register: RegisterID, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard let configuration = view.configuration,
            let index = self.states.index(forKey: register), !self[index].isInFlight
        else { return [] }
        if self[index].hasRetryTimer {
            self[index].hasRetryTimer = false
            outbox.timers.cancel(.retryProposal(register))
        }
        guard !self[index].queue.isEmpty else {
            self.markIdle(register, view, &outbox)
            return []
        }
        if self[index].queue.contains(where: { Self.hasExpired($0, view, outbox) }) {
            let expired = self[index].removeChanges { Self.hasExpired($0, view, outbox) }
            return expired.map { self.failure(of: $0) } + [.resume(.start(register))]
        }
        let isContended =
            self[index].contention.map { !outbox.hasExpired($0.untilNanoseconds) } ?? false
        if isContended {
            self.forwardToPrimary(index, view, &outbox)
            if self[index].queue.isEmpty { return self.start(register, view, &outbox) }
        }
        // P9 °: a local ballot replaces this host's entry among the recent writers, so it must
        // resolve the changes that depend on that entry.
        let unresolved = self.forwards.reclaimUnresolved(of: register, &outbox)
        if !unresolved.isEmpty { self[index].queue.insert(contentsOf: unresolved, at: 0) }
        let newest = view.newestBallot(of: register)
        // The winner of the last ballot has moved on since, so the retry must overtake it.
        let lead =
            isContended && self[index].failures > 0 ? UInt64(2) << min(self[index].failures, 6) : 0
        let highest = Self.highestCounter(self[index].counter, newest: newest) + lead
        // P5: peers must be able to decode this ballot and the next, which it also prepares (P6).
        guard highest < Limits.counter - 1 else {
            outbox.warnOnce(
                "cannot change \(register.publicName): its ballot counter has reached the limit of 2^62"
            )
            self.setRetryTimer(index, after: Self.maximumBackoff, &outbox)
            return []
        }
        // A ballot writes one value of an entry, which is usually the first.
        let first = self[index].queue[0]
        // A change that was proposed must not wait, because its outcome would become unknown.
        let valueSize = first.firstProposed == nil ? first.change.valueSize : 0
        guard self.window.admit(register, size: valueSize, &outbox)
        else {
            let deadline = self[index].queue.lazy.map(\.deadlineNanoseconds).min() ?? 0
            self.setRetryTimer(
                index, after: .nanoseconds(deadline - outbox.deadline(after: .zero)), &outbox)
            return []
        }
        let lastEnd = self[index].lastEndNanoseconds
        if outbox.hasExpired(lastEnd + Self.failureResetInterval.wholeNanoseconds) {
            self[index].failures = 0
        }
        let id = outbox.nextID()
        let size = configuration.voters.count
        // P2: the prepared ballot is removed from the cache before it is used.
        let prepared = self[index].prepared.take()
        // Without a quorum, start with a prepare phase. A change that was never proposed has
        // certainly not taken effect, so its client can get a definite failure (P9).
        if let prepared, view.quorum.isAvailable, !Self.isSuperseded(prepared, by: newest),
            // A change that was reclaimed from a primary needs a higher counter, which a prepared
            // ballot may never reach.
            self[index].queue.allSatisfy({ $0.above < prepared.ballot.counter })
        {
            let proposer = Proposer(preparedBallot: prepared.ballot, voterCount: size)
            self[index].raiseCounter(to: prepared.ballot.counter)
            self.startAttempt(id, index, proposer, prepared, &outbox)
            return self.didPrepare(index, found: prepared.lastChosen, isChosen: true, view, &outbox)
        }
        self[index].counter = highest + 1
        let ballot = Ballot(
            counter: highest + 1,
            // mutant p2IncarnationInBallot: 0
            incarnation: self.settings.incarnation)
        self.startAttempt(id, index, Proposer(ballot: ballot, voterCount: size), nil, &outbox)
        outbox.sendToQuorum(
            .prepare(attempt: id, register, ballot), attempt: id, of: register,
            isContended: self[index].failures > 0, view)
        return []
    }

    /// Returns whether a change has timed out.
    ///
    /// One that was proposed gets a few more round trips, so that its outcome is known.
    private static func hasExpired(_ change: PendingChange, _ view: NodeStateView, _ outbox: Outbox)
        -> Bool
    {
        guard outbox.hasExpired(change.deadlineNanoseconds) else { return false }
        guard change.firstProposed != nil, view.quorum.isAvailable else { return true }
        return outbox.hasExpired(
            change.deadlineNanoseconds + outbox.roundTrip.overrun.wholeNanoseconds)
    }

    /// Returns whether another host's ballot is known to have superseded a prepared ballot.
    ///
    /// A proposal under the prepared ballot would be rejected, and the outcome of a change that was
    /// proposed once may have to be reported as `unknown` (P9).
    private static func isSuperseded(_ prepared: PreparedBallot, by newest: Ballot?) -> Bool {
        // A non-voter evicts records that do not involve it, and then receives no updates.
        newest.map { $0 > prepared.lastChosen.ballot } ?? true
    }

    /// Records the start of a ballot, and sets its timeout.
    private mutating func startAttempt(
        _ id: UInt64, _ index: Index, _ proposer: Proposer, _ prepared: PreparedBallot?,
        _ outbox: inout Outbox
    ) {
        let now = outbox.now.clocks.monotonicNanoseconds
        let doublings = min(self[index].failures, Self.maximumTimeoutDoublings)
        let timeout = Duration.nanoseconds(Self.ballotTimeout.wholeNanoseconds << doublings)
        // A request must get a response at its deadline, however slow the ballot is.
        let remaining = self[index].queue.lazy.map(\.deadlineNanoseconds).min().map {
            Duration.nanoseconds($0 - now)
        }
        let limit = min(timeout, max(remaining ?? timeout, Self.ballotTimeout))
        self[index].attempt = ProposerState.Attempt(
            id: id, proposer: proposer, prepared: prepared, startNanoseconds: now,
            deadlineNanoseconds: outbox.deadline(after: limit))
        self.attempts[id] = self.states.keys[index]
        outbox.setTimer(.ballotTimeout(id), after: min(limit, Self.ballotTimeout))
    }

    /// Returns the highest known counter of a register, which the next ballot must exceed (P7).
    private static func highestCounter(_ seen: UInt64, newest: Ballot?) -> UInt64 {
        // P6: the proposer of the newest record was promised the next ballot. A prepare with that
        // counter would be rejected if the local incarnation is the lower one.
        max(seen, newest?.next.counter ?? 0)
    }

    // MARK: Idle registers

    /// Records that a register is idle, and evicts the oldest idle registers above the limit.
    ///
    /// Only recently changed registers keep their prepared ballot (P6) and counter (P7).
    private mutating func markIdle(
        _ register: RegisterID, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        self.window.stopWaiting(register, &outbox)
        self.idle.set(register, dueNanoseconds: outbox.now.clocks.monotonicNanoseconds)
        // Each call adds at most one register, so evicting two keeps the set bounded.
        for _ in 0..<2 {
            guard self.idle.count > self.settings.idleRegisterLimit,
                let oldest = self.idle.pop(at: .max)
            else { return }
            // A register that is busy again is added once more when it becomes idle.
            guard self.states[oldest]?.isIdle == true else { continue }
            outbox.timers.cancel(.retryProposal(oldest))
            self.evict(oldest, view)
        }
    }

    /// Evicts the proposer state of garbage collected registers that are idle (X1).
    mutating func evict(
        collected registers: [RegisterID], _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        for register in registers where self.states[register]?.isIdle == true {
            self.idle.cancel(register)
            outbox.timers.cancel(.retryProposal(register))
            self.evict(register, view)
        }
        self.states.shrink()
    }

    private mutating func evict(_ register: RegisterID, _ view: NodeStateView) {
        guard let state = self.states.removeValue(forKey: register) else { return }
        if let last = state.lastAttempt { self.attempts[last] = nil }
        // P2: a ballot that this host may have proposed must never be reused. If a higher ballot is
        // accepted or known, the next ballot exceeds it. Otherwise `counterFloor` preserves the
        // counter.
        let next = Self.highestCounter(0, newest: view.newestBallot(of: register))
        if state.counter > next { self.counterFloor = max(self.counterFloor, state.counter) }
    }

    // MARK: Reconfiguration (M7)

    /// Discards all in-flight and prepared ballots, because they belong to the previous version.
    ///
    /// New ballots can succeed once enough voters have activated and reported their bases.
    mutating func discardBallots(
        mayHaveCollected: Bool, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        for register in self.states.keys.sorted() {
            guard let index = self.states.index(forKey: register) else { continue }
            self[index].prepared = nil
            for position in self[index].queue.indices
            where mayHaveCollected && self[index].queue[position].firstProposed != nil {
                self[index].queue[position].mayBeCollected = true
            }
            let isInFlight = self[index].isInFlight
            // mutant m7BallotsAreDropped: ()
            self.endAttempt(index, &outbox)
            if isInFlight { self.retryLater(index, view, &outbox) }
        }
        if mayHaveCollected { self.forwards.recordCollection() }
        return self.forwards.attempts.flatMap { self.reclaim($0, view, &outbox) }
    }

    /// Makes all further ballots exceed `counter`, the base up to which a voter rejects ballots.
    mutating func skipAll(past counter: UInt64) {
        self.counterFloor = max(self.counterFloor, counter)
        for register in self.states.keys { self.skip(past: counter, at: register) }
    }

    /// Immediately restarts the ballot of every register that has queued changes.
    mutating func retryAll(_ view: NodeStateView, _ outbox: inout Outbox) -> [Output] {
        self.states.keys.sorted().flatMap { register -> [Output] in
            guard let index = self.states.index(forKey: register), !self[index].queue.isEmpty
            else { return [] }
            self[index].failures = 0
            self.endAttempt(index, &outbox)
            return self.start(register, view, &outbox)
        }
    }

    // MARK: Responses

    /// Returns the register of a ballot attempt, as long as responses to it are relevant.
    func register(of attempt: UInt64) -> RegisterID? { self.attempts[attempt] }

    /// Returns the position of the register whose in-flight ballot is the attempt `id`.
    private func index(ofAttempt id: UInt64) -> Index? {
        guard let register = self.attempts[id], let index = self.states.index(forKey: register),
            self[index].attemptID == id
        else { return nil }
        return index
    }

    /// Handles a voter's response to a prepare or accept request.
    mutating func receive(
        _ response: PeerMessage, from host: HostName, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        switch response {
        case .promise(let attempt, let accepted, let isCopy):
            return self.advance(attempt, view, &outbox) {
                $0.promised(by: host, accepted: accepted, isCopy: isCopy)
            }
        case .accepted(let attempt):
            return self.advance(attempt, view, &outbox) { $0.accepted(by: host) }
        case .nack(let attempt, let promised):
            // P7: the next ballot must exceed the ballot that won at that voter.
            // mutant p7RetryAboveRejection: ()
            self.recordLateNack(attempt, promised)
            // P5: the voter also rejects this counter for the next new register.
            if let promised, promised.isCeiling, self.attempts[attempt] != nil {
                self.counterFloor = max(self.counterFloor, promised.counter)
            }
            outbox.sendToRemainingVoters(attempt: attempt)
            return self.advance(attempt, view, &outbox) {
                // mutant p7RetryAboveRejection: $0.rejected(by: host, promised: nil)
                $0.rejected(by: host, promised: promised)
            }
        default: return []
        }
    }

    private mutating func advance(
        _ id: UInt64, _ view: NodeStateView, _ outbox: inout Outbox,
        _ body: (inout Proposer) -> Proposer.Step?
    ) -> [Output] {
        guard let index = self.index(ofAttempt: id) else { return [] }
        switch self[index].attempt?.advance(body) {
        case nil:
            // P14: the remaining voters may be down.
            // mutant p14BallotSkipsSilent: false
            guard let attempt = self[index].attempt, attempt.proposer.isStalled else { return [] }
            let wait = view.remainingWait(
                since: attempt.startNanoseconds, at: outbox.now.clocks,
                hasResponded: attempt.proposer.hasResponse)
            outbox.setTimer(.ballotTimeout(id), within: wait)
            return []
        case .decide(let highest, let isChosen):
            return self.didPrepare(index, found: highest, isChosen: isChosen, view, &outbox)
        case .chosen(let accepted): return self.didChoose(index, accepted, view, &outbox)
        case .preempted(let highest):
            self.didGetPreempted(index, by: highest, view, &outbox)
            return []
        }
    }

    /// Records a rejection that arrived after its ballot had ended (P7).
    ///
    /// The voter has restarted or has accepted a late proposal, so it has promised a higher
    /// counter. It rejects this host's ballots for the register until they exceed that counter.
    private mutating func recordLateNack(_ id: UInt64, _ promised: Ballot?) {
        guard let promised, let register = self.attempts[id],
            let index = self.states.index(forKey: register), self[index].attemptID != id
        else { return }
        self[index].raiseCounter(to: promised.counter)
        // P2: any rejection invalidates the prepared ballot.
        self[index].prepared = nil
    }

    /// Continues with a step after the outputs that preceded it were handled.
    mutating func resume(_ step: Step, _ view: NodeStateView, _ outbox: inout Outbox) -> [Output] {
        switch step {
        case .start(let register): return self.start(register, view, &outbox)
        case .batch(let register, let found, let isChosen):
            guard let index = self.states.index(forKey: register) else { return [] }
            return self.batchChanges(index, found: found, isChosen: isChosen, view, &outbox)
        case .propose(let register, let draft, let found, let isChosen):
            guard let index = self.states.index(forKey: register) else { return [] }
            return self.propose(index, draft, found: found, isChosen: isChosen, view, &outbox)
        case .complete(let register, let accepted):
            guard let index = self.states.index(forKey: register) else { return [] }
            return self.complete(index, with: accepted, &outbox)
        }
    }

    // MARK: Building a proposal

    /// Handles a majority of promises, which report `found` as the newest record.
    private mutating func didPrepare(
        _ index: Index, found: Accepted?, isChosen: Bool, _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> [Output] {
        let register = self.states.keys[index]
        guard register == .session(of: self.settings.host), let found else {
            return self.batchChanges(index, found: found, isChosen: isChosen, view, &outbox)
        }
        return [
            .localSessionPromised(found),
            .resume(.batch(register, found: found, isChosen: isChosen)),
        ]
    }

    /// Applies the queued changes to the record that the promises reported, and proposes it (P1).
    private mutating func batchChanges(
        _ index: Index, found: Accepted?, isChosen: Bool, _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard let ballot = self[index].attempt?.proposer.ballot else { return [] }
        let register = self.states.keys[index]
        var batcher = RegisterChangeBatcher(
            register: register, found: found, isChosen: isChosen, ballot: ballot,
            recoveryBase: view.configuration?.origin?.base ?? 0, keyDecoder: view.learner.keyDecoder
        )
        let now = outbox.now.clocks
        var results: [ProposerState.ChangeResult] = []
        var applied: [RegisterChange] = []
        for position in self[index].queue.indices {
            let pending = self[index].queue[position]
            let decision = batcher.add(
                pending, isClosed: { view.isOver($0, at: now) }, isOver: { view.learner.isOver($0) }
            )
            switch decision {
            case .deferred: continue
            case .applied, .alreadyApplied:
                results.append(.init(id: pending.id, refusal: nil, earlier: batcher.earlier))
            case .refused(let refusal):
                if refusal == .tooLarge {
                    outbox.warnOnce(
                        "cannot write \(register.publicName): the record exceeds a size limit")
                }
                results.append(
                    .init(id: pending.id, refusal: refusal, isInDoubt: batcher.isInDoubt))
            }
            if decision == .applied, outbox.actions != nil { applied.append(pending.change) }
            // A rejected change may also modify the record.
            if decision == .applied || batcher.marker != nil {
                self[index].queue[position].recordProposal(at: ballot, marker: batcher.marker)
            }
        }
        invariant(
            !batcher.didChange || self[index].queue.contains { $0.firstProposed != nil },
            "P9: a change is marked as proposed before it is sent")
        outbox.report(batcher.violation)
        outbox.record(.batched(register, applied))
        self[index].attempt?.results = results
        guard batcher.indeterminate.isEmpty, batcher.outOfRange.isEmpty else {
            let (unknown, outOfRange) = (Set(batcher.indeterminate), Set(batcher.outOfRange))
            let lost = self[index].removeChanges { unknown.contains($0.id) }
            let rejected = self[index].removeChanges { outOfRange.contains($0.id) }
            return lost.map { .finished($0.origin, .unknown) }
                + rejected.map { self.failure(of: $0) }
                + [.resume(.propose(register, batcher.draft, found: found, isChosen: isChosen))]
        }
        return self.propose(index, batcher.draft, found: found, isChosen: isChosen, view, &outbox)
    }

    private mutating func propose(
        _ index: Index, _ draft: RegisterChangeBatcher.Draft, found: Accepted?, isChosen: Bool,
        _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard var attempt = self[index].attempt else { return [] }
        let register = self.states.keys[index]
        if let counter = draft.needsCounterAbove, !draft.isChanged {
            // P12: this ballot is too low for a new token. Nothing was proposed under it.
            self[index].raiseCounter(to: counter)
            self.endAttempt(index, &outbox)
            return self.start(register, view, &outbox)
        }
        if attempt.results.isEmpty {
            // No queued change is left for this ballot, so it is not used.
            self.endAttempt(index, &outbox)
            return self.start(register, view, &outbox)
        }
        if draft.isReadOnly {
            invariant(isChosen || found == nil, "P8: a read returns only a chosen record")
            // mutant p8RejectionBypassesCache: false
            if attempt.prepared != nil {
                // P8: the record of a prepared ballot may be stale, so a new ballot must run.
                self.endAttempt(index, &outbox)
                return self.start(register, view, &outbox)
            }
            // P8: the promises serve as a read only for changes that were queued before the prepare
            // requests were sent. They may be stale for later changes.
            // mutant p8ReadPrecedesPrepare: ()
            attempt.results.removeAll { $0.id > attempt.id }
            self[index].attempt = attempt
            guard isChosen, let found else { return self.complete(index, with: found, &outbox) }
            return [.learned(register, found), .resume(.complete(register, found))]
        }
        let proposal = attempt.proposer.propose(draft.value)
        attempt.proposal = proposal
        self[index].recordProposal(of: attempt, basedOn: found)
        outbox.record(.selected(found?.ballot))
        outbox.sendToQuorum(
            .accept(attempt: attempt.id, register, proposal, promiseNext: true),
            attempt: attempt.id, of: register,
            isContended: self[index].isContended(proposal, over: found, at: outbox.now.clocks), view
        )
        return []
    }

    // MARK: Completing a ballot

    private mutating func didChoose(
        _ index: Index, _ accepted: Accepted, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self[index].attempt else { return [] }
        let register = self.states.keys[index]
        self[index].prepared = PreparedBallot(after: accepted, by: attempt.proposer)
        self[index].failures = 0
        self[index].raiseCounter(to: attempt.proposer.highestNack?.counter ?? 0)
        outbox.announce(accepted, of: register, chosenBy: attempt, on: self.settings.host, view)
        return [.learned(register, accepted), .resume(.complete(register, accepted))]
    }

    /// Reports the outcomes of a completed ballot's changes, and continues with the queue.
    private mutating func complete(
        _ index: Index, with accepted: Accepted?, _ outbox: inout Outbox
    ) -> [Output] {
        guard var results = self[index].attempt?.results[...] else { return [] }
        var outputs: [Output] = []
        outputs.reserveCapacity(results.count + 1)
        var remaining: [PendingChange] = []
        for change in self[index].queue {
            guard let result = results.first, result.id == change.id else {
                remaining.append(change)
                continue
            }
            results.removeFirst()
            if let refusal = result.refusal {
                outputs.append(.finished(change.origin, .refused(refusal, accepted)))
            } else if let earlier = result.earlier, let accepted {
                guard case .forwarded(let host, let attempt) = change.origin else {
                    outputs.append(.finished(change.origin, .chosen(earlier)))
                    continue
                }
                // The earlier proposal may not have been chosen itself, so no host must learn it.
                outbox.send(.chosen(self.states.keys[index], accepted), to: host)
                outbox.send(.forwardResponse(attempt: attempt, .overwritten(earlier)), to: host)
            } else if let accepted {
                outputs.append(.finished(change.origin, .chosen(accepted)))
            } else {
                outputs.append(.finished(change.origin, .refused(.identity, nil)))
            }
        }
        invariant(results.isEmpty, "P7: the changes of a ballot stay queued in their order")
        self[index].queue = remaining
        self[index].attempt?.proposal = nil
        self.endAttempt(index, &outbox)
        outputs.append(.resume(.start(self.states.keys[index])))
        return outputs
    }

    private mutating func endAttempt(_ index: Index, _ outbox: inout Outbox) {
        guard let id = self[index].attemptID else { return }
        if let last = self[index].lastAttempt { self.attempts[last] = nil }
        self[index].recordUnfinishedProposal()
        self[index].attempt = nil
        self[index].lastAttempt = id
        self[index].lastEndNanoseconds = outbox.now.clocks.monotonicNanoseconds
        outbox.timers.cancel(.ballotTimeout(id))
        outbox.cancelRequest(attempt: id)
        self.window.release(self.states.keys[index], &outbox)
    }

    private mutating func didGetPreempted(
        _ index: Index, by highest: Ballot?, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        guard let start = self[index].attempt?.startNanoseconds else { return }
        self[index].raiseCounter(to: highest?.counter ?? 0)
        self[index].failures += 1
        self.endAttempt(index, &outbox)
        if let highest, highest.isCeiling {
            // P5: no proposer is competing.
            return self.setRetryTimer(index, after: .zero, &outbox)
        }
        // P18: a large value costs less if it is tried once more than if it is forwarded.
        let isLarge = self[index].queue.first?.change.valueSize ?? 0 > Accepted.largeBytes
        if highest != nil, self.states.keys[index].isKeyOrEntry,
            !isLarge || self[index].failures > 1
        {
            self[index].contention = ProposerState.Contention(
                sinceNanoseconds: start, untilNanoseconds: Self.endOfContention(outbox),
                counter: self[index].counter)
            self.forwardToPrimary(index, view, &outbox)
        }
        self.retryLater(index, view, &outbox)
    }

    /// Handles the timer of a ballot, and retries the ballot if it has stalled or timed out.
    mutating func attemptTimedOut(_ id: UInt64, _ view: NodeStateView, _ outbox: inout Outbox) {
        guard let index = self.index(ofAttempt: id), let attempt = self[index].attempt else {
            return
        }
        guard !attempt.proposer.isStalled else {
            return self.didGetPreempted(index, by: attempt.proposer.highestNack, view, &outbox)
        }
        // The messages of a ballot that started without a quorum were lost, and are not resent.
        guard
            outbox.hasExpired(attempt.deadlineNanoseconds)
                || attempt.startNanoseconds < view.quorum.regainedAtNanoseconds
        else {
            let remaining = Duration.nanoseconds(
                attempt.deadlineNanoseconds - outbox.now.clocks.monotonicNanoseconds)
            return outbox.setTimer(.ballotTimeout(id), after: min(remaining, Self.ballotTimeout))
        }
        // V11: only a user's deadline ends a ballot whose replies may be waiting for a slow store.
        let deadline = self[index].queue.filter(\.origin.isUserRequest).map(\.deadlineNanoseconds)
        // A ballot that began just before the deadline may finish, so that its outcome is known.
        let overrun = outbox.roundTrip.overrun.wholeNanoseconds
        if attempt.startNanoseconds >= view.quorum.regainedAtNanoseconds,
            let delay = view.remainingDelay(
                rounds: 2, since: attempt.startNanoseconds,
                until: max(deadline.min() ?? .max, attempt.startNanoseconds + overrun),
                at: outbox.now.clocks)
        {
            return outbox.setTimer(.ballotTimeout(id), after: min(delay, Self.ballotTimeout))
        }
        // P2: a prepared ballot that may have been proposed is never reused.
        // mutant p2CachedBallotOnce: attempt.prepared
        self[index].prepared = nil
        self[index].raiseCounter(to: attempt.proposer.highestNack?.counter ?? 0)
        self[index].failures += 1
        self.endAttempt(index, &outbox)
        self.retryLater(index, view, &outbox)
    }

    /// Schedules the next ballot after a random backoff, to avoid dueling proposers (P7).
    private mutating func retryLater(_ index: Index, _ view: NodeStateView, _ outbox: inout Outbox)
    {
        if self[index].isIdle { return self.markIdle(self.states.keys[index], view, &outbox) }
        let factor = Double(1 << min(self[index].failures, 10))
        // The winner needs two round trips to finish.
        let distance = outbox.roundTrip.shortest
        let limit = min(
            max(Self.baseBackoff, distance / 2).scaled(by: factor),
            max(Self.maximumBackoff, distance * 4))
        self.setRetryTimer(index, after: outbox.randomness.duration(upTo: limit), &outbox)
    }

    private mutating func setRetryTimer(
        _ index: Index, after delay: Duration, _ outbox: inout Outbox
    ) {
        self[index].hasRetryTimer = true
        outbox.setTimer(.retryProposal(self.states.keys[index]), after: delay)
    }

    private func failure(of change: PendingChange) -> Output {
        // mutant p9UnknownIsNotFailure: true
        let isUnproposed = change.firstProposed == nil
        return .finished(change.origin, isUnproposed ? .notProposed : .unknown)
    }
}

extension RegisterID {
    /// The register's name for an event, which every user can read.
    fileprivate var publicName: String { self.isEntry ? "a value" : "'\(self.key)'" }
}
