import HoldfastCore
package import HoldfastPaxos

/// One register while its voters change: up to five hosts, four ballots, a reader.
///
/// *Real:* `Acceptor` with all that a change does to it, `Succession`, `Proposer`, `QuorumRead`,
/// `DurableState`.
///
/// *Copied* from the node, because it cannot be had without the rest of it: who answers what under
/// which version, when a host is sealed and when it goes on (`SuccessionVoter`), and that answers
/// count within one version (M7).
///
/// *Covered:* every order and loss of every message; voters that sleep through a change, or hear of
/// it late; rows of sealed voters that arrive after these have gone on; rows copied ahead; crashes
/// that lose what was not synced; reads at any time, as often as you like.
///
/// *Promises:* what was acknowledged is never lost, and reads return it and never go back (I4); one
/// ballot has one value (I3).
///
/// *Left out:* how a successor is chosen (M1); it is there as soon as it can be. Rows that need
/// more than one page; those are tested in `SuccessionTests`. An answer counts as it is given: one
/// that is late is one whose question was late, or after which nothing happened for a while.
package struct SuccessionWorld: SmallWorld {
    /// How small the world is.
    package struct Bounds: Sendable {
        /// The voters of each version, a letter each.
        package var voters: [String]
        /// The ballots that there may be, in rising order.
        package var ballots: [Ballot]
        /// The restarts of all hosts together.
        package var restarts: UInt32
        /// Whether there are reads.
        package var reads: Bool
        /// Whether hosts copy rows before the change that makes them voters.
        package var copiesAhead: Bool
        /// A mistake of the node, to see that it would be noticed: answers of all versions count.
        package var countsVersionsTogether = false
        /// Another one: a host that knows a newer version answers under its own.
        package var answersWhileSealed = false

        package init(
            _ voters: [String], ballots: [Ballot], restarts: UInt32 = 0, reads: Bool = false,
            copiesAhead: Bool = false
        ) {
            self.voters = voters
            self.ballots = ballots
            self.restarts = restarts
            self.reads = reads
            self.copiesAhead = copiesAhead
        }
    }

    package enum Step {
        case prepare(ballot: Int, voter: Int)
        case accept(ballot: Int, voter: Int)
        case read(voter: Int)
        case hear(version: UInt64, voter: Int)
        case copyAhead(voter: Int)
        case fetch(from: Int, by: Int)
        case giveUp(voter: Int)
        case sync(voter: Int)
        case restart(voter: Int)
    }

    /// What a voter state can do, so that most steps need no look at it.
    struct Traits {
        let version: UInt64
        /// Under which version it votes; 0: under none yet.
        let serving: UInt64
        let isServing: Bool
        let hasPast: Bool
        let awaitsHeir: Bool
        let isRetired: Bool
        let isWriting: Bool
        /// The ballots that it refuses, or has accepted, as bits.
        let refusedPrepares: UInt32
        let refusedAccepts: UInt32
    }

    /// What a step makes of a voter, and what that says.
    struct Outcome {
        let next: UInt32
        let said: [SuccessionVoter.Said]
        let breach: String?
    }

    let bounds: Bounds
    let setting: SuccessionSetting
    var voterNumbers = Numbering<SuccessionVoter.Identity>()
    var voterStates: [SuccessionVoter] = []
    var traits: [Traits] = []
    var voterSteps = StepTable<Outcome>()
    var events = Numbering<SuccessionVoter.Event>()
    var fetches = StepTable<[Outcome]>()
    var ballotStates = Numbering<SuccessionBallot>()
    var ballotEvents = Numbering<SuccessionBallot.Event>()
    var ballotSteps = StepTable<(next: UInt32, outcome: SuccessionBallot.Outcome?)>()
    var readerStates = Numbering<SuccessionReader>()
    /// What was chosen, or read; number 0 is nothing.
    var records = Numbering<Accepted?>()
    package private(set) var start = WorldState()

    package init(_ bounds: Bounds) {
        self.bounds = bounds
        self.setting = SuccessionSetting(bounds)
        for place in 0..<self.setting.hostCount {
            self.start[part: place] = self.number(SuccessionVoter(place: place, self.setting))
        }
        for (number, ballot) in bounds.ballots.enumerated() {
            let state = SuccessionBallot(number: number, ballot)
            self.start[part: Self.firstBallot + number] = self.ballotStates.number(state).number
        }
        self.start[part: Self.reader] = self.readerStates.number(SuccessionReader()).number
        self.start[part: Self.newest] = self.records.number(nil).number
    }

    package func representative(of state: WorldState) -> WorldState { state }

    // MARK: - Parts

    // The positions of the parts in a state; the hosts are the first.
    static let firstBallot = 5
    static let reader = 10
    /// The newest record that was acknowledged.
    static let newest = 11
    static let restarts = 12

    mutating func number(_ voter: SuccessionVoter) -> UInt32 {
        let (number, isNew) = self.voterNumbers.number(voter.identity)
        guard isNew else { return number }
        self.voterStates.append(voter)
        var (prepares, accepts) = (UInt32(0), UInt32(0))
        for (bit, ballot) in self.bounds.ballots.enumerated() {
            if voter.refusesPrepare(ballot) { prepares |= 1 << UInt32(bit) }
            if voter.refusesAccept(ballot) || voter.accepted == ballot {
                accepts |= 1 << UInt32(bit)
            }
        }
        let serving = voter.acceptor.serving.version
        let votes = self.setting.votes(voter.place, in: serving) && !voter.isGoingOn
        let isServing =
            voter.isServing || self.bounds.answersWhileSealed && votes && !voter.isRetired
        self.traits.append(
            Traits(
                version: voter.version, serving: votes ? serving : 0, isServing: isServing,
                hasPast: voter.past != nil, awaitsHeir: voter.awaitsHeir,
                isRetired: voter.isRetired, isWriting: voter.isWriting,
                refusedPrepares: prepares, refusedAccepts: accepts))
        return number
    }
}

