import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Watches a whole world, and checks the invariants after every step.
///
/// It knows what no host can know: what every disk holds and which processes execute at the same
/// instant. It keeps the first violation, at which the world ends.
struct Checker: Sendable {
    struct Execution: Sendable, Equatable {
        var host: Int
        var name: RunName
        var epoch: Epoch
    }

    /// Answers reach all hosts of a name, so questions are known by that.
    struct Attempt: Hashable, Sendable {
        var asker: HostName
        var number: UInt64
    }

    struct Asked: Equatable, Sendable {
        var register: RegisterID
        var ballot: Ballot?
        /// The ballot that is promised with the acceptance (P6).
        var next: Ballot?
        var isAmbiguous = false
    }

    /// One life of the agent of a host.
    struct Process: Equatable, Sendable {
        var host: Int
        var life: UInt64
    }

    struct Beat: Hashable, Sendable {
        var host: HostName
        var agentNumber: UInt64
        var sequence: UInt64
    }

    private(set) var names: [HostName]
    private(set) var violation: Violation?
    var now = VirtualTime.zero
    var registers: [RegisterID: RegisterHistory] = [:]
    /// Keys that have a chosen record, in order.
    var chosenKeys: [Key] {
        self.registers.filter { $0.key.bucket == RegisterID.keyBucket && $0.value.newest != nil }
            .keys.sorted().compactMap { try? Key($0.key) }
    }
    private var proposed: [RegisterID: [Ballot: [UInt8]]] = [:]
    private var proposers: [RegisterID: [Ballot: Process]] = [:]
    /// The highest epoch of each host that is chosen closed.
    private(set) var closedThrough: [Epoch]
    /// Hosts whose session was chosen closed, or open, in this step.
    var closings: [HostName] = []
    var openings: [HostName] = []
    private(set) var executing: [String: [Execution]] = [:]
    private var launched: [String: Token] = [:]
    /// The highest token of each key whose holding is chosen to be over.
    private var over: [String: Token] = [:]
    private var claims: [RunName: SessionID] = [:]
    /// Holdings of locks that are chosen to be over.
    private var given: Set<RunName> = []
    private var requests: [RegisterID: Set<Nonce>] = [:]
    private var asked: [Attempt: Asked] = [:]
    private var beats: [Beat: Epoch] = [:]
    var stale: [Stale] = []
    var ticks: [String: Ticks] = [:]
    var tasks = TaskWatch()
    var entries = EntryWatch()
    var votes = VoteWatch()
    var recovery = RecoveryWatch()

    init(names: [HostName]) {
        self.names = names
        self.closedThrough = Array(repeating: 0, count: names.count)
    }

    /// Adds a host: what is chosen about one holds for all of its name.
    mutating func addHost(named name: HostName) {
        let closed = self.names.firstIndex(of: name).map { self.closedThrough[$0] } ?? 0
        self.names.append(name)
        self.closedThrough.append(closed)
    }

    mutating func fail(_ rule: Violation.Rule, _ text: String) {
        guard self.violation == nil else { return }
        self.violation = Violation(rule, at: self.now, text)
    }

    /// Forgets what was chosen, because a recovered cluster starts from the rows that survived.
    mutating func forgetRegisters() {
        self.registers = [:]
        self.requests = [:]
    }

    // MARK: Processes

    /// Takes a process that begins to execute, or goes on after a thaw.
    mutating func began(_ execution: Execution, isLaunch: Bool) {
        let name = execution.name
        self.beganAfterRecovery(name, isLaunch: isLaunch)
        let others = self.executing[name.key] ?? []
        let rivals = others.filter { $0 != execution }
        if let other = rivals.first, rivals.count >= self.permits(of: name.key) {
            self.fail(
                .onePerKey,
                "\(name) executes on \(self.names[execution.host]) while \(other.name) "
                    + "executes on \(self.names[other.host])")
        }
        if execution.epoch <= self.closedThrough[execution.host] {
            self.fail(
                .closedIsOver,
                "\(name) executes though session \(self.names[execution.host])/"
                    + "\(execution.epoch) is chosen closed")
        }
        if name.token <= self.over[name.key] ?? 0 || self.given.contains(name) {
            self.fail(.closedIsOver, "\(name) executes after its holding was chosen to be over")
        }
        self.beganTask(name)
        if isLaunch {
            self.checkLaunch(execution)
            self.launchedTick(name)
        }
        self.executing[name.key] = others.filter { $0 != execution } + [execution]
        if !self.stale.isEmpty { self.stale.removeAll { $0.execution == execution } }
    }

