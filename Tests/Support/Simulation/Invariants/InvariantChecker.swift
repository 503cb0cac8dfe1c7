import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The global observer of a simulation, which checks the safety invariants after every step.
///
/// Unlike a host, it sees the contents of every disk and every executing process. It keeps the
/// first violation, which ends the simulation.
struct InvariantChecker: Sendable {
    struct Execution: Sendable, Equatable {
        var host: Int
        var name: RunID
        var epoch: Epoch
    }

    /// Identifies a request between peers.
    ///
    /// It uses the sender's name, because a response reaches all hosts with that name.
    struct PeerRequestID: Hashable, Sendable {
        var sender: HostName
        var number: UInt64
    }

    struct PeerRequest: Equatable, Sendable {
        var register: RegisterID
        var ballot: Ballot?
        /// The ballot that the acceptance also promises (P6).
        var next: Ballot?
        var isAmbiguous = false
    }

    /// One incarnation of a host's agent.
    struct AgentProcess: Equatable, Sendable {
        var host: Int
        var incarnation: UInt64
    }

    struct HeartbeatID: Hashable, Sendable {
        var host: HostName
        var agentNumber: UInt64
        var sequence: UInt64
    }

    private(set) var names: [HostName]
    private(set) var violation: Violation?
    /// Whether an accident has broken the assumptions of all invariants but I78 to I80.
    var hasSecondSide = false
    var now = VirtualTime.zero
    var registers: [RegisterID: RegisterHistory] = [:]
    /// The keys that have a chosen record, in order.
    var chosenKeys: [Key] {
        self.registers.filter { $0.key.bucket == RegisterID.keyBucket && $0.value.newest != nil }
            .keys.sorted().compactMap { try? Key($0.key) }
    }
    private var proposed: [RegisterID: [Ballot: [UInt8]]] = [:]
    private var proposers: [RegisterID: [Ballot: AgentProcess]] = [:]
    /// The highest epoch of each host whose close is chosen.
    private(set) var closedThrough: [Epoch]
    /// The hosts whose session close was chosen in the current step.
    var newlyClosedHosts: [HostName] = []
    /// The hosts whose open session was chosen in the current step.
    var newlyOpenedHosts: [HostName] = []
    private(set) var executing: [String: [Execution]] = [:]
    private var highestLaunchedToken: [String: Token] = [:]
    /// For each key, the highest token of a holding whose end is chosen.
    private var highestEndedToken: [String: Token] = [:]
    private var claims: [RunID: SessionID] = [:]
    /// The command of the job for which each run was claimed.
    private(set) var claimedCommands: [RunID: [String]] = [:]
    /// The lock holdings whose end is chosen.
    private var endedLockHoldings: Set<RunID> = []
    var effects = EffectCounter()
    private var peerRequests: [PeerRequestID: PeerRequest] = [:]
    private var heartbeatEpochs: [HeartbeatID: Epoch] = [:]
    var staleExecutions: [StaleExecution] = []
    /// The latest ticks with the default policy that were missed since the last check.
    var missedTicks: [(key: String, tick: WallTime)] = []
    var ticks: [String: TickState] = [:]
    var tasks = TaskCheckerState()
    var supervision = SupervisionCheckerState()
    var deployments = DeploymentCheckerState()
    var templates = TemplateCheckerState()
    var entries = EntryCheckerState()
    var membership = MembershipCheckerState()
    var recovery = RecoveryCheckerState()
    /// The registers with which each voter of a version has activated it.
    var activatedRegisters: [ClusterVersion: [Set<RegisterID>]] = [:]
    /// Each version, and when it was first activated, by which time a majority had sealed the previous one.
    var firstActivations:
        [ClusterVersion: (configuration: ClusterConfiguration, time: VirtualTime)] = [:]

    init(names: [HostName]) {
        self.names = names
        self.closedThrough = Array(repeating: 0, count: names.count)
    }

