import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// A voter in the session model: its acceptor for the session's register, and its lease timer.
struct SessionModelVoter: Hashable {
    enum Event: Hashable {
        case prepare(Ballot, number: UInt32)
        case accept(Accepted, number: UInt32)
        case heartbeat(VoterLeaseTracker.Heartbeat)
        case synced
        case restarted
    }

    var register = PaxosModelVoter()
    var sessions: VoterLeaseTracker
    /// The heartbeats that this voter has acknowledged.
    var acknowledged: [VoterLeaseTracker.Heartbeat] = []

    static let holder = ModelHosts.names[0]
    /// The register of the holder's session, to which proposers apply their changes.
    static let register = RegisterID.session(of: Self.holder)

    /// Creates a voter that has the open session on disk and is past its startup quarantine.
    init(_ open: Accepted, _ time: ModelClock) {
        self.register = PaxosModelVoter(
            restoring: DurableAcceptorState(
                acceptor: AcceptorID(high: 0, low: 1), ceiling: open.ballot.counter,
                registers: [PaxosModelVoter.register: open]))
        self.sessions = Self.makeSessionVoter(
            self.register, started: time.voterReading(at: -time.leaseTicks), time)
    }

    /// Creates the voter's session state.
    ///
    /// All `VoterLeaseTracker` values in this model are created here.
    private static func makeSessionVoter(
        _ register: PaxosModelVoter, started: ClockReading, _ time: ModelClock
    ) -> VoterLeaseTracker {
        let record = Self.record(register.acceptor.read(PaxosModelVoter.register).accepted)
        return VoterLeaseTracker(
            records: record.map { [Self.holder: $0] } ?? [:], startedAt: started,
            leaseDuration: time.settings.leaseDuration)
    }

    static func record(_ accepted: Accepted?) -> SessionRecord? {
        accepted.flatMap { try? SessionRecord(bytes: $0.value) }
    }

    mutating func receive(
        _ event: Event, _ proposals: Interner<Accepted>, at tick: Int, _ time: ModelClock
    ) -> String? {
        let now = time.voterReading(at: tick)
        switch event {
        case .prepare(let ballot, let number):
            return self.register.receive(.prepare(ballot, number: number), proposals)
        case .accept(let proposal, let number):
            return self.accept(proposal, number, proposals, at: now)
        case .heartbeat(let heartbeat):
            return self.handle(heartbeat, at: now)
        case .synced: return self.register.receive(.synced, proposals)
        case .restarted:
            let violation = self.register.receive(.restarted, proposals)
            self.sessions = Self.makeSessionVoter(self.register, started: now, time)
            return violation
        }
    }

    /// Handles an accept request as a node does.
    ///
    /// The lease timer is checked first, and an accepted close applies to heartbeats immediately
    /// (S2).
    private mutating func accept(
        _ proposal: Accepted, _ number: UInt32, _ proposals: Interner<Accepted>,
        at now: ClockReading
    ) -> String? {
        guard let record = Self.record(proposal) else { return nil }
        let cached = self.register.acceptor.acceptedBallot(of: PaxosModelVoter.register)
        if case .closed(.expired) = record.phase, cached != proposal.ballot,
            self.sessions.refusesExpiry(of: Self.holder, epoch: record.epoch, at: now)
        {
            return nil
        }
        let writes = self.register.unsynced.count
        let violation = self.register.receive(
            .accept(proposal, number: number, promiseNext: true), proposals)
        if self.register.unsynced.count > writes {
            self.sessions.didAccept(record, of: Self.holder, at: now)
        }
        return violation
    }

    private mutating func handle(_ heartbeat: VoterLeaseTracker.Heartbeat, at now: ClockReading)
        -> String?
    {
        let response = self.sessions.receive(heartbeat, of: Self.holder, at: now)
        guard case .acknowledged = response else { return nil }
        let accepted = self.register.acceptor.read(PaxosModelVoter.register).accepted
        if let record = Self.record(accepted), record.proves(closed: heartbeat.epoch) {
            return "I7: a voter acknowledged a heartbeat of epoch \(heartbeat.epoch) after it "
                + "accepted its close"
        }
        self.acknowledged.append(heartbeat)
        return nil
    }
}