    private mutating func checkLaunch(_ execution: Execution) {
        let name = execution.name
        if name.token <= self.launched[name.key] ?? 0, self.permits(of: name.key) == 1 {
            self.fail(
                .tokensRise, "\(name) is launched after token \(self.launched[name.key] ?? 0)")
        }
        self.launched[name.key] = max(name.token, self.launched[name.key] ?? 0)
        let session = SessionID(host: self.names[execution.host], epoch: execution.epoch)
        if self.claims[name] != session {
            self.fail(
                .launchOnlyWhatIsChosen,
                "\(name) is launched by \(session), whose claim is not chosen")
        }
    }

    mutating func ended(_ name: RunName, on host: Int) {
        self.executing[name.key]?.removeAll { $0.name == name && $0.host == host }
        if !self.stale.isEmpty {
            self.stale.removeAll { $0.execution.name == name && $0.execution.host == host }
        }
    }

    // MARK: Registers

    /// Takes a record that an acceptor is about to write; heartbeats obey it from now on (S2).
    mutating func proposedValue(_ register: RegisterID, _ accepted: Accepted) {
        if let known = self.proposed[register]?[accepted.ballot] {
            if known != accepted.value {
                self.fail(.oneBallotOneValue, "\(register) has two values at \(accepted.ballot)")
            }
        } else {
            self.proposed[register, default: [:]][accepted.ballot] = accepted.value
            self.noteProposal(register, accepted.ballot)
            if register.isOfEntries { self.proposedEntry(register, accepted) }
        }
    }

    func values(proposedFor register: RegisterID) -> Dictionary<Ballot, [UInt8]>.Values {
        (self.proposed[register] ?? [:]).values
    }

    /// - Returns: The record of a key, if this write made it chosen.
    mutating func persisted(
        _ register: RegisterID, _ accepted: Accepted, by vote: VoteWatch.Vote
    ) -> KeyRecord? {
        self.proposedValue(register, accepted)
        let news = self.registers[register, default: RegisterHistory()].persisted(
            by: vote.number, accepted, under: vote.version, majority: vote.majority)
        if news != .nothing, register == .successor { self.choseSuccessor(accepted) }
        guard case .chosen(let before) = news else { return nil }
        self.choseAfterRecovery(
            register, accepted, after: before?.value, isInherited: vote.isInheritance)
        do {
            switch register.bucket {
            case RegisterID.keyBucket:
                let record = try KeyRecord(bytes: accepted.value)
                try self.chose(register, record, after: before)
                return record
            case RegisterID.sessionBucket:
                let record = try SessionRecord(bytes: accepted.value)
                try self.chose(register, record, after: before)
            case _ where register.isOfEntries:
                let record = try EntryRecord(bytes: accepted.value)
                try self.chose(register, record, after: before)
            case RegisterID.hostBucket:
                let record = try HostRecord(bytes: accepted.value)
                try self.chose(register, record, after: before)
            case RegisterID.configurationBucket: break
            default: self.fail(.defect, "\(register) belongs to nobody")
            }
        } catch {
            self.fail(.defect, "\(register) at \(accepted.ballot) cannot be read: \(error)")
        }
        return nil
    }

    private mutating func chose(
        _ register: RegisterID, _ record: KeyRecord, after: RegisterHistory.Version?
    ) throws(MalformedBytes) {
        var before = KeyRecord()
        if let after { before = try KeyRecord(bytes: after.value) }
        let key = register.key
        // A record that was forgotten begins anew, and with it no holding (X1).
        let beginsAnew = before.isEmpty && record.token == 0
        if record.token < before.token, !beginsAnew {
            self.fail(.tokensRise, "the token of \(key) fell from \(before.token)")
        }
        self.chose(lock: key, record, after: before)
        if let holder = record.holder, holder.nonce != before.holder?.nonce {
            if record.token <= before.token {
                self.fail(.tokensRise, "\(key) changed hands under token \(record.token) again")
            }
            self.claims[RunName(key: key, token: record.token)] = holder.session
        }
        if before.holder != nil, before.holder?.nonce != record.holder?.nonce {
            self.over[key] = max(self.over[key] ?? 0, before.token)
            if let left = self.executing[key]?.first(where: { $0.name.token <= before.token }) {
                self.fail(
                    .closedIsOver,
                    "\(left.name) executes on \(self.names[left.host]) though its holding is "
                        + "chosen to be over")
            }
        }
        if record.lastRequest == before.lastRequest, record.job != before.job {
            self.fail(.linearizable, "\(key) was changed once more by the same request")
        }
        if let request = record.lastRequest, request != before.lastRequest,
            !self.requests[register, default: []].insert(request).inserted
        {
            self.fail(.linearizable, "one request changed \(key) twice")
        }
        self.tasks.chose(key, record)
        self.checkRest(key, record, after: before)
        if record.schedule != before.schedule {
            self.checkPause(key, record, after: before)
            self.choseTicks(key, record, before: before)
        }
    }