    /// Adds a host, which shares the closed epochs of any existing host with the same name.
    mutating func addHost(named name: HostName) {
        let closed = self.names.firstIndex(of: name).map { self.closedThrough[$0] } ?? 0
        self.names.append(name)
        self.closedThrough.append(closed)
    }

    mutating func fail(_ rule: Violation.Rule, _ text: String) {
        guard self.violation == nil,
            !self.hasSecondSide
                || [
                    .secondSideIsReported, .newestCopyIsKept, .rollbackIsDetected,
                    .restoreStartsNothing, .refusedHostStaysStopped, .cloneIsProven,
                    .restartDoesNotWait,
                ].contains(rule)
        else { return }
        self.violation = Violation(rule, at: self.now, text)
    }

    /// Discards the history of all registers, because a recovered cluster starts from the surviving
    /// rows.
    ///
    /// A host that those rows do not mention counts its sessions from 1 again (R6).
    mutating func resetRegisters() {
        self.entries.closedBeforeRecovery.merge(
            zip(self.names, self.closedThrough), uniquingKeysWith: max)
        self.closedThrough = self.closedThrough.map { _ in 0 }
        self.registers = [:]
        self.deployments.reset()
        self.effects = EffectCounter()
    }

    // MARK: Processes

    /// Records and checks a process that is launched or thawed (I1, I6).
    mutating func recordExecutionStart(_ execution: Execution, isLaunch: Bool) {
        let name = execution.name
        self.checkExecutionAcrossRecoveries(name, isLaunch: isLaunch)
        self.checkTasks(during: execution)
        if isLaunch { self.checkTemplateLaunch(name) }
        let others = self.executing[name.key] ?? []
        let competitors = others.filter { $0 != execution }
        if let other = competitors.first, competitors.count >= self.permits(of: name.key) {
            self.fail(
                .mutualExclusion,
                "\(name) executes on \(self.names[execution.host]) while \(other.name) "
                    + "executes on \(self.names[other.host])")
        }
        if execution.epoch <= self.closedThrough[execution.host] {
            self.fail(
                .noExecutionAfterClose,
                "\(name) executes though session \(self.names[execution.host])/"
                    + "\(execution.epoch) is chosen closed")
        }
        if name.token <= self.highestEndedToken[name.key] ?? 0
            || self.endedLockHoldings.contains(Self.holding(of: name))
        {
            self.fail(
                .noExecutionAfterClose, "\(name) executes after the end of its holding was chosen")
        }
        self.checkTaskExecution(name)
        if isLaunch {
            self.checkLaunch(execution)
            self.checkTickLaunch(name)
        }
        self.executing[name.key] = others.filter { $0 != execution } + [execution]
        if !self.staleExecutions.isEmpty {
            self.staleExecutions.removeAll { $0.execution == execution }
        }
    }

    private mutating func checkLaunch(_ execution: Execution) {
        let name = execution.name
        if name.token <= self.highestLaunchedToken[name.key] ?? 0, self.permits(of: name.key) == 1 {
            self.fail(
                .tokensIncrease,
                "\(name) is launched after token \(self.highestLaunchedToken[name.key] ?? 0)")
        }
        self.highestLaunchedToken[name.key] = max(
            name.token, self.highestLaunchedToken[name.key] ?? 0)
        let session = SessionID(host: self.names[execution.host], epoch: execution.epoch)
        if self.claims[name] != session {
            self.fail(
                .launchRequiresClaim,
                "\(name) is launched by \(session), whose claim is not chosen")
        }
    }

    mutating func recordExecutionEnd(_ name: RunID, on host: Int) {
        self.executing[name.key]?.removeAll { $0.name == name && $0.host == host }
        if self.executing[name.key]?.isEmpty == true { self.executing[name.key] = nil }
        if !self.staleExecutions.isEmpty {
            self.staleExecutions.removeAll {
                $0.execution.name == name && $0.execution.host == host
            }
        }
    }

    // MARK: Registers

    mutating func forgetProposals(of register: RegisterID) { self.proposed[register] = nil }

