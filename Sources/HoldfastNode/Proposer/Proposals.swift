import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The CASPaxos proposer, which queues changes per register and runs ballots for them.
///
///     submit ─▶ queued ─▶ in a ballot ──chosen──▶ finished
///                 ▲            │
///                 │            ├─ preempted or timed out: queued again
///                 └─ reclaimed ┴─ preempted before it was proposed: forwarded to the primary (P7)
///
/// See Rystsov, "CASPaxos: Replicated State Machines without logs" (2018). This implementation also
/// batches changes, and forwards contended changes to a primary.
struct Proposals: Sendable {
    /// A result of a proposer step that other components must handle, in the order returned.
    enum Output: Sendable {
        /// The promises of a majority report this as the newest record of the local session.
        case localSessionPromised(Accepted)
        /// The record is chosen.
        case learned(RegisterID, Accepted)
        /// A change has completed, and its outcome must be routed to its origin.
        case finished(ProposalOrigin, RegisterChangeOutcome)
        /// The proposer continues with this step after the preceding outputs were handled, so that
        /// their handlers can queue more changes for the same ballot.
        case resume(Step)
    }

    enum Step: Sendable {
        case start(RegisterID)
        case batch(RegisterID, found: Accepted?, isChosen: Bool)
        case propose(RegisterID, RegisterChangeBatcher.Draft, found: Accepted?, isChosen: Bool)
        case complete(RegisterID, Accepted?)
    }

    /// The initial timeout of a ballot, which doubles with each failure up to
    /// `maximumTimeoutDoublings` times, so that slow disks and links still make progress.
    private static let ballotTimeout = Duration.milliseconds(400)
    private static let maximumTimeoutDoublings = 3
    /// The base of the randomized exponential backoff between the ballots of a register.
    private static let baseBackoff = Duration.milliseconds(5)
    private static let maximumBackoff = Duration.milliseconds(500)
    /// The idle time after which a register's failure count is reset.
    private static let failureResetInterval = Duration.seconds(5)

    private let settings: NodeSettings
    private(set) var states: [RegisterID: ProposerState] = [:]
    /// The register of each in-flight ballot and of each register's previous ballot, by attempt ID.
    private(set) var attempts: [UInt64: RegisterID] = [:]
    private var forwards: ForwardedChanges
    /// The idle registers in the order in which they became idle, for evicting the oldest first.
    private var idle = TimerQueue<RegisterID>()
    /// The counter above which ballots start for a register that has no proposer state (P2).
    private var counterFloor: UInt64 = 0

    init(settings: NodeSettings) {
        self.settings = settings
        self.forwards = ForwardedChanges()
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
        guard self.hasCapacity(register) else { return [.finished(origin, .notProposed)] }
        self.enqueue(pending, to: register)
        return []
    }

    /// Returns whether a change with this origin is queued or in flight for a register.
    func isQueued(_ origin: ProposalOrigin, at register: RegisterID) -> Bool {
        self.states[register]?.queue.contains { $0.origin == origin } ?? false
    }

    private func hasCapacity(_ register: RegisterID) -> Bool {
        self.states[register]?.queue.count ?? 0 < Limits.queuedChangesPerRegister
    }

    private mutating func enqueue(_ change: PendingChange, to register: RegisterID) {
        self.states[register, default: ProposerState(counter: self.counterFloor)].queue
            .append(change)
    }

    /// Records that another host has read a register, which makes it contended (P16).
    mutating func recordPeerRead(of register: RegisterID, at now: ClockReading) {
        self.states[register]?.lastPeerReadNanoseconds = now.monotonicNanoseconds
    }

