import HoldfastCore
package import HoldfastPaxos

/// A finite model of one register during reconfiguration, with up to five hosts, four ballots and a
/// reader.
///
/// *Production code:* `Acceptor` with its reconfiguration logic, `StateTransfer`, `Proposer`,
/// `QuorumRead` and `DurableAcceptorState`.
///
/// *Duplicated from `Node`:* Which hosts respond under which version, when a host seals and
/// activates (`ReconfigurationModelVoter`), and that a quorum counts responses of only one version
/// (M7). This logic cannot be used without the rest of the node.
///
/// *Covered:* Every reordering and loss of messages. Voters that miss a reconfiguration or learn of
/// it late. Rows of sealed voters that arrive after those voters have activated. Prefetched rows.
/// Crashes that lose unsynced writes. Any number of reads at any time. A collection, in which any
/// subset of the voters drops a tombstone (X1).
///
/// *Invariants:* An acknowledged write is never lost, and reads return it and never regress (I4). A
/// ballot has one value (I3). No promise decreases (I48).
///
/// *Omitted:* The choice of a successor (M1), which exists as soon as it could be chosen. Transfers
/// of more than one page, which have unit tests. Delayed replies, which are equivalent to delayed
/// requests or to an idle proposer.
package struct ReconfigurationModel: FiniteModel {
    /// The limits that keep the reconfiguration model finite.
    package struct Bounds: Sendable {
        /// The voters of each configuration version, as a string with one letter per host.
        package var voters: [String]
        /// The ballots that may be proposed, in ascending order.
        package var ballots: [Ballot]
        /// The maximum total number of host restarts.
        package var restarts: UInt32
        /// Whether the model includes quorum reads.
        package var reads: Bool
        /// Whether hosts prefetch rows before the reconfiguration that makes them voters.
        package var prefetches: Bool
        /// Whether the register starts with a value, which the first ballot deletes and a later version may collect.
        package var collects: Bool
        /// Whether a voter collects a tombstone that it does not know to be chosen.
        ///
        /// This injected bug verifies that the model detects it.
        package var collectsUnchosen = false
        /// Whether responses of different versions form one quorum.
        ///
        /// This injected bug verifies that the model detects it.
        package var mixesVersions = false
        /// Whether a sealed host still responds under its old version.
        ///
        /// This injected bug verifies that the model detects it.
        package var respondsWhileSealed = false

        package init(
            _ voters: [String], ballots: [Ballot], restarts: UInt32 = 0, reads: Bool = false,
            prefetches: Bool = false, collects: Bool = false
        ) {
            self.collects = collects
            self.voters = voters
            self.ballots = ballots
            self.restarts = restarts
            self.reads = reads
            self.prefetches = prefetches
        }
    }

    package enum Step {
        case prepare(ballot: Int, voter: Int)
        case accept(ballot: Int, voter: Int)
        case read(voter: Int)
        case learn(version: UInt64, voter: Int)
        case learnTombstone(voter: Int)
        case prefetch(voter: Int)
        case fetch(from: Int, by: Int)
        case abandonSource(voter: Int)
        case sync(voter: Int)
        case restart(voter: Int)
    }

    /// Precomputed properties of a voter state, so that most steps do not need the full state.
    struct VoterSummary {
        let version: UInt64
        /// The version under which the voter votes, or 0 if it does not vote yet.
        let serving: UInt64
        let isServing: Bool
        let hasSealedState: Bool
        let awaitsActivatedSource: Bool
        let isRetired: Bool
        let isWriting: Bool
        /// The bit set of the ballots that the voter would reject in phase 1.
        let rejectedPrepares: UInt32
        /// The bit set of the ballots that the voter would reject in phase 2, or has already
        /// accepted.
        let rejectedAccepts: UInt32
    }

    /// The result of an event at a voter: its next state, its replies, and any violated invariant.
    struct Outcome {
        let next: UInt32
        let replies: [ReconfigurationModelVoter.Reply]
        let violation: String?
    }

    let bounds: Bounds
    let configurations: ModelConfigurations
    var voterNumbers = Interner<ReconfigurationModelVoter.Identity>()
    var voterStates: [ReconfigurationModelVoter] = []
    var summaries: [VoterSummary] = []
    var voterSteps = TransitionCache<Outcome>()
    var events = Interner<ReconfigurationModelVoter.Event>()
    var fetches = TransitionCache<[Outcome]>()
    var ballotStates = Interner<ReconfigurationModelBallot>()
    var ballotEvents = Interner<ReconfigurationModelBallot.Event>()
    var ballotSteps = TransitionCache<
        (next: UInt32, outcome: ReconfigurationModelBallot.Outcome?)
    >()
    var readerStates = Interner<ReconfigurationModelReader>()
    /// The interned chosen records.
    ///
    /// ID 0 represents the empty register.
    var records = Interner<Accepted?>()
    package private(set) var initialState = ModelState()

    package init(_ bounds: Bounds) {
        self.bounds = bounds
        self.configurations = ModelConfigurations(bounds)
        for index in 0..<self.configurations.hostCount {
            self.initialState[part: index] = self.intern(
                ReconfigurationModelVoter(index: index, self.configurations))
        }
        for (number, ballot) in bounds.ballots.enumerated() {
            let state = ReconfigurationModelBallot(number: number, ballot)
            self.initialState[part: Self.firstBallot + number] =
                self.ballotStates.intern(state).number
        }
        self.initialState[part: Self.reader] =
            self.readerStates.intern(ReconfigurationModelReader()).number
        _ = self.records.intern(nil)
        self.initialState[part: Self.newest] =
            self.records.intern(self.configurations.initialRecord).number
    }

    package func representative(of state: ModelState) -> ModelState { state }

    // MARK: - Components

    // The indices of the components in a `ModelState`. The hosts come first.
    static let firstBallot = 5
    static let reader = 10
    /// The index of the newest acknowledged record in a `ModelState`.
    static let newest = 11
    static let restarts = 12

    mutating func intern(_ voter: ReconfigurationModelVoter) -> UInt32 {
        let (number, isNew) = self.voterNumbers.intern(voter.identity)
        guard isNew else { return number }
        self.voterStates.append(voter)
        var (prepares, accepts) = (UInt32(0), UInt32(0))
        for (bit, ballot) in self.bounds.ballots.enumerated() {
            if voter.rejectsPrepare(ballot) { prepares |= 1 << UInt32(bit) }
            if voter.rejectsAccept(ballot) || voter.accepted == ballot {
                accepts |= 1 << UInt32(bit)
            }
        }
        let serving = voter.acceptor.activeConfiguration.version
        let votes = self.configurations.isVoter(voter.index, in: serving) && !voter.isActivating
        let isServing =
            voter.isServing || self.bounds.respondsWhileSealed && votes && !voter.isRetired
        self.summaries.append(
            VoterSummary(
                version: voter.version, serving: votes ? serving : 0, isServing: isServing,
                hasSealedState: voter.sealedAcceptor != nil,
                awaitsActivatedSource: voter.awaitsActivatedSource,
                isRetired: voter.isRetired, isWriting: voter.isWriting,
                rejectedPrepares: prepares, rejectedAccepts: accepts))
        return number
    }
}