    /// Records a proposed value, and checks that its ballot has no other value (I3).
    mutating func recordProposal(_ register: RegisterID, _ accepted: Accepted) {
        if let existing = self.proposed[register]?[accepted.ballot] {
            if existing != accepted.value {
                self.fail(.oneBallotOneValue, "\(register) has two values at \(accepted.ballot)")
            }
        } else {
            self.proposed[register, default: [:]][accepted.ballot] = accepted.value
            self.recordProposalTime(register, accepted.ballot)
            if register.isEntry { self.recordEntryProposal(register, accepted) }
        }
    }

    func values(proposedFor register: RegisterID) -> Dictionary<Ballot, [UInt8]>.Values {
        (self.proposed[register] ?? [:]).values
    }

    /// Records a durable acceptance, and checks the record if it is now chosen.
    ///
    /// - Returns: The record of a key, if this acceptance made it chosen.
    mutating func recordAcceptance(
        _ register: RegisterID, _ accepted: Accepted, by vote: MembershipCheckerState.Vote
    ) -> KeyRecord? {
        self.recordProposal(register, accepted)
        let result = self.registers[register, default: RegisterHistory()].recordAcceptance(
            by: vote.voterIndex, accepted, under: vote.version, majority: vote.majority)
        if result != .unchanged, register == .successor { self.checkSuccessor(accepted) }
        if result != .unchanged,
            let problem = self.effects.recordChosen(register, at: accepted.ballot)
        {
            self.fail(.linearizable, problem)
        }
        guard case .chosen(let before) = result else { return nil }
        self.checkChosenAcrossRecoveries(
            register, accepted, after: before?.value, isInherited: vote.coversAllRows)
        do {
            switch register.bucket {
            case RegisterID.keyBucket:
                let record = try KeyRecord(bytes: accepted.value)
                try self.checkChosen(register, record, after: before)
                return record
            case RegisterID.sessionBucket:
                let record = try SessionRecord(bytes: accepted.value)
                try self.checkChosen(register, record, after: before)
            case _ where register.isEntry:
                let record = try EntryRecord(bytes: accepted.value)
                if register == DeploymentLedger.entry.register { self.checkLedger(record) }
                try self.checkChosen(register, record, after: before)
            case RegisterID.hostBucket:
                let record = try HostRecord(bytes: accepted.value)
                try self.checkChosen(register, record, after: before)
            case RegisterID.configurationBucket: break
            default: self.fail(.defect, "\(register) is in an unknown bucket")
            }
        } catch {
            self.fail(.defect, "\(register) at \(accepted.ballot) cannot be read: \(error)")
        }
        return nil
    }

    private mutating func checkChosen(
        _ register: RegisterID, _ record: KeyRecord, after: RegisterHistory.Version?
    ) throws(WireFormatError) {
        var before = KeyRecord()
        if let after { before = try KeyRecord(bytes: after.value) }
        let key = register.key
        // After tombstone collection, a record restarts with token 0 and no holder (X1).
        let wasCollected = before.isEmpty && record.token == 0
        if record.token < before.token, !wasCollected {
            self.fail(.tokensIncrease, "the token of \(key) fell from \(before.token)")
        }
        self.checkChosen(lock: key, record, after: before)
        if let holder = record.holder, holder.nonce != before.holder?.nonce {
            if record.token <= before.token {
                self.fail(
                    .tokensIncrease, "\(key) changed its holder under token \(record.token) again")
            }
            self.claims[RunID(key: key, token: record.token)] = holder.session
            self.claimedCommands[RunID(key: key, token: record.token)] =
                (holder.generation == record.job?.generation ? record : before).job?.spec.command
        }
        if before.holder != nil, before.holder?.nonce != record.holder?.nonce {
            self.highestEndedToken[key] = max(self.highestEndedToken[key] ?? 0, before.token)
            if let active = self.executing[key]?.first(where: { $0.name.token <= before.token }) {
                self.fail(
                    .noExecutionAfterClose,
                    "\(active.name) executes on \(self.names[active.host]) although its "
                        + "holding has ended")
            }
        }
        if record.isIdleSlot, record.job?.spec.environment.isEmpty == false {
            self.fail(.queuePolicy, "the idle slot \(key) keeps the definition of its queue")
        }
        var unchanged = record
        unchanged.job = before.job
        unchanged.dropCopiedDefinition()
        if record.lastRequest == before.lastRequest, record.job != unchanged.job,
            record.mark == before.mark,
            !before.isTemplateKey || before.holder == nil && before.token == record.token
        {
            self.fail(.linearizable, "\(key) was changed again by the same request")
        }
        self.tasks.recordChosen(key, record)
        self.checkReadiness(key, record)
        self.checkStop(key, record, after: before)
        self.checkTemplate(key, record, after: before)
        self.checkDeployment(of: key, record)
        self.checkRestartPolicy(key, record, after: before)
        if record.schedule != before.schedule {
            self.checkPause(key, record, after: before)
            self.checkTicks(key, record, before: before)
        }
    }