    /// Makes the next prepare phase of a register use a counter above `counter` (P7).
    mutating func raiseCounter(to counter: UInt64, at register: RegisterID) {
        var state = self.states[register] ?? ProposerState(counter: self.counterFloor)
        state.counter = max(state.counter, counter)
        self.states[register] = state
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
        guard let configuration = view.configuration, var state = self.states[register],
            state.attempt == nil
        else { return [] }
        outbox.timers.cancel(.retryProposal(register))
        let expired = state.queue.filter { outbox.hasExpired($0.deadlineNanoseconds) }
        guard expired.isEmpty else {
            self.states[register]?.queue.removeAll { outbox.hasExpired($0.deadlineNanoseconds) }
            return expired.map { self.failure(of: $0) } + [.resume(.start(register))]
        }
        guard !state.queue.isEmpty else {
            self.markIdle(register, view, &outbox)
            return []
        }
        self.idle.cancel(register)
        // P5: peers must be able to decode this ballot and the next, which it also prepares (P6).
        guard self.highestCounter(register, state, view) < Limits.counter - 1 else {
            outbox.warnOnce(
                "cannot change '\(register.key)': its ballot counter has reached the limit of 2^62")
            outbox.setTimer(.retryProposal(register), after: Self.maximumBackoff)
            return []
        }
        if outbox.hasExpired(state.lastEndNanoseconds + Self.failureResetInterval.wholeNanoseconds)
        {
            state.failures = 0
        }
        let id = outbox.nextID()
        let size = configuration.voters.count
        // P2: the prepared ballot is removed from the cache before it is used.
        let prepared = state.prepared
        state.prepared = nil
        // Without a quorum, start with a prepare phase. A change that was never proposed has
        // certainly not taken effect, so its client can get a definite failure (P9).
        if let prepared, view.quorum.isAvailable, !self.isSuperseded(prepared, register, view),
            // A change that was reclaimed from a primary needs a higher counter, which a prepared
            // ballot may never reach.
            state.queue.allSatisfy({ $0.above < prepared.ballot.counter })
        {
            let proposer = Proposer(preparedBallot: prepared.ballot, voterCount: size)
            state.counter = max(state.counter, prepared.ballot.counter)
            self.startAttempt(id, register, state, proposer, prepared, &outbox)
            return self.didPrepare(
                register, found: prepared.lastChosen, isChosen: true, view, &outbox)
        }
        state.counter = self.highestCounter(register, state, view) + 1
        let ballot = Ballot(
            counter: state.counter,
            // mutant p2IncarnationInBallot: 0
            incarnation: self.settings.incarnation)
        let proposer = Proposer(ballot: ballot, voterCount: size)
        self.startAttempt(id, register, state, proposer, nil, &outbox)
        outbox.sendToQuorum(
            .prepare(attempt: id, register, ballot), attempt: id, of: register,
            isContended: state.failures > 0, view)
        return []
    }

    /// Returns whether another host's ballot is known to have superseded a prepared ballot.
    ///
    /// A proposal under the prepared ballot would be rejected, and the outcome of a change that was
    /// proposed once may have to be reported as `unknown` (P9).
    private func isSuperseded(
        _ prepared: PreparedBallot, _ register: RegisterID, _ view: NodeStateView
    ) -> Bool {
        // A non-voter evicts records that do not involve it, and then receives no updates.
        view.newestBallot(of: register).map { $0 > prepared.lastChosen.ballot } ?? true
    }

    /// Records the start of a ballot, and sets its timeout.
    private mutating func startAttempt(
        _ id: UInt64, _ register: RegisterID, _ state: ProposerState, _ proposer: Proposer,
        _ prepared: PreparedBallot?, _ outbox: inout Outbox
    ) {
        let now = outbox.now.clocks.monotonicNanoseconds
        let timeout = Self.ballotTimeout * (1 << min(state.failures, Self.maximumTimeoutDoublings))
        // A request must get a response at its deadline, however slow the ballot is.
        let remaining = state.queue.map(\.deadlineNanoseconds).min().map {
            Duration.nanoseconds($0 - now)
        }
        let limit = min(timeout, max(remaining ?? timeout, Self.ballotTimeout))
        var state = state
        state.attempt = ProposerState.Attempt(
            id: id, proposer: proposer, prepared: prepared, startNanoseconds: now,
            deadlineNanoseconds: outbox.deadline(after: limit))
        self.states[register] = state
        self.attempts[id] = register
        outbox.setTimer(.ballotTimeout(id), after: min(limit, Self.ballotTimeout))
    }

    /// Returns the highest known counter of a register, which the next ballot must exceed (P7).
    private func highestCounter(
        _ register: RegisterID, _ state: ProposerState, _ view: NodeStateView
    ) -> UInt64 {
        // P6: the proposer of the newest record was promised the next ballot. A prepare with that
        // counter would be rejected if the local incarnation is the lower one.
        max(state.counter, view.newestBallot(of: register)?.next.counter ?? 0)
    }