/// The fixed sequence of cluster configurations in the reconfiguration model, which all hosts know
/// in advance.
struct ModelConfigurations: Sendable {
    private let versions: [ClusterConfiguration]
    /// The bit set of the voters of each version.
    private let voters: [UInt32]
    let prefetches: Bool
    let respondsWhileSealed: Bool
    let hostCount: Int
    /// The chosen record with which the voters start, and its deletion by the first ballot.
    let initialRecord: Accepted?
    let tombstone: Accepted?

    init(_ bounds: ReconfigurationModel.Bounds) {
        let first = Ballot(counter: 1, incarnation: 0)
        self.initialRecord = bounds.collects ? Accepted(ballot: first, value: [0]) : nil
        self.tombstone = bounds.collects ? Accepted(ballot: bounds.ballots[0], value: [0, 1]) : nil
        self.prefetches = bounds.prefetches
        self.respondsWhileSealed = bounds.respondsWhileSealed
        let indices = bounds.voters.map { voters in
            ModelHosts.names.indices.filter { voters.contains(ModelHosts.names[$0].text) }
        }
        self.voters = indices.map { $0.reduce(0) { $0 | 1 << UInt32($1) } }
        self.hostCount = (indices.joined().max() ?? 0) + 1
        var configurations: [ClusterConfiguration] = []
        for indices in indices {
            let voters = indices.map { Self.voter(at: $0) }
            configurations.append(
                configurations.last?.next(voters: voters, desiredVoterCount: voters.count)
                    ?? ClusterConfiguration(
                        cluster: ClusterID(high: 1, low: 1), name: "small", version: 1,
                        voters: voters, leaseDuration: .seconds(1)))
        }
        self.versions = configurations
    }

    static func voter(at index: Int) -> ClusterConfiguration.Voter {
        ClusterConfiguration.Voter(
            host: ModelHosts.names[index], acceptor: AcceptorID(high: 0, low: UInt64(index)))
    }

    var lastVersion: UInt64 { UInt64(self.versions.count) }

    func configuration(_ version: UInt64) -> ClusterConfiguration {
        self.versions[Int(version) - 1]
    }

    func isVoter(_ index: Int, in version: UInt64) -> Bool {
        version > 0 && self.voters[Int(version) - 1] >> UInt32(index) & 1 == 1
    }

    func voterCount(of version: UInt64) -> Int { self.voters[Int(version) - 1].nonzeroBitCount }
}

extension ModelState {
    /// Accesses the state of one component, for models that pack two components into each word.
    subscript(part part: Int) -> UInt32 {
        get { self[part / 2] >> UInt32(part % 2 * 16) & 0xFFFF }
        set {
            precondition(newValue <= 0xFFFF, "a part has at most 65,536 states")
            let shift = UInt32(part % 2 * 16)
            self[part / 2] = self[part / 2] & ~(0xFFFF << shift) | newValue << shift
        }
    }
}
