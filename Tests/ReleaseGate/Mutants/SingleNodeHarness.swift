import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// A test harness that drives the `Node` of host `h0` with an in-memory disk and a manual clock.
///
/// The test plays the role of all other hosts, which it identifies by number.
struct SingleNodeHarness {
    private(set) var node: NodeBox
    private(set) var disk: DurableAcceptorState
    /// The configuration under which the other hosts send their messages.
    var configuration: ClusterConfiguration
    /// Whether the disk completes no writes.
    ///
    /// If `false`, every write is durable immediately.
    var isDiskStalled = false
    /// All effects that the node has emitted since its last start.
    private(set) var effects: [NodeEffect] = []
    private var milliseconds: Int64 = 0

    /// Creates a host in a cluster whose voters have activated version 2 of the configuration.
    init(voters: [Int] = [0, 1, 2], longestLease: Duration = .seconds(6)) {
        let members = voters.map(Self.voter(_:))
        self.configuration = ClusterConfiguration.initial(
            name: "planted", founder: members[0], leaseDuration: .seconds(6)
        ).next(voters: members, desiredVoterCount: members.count)
        self.configuration.previousVoters = members
        self.configuration.longestLeaseDuration = longestLease
        self.disk = DurableAcceptorState(
            acceptor: MutationTest.acceptor(0), configuration: self.configuration.bytes)
        if voters.contains(0) {
            self.disk.activeConfiguration = ActiveConfiguration(version: 2, base: 0)
        }
        self.node = MutationTest.node(self.disk)
        self.restart()
    }

    static func voter(_ host: Int) -> ClusterConfiguration.Voter {
        ClusterConfiguration.Voter(
            host: MutationTest.hostName("h\(host)"), acceptor: MutationTest.acceptor(host))
    }

    static func row(_ register: RegisterID, _ counter: UInt64, _ value: [UInt8]) -> RegisterRow {
        RegisterRow(
            register: register,
            accepted: Accepted(ballot: Ballot(counter: counter, incarnation: 9), value: value))
    }

    static var entry: EntryID { EntryID(key: MutationTest.key) }

    /// A row with a value for the test entry.
    static var valueRow: RegisterRow {
        var record = EntryRecord()
        record.value = [1]
        return Self.row(Self.entry.register, 5, record.bytes)
    }

    /// The current time.
    ///
    /// The wall clock starts in 2023, because a recovery rejects the year 1970.
    var now: EventTime {
        var now = MutationTest.now(self.milliseconds)
        now.wall.milliseconds += 1_700_006_400_000
        return now
    }

    // MARK: Inputs

    /// Restarts the node from its disk at time 0.
    ///
    /// All voters then report watermarks that show no rollback (D4).
    mutating func restart() {
        self.node = MutationTest.node(self.disk)
        (self.effects, self.milliseconds) = ([], 0)
        self.handle(.started)
        let attempt = MutationTest.watermarkAttempt(in: self.effects)
        for voter in self.configuration.voters {
            self.receive(.watermarkResponse(attempt: attempt), from: Int(voter.acceptor.low))
        }
    }

    mutating func handle(_ event: NodeEvent) {
        let effects = self.node.value.receive(event, at: self.now)
        self.effects += effects
        guard !self.isDiskStalled else { return }
        var newest: UInt64?
        for case .write(let writes, let number) in effects {
            self.disk.apply(writes, commitNumber: number)
            newest = number
        }
        if let newest { self.handle(.persisted(through: newest)) }
    }

    mutating func receive(_ message: PeerMessage, from host: Int, watermark: UInt64 = 0) {
        let sender = Self.voter(host)
        let envelope = Envelope(
            cluster: self.configuration.cluster, version: self.configuration.version,
            acceptor: sender.acceptor, receiverWatermark: watermark, messages: [message])
        self.handle(.received(envelope, from: sender.host))
    }

    mutating func advance(milliseconds: Int64) {
        let end = self.milliseconds + milliseconds
        while self.milliseconds < end {
            self.milliseconds = min(end, self.milliseconds + 50)
            self.handle(.timerFired)
        }
    }

    /// Delivers an accept request for `row` from `h1`.
    mutating func accept(_ row: RegisterRow) {
        self.receive(.accept(attempt: 1, row.register, row.accepted, promiseNext: false), from: 1)
    }

    /// Submits a client request that writes the test entry.
    mutating func put() {
        let put = EntryPut(value: [2], at: self.now.wall)
        self.handle(.requested(1, .changeEntry(Self.entry, .put(put), within: .seconds(20))))
    }

    /// Returns the next configuration, with the given hosts as its voters.
    func nextConfiguration(_ voters: [Int]) -> ClusterConfiguration {
        self.configuration.next(voters: voters.map(Self.voter(_:)), desiredVoterCount: voters.count)
    }

    /// Seals the node by delivering the next configuration, with the given voters, from `h1`.
    mutating func seal(for voters: [Int]) {
        self.configuration = self.nextConfiguration(voters)
        self.receive(.configuration(self.configuration), from: 1)
    }

    /// Delivers the response of `host` to the node's last state transfer request.
    ///
    /// By default, the source is sealed and still serves the previous version.
    mutating func transfer(
        _ rows: [RegisterRow] = [], from host: Int, activeVersion: UInt64? = nil,
        watermark: UInt64 = 0
    ) {
        let attempt = self.lastSent(to: host) {
            if case .transferRequest(let attempt, _, _, _) = $0 { attempt } else { nil }
        }
        self.receive(
            .transferPage(
                attempt: attempt ?? 0, incarnation: 1,
                activeVersion: activeVersion ?? self.configuration.version - 1,
                StateTransferPage(rows: rows, newestWrite: 1, ceiling: 1000)), from: host,
            watermark: watermark)
    }

    // MARK: Outputs

    /// Whether the node has activated the configuration version that the other hosts use.
    var hasActivated: Bool { self.disk.activeConfiguration?.version == self.configuration.version }

    /// The node's last response to a client.
    var response: NodeResponse? {
        self.effects.compactMap { effect in
            if case .respond(_, let response) = effect { response } else { nil }
        }.last
    }

    func messages(to host: Int) -> [PeerMessage] {
        let name = Self.voter(host).host
        return self.effects.flatMap { effect -> [PeerMessage] in
            if case .send(let envelope, name) = effect { envelope.messages } else { [] }
        }
    }

    /// Returns the value that `extract` finds in the last matching message to `host`.
    func lastSent<Value>(to host: Int, _ extract: (PeerMessage) -> Value?) -> Value? {
        self.messages(to: host).compactMap(extract).last
    }
}
