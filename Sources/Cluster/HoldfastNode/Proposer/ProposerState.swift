import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// A change to a register of any record type.
package indirect enum RegisterChange: Hashable, Sendable {
    case key(KeyRecordChange)
    case session(SessionChange)
    case entry(EntryRecordChange)
    case host(HostRecordChange)
    /// Sets the next configuration, unless another one is already set (M1).
    case nextConfiguration(ClusterConfiguration)
    /// Reads the register with a full ballot.
    ///
    /// The record is written back unless the promises already agree on it (P8).
    case identity
    /// Writes the record back unconditionally, for a minority that lacks it or has a later proposal (S2 °, P11, P21).
    case rewrite

    /// The size of the value that the change writes to an entry in bytes, or 0 if it writes none.
    var valueSize: Int {
        if case .entry(.put(let put, _)) = self { put.value.count } else { 0 }
    }

    /// Whether applying the change twice is harmless (P9).
    var isIdempotent: Bool {
        switch self {
        case .key(let change): change.isSafeToRepeat
        case .entry(let change): change.isSafeToRepeat
        // A session change names its epoch and nonce, and a close is final.
        case .session, .identity, .rewrite: true
        // A host record identifies its latest change, and the next configuration is written only
        // once.
        case .host, .nextConfiguration: true
        }
    }
}

/// The reason why a change was not applied to a register's record.
package enum RegisterChangeRefusal: Hashable, Sendable {
    case key(KeyRecordChange.Refusal)
    case session(SessionChange.Refusal)
    case entry(EntryRecordChange.Refusal)
    case host(HostRecordChange.Refusal)
    /// A different next configuration was already chosen.
    case otherConfiguration
    case identity
    /// The record has a format that this release cannot decode.
    case unsupportedFormat
    /// The new session, host or configuration record would exceed a limit of its decoders (P1).
    case tooLarge
}

/// The outcome of a change or read of a register.
package enum RegisterChangeOutcome: Hashable, Sendable {
    /// The given record is chosen and includes the change.
    case chosen(Accepted)
    /// The change was rejected because of the given record, which is `nil` if the register is
    /// empty.
    case refused(RegisterChangeRefusal, Accepted?)
    case unknown
    /// The change was never proposed, and never will be.
    case notProposed
}

/// Identifies the operation that requested a change or read, so that the outcome can be routed back
/// to it.
enum ProposalOrigin: Equatable, Sendable {
    case readRequest(RequestID, Key)
    case changeRequest(RequestID, Key)
    case claim(Key, Nonce)
    /// The read of a key's stored template, which follows the claim with this nonce (C38).
    case readTemplate(of: Key, Nonce)
    case started(Key)
    case free(Key, Token)
    case reap(Key)
    case openSession(Epoch, Nonce)
    case closeSession(SessionID)
    case releaseSession(Epoch, Nonce)
    case writeBackSession(Epoch, Nonce)
    case readSession
    /// The read of the hold of a restored cluster (R13).
    case readHold(ClusterID)
    case background
    /// A read for the cache that fell back to a full ballot.
    ///
    /// `cached` is the ballot that was cached when the read started (X4).
    case refresh(RegisterID, cached: Ballot?)
    case lock(Key, Nonce, LockProposalKind)
    case forwarded(HostName, attempt: UInt64)
    case entryRequest(RequestID, EntryID)
    case deleteEntry(EntryID, Token)
    case readHolding(EntryBoundKeyHolding)
    /// A change of a host record that a user requested.
    case hostRequest(RequestID)
    case nextConfiguration
    case move(Key)
    case readDependency(of: Key)
    case startDependency

    /// The request of a user, who waits for the outcome and must get it at the deadline.
    var request: RequestID? {
        switch self {
        case .readRequest(let id, _), .changeRequest(let id, _), .entryRequest(let id, _),
            .hostRequest(let id):
            id
        default: nil
        }
    }

    var isUserRequest: Bool { self.request != nil }
}