    // MARK: Idle registers

    /// Marks a register as idle, and evicts the oldest idle registers above the limit.
    ///
    /// Only recently changed registers keep their prepared ballot (P6) and counter (P7).
    private mutating func markIdle(
        _ register: RegisterID, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        guard let state = self.states[register], state.isIdle else { return }
        self.idle.set(register, dueNanoseconds: outbox.now.clocks.monotonicNanoseconds)
        // Each call adds at most one register, so evicting two keeps the set bounded.
        for _ in 0..<2 {
            guard self.idle.count > self.settings.idleRegisterLimit,
                let oldest = self.idle.pop(at: .max)
            else { return }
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
        let next = self.highestCounter(register, ProposerState(), view)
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
            guard var state = self.states[register] else { continue }
            state.prepared = nil
            for index in state.queue.indices
            where mayHaveCollected && state.queue[index].firstProposed != nil {
                state.queue[index].mayBeCollected = true
            }
            let isInFlight = state.attempt != nil
            // mutant m7BallotsAreDropped: ()
            self.endAttempt(register, state, &outbox)
            if isInFlight { self.retryLater(register, view, &outbox) }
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
            guard var state = self.states[register], !state.queue.isEmpty else { return [] }
            state.failures = 0
            self.endAttempt(register, state, &outbox)
            return self.start(register, view, &outbox)
        }
    }

    // MARK: Responses