    mutating func recordClaim(_ name: RunID, _ session: SessionID) {
        self.claims[name] = session
    }

    /// Records that the end of a holding is chosen, and checks that its process no longer executes
    /// (I6).
    mutating func endHolding(_ name: RunID) {
        self.endedLockHoldings.insert(name)
        let executions = self.executing.values.joined().filter { Self.holding(of: $0.name) == name }
        guard let active = executions.first else { return }
        self.fail(
            .noExecutionAfterClose,
            "\(name) executes on \(self.names[active.host]) although its holding has ended")
    }

    private mutating func checkChosen(
        _ register: RegisterID, _ record: SessionRecord, after: RegisterHistory.Version?
    ) throws(WireFormatError) {
        if let after {
            let before = try SessionRecord(bytes: after.value)
            // An open session may update its metadata.
            let isSame =
                record == before
                || record.isOpen && before.isOpen
                    && (record.epoch, record.nonce) == (before.epoch, before.nonce)
            let isClosing =
                before.isOpen && !record.isOpen && record.epoch == before.epoch
                && record.nonce == before.nonce
            // The next chosen record may already be the close of the next epoch, if only a minority
            // accepted its opening.
            let isNext = !before.isOpen && record.epoch > before.epoch
            if !isSame, !isClosing, !isNext {
                self.fail(.noExecutionAfterClose, "\(register) went from \(before) to \(record)")
            }
        }
        let closed = record.isOpen ? record.epoch - 1 : record.epoch
        for host in self.names.indices where self.names[host].text == register.key {
            self.checkChosen(register, closedThrough: closed, of: host)
            if record.isOpen { self.newlyOpenedHosts.append(self.names[host]) }
        }
    }

    private mutating func checkChosen(
        _ register: RegisterID, closedThrough closed: Epoch, of host: Int
    ) {
        guard closed > self.closedThrough[host] else { return }
        self.closedThrough[host] = closed
        self.newlyClosedHosts.append(self.names[host])
        for key in self.executing.keys.sorted() {
            for execution in self.executing[key] ?? []
            where execution.host == host && execution.epoch <= closed {
                self.fail(
                    .noExecutionAfterClose,
                    "\(register) is chosen closed through \(closed) while \(execution.name) "
                        + "executes there")
            }
        }
    }

    // MARK: Messages

    /// The part of a host's state against which its messages are checked.
    ///
    /// Copying the whole host for each message would be too slow.
    struct SenderState {
        let name: HostName
        let agentIncarnation: UInt64
        let durable: DurableAcceptorState
        let acceptedSessions: [RegisterID: Accepted]
    }