    mutating func noteClaim(_ name: RunName, _ session: SessionID) {
        self.claims[name] = session
    }

    /// Checks that nothing of a holding executes once its end is chosen (I6).
    mutating func endHolding(_ name: RunName) {
        self.given.insert(name)
        guard let left = self.executing[name.key]?.first(where: { $0.name == name }) else { return }
        self.fail(
            .closedIsOver,
            "\(name) executes on \(self.names[left.host]) though its holding is chosen to be over")
    }

    private mutating func chose(
        _ register: RegisterID, _ record: SessionRecord, after: RegisterHistory.Version?
    ) throws(MalformedBytes) {
        if let after {
            let before = try SessionRecord(bytes: after.value)
            let isSame = record == before
            let isClosing =
                before.isOpen && !record.isOpen && record.epoch == before.epoch
                && record.nonce == before.nonce
            // The next epoch may be chosen closed at once, if only a minority took in its opening.
            let isNext = !before.isOpen && record.epoch > before.epoch
            if !isSame, !isClosing, !isNext {
                self.fail(.closedIsOver, "\(register) went from \(before) to \(record)")
            }
        }
        let closed = record.isOpen ? record.epoch - 1 : record.epoch
        for host in self.names.indices where self.names[host].text == register.key {
            self.chose(register, closedThrough: closed, of: host)
            if record.isOpen { self.openings.append(self.names[host]) }
        }
    }

    private mutating func chose(_ register: RegisterID, closedThrough closed: Epoch, of host: Int) {
        guard closed > self.closedThrough[host] else { return }
        self.closedThrough[host] = closed
        self.closings.append(self.names[host])
        for key in self.executing.keys.sorted() {
            for execution in self.executing[key] ?? []
            where execution.host == host && execution.epoch <= closed {
                self.fail(
                    .closedIsOver,
                    "\(register) is chosen closed through \(closed) while \(execution.name) "
                        + "executes there")
            }
        }
    }

    // MARK: What hosts say

    /// What a host's words are held against: a whole host is too much to copy for each message.
    struct Speaker {
        let name: HostName
        let agentLife: UInt64
        let durable: DurableState
        let sessionsTakenIn: [RegisterID: Accepted]
    }

    mutating func said(
        _ message: PeerMessage, by host: Int, to other: Int, _ speaker: Speaker
    ) {
        switch message {
        case .prepare(let attempt, let register, let ballot):
            self.prepared(register, ballot, by: Process(host: host, life: speaker.agentLife))
            self.ask(host, attempt, Asked(register: register, ballot: ballot))
        case .accept(let attempt, let register, let proposal, let promiseNext):
            self.proposedValue(register, proposal)
            self.recovery.highestCounter = max(
                self.recovery.highestCounter, proposal.ballot.counter)
            let next = promiseNext ? proposal.ballot.next : nil
            self.ask(
                host, attempt, Asked(register: register, ballot: proposal.ballot, next: next))
        case .read(let attempt, let register):
            self.ask(host, attempt, Asked(register: register, ballot: nil))
        case .promise(let attempt, let accepted, _):
            self.checkReply(other, attempt, accepted, speaker, isPromise: true)
        case .report(let attempt, let accepted, _):
            self.checkReply(other, attempt, accepted, speaker, isPromise: false)
        case .ballots(_, let ballots, _):
            for known in ballots { self.checkShown(known.register, known.ballot, speaker) }
        case .replica(.update(let update)):
            for row in update.rows + (update.scan?.rows ?? []) {
                self.checkShown(row.register, row.accepted.ballot, speaker)
            }
        case .accepted(let attempt): self.checkAcceptance(other, attempt, speaker)
        case .chosen(let register, let accepted):
            self.checkCalledChosen(register, accepted.ballot, speaker)
        case .offered(let key, let accepted, _):
            self.checkCalledChosen(.key(key), accepted.ballot, speaker)
        case .known(_, let rows, _):
            for row in rows {
                self.checkCalledChosen(row.register, row.accepted.ballot, speaker)
            }
        case .heartbeat(let beat):
            let name = Beat(
                host: self.names[host], agentNumber: beat.agentNumber, sequence: beat.sequence)
            // A new guard begins its numbers again, so two epochs may have this one: the higher one
            // is safe.
            self.beats[name] = max(self.beats[name] ?? 0, beat.epoch)
        case .heartbeatAcknowledged(let agentNumber, let sequence, _):
            self.checkAcknowledgement(
                Beat(host: self.names[other], agentNumber: agentNumber, sequence: sequence), speaker
            )
        case .nack, .digest, .inventory, .heartbeatRefused, .probe, .probeAnswered, .wouldClose,
            .wouldCloseAnswer, .forward, .forwarded, .forwardEntry, .wouldExpire,
            .wouldExpireAnswer, .whichKeys, .keys, .whichBallots, .whatIsKnown, .forgetful,
            .breakLock,
            .relay,
            .recall, .recalled, .clock, .configuration, .copyAhead, .isAhead, .fetch, .rows,
            .wentOn,
            .removed, .forget, .snapshot, .replica:
            break
        }
    }