/// A change to a register that is queued or in flight.
package struct PendingChange: Equatable, Sendable {
    /// A ballot of this host that carried the change, and was not seen to be chosen.
    struct Proposal: Equatable, Sendable {
        let counter: UInt64
        /// The proposal that applied the change, or `nil` if this ballot's record lacks the change.
        let applied: Accepted?
    }

    /// Whether a record descends from a proposal that applied the change.
    enum Resolution: Equatable {
        case applied(by: Accepted)
        case notApplied
        case unknown
    }

    package let id: UInt64
    package let change: RegisterChange
    let origin: ProposalOrigin
    /// The monotonic time at which the change times out.
    let deadlineNanoseconds: Int64
    /// The first ballot under which the change may have been proposed (P9 °).
    package internal(set) var firstProposed: Ballot?
    /// The record's last request at the time that the change was first proposed.
    var marker: LastRequestMarker?
    /// The counter that a ballot must exceed to carry the change.
    ///
    /// This excludes a ballot that was in flight when the change was forwarded to this host (P7 °).
    var above: UInt64 = 0
    /// The highest counter under which a forwarded change may be proposed (P7 °).
    var through: UInt64?
    var wasForwarded = false
    /// Whether a record that included the change may have been deleted and garbage collected since
    /// it was proposed (M7 °).
    package internal(set) var mayBeCollected = false
    /// The unfinished ballots of a change that is not idempotent, oldest first (P9 °).
    var proposals: [Proposal] = []

    /// Determines from the writers of a record whether it includes the change (P9 °).
    ///
    /// - Parameters:
    ///   - found: A record of the change's register.
    ///   - register: That register.
    ///   - proposer: The incarnation of this host's ballots.
    /// - Returns: `unknown` if the record's recent writers do not tell.
    func resolve(in found: Accepted, of register: RegisterID, proposer: UInt64) -> Resolution {
        // mutant p9NonceIsRecognized: return .unknown
        guard let first = self.proposals.first else { return .unknown }
        let writers: RecentWriters
        switch RegisterContent(register, found.value, KeyRecordDecoder()) {
        case .key(let record?): writers = record.writers
        case .entry(let record?): writers = record.writers
        case .key, .entry, .session, .host, .nextConfiguration, .unreadable: return .unknown
        }
        let last = writers.lastCounter(of: proposer)
        if last.isExact, let proposal = self.proposals.first(where: { $0.counter == last.counter })
        {
            return proposal.applied.map(Resolution.applied) ?? .notApplied
        }
        // The primary of a reclaimed change may have applied it in a ballot of its own.
        return last.counter < first.counter && !self.wasForwarded ? .notApplied : .unknown
    }

    /// Records that the change is proposed at `ballot`, applied to a record with the given marker.
    mutating func recordProposal(at ballot: Ballot, marker found: LastRequestMarker?) {
        self.firstProposed = min(self.firstProposed ?? ballot, ballot)
        guard let known = self.marker else {
            self.marker = found
            return
        }
        // Any of the proposals may be chosen, so the lowest version applies.
        self.marker?.version = min(known.version, found?.version ?? 0)
        // mutant p9MarkerPrecedesAllProposals: false
        if found?.lastRequest != known.lastRequest { self.marker?.precedesAllProposals = false }
    }

    /// Returns whether a record with this last request has seen neither the change nor a later one (P9 °).
    ///
    /// A request is applied at most once, so it cannot both precede the change and follow it.
    func isAbsent(after lastRequest: Nonce?) -> Bool {
        self.marker.map { $0.precedesAllProposals && $0.lastRequest == lastRequest } ?? false
    }

    /// Returns the lowest entry version to which the change may have been applied in the history of
    /// `record` (P9 °).
    ///
    /// The marker of a forwarded change comes only from the originating host's cache. That record
    /// may have been garbage collected, after which versions restart (X1).
    func lowestVersion(before record: EntryRecord) -> UInt64 {
        guard let marker = self.marker else { return 0 }
        let isAncestor = marker.lastRequest.map(record.recentRequests.contains) ?? false
        return !self.wasForwarded || isAncestor ? marker.version : 0
    }
}

extension PendingChange {
    /// Creates a change that has no deadline and whose outcome is ignored.
    package init(_ change: RegisterChange) {
        self.init(id: 0, change: change, origin: .background, deadlineNanoseconds: .max)
    }
}

/// Identifies the last request that a record contained, so that a retry can detect whether the
/// record has changed.
struct LastRequestMarker: Equatable, Sendable {
    let lastRequest: Nonce?
    /// For an entry, the lowest version to which the change was applied in a proposal.
    var version: UInt64 = 0
    /// Whether every proposal of the change is known to follow `lastRequest`.
    var precedesAllProposals = true
}

/// A ballot that a majority has already promised, so that the next change can skip the prepare
/// phase (P6).
package struct PreparedBallot: Hashable, Sendable {
    package let ballot: Ballot
    package let lastChosen: Accepted

    /// Creates the ballot that was promised together with a chosen proposal.
    ///
    /// Its counter is one higher. It exists only if a majority accepted the proposal and no voter
    /// rejected it (P2).
    package init?(after chosen: Accepted, by proposer: Proposer) {
        guard !proposer.wasRejected else { return nil }
        self.ballot = chosen.ballot.next
        self.lastChosen = chosen
    }
}

/// The proposer's state for one register: the queued changes, the in-flight ballot and the retry
/// state.
struct ProposerState: Equatable, Sendable {
    struct Attempt: Equatable, Sendable {
        let id: UInt64
        var proposer: Proposer
        /// The changes in this ballot, with the result that each has if the ballot is chosen.
        ///
        /// They have the order of the queue.
        var results: [ChangeResult] = []
        /// The proposed record, from the start of the accept phase until it is chosen.
        var proposal: Accepted?
        /// The prepared ballot that the attempt uses, if it skips the prepare phase (P6).
        let prepared: PreparedBallot?
        /// The monotonic time at which the attempt started.
        ///
        /// It times out at `deadlineNanoseconds`.
        let startNanoseconds: Int64
        let deadlineNanoseconds: Int64