    mutating func checkMessage(
        _ message: PeerMessage, by host: Int, to other: Int, _ sender: SenderState
    ) {
        switch message {
        case .prepare(let attempt, let register, let ballot):
            self.checkBallotOwner(
                register, ballot, by: AgentProcess(host: host, incarnation: sender.agentIncarnation)
            )
            self.recordRequest(host, attempt, PeerRequest(register: register, ballot: ballot))
        case .accept(let attempt, let register, let proposal, let promiseNext):
            self.recordProposal(register, proposal)
            self.recovery.highestCounter = max(
                self.recovery.highestCounter, proposal.ballot.counter)
            let next = promiseNext ? proposal.ballot.next : nil
            self.recordRequest(
                host, attempt, PeerRequest(register: register, ballot: proposal.ballot, next: next))
        case .read(let attempt, let register):
            self.recordRequest(host, attempt, PeerRequest(register: register, ballot: nil))
        case .promise(let attempt, let accepted, _):
            self.checkReply(other, attempt, accepted, sender, isPromise: true)
        case .readResponse(let attempt, let accepted, _):
            self.checkReply(other, attempt, accepted, sender, isPromise: false)
        case .listBallotsResponse(_, let ballots, _):
            for known in ballots { self.checkDurable(known.register, known.ballot, sender) }
        case .replica(.update(let update)):
            for row in update.rows + (update.scan?.rows ?? []) {
                self.checkDurable(row.register, row.accepted.ballot, sender)
            }
        case .accepted(let attempt): self.checkAcceptance(other, attempt, sender)
        case .chosen(let register, let accepted):
            self.checkAnnouncedAsChosen(register, accepted.ballot, sender)
        case .chosenBallot(let register, let ballot):
            self.checkAnnouncedAsChosen(register, ballot, sender)
        case .acceptChosen(_, let register, let accepted):
            self.checkAnnouncedAsChosen(register, accepted.ballot, sender)
        case .offer(let key, let accepted, _, _):
            self.checkAnnouncedAsChosen(.key(key), accepted.ballot, sender)
        case .syncResponse(_, let rows, _):
            for row in rows {
                self.checkAnnouncedAsChosen(row.register, row.accepted.ballot, sender)
            }
        case .heartbeat(let heartbeat):
            let name = HeartbeatID(
                host: self.names[host], agentNumber: heartbeat.agentNumber,
                sequence: heartbeat.sequence)
            // A new guard restarts its agent numbers, so two epochs may share this ID. Using the
            // higher epoch avoids false reports.
            self.heartbeatEpochs[name] = max(self.heartbeatEpochs[name] ?? 0, heartbeat.epoch)
        case .heartbeatAcknowledged(let agentNumber, let sequence, _):
            self.checkAcknowledgement(
                HeartbeatID(host: self.names[other], agentNumber: agentNumber, sequence: sequence),
                sender
            )
        case .nack, .digest, .inventory, .heartbeatRefused, .probe, .probeResponse, .preClose,
            .preCloseResponse, .forward, .forwardResponse, .forwardEntry, .forwardRead,
            .forwardInquiry, .preExpire,
            .preExpireResponse, .listKeys, .listKeysResponse, .listBallots, .syncRequest, .amnesic,
            .breakLock,
            .relay,
            .watermarkRequest, .watermarkResponse, .storeInquiry, .storeInquiryResponse, .clock,
            .standbyPromiseRequest, .standbyPromise, .relayAnnouncement, .linkInquiry, .linkReport,
            .configuration, .prefetch,
            .prefetchStatus, .transferRequest, .transferPage,
            .activated,
            .removed, .evict, .snapshot, .replica:
            break
        }
    }

    private mutating func checkAnnouncedAsChosen(
        _ register: RegisterID, _ ballot: Ballot, _ sender: SenderState
    ) {
        // Hosts may still announce records that were chosen before a recovery.
        guard !self.predatesRecovery(ballot.counter) else { return }
        self.recordAnnouncement(register, ballot)
        guard self.registers[register]?.isChosen(ballot) != true else { return }
        self.fail(
            .linearizable, "\(sender.name) calls \(register) at \(ballot) chosen, and it is not")
    }