    /// Returns the register of a ballot attempt, as long as responses to it are relevant.
    func register(of attempt: UInt64) -> RegisterID? { self.attempts[attempt] }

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
        guard let register = self.attempts[id], var state = self.states[register],
            var attempt = state.attempt, attempt.id == id
        else { return [] }
        let step = body(&attempt.proposer)
        state.attempt = attempt
        self.states[register] = state
        switch step {
        case nil:
            // P14: the remaining voters may be down.
            // mutant p14BallotSkipsSilent: false
            guard attempt.proposer.isStalled else { return [] }
            let wait = view.remainingWait(
                since: attempt.startNanoseconds, at: outbox.now.clocks,
                hasResponded: attempt.proposer.hasResponse)
            outbox.setTimer(.ballotTimeout(id), within: wait)
            return []
        case .decide(let highest, let isChosen):
            return self.didPrepare(register, found: highest, isChosen: isChosen, view, &outbox)
        case .chosen(let accepted): return self.didChoose(register, accepted, view, &outbox)
        case .preempted(let highest):
            self.didGetPreempted(register, by: highest, view, &outbox)
            return []
        }
    }

    /// Records a rejection that arrived after its ballot had ended (P7).
    ///
    /// The voter has restarted or has accepted a late proposal, so it has promised a higher
    /// counter. It rejects this host's ballots for the register until they exceed that counter.
    private mutating func recordLateNack(_ id: UInt64, _ promised: Ballot?) {
        guard let promised, let register = self.attempts[id], var state = self.states[register],
            state.attempt?.id != id
        else { return }
        state.counter = max(state.counter, promised.counter)
        // P2: any rejection invalidates the prepared ballot.
        state.prepared = nil
        self.states[register] = state
    }

    /// Continues with a step after the outputs that preceded it were handled.
    mutating func resume(_ step: Step, _ view: NodeStateView, _ outbox: inout Outbox) -> [Output] {
        switch step {
        case .start(let register): self.start(register, view, &outbox)
        case .batch(let register, let found, let isChosen):
            self.batchChanges(register, found: found, isChosen: isChosen, view, &outbox)
        case .propose(let register, let draft, let found, let isChosen):
            self.propose(register, draft, found: found, isChosen: isChosen, view, &outbox)
        case .complete(let register, let accepted): self.complete(register, with: accepted, &outbox)
        }
    }

    // MARK: Building a proposal

    /// Handles a majority of promises, which report `found` as the newest record.
    private mutating func didPrepare(
        _ register: RegisterID, found: Accepted?, isChosen: Bool, _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard register == .session(of: self.settings.host), let found else {
            return self.batchChanges(register, found: found, isChosen: isChosen, view, &outbox)
        }
        return [
            .localSessionPromised(found),
            .resume(.batch(register, found: found, isChosen: isChosen)),
        ]
    }

    /// Applies the queued changes to the record that the promises reported, and proposes it (P1).
    private mutating func batchChanges(
        _ register: RegisterID, found: Accepted?, isChosen: Bool, _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard var state = self.states[register], var attempt = state.attempt else { return [] }
        let ballot = attempt.proposer.ballot
        var batcher = RegisterChangeBatcher(
            register: register, found: found, isChosen: isChosen, ballot: ballot,
            recoveryBase: view.configuration?.origin?.base ?? 0)
        let now = outbox.now.clocks
        for index in state.queue.indices {
            let decision = batcher.add(
                state.queue[index], isClosed: { view.isOver($0, at: now) },
                isOver: { view.learner.isOver($0) })
            switch decision {
            case .deferred: continue
            case .applied, .alreadyApplied:
                attempt.results.append(.init(id: state.queue[index].id, refusal: nil))
            case .refused(let refusal):
                if refusal == .tooLarge {
                    outbox.warnOnce("cannot write '\(register)': the record exceeds a size limit")
                }
                attempt.results.append(.init(id: state.queue[index].id, refusal: refusal))
            }
            let marker = batcher.markers[state.queue[index].id]
            // A rejected change may also modify the record.
            if decision == .applied || marker != nil {
                state.queue[index].firstProposed =
                    min(state.queue[index].firstProposed ?? ballot, ballot)
                state.queue[index].recordMarker(marker)
            }
        }
        invariant(
            !batcher.didChange || state.queue.contains { $0.firstProposed != nil },
            "P9: a change is marked as proposed before it is sent")
        outbox.report(batcher.violation)
        let (unknown, outOfRange) = (Set(batcher.indeterminate), Set(batcher.outOfRange))
        attempt.results.removeAll { unknown.contains($0.id) }
        let lost = state.queue.filter { unknown.contains($0.id) }
        let rejected = state.queue.filter { outOfRange.contains($0.id) && !unknown.contains($0.id) }
        state.queue.removeAll { unknown.contains($0.id) || outOfRange.contains($0.id) }
        state.attempt = attempt
        self.states[register] = state
        guard lost.isEmpty, rejected.isEmpty else {
            return lost.map { .finished($0.origin, .unknown) }
                + rejected.map { self.failure(of: $0) }
                + [.resume(.propose(register, batcher.draft, found: found, isChosen: isChosen))]
        }
        return self.propose(
            register, batcher.draft, found: found, isChosen: isChosen, view, &outbox)
    }

    private mutating func propose(
        _ register: RegisterID, _ draft: RegisterChangeBatcher.Draft, found: Accepted?,
        isChosen: Bool,
        _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard var state = self.states[register], var attempt = state.attempt else { return [] }
        if let counter = draft.needsCounterAbove, !draft.isChanged {
            // P12: this ballot is too low for a new token. Nothing was proposed under it.
            state.counter = max(state.counter, counter)
            self.endAttempt(register, state, &outbox)
            return self.start(register, view, &outbox)
        }
        if attempt.results.isEmpty {
            // No queued change is left for this ballot, so it is not used.
            self.endAttempt(register, state, &outbox)
            return self.start(register, view, &outbox)
        }
        if draft.isReadOnly {
            invariant(isChosen || found == nil, "P8: a read returns only a chosen record")
            // mutant p8RejectionBypassesCache: false
            if attempt.prepared != nil {
                // P8: the record of a prepared ballot may be stale, so a new ballot must run.
                self.endAttempt(register, state, &outbox)
                return self.start(register, view, &outbox)
            }
            // P8: the promises serve as a read only for changes that were queued before the prepare
            // requests were sent. They may be stale for later changes.
            // mutant p8ReadPrecedesPrepare: ()
            attempt.results.removeAll { $0.id > attempt.id }
            state.attempt = attempt
            self.states[register] = state
            guard isChosen, let found else { return self.complete(register, with: found, &outbox) }
            return [.learned(register, found), .resume(.complete(register, found))]
        }
        let proposal = attempt.proposer.propose(draft.value)
        state.recordProposal(of: attempt, basedOn: found)
        self.states[register] = state
        outbox.sendToQuorum(
            .accept(attempt: attempt.id, register, proposal, promiseNext: true),
            attempt: attempt.id, of: register,
            isContended: state.isContended(proposal, over: found, at: outbox.now.clocks), view)
        return []
    }

    // MARK: Completing a ballot

    private mutating func didChoose(
        _ register: RegisterID, _ accepted: Accepted, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard var state = self.states[register], let attempt = state.attempt else { return [] }
        state.prepared = PreparedBallot(after: accepted, by: attempt.proposer)
        state.failures = 0
        state.counter = max(state.counter, attempt.proposer.highestNack?.counter ?? 0)
        self.states[register] = state
        outbox.announce(accepted, of: register, chosenBy: attempt, on: self.settings.host, view)
        return [.learned(register, accepted), .resume(.complete(register, accepted))]
    }

    /// Reports the outcomes of a completed ballot's changes, and continues with the queue.
    private mutating func complete(
        _ register: RegisterID, with accepted: Accepted?, _ outbox: inout Outbox
    ) -> [Output] {
        guard var state = self.states[register], let attempt = state.attempt else { return [] }
        let results = Dictionary(uniqueKeysWithValues: attempt.results.map { ($0.id, $0.refusal) })
        var outputs: [Output] = []
        var remaining: [PendingChange] = []
        for change in state.queue {
            guard let refusal = results[change.id] else {
                remaining.append(change)
                continue
            }
            if let refusal {
                outputs.append(.finished(change.origin, .refused(refusal, accepted)))
            } else if let accepted {
                outputs.append(.finished(change.origin, .chosen(accepted)))
            } else {
                outputs.append(.finished(change.origin, .refused(.identity, nil)))
            }
        }
        state.queue = remaining
        self.endAttempt(register, state, &outbox)
        return outputs + [.resume(.start(register))]
    }

    private mutating func endAttempt(
        _ register: RegisterID, _ state: ProposerState, _ outbox: inout Outbox
    ) {
        var state = state
        if let attempt = state.attempt {
            if let last = state.lastAttempt { self.attempts[last] = nil }
            state.lastAttempt = attempt.id
            state.lastEndNanoseconds = outbox.now.clocks.monotonicNanoseconds
            outbox.timers.cancel(.ballotTimeout(attempt.id))
            outbox.cancelRequest(attempt: attempt.id)
        }
        state.attempt = nil
        self.states[register] = state
    }

    private mutating func didGetPreempted(
        _ register: RegisterID, by highest: Ballot?, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        guard var state = self.states[register], let start = state.attempt?.startNanoseconds else {
            return
        }
        state.counter = max(state.counter, highest?.counter ?? 0)
        state.failures += 1
        self.endAttempt(register, state, &outbox)
        if let highest, highest.isCeiling {
            // P5: no proposer is competing. The voter rejects this counter for every register.
            self.counterFloor = max(self.counterFloor, highest.counter)
            return outbox.setTimer(.retryProposal(register), after: .zero)
        }
        if highest != nil { self.forwardToPrimary(register, since: start, view, &outbox) }
        self.retryLater(register, view, &outbox)
    }

    /// Handles the timer of a ballot, and retries the ballot if it has stalled or timed out.
    mutating func attemptTimedOut(_ id: UInt64, _ view: NodeStateView, _ outbox: inout Outbox) {
        guard let register = self.attempts[id], var state = self.states[register],
            let attempt = state.attempt, attempt.id == id
        else { return }
        guard !attempt.proposer.isStalled else {
            return self.didGetPreempted(register, by: attempt.proposer.highestNack, view, &outbox)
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
        // P2: a prepared ballot that may have been proposed is never reused.
        // mutant p2CachedBallotOnce: attempt.prepared
        state.prepared = nil
        state.counter = max(state.counter, attempt.proposer.highestNack?.counter ?? 0)
        state.failures += 1
        self.endAttempt(register, state, &outbox)
        self.retryLater(register, view, &outbox)
    }

    /// Schedules the next ballot after a random backoff, to avoid dueling proposers (P7).
    private mutating func retryLater(
        _ register: RegisterID, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        guard let state = self.states[register], !state.queue.isEmpty else {
            return self.markIdle(register, view, &outbox)
        }
        let limit = min(
            Self.baseBackoff.scaled(by: Double(1 << min(state.failures, 10))), Self.maximumBackoff)
        outbox.setTimer(.retryProposal(register), after: outbox.randomness.duration(upTo: limit))
    }

    private func failure(of change: PendingChange) -> Output {
        // mutant p9UnknownIsNotFailure: true
        let isUnproposed = change.firstProposed == nil
        return .finished(change.origin, isUnproposed ? .notProposed : .unknown)
    }

    // MARK: Forwarding to the primary (P7)

    private mutating func forwardToPrimary(
        _ register: RegisterID, since start: Int64, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        let primary = view.primary(of: register) {
            // mutant p14PrimaryIsResponsive: !$0.text.isEmpty
            $0 == self.settings.host || view.failureDetector.wasReachable($0, around: start)
        }
        guard var state = self.states[register], let primary, primary != self.settings.host,
            register.bucket == RegisterID.keyBucket || register.isEntry
        else { return }
        let above = self.highestCounter(register, state, view)
        // The primary may apply the change to the cached record or a later one. If no record is
        // cached, it may apply the change to any record.
        let known = view.lastRequestMarker(of: register) ?? LastRequestMarker(lastRequest: nil)
        state.queue = state.queue.filter { change in
            !self.forwards.forward(
                change, of: register, to: primary, above: above, known: known, view.failureDetector,
                &outbox)
        }
        self.states[register] = state
    }

    /// Queues a change that another host forwarded, limited to the given range of counters.
    mutating func handleForward(
        _ change: RegisterChange, to register: RegisterID, from host: HostName, _ attempt: UInt64,
        above: UInt64, through: UInt64, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard self.forwards.recordReceived(attempt), self.hasCapacity(register) else { return [] }
        self.skip(past: above, at: register)
        self.enqueue(
            PendingChange(
                id: outbox.nextID(), change: change,
                origin: .forwarded(host, attempt: attempt),
                deadlineNanoseconds: outbox.deadline(after: ForwardedChanges.timeout.scaled(by: 2)),
                above: above, through: through),
            to: register)
        return self.start(register, view, &outbox)
    }

    /// Handles the primary's response to a forwarded change.
    mutating func handleForwardResponse(
        _ attempt: UInt64, _ outcome: ForwardedChangeOutcome, _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> [Output] {
        let result: RegisterChangeOutcome
        let newest: Accepted?
        switch outcome {
        case .chosen(let accepted): (result, newest) = (.chosen(accepted), accepted)
        case .refused(let refusal, let accepted):
            // P9: the primary did not know that this host had already proposed the change. A voter
            // may have accepted that proposal.
            if let change = self.forwards[attempt]?.change,
                case .lock(_, _, .acquire) = change.origin, change.firstProposed != nil,
                refusal != .already
            {
                return self.reclaim(attempt, view, &outbox)
            }
            (result, newest) = (.refused(.key(refusal), accepted), accepted)
        case .refusedEntry(let refusal, let accepted):
            (result, newest) = (.refused(.entry(refusal), accepted), accepted)
        case .notProposed: return self.reclaim(attempt, view, &outbox)
        }
        guard let forward = self.forwards.remove(attempt, &outbox) else { return [] }
        let finished = Output.finished(forward.change.origin, result)
        return newest.map { [.learned(forward.register, $0), finished] } ?? [finished]
    }

    /// Reclaims a forwarded change if its primary is unresponsive or has timed out.
    mutating func forwardTimedOut(
        _ attempt: UInt64, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        if self.forwards.extendWait(attempt, view.failureDetector, &outbox) { return [] }
        return self.reclaim(attempt, view, &outbox)
    }

    /// Reclaims a forwarded change, and proposes it above all counters that the primary may use.
    private mutating func reclaim(
        _ attempt: UInt64, _ view: NodeStateView, _ outbox: inout Outbox
    ) -> [Output] {
        guard let forward = self.forwards.reclaim(attempt, &outbox) else { return [] }
        self.skip(past: forward.change.above, at: forward.register)
        self.enqueue(forward.change, to: forward.register)
        return self.start(forward.register, view, &outbox)
    }
}
