import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The node of `h0` with a disk and a clock; a trial speaks for all other hosts, by their numbers.
struct LoneNode {
    private(set) var node: Node
    private(set) var disk: DurableState
    /// Under which the others speak.
    var configuration: ClusterConfiguration
    /// Whether nothing becomes durable; otherwise everything does at once.
    var isDiskStalled = false
    /// All that the node has asked for since it started.
    private(set) var effects: [NodeEffect] = []
    private var milliseconds: Int64 = 0

    /// A host of a cluster whose voters have gone on to its second version.
    init(voters: [Int] = [0, 1, 2], longest: Duration = .seconds(6)) {
        let seats = voters.map(Self.seat(_:))
        self.configuration = ClusterConfiguration.first(
            name: "planted", founder: seats[0], term: .seconds(6)
        ).next(voters: seats, seats: seats.count)
        self.configuration.before = seats
        self.configuration.longest = longest
        self.disk = DurableState(
            acceptor: PlantedBug.acceptor(0), configuration: self.configuration.bytes)
        if voters.contains(0) { self.disk.serving = Serving(version: 2, base: 0) }
        self.node = PlantedBug.node(self.disk)
        self.restart()
    }

    static func seat(_ host: Int) -> ClusterConfiguration.Voter {
        ClusterConfiguration.Voter(
            host: PlantedBug.named("h\(host)"), acceptor: PlantedBug.acceptor(host))
    }

    static func row(_ register: RegisterID, _ counter: UInt64, _ value: [UInt8]) -> Row {
        Row(
            register: register,
            accepted: Accepted(ballot: Ballot(counter: counter, incarnation: 9), value: value))
    }

    static var entry: EntryID { EntryID(key: PlantedBug.key) }

    /// A value of that entry.
    static var value: Row {
        var record = EntryRecord()
        record.value = [1]
        return Self.row(Self.entry.register, 5, record.bytes)
    }

    /// The wall clock starts in 2023, because a recovery refuses the year 1970.
    var now: Now {
        var now = PlantedBug.now(self.milliseconds)
        now.wall.milliseconds += 1_700_006_400_000
        return now
    }

    // MARK: What happens to it

    /// Begins with what its disk holds, at time 0; nobody has seen more of that (D4).
    mutating func restart() {
        self.node = PlantedBug.node(self.disk)
        (self.effects, self.milliseconds) = ([], 0)
        self.take(.started)
        let attempt = PlantedBug.recall(in: self.effects)
        for voter in self.configuration.voters {
            self.hear(.recalled(attempt: attempt), from: Int(voter.acceptor.low))
        }
    }

    mutating func take(_ event: NodeEvent) {
        let effects = self.node.receive(event, at: self.now)
        self.effects += effects
        guard !self.isDiskStalled else { return }
        var newest: UInt64?
        for case .write(let writes, let number) in effects {
            self.disk.apply(writes, operation: number)
            newest = number
        }
        if let newest { self.take(.wrote(through: newest)) }
    }

    mutating func hear(_ message: PeerMessage, from host: Int, seen: UInt64 = 0) {
        let seat = Self.seat(host)
        let envelope = Envelope(
            cluster: self.configuration.cluster, version: self.configuration.version,
            acceptor: seat.acceptor, seen: seen, message: message)
        self.take(.received(envelope, from: seat.host))
    }

    mutating func wait(milliseconds: Int64) {
        let end = self.milliseconds + milliseconds
        while self.milliseconds < end {
            self.milliseconds = min(end, self.milliseconds + 50)
            self.take(.woke)
        }
    }

    /// Has a proposal of `h1` accepted.
    mutating func accept(_ row: Row) {
        self.hear(.accept(attempt: 1, row.register, row.accepted, promiseNext: false), from: 1)
    }

    /// Has a user write the entry.
    mutating func put() {
        let put = EntryPut(value: [2], at: self.now.wall)
        self.take(.requested(1, .changeEntry(Self.entry, .put(put), within: .seconds(20))))
    }

    /// The configuration in which these vote next.
    func next(_ voters: [Int]) -> ClusterConfiguration {
        self.configuration.next(voters: voters.map(Self.seat(_:)), seats: voters.count)
    }

    /// Hears from `h1` that these vote next.
    mutating func seal(for voters: [Int]) {
        self.configuration = self.next(voters)
        self.hear(.configuration(self.configuration), from: 1)
    }

    /// Has a host answer the last question for its rows; by default it is sealed.
    mutating func fetch(
        _ rows: [Row] = [], from host: Int, serving: UInt64? = nil, seen: UInt64 = 0
    ) {
        let attempt = self.last(to: host) {
            if case .fetch(let attempt, _, _, _) = $0 { attempt } else { nil }
        }
        self.hear(
            .rows(
                attempt: attempt ?? 0, life: 1, serving: serving ?? self.configuration.version - 1,
                RowsPage(rows: rows, through: 1, ceiling: 1000)), from: host, seen: seen)
    }

    // MARK: What it does

    /// Whether it votes under the version of the others.
    var hasGoneOn: Bool { self.disk.serving?.version == self.configuration.version }

    /// The last answer to a user.
    var response: NodeResponse? {
        self.effects.compactMap { effect in
            if case .respond(_, let response) = effect { response } else { nil }
        }.last
    }

    func said(to host: Int) -> [PeerMessage] {
        let name = Self.seat(host).host
        return self.effects.compactMap { effect in
            switch effect {
            case .send(let envelope, name), .sendSoon(let envelope, name): envelope.message
            default: nil
            }
        }
    }

    /// Something of the last message to a host that has it.
    func last<Part>(to host: Int, _ part: (PeerMessage) -> Part?) -> Part? {
        self.said(to: host).compactMap(part).last
    }
}