    /// Checks that only one agent process uses a ballot (P2).
    private mutating func checkBallotOwner(
        _ register: RegisterID, _ ballot: Ballot, by proposer: AgentProcess
    ) {
        let owner = self.proposers[register]?[ballot]
        self.proposers[register, default: [:]][ballot] = proposer
        guard let owner, owner != proposer else { return }
        self.fail(
            .oneBallotOneValue,
            "\(self.names[proposer.host]) prepares \(register) at \(ballot), which "
                + "\(self.names[owner.host]) prepared as another process")
    }

    private mutating func recordRequest(_ host: Int, _ number: UInt64, _ request: PeerRequest) {
        let attempt = PeerRequestID(sender: self.names[host], number: number)
        var request = request
        if let existing = self.peerRequests[attempt], existing != request {
            request.isAmbiguous = true
        }
        self.peerRequests[attempt] = request
    }

    /// Returns the ballot that a reply promises, if it promises one.
    func promise(in reply: PeerMessage, to requester: Int) -> (RegisterID, Ballot)? {
        let number: UInt64
        switch reply {
        case .promise(let attempt, _, _), .accepted(let attempt): number = attempt
        default: return nil
        }
        let id = PeerRequestID(sender: self.names[requester], number: number)
        guard let request = self.peerRequests[id], let ballot = request.ballot else { return nil }
        if case .accepted = reply { return (request.register, request.next ?? ballot) }
        return (request.register, ballot)
    }

    /// Checks that the state that a reply reflects is durable (I5).
    private mutating func checkReply(
        _ requester: Int, _ number: UInt64, _ accepted: Accepted?, _ sender: SenderState,
        isPromise: Bool
    ) {
        guard
            let request = self.peerRequests[
                PeerRequestID(sender: self.names[requester], number: number)],
            !request.isAmbiguous
        else { return }
        if let accepted { self.checkDurable(request.register, accepted.ballot, sender) }
        let durable = sender.durable
        if isPromise, let ballot = request.ballot, ballot.counter > durable.ceiling {
            self.fail(
                .durableBeforeReply,
                "\(sender.name) promises \(ballot) above its ceiling \(durable.ceiling)")
        }
    }

    private mutating func checkDurable(
        _ register: RegisterID, _ ballot: Ballot, _ sender: SenderState
    ) {
        let durable = sender.durable.registers[register]?.ballot
        guard durable.map({ $0 < ballot }) ?? true else { return }
        self.fail(
            .durableBeforeReply,
            "\(sender.name) reports \(register) at \(ballot) before it is durable")
    }

    private mutating func checkAcceptance(
        _ requester: Int, _ number: UInt64, _ sender: SenderState
    ) {
        guard
            let request = self.peerRequests[
                PeerRequestID(sender: self.names[requester], number: number)],
            !request.isAmbiguous,
            let ballot = request.ballot
        else { return }
        let durable = sender.durable.registers[request.register]?.ballot
        guard let durable, durable >= ballot else {
            self.fail(
                .durableBeforeReply,
                "\(sender.name) accepts \(request.register) at \(ballot) before it is durable")
            return
        }
        if let next = request.next, next.counter > sender.durable.ceiling {
            self.fail(
                .durableBeforeReply,
                "\(sender.name) promises \(next) above its ceiling "
                    + "\(sender.durable.ceiling)")
        }
    }

    /// Checks that a voter acknowledges no heartbeat of a session whose close it has accepted (I7).
    private mutating func checkAcknowledgement(_ heartbeat: HeartbeatID, _ sender: SenderState) {
        guard let epoch = self.heartbeatEpochs[heartbeat],
            let accepted = sender.acceptedSessions[.session(of: heartbeat.host)],
            let record = try? SessionRecord(bytes: accepted.value),
            record.proves(closed: epoch)
        else { return }
        self.fail(
            .noAcknowledgmentAfterClose,
            "\(sender.name) acknowledges \(heartbeat.host)/\(epoch) after it accepted "
                + "\(record)")
    }
}