/// What all hosts of a world of successions know from the start.
struct SuccessionSetting: Sendable {
    private let configurations: [ClusterConfiguration]
    /// Who votes in each version, as bits.
    private let voters: [UInt32]
    let copiesAhead: Bool
    let answersWhileSealed: Bool
    let hostCount: Int

    init(_ bounds: SuccessionWorld.Bounds) {
        self.copiesAhead = bounds.copiesAhead
        self.answersWhileSealed = bounds.answersWhileSealed
        let places = bounds.voters.map { voters in
            Hosts.names.indices.filter { voters.contains(Hosts.names[$0].text) }
        }
        self.voters = places.map { $0.reduce(0) { $0 | 1 << UInt32($1) } }
        self.hostCount = (places.joined().max() ?? 0) + 1
        var configurations: [ClusterConfiguration] = []
        for places in places {
            let voters = places.map { Self.seat($0) }
            configurations.append(
                configurations.last?.next(voters: voters, seats: voters.count)
                    ?? ClusterConfiguration(
                        cluster: ClusterID(high: 1, low: 1), name: "small", version: 1,
                        voters: voters, term: .seconds(1)))
        }
        self.configurations = configurations
    }

    static func seat(_ place: Int) -> ClusterConfiguration.Voter {
        ClusterConfiguration.Voter(
            host: Hosts.names[place], acceptor: AcceptorID(high: 0, low: UInt64(place)))
    }

    var last: UInt64 { UInt64(self.configurations.count) }

    func configuration(_ version: UInt64) -> ClusterConfiguration {
        self.configurations[Int(version) - 1]
    }

    func votes(_ place: Int, in version: UInt64) -> Bool {
        version > 0 && self.voters[Int(version) - 1] >> UInt32(place) & 1 == 1
    }

    func voterCount(of version: UInt64) -> Int { self.voters[Int(version) - 1].nonzeroBitCount }
}

extension WorldState {
    /// The state of a part that has half a word.
    subscript(part part: Int) -> UInt32 {
        get { self[part / 2] >> UInt32(part % 2 * 16) & 0xFFFF }
        set {
            precondition(newValue <= 0xFFFF, "a part has at most 65,536 states")
            let shift = UInt32(part % 2 * 16)
            self[part / 2] = self[part / 2] & ~(0xFFFF << shift) | newValue << shift
        }
    }
}