    private mutating func checkCalledChosen(
        _ register: RegisterID, _ ballot: Ballot, _ speaker: Speaker
    ) {
        // Hosts may still tell of records that were chosen before a recovery.
        guard !self.isOld(ballot.counter) else { return }
        self.noteAnnouncement(register, ballot)
        guard self.registers[register]?.isChosen(ballot) != true else { return }
        self.fail(
            .linearizable, "\(speaker.name) calls \(register) at \(ballot) chosen, and it is not")
    }

    /// Checks that a ballot belongs to one process (P2).
    private mutating func prepared(
        _ register: RegisterID, _ ballot: Ballot, by proposer: Process
    ) {
        let owner = self.proposers[register]?[ballot]
        self.proposers[register, default: [:]][ballot] = proposer
        guard let owner, owner != proposer else { return }
        self.fail(
            .oneBallotOneValue,
            "\(self.names[proposer.host]) prepares \(register) at \(ballot), which "
                + "\(self.names[owner.host]) prepared as another process")
    }

    private mutating func ask(_ host: Int, _ number: UInt64, _ asked: Asked) {
        let attempt = Attempt(asker: self.names[host], number: number)
        var asked = asked
        if let known = self.asked[attempt], known != asked { asked.isAmbiguous = true }
        self.asked[attempt] = asked
    }

    /// Checks that what a reply shows is durable (I5).
    private mutating func checkReply(
        _ asker: Int, _ number: UInt64, _ accepted: Accepted?, _ speaker: Speaker,
        isPromise: Bool
    ) {
        guard let asked = self.asked[Attempt(asker: self.names[asker], number: number)],
            !asked.isAmbiguous
        else { return }
        if let accepted { self.checkShown(asked.register, accepted.ballot, speaker) }
        let durable = speaker.durable
        if isPromise, let ballot = asked.ballot, ballot.counter > durable.ceiling {
            self.fail(
                .durableBeforeReply,
                "\(speaker.name) promises \(ballot) above its ceiling \(durable.ceiling)")
        }
    }

    private mutating func checkShown(
        _ register: RegisterID, _ ballot: Ballot, _ speaker: Speaker
    ) {
        let durable = speaker.durable.registers[register]?.ballot
        guard durable.map({ $0 < ballot }) ?? true else { return }
        self.fail(
            .durableBeforeReply,
            "\(speaker.name) shows \(register) at \(ballot) before it is durable")
    }

    private mutating func checkAcceptance(
        _ asker: Int, _ number: UInt64, _ speaker: Speaker
    ) {
        guard let asked = self.asked[Attempt(asker: self.names[asker], number: number)],
            !asked.isAmbiguous,
            let ballot = asked.ballot
        else { return }
        let durable = speaker.durable.registers[asked.register]?.ballot
        guard let durable, durable >= ballot else {
            self.fail(
                .durableBeforeReply,
                "\(speaker.name) accepts \(asked.register) at \(ballot) before it is durable")
            return
        }
        if let next = asked.next, next.counter > speaker.durable.ceiling {
            self.fail(
                .durableBeforeReply,
                "\(speaker.name) promises \(next) above its ceiling "
                    + "\(speaker.durable.ceiling)")
        }
    }

    /// Checks that a voter acknowledges no heartbeat of a session that it has closed (I7).
    private mutating func checkAcknowledgement(_ beat: Beat, _ speaker: Speaker) {
        guard let epoch = self.beats[beat],
            let taken = speaker.sessionsTakenIn[.session(of: beat.host)],
            let record = try? SessionRecord(bytes: taken.value),
            record.proves(closed: epoch)
        else { return }
        self.fail(
            .noAcknowledgementAfterClosing,
            "\(speaker.name) acknowledges \(beat.host)/\(epoch) after it took in "
                + "\(record)")
    }
}