        mutating func advance(_ body: (inout Proposer) -> Proposer.Step?) -> Proposer.Step? {
            body(&self.proposer)
        }
    }

    struct ChangeResult: Equatable, Sendable {
        let id: UInt64
        /// The reason why the change was rejected, or `nil` if the proposed value includes it.
        let refusal: RegisterChangeRefusal?
        /// The earlier proposal that applied the change, if later changes have followed it.
        var earlier: Accepted?
        /// Whether the change is rejected although an earlier proposal may have applied it.
        var isInDoubt = false
    }

    /// The evidence that other hosts are changing the register, so that changes go to its primary (P7).
    struct Contention: Equatable, Sendable {
        /// The monotonic time at which the ballot that was preempted began.
        let sinceNanoseconds: Int64
        /// The monotonic time after which this host proposes its changes itself again.
        var untilNanoseconds: Int64
        /// The highest counter that was seen to win.
        var counter: UInt64
    }

    var queue: [PendingChange] = []
    /// The in-flight ballot, if any, which is stored out of line because most registers are idle.
    private var inFlight: [Attempt] = []
    /// Whether the `retryProposal` timer may be set.
    var hasRetryTimer = false
    /// The ID of the previous attempt, for which a late rejection may still arrive.
    var lastAttempt: UInt64?
    var prepared: PreparedBallot?
    /// The highest ballot counter that this host has seen for the register (P7).
    var counter: UInt64 = 0
    var failures = 0
    var contention: Contention?
    /// The monotonic time at which the last attempt ended.
    var lastEndNanoseconds: Int64 = 0
    /// The monotonic time at which another host last read the register.
    var lastPeerReadNanoseconds = Int64.min
    /// The counter of the last ballot under which this host proposed a value.
    private var proposedCounter: UInt64 = 0

    init(counter: UInt64 = 0) { self.counter = counter }

    var attempt: Attempt? {
        get { self.inFlight.first }
        // The attempt is moved out while it changes, so that its collections are not copied.
        _modify {
            var attempt = self.inFlight.popLast()
            defer { if let attempt { self.inFlight.append(attempt) } else { self.inFlight = [] } }
            yield &attempt
        }
    }

    var attemptID: UInt64? { self.isInFlight ? self.inFlight[0].id : nil }
    var isInFlight: Bool { !self.inFlight.isEmpty }
    var isIdle: Bool { self.queue.isEmpty && !self.isInFlight }

    mutating func raiseCounter(to counter: UInt64) { self.counter = max(self.counter, counter) }

    /// Removes and returns the queued changes that satisfy `predicate`.
    mutating func removeChanges(where predicate: (PendingChange) -> Bool) -> [PendingChange] {
        defer { self.queue.removeAll(where: predicate) }
        return self.queue.filter(predicate)
    }

    /// Returns whether the last ballot failed, another host wrote `found`, or another host has
    /// read the register in the last second (P16).
    func isContended(_ proposal: Accepted, over found: Accepted?, at now: ClockReading) -> Bool {
        self.failures > 0 || self.lastPeerReadNanoseconds > now.monotonicNanoseconds - 1_000_000_000
            || found.map { $0.ballot.incarnation != proposal.ballot.incarnation } ?? false
    }

    /// Notes in each of its changes what the unfinished proposal did with it (P9 °).
    mutating func recordUnfinishedProposal() {
        guard self.isInFlight, let proposal = self.inFlight[0].proposal else { return }
        let results = Dictionary(uniqueKeysWithValues: self.inFlight[0].results.map { ($0.id, $0) })
        for position in self.queue.indices {
            let pending = self.queue[position]
            guard pending.firstProposed != nil, !pending.change.isIdempotent,
                let result = results[pending.id], !result.isInDoubt
            else { continue }
            self.queue[position].proposals.append(
                PendingChange.Proposal(
                    counter: proposal.ballot.counter,
                    applied: result.refusal == nil ? result.earlier ?? proposal : nil))
        }
    }

    /// Records that `attempt` proposes a value that is derived from `found`.
    mutating func recordProposal(of attempt: Attempt, basedOn found: Accepted?) {
        let ballot = attempt.proposer.ballot
        invariant(ballot.counter > self.proposedCounter, "P2: ballot \(ballot) is used only once")
        invariant(
            attempt.prepared == nil || found?.ballot.next == ballot,
            "P6: a prepared ballot builds on the proposal that prepared it")
        self.proposedCounter = ballot.counter
        self.attempt = attempt
    }
}
