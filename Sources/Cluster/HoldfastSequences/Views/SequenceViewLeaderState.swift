import HoldfastCore
import HoldfastPaxos

/// The state of a sequence view's leader.
///
/// The leader first forms the view, and then grants and replicates batches of numbers in it. This
/// type does the bookkeeping, and `SequenceViewParticipant+Leader.swift` sends the messages. The state
/// is kept only in memory, because a restarted leader forms a new view.
struct SequenceViewLeaderState: Hashable, Sendable {
    /// The progress of one host in joining the view (N1).
    ///
    ///     preparing ──last chunk──▶ promised ──all have promised──▶ installing ──last chunk──▶ installed
    ///
    /// The view opens when all hosts are `installed`. A cursor is `nil` at the start of the state.
    enum JoinProgress: Hashable, Sendable {
        /// The leader waits for the chunk of the host's state that begins at the cursor.
        case preparing(from: IDSequenceGossipCursor?)
        case promised
        /// The leader waits for the host to persist a chunk of the merged state.
        ///
        /// `next` is the start of the following chunk, or `nil` if this is the last.
        case installing(chunk: UInt32, from: IDSequenceGossipCursor?, next: IDSequenceGossipCursor?)
        case installed
    }

    /// The numbers that the leader granted for a host's latest batch, with one list for each request.
    struct Grant: Hashable, Sendable {
        var batch: UInt64
        var ranges: [[ClosedRange<UInt64>]]
    }

    /// A batch of one host's numbers that the leader is replicating to the other members (N4).
    struct Replication: Hashable, Sendable {
        var batch: UInt64
        var gossip: [IDSequenceGossipState]
        /// The members that have not persisted the batch yet.
        var pendingHosts: Set<HostName>
        var ageHeartbeats = 0
    }

    let view: IDSequenceMembershipView

    // MARK: Forming the view

    private(set) var progress: [HostName: JoinProgress]
    /// The incarnation in which each host promised the view.
    var incarnations: [HostName: UInt64] = [:]
    var isOpen = false
    /// The number of heartbeat intervals since any host last made progress in joining the view.
    private(set) var ageHeartbeats = 0
    /// The value of `ageHeartbeats` at which unanswered messages are next retransmitted.
    private var retransmissionAgeHeartbeats = 1
    private var backoffHeartbeats = 2

    // MARK: Serving the open view

    /// The lowest number of each sequence that may still be free.
    private var cursors: [IDSequenceName: UInt64] = [:]
    private(set) var allocatedCount: UInt64 = 0
    /// The latest grant to each host, which is sent again if the host repeats its request.
    var grants: [HostName: Grant] = [:]
    var replications: [HostName: Replication] = [:]
    /// The last batch of each host that all members have persisted.
    var committedBatches: [HostName: UInt64] = [:]

    init(_ view: IDSequenceMembershipView) {
        self.view = view
        self.progress = Dictionary(
            uniqueKeysWithValues: view.hosts.map { ($0, JoinProgress.preparing(from: nil)) })
    }

    mutating func setProgress(_ progress: JoinProgress, of host: HostName) {
        self.progress[host] = progress
    }

    func haveAllReached(_ stage: JoinProgress) -> Bool {
        self.progress.values.allSatisfy { $0 == stage }
    }

    /// Returns whether `host` may allocate numbers in the view that has `ballot`.
    func serves(_ host: HostName, in ballot: Ballot) -> Bool {
        self.isOpen && self.view.ballot == ballot && self.progress[host] != nil
    }

    /// Returns the lowest numbers that are neither in `map` nor granted in this view (N3).
    ///
    /// The result is empty if the sequence has too few numbers left.
    mutating func takeNumbers(
        for item: IDSequencePeerMessage.AllocationItem, notIn map: AllocatedIDBallotMap
    ) -> [ClosedRange<UInt64>] {
        let start = self.cursors[item.name] ?? 1
        let ranges = map.free(from: start, count: item.count)
        guard ranges.total == item.count, let last = ranges.last?.upperBound else { return [] }
        invariant(
            ranges.allSatisfy { $0.lowerBound >= start && map.span(of: $0.lowerBound) == nil },
            "N3: a granted number is neither known to be in use nor granted before")
        // mutant n3EachOnce: start
        self.cursors[item.name] = last + 1
        self.allocatedCount += UInt64(item.count)
        return ranges
    }

    /// Restarts the retransmission timer, because a host has responded.
    mutating func recordProgress() {
        self.backoffHeartbeats = max(2, self.backoffHeartbeats / 2)
        self.ageHeartbeats = 0
        self.retransmissionAgeHeartbeats = self.backoffHeartbeats - 1
    }

    /// Advances the timer by one heartbeat interval, and returns whether to retransmit unanswered
    /// messages.
    ///
    /// Retransmissions back off, because a slow link may still deliver the original.
    mutating func advanceTimer() -> Bool {
        defer { self.ageHeartbeats += 1 }
        guard !self.isOpen, self.ageHeartbeats >= self.retransmissionAgeHeartbeats else {
            return false
        }
        self.backoffHeartbeats = min(2 * self.backoffHeartbeats, 16)
        self.retransmissionAgeHeartbeats = self.ageHeartbeats + self.backoffHeartbeats
        return true
    }
}
