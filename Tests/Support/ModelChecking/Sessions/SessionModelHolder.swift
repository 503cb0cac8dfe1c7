import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSessions

/// The leaseholder in the session model, which renews, rewrites, releases and reopens its session.
///
/// Its guard is reduced to one flag, which is whether a process of the epoch executes.
struct SessionModelHolder: Hashable {
    enum Event: Hashable {
        case heartbeat
        /// Two voters acknowledged heartbeats up to these sequence numbers.
        ///
        /// Zero means none.
        case acknowledged(UInt64, UInt64)
        /// A process is launched or thawed.
        case execute
        /// The deadline has passed, and all processes have stopped.
        case fence
        /// All processes of the epoch have exited, and the guard will launch no more.
        case retire
        case prepare(counter: UInt64)
        case promised(Accepted?, Accepted?)
        case accepted
    }

    enum Phase: Hashable {
        case serving
        /// The guard has retired the epoch.
        ///
        /// The next one may be opened after the close is chosen.
        case retired
    }

    var epoch: Epoch = 1
    var phase = Phase.serving
    var lease: LeaseholderState
    /// The sequence number of the heartbeat at which the lease starts, or 0 if there is no lease.
    var leaseSequence: UInt64 = 0
    var isExecuting = false
    var heartbeats: [VoterLeaseTracker.Heartbeat] = []
    var lastHeartbeatTick = -1
    var proposer = SessionModelProposer(incarnation: 2)

    init(_ time: ModelClock) {
        self.lease = Self.makeLease(epoch: 1, at: 0, time)
    }

    /// Creates the lease of an epoch.
    ///
    /// All leases in this model are created here.
    private static func makeLease(epoch: Epoch, at tick: Int, _ time: ModelClock)
        -> LeaseholderState
    {
        LeaseholderState(
            epoch: epoch, nonce: Self.nonce(epoch), agentNumber: 1, settings: time.settings,
            voterCount: ModelHosts.voterCount, now: time.holderReading(at: tick))
    }

    static func nonce(_ epoch: Epoch) -> Nonce { Nonce(high: 7, low: epoch) }

    static func openChange(_ epoch: Epoch, _ time: ModelClock) -> SessionChange {
        .open(
            epoch: epoch, nonce: Self.nonce(epoch),
            SessionHostMetadata(labels: [], address: "", leaseDuration: time.settings.leaseDuration)
        )
    }

    /// Returns whether the guard would allow a process to execute at `tick`.
    func mayExecute(at tick: Int, _ time: ModelClock) -> Bool {
        self.phase == .serving && self.lease.deadlines != nil
            && !self.lease.isPastDeadline(at: time.holderReading(at: tick))
    }

    mutating func receive(_ event: Event, at tick: Int, _ time: ModelClock) {
        switch event {
        case .heartbeat:
            self.lastHeartbeatTick = tick
            if let heartbeat = self.lease.heartbeat(at: time.holderReading(at: tick)) {
                self.heartbeats.append(heartbeat)
            }
        case .acknowledged(let first, let second): self.handleAcknowledgments(first, second)
        case .execute: self.isExecuting = true
        case .fence: self.isExecuting = false
        case .retire:
            self.isExecuting = false
            self.phase = .retired
            self.proposer.core = nil
            self.proposer.current = nil
        case .prepare(let counter): self.proposer.prepare(counter: counter)
        case .promised(let first, let second):
            guard let (highest, isChosen) = self.proposer.promised(first, second) else { return }
            self.decide(highest, isChosen: isChosen, time)
        case .accepted: self.handleAcceptances(at: tick, time)
        }
    }

    /// Applies the acknowledgments of two voters to the lease.
    ///
    /// The lease is stored as if both had acknowledged the heartbeat at which it starts. The state
    /// then names no voter, which allows symmetry reduction.
    private mutating func handleAcknowledgments(_ first: UInt64, _ second: UInt64) {
        var copy = self.lease
        if first > 0 { _ = copy.acknowledged(by: ModelHosts.names[0], sequence: first) }
        if second > 0 { _ = copy.acknowledged(by: ModelHosts.names[1], sequence: second) }
        guard let start = copy.start else { return }
        for sequence in [first, second].sorted() where sequence > self.leaseSequence {
            var canonical = self.lease
            _ = canonical.acknowledged(by: ModelHosts.names[0], sequence: sequence)
            _ = canonical.acknowledged(by: ModelHosts.names[1], sequence: sequence)
            guard canonical.start == start else { continue }
            self.lease = canonical
            self.leaseSequence = sequence
            return
        }
    }

    private mutating func decide(
        _ highest: Accepted?, isChosen: Bool, _ time: ModelClock
    ) {
        switch self.phase {
        case .serving:
            // The holder writes its session back unchanged, unless it finds a close (S2 °).
            guard SessionModelVoter.record(highest)?.proves(closed: self.epoch) != true else {
                self.receive(.retire, at: 0, time)
                return
            }
            self.proposer.propose([.rewrite], over: highest, isChosen: isChosen)
        case .retired:
            // The guard has retired the epoch, so the holder closes its session immediately (S10).
            // If the session is already closed, it opens the next one.
            let close = SessionChange.close(
                epoch: self.epoch, nonce: Self.nonce(self.epoch), .byHolder)
            self.proposer.propose(
                [.session(close), .session(Self.openChange(self.epoch + 1, time))], over: highest,
                isChosen: isChosen)
        }
    }

    private mutating func handleAcceptances(at tick: Int, _ time: ModelClock) {
        let proposed = self.proposer.current
        guard self.proposer.accepted(), self.phase == .retired,
            let record = SessionModelVoter.record(proposed), record.isOpen
        else { return }
        self.epoch = record.epoch
        self.phase = .serving
        self.lease = Self.makeLease(epoch: record.epoch, at: tick, time)
        self.leaseSequence = 0
    }
}
