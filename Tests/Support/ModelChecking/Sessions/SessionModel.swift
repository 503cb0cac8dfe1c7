import HoldfastCore
import HoldfastNode
package import HoldfastPaxos
package import HoldfastSessions

/// A finite model of one host's session, with three voters, the leaseholder, and two proposers that
/// try to expire the session (*closers*).
///
/// *Production code:* `VoterLeaseTracker`, `LeaseholderState`, `SessionChange`, `SessionRecord`, `Acceptor`,
/// `Proposer`, `RegisterChangeBatcher` and `LeaseSettings`.
///
/// *Covered:* Every reordering, loss and duplication of heartbeats, acknowledgments and Paxos
/// messages. Closes by any proposer at any time. Writing back (S2 °), releasing (S10) and reopening
/// (S1 °) the session. Voter restarts that lose unsynced writes (S7). Clocks at both extremes of ρ.
///
/// *Invariants:* No process of an epoch executes after its close is chosen (I6). A voter that has
/// accepted a close acknowledges no heartbeat of that epoch (I7). Chosen records alternate between
/// open and closed, and a ballot has one value (I3).
///
/// *Omitted:* The pre-vote (S3) and the wait for probes (S9), which only remove behaviors.
/// `Proposals` and `LocalSession` are omitted because their request numbers and timestamps would
/// distinguish equivalent states. The model uses their `RegisterChangeBatcher` and `LeaseholderState` directly.
package struct SessionModel: FiniteModel {
    /// The limits that keep the session model finite.
    package struct Bounds: Sendable {
        /// The lease duration T, in ticks.
        package var leaseTicks: Int
        /// The tick at which time stops.
        package var ticks: Int
        package var heartbeats: Int
        /// For each closer, the counters from which it chooses its single ballot.
        package var closers: [[UInt64]]
        /// The counters from which the leaseholder chooses its ballots.
        package var holderCounters: [UInt64] = [2, 4]
        /// The maximum number of ballots of the leaseholder.
        package var holderBallots: UInt32
        /// The maximum total number of voter restarts.
        package var restarts: UInt32
        /// Two counters.
        ///
        /// The second is above the ceiling that a promise of the first establishes.
        package static let aroundCeiling: [UInt64] = [2, 3 + Acceptor.ceilingStep]
        /// The amount by which the hard deadline exceeds the limit of S6.
        package var extraFence: Duration = .zero

        package init(
            leaseTicks: Int = 2, ticks: Int, heartbeats: Int = 1, closers: [[UInt64]],
            holderBallots: UInt32 = 0, restarts: UInt32 = 0
        ) {
            self.leaseTicks = leaseTicks
            self.ticks = ticks
            self.heartbeats = heartbeats
            self.closers = closers
            self.holderBallots = holderBallots
            self.restarts = restarts
        }
    }

    package enum Step {
        case tick
        case heartbeat
        case acknowledge(first: Int, UInt64, second: Int, UInt64)
        case execute
        case fence
        case retire
        case prepare(ProposerRole, Ballot)
        case promises(ProposerRole, Int, Int)
        case acceptances(Int, Int)
        case deliverHeartbeat(VoterLeaseTracker.Heartbeat, voter: Int)
        case deliverPrepare(Ballot, voter: Int)
        case deliverAccept(Accepted, voter: Int)
        case sync(voter: Int)
        case restart(voter: Int)
    }

    package enum ProposerRole {
        case holder
        case closer(Int)
    }

    /// The indices of the components in a `ModelState`.
    static let voters = 0..<3
    static let closers = 3..<5
    static let holder = 5
    static let clock = 6
    let bounds: Bounds
    let time: ModelClock
    var voterStates = Interner<SessionModelVoter>()
    var closerStates = Interner<SessionModelProposer>()
    var holderStates = Interner<SessionModelHolder>()
    var voterSteps = TransitionCache<VoterTransition>()
    var closerSteps = TransitionCache<UInt32>()
    var holderSteps = TransitionCache<UInt32>()
    var ballots = Interner<Ballot>()
    var proposals = Interner<Accepted>()
    var voterEvents = Interner<SessionModelVoter.Event>()
    var closerEvents = Interner<CloserEvent>()
    var holderEvents = Interner<SessionModelHolder.Event>()
    /// For each voter state, the bit set of the proposals whose acceptance it has reported.
    var acceptedBits: [UInt128] = []
    var violations: [UInt128: String?] = [:]
    /// Caches the highest closed epoch for each set of chosen proposals.
    var closedEpochs: [UInt128: Epoch] = [:]
    package private(set) var initialState = ModelState()

    enum CloserEvent: Hashable {
        case prepare(counter: UInt64)
        case promised(Accepted?, Accepted?)
    }

    package init(_ bounds: Bounds) {
        self.bounds = bounds
        self.time = ModelClock(leaseTicks: bounds.leaseTicks, extraFence: bounds.extraFence)
        let open = SessionModelHolder.openChange(1, self.time).apply(to: nil, isChosen: true)
        var first = Accepted(ballot: Ballot(counter: 1, incarnation: 2), value: [])
        if case .write(let record) = open { first.value = record.bytes }
        let number = self.proposals.intern(first).number
        var voter = SessionModelVoter(first, self.time)
        voter.register.sent.accepted = [number]
        for position in Self.voters { self.initialState[position] = self.intern(voter) }
        for (index, position) in Self.closers.enumerated() {
            var closer = SessionModelProposer(incarnation: index == 0 ? 1 : 3)
            // A closer with only one counter starts with its prepare sent, because messages can be
            // delayed arbitrarily.
            if index < bounds.closers.count, bounds.closers[index].count == 1 {
                closer.prepare(counter: bounds.closers[index][0])
            }
            self.internBallots(closer)
            self.initialState[position] = self.closerStates.intern(closer).number
        }
        let holder = SessionModelHolder(self.time)
        self.initialState[Self.holder] = self.holderStates.intern(holder).number
    }

    package func representative(of state: ModelState) -> ModelState {
        state.withSortedVoters
    }

    // MARK: - Components

    mutating func intern(_ voter: SessionModelVoter) -> UInt32 {
        let (number, isNew) = self.voterStates.intern(voter)
        if isNew {
            self.acceptedBits.append(
                voter.register.sent.accepted.reduce(0) { $0 | UInt128(1) << UInt128($1) })
        }
        return number
    }

    mutating func step(
        voter: UInt32, _ event: SessionModelVoter.Event, at tick: Int, syncsImmediately: Bool
    ) -> VoterTransition {
        let code =
            (self.voterEvents.intern(event).number << 8 | UInt32(tick)) << 1
            | (syncsImmediately ? 1 : 0)
        if let cached = self.voterSteps[voter, code] { return cached }
        var state = self.voterStates[voter]
        var violation = state.receive(event, self.proposals, at: tick, self.time)
        if syncsImmediately, violation == nil {
            violation = state.receive(.synced, self.proposals, at: tick, self.time)
        }
        let outcome = VoterTransition(next: self.intern(state), violation: violation)
        self.voterSteps[voter, code] = outcome
        return outcome
    }

    mutating func step(closer: UInt32, _ event: CloserEvent) -> UInt32 {
        let code = self.closerEvents.intern(event).number
        if let cached = self.closerSteps[closer, code] { return cached }
        var state = self.closerStates[closer]
        switch event {
        case .prepare(let counter): state.prepare(counter: counter)
        case .promised(let first, let second):
            if let (highest, isChosen) = state.promised(first, second) {
                let change = Self.closeChange(of: highest).map { RegisterChange.session($0) }
                state.propose(change.map { [$0] } ?? [], over: highest, isChosen: isChosen)
            }
        }
        self.internBallots(state)
        let next = self.closerStates.intern(state).number
        self.closerSteps[closer, code] = next
        return next
    }

    /// Returns the change that expires the session in `found`, even if that session is already
    /// closed.
    private static func closeChange(of found: Accepted?) -> SessionChange? {
        SessionModelVoter.record(found).map {
            .close(epoch: $0.epoch, nonce: $0.nonce, .expired)
        }
    }

    mutating func step(holder: UInt32, _ event: SessionModelHolder.Event, at tick: Int) -> UInt32 {
        let code = self.holderEvents.intern(event).number << 8 | UInt32(tick)
        if let cached = self.holderSteps[holder, code] { return cached }
        var state = self.holderStates[holder]
        state.receive(event, at: tick, self.time)
        self.internBallots(state.proposer)
        let next = self.holderStates.intern(state).number
        self.holderSteps[holder, code] = next
        return next
    }

    private mutating func internBallots(_ proposer: SessionModelProposer) {
        for ballot in proposer.prepared { _ = self.ballots.intern(ballot) }
        for proposal in proposer.proposed {
            let number = self.proposals.intern(proposal).number
            precondition(number < 128, "a set of proposals has 128 bits")
        }
    }
}
