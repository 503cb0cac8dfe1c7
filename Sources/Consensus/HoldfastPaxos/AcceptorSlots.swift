import HoldfastCore

/// An acceptor's promises and accepted values, which only `apply` changes (P3).
///
/// While the acceptor votes, no promise decreases, and a row changes only by an acceptance. To
/// change rows in any other way, it must stop voting. It then votes again only in a new version,
/// whose base covers all earlier promises.
struct AcceptorSlots: Hashable, Sendable {
    /// The state of a register that has an accepted value.
    struct Slot: Hashable, Sendable {
        let promised: Ballot
        let accepted: Accepted
        /// The number of the last write that stored the accepted value.
        let write: UInt64
    }

    enum Change {
        case promise(Ballot)
        case accept(Slot)
        /// Replaces or removes the row of an acceptor that is not voting.
        case copy(Accepted?, write: UInt64)
    }

    private(set) var rows = BucketedMap<RegisterID, Slot>()
    /// The ballot through which every register counts as promised (P5 °).
    private var minimumPromise: Ballot?
    /// The promises for registers without a row, in two generations of at most `limit` each.
    private var recentPromises: [RegisterID: Ballot] = [:]
    private var olderPromises: [RegisterID: Ballot] = [:]
    /// The ballot that covers the evicted promises, and applies to every register without a row or a promise.
    private var evictedPromise: Ballot?
    private let limit: Int
    /// The version in which the acceptor votes, which is 0 while it does not.
    private(set) var activeConfiguration: ActiveConfiguration
    /// Whether the acceptor may have promised a ballot.
    ///
    /// A new data directory has version 1, but can still be filled from a backup.
    private var hasVoted: Bool

    /// Creates the slots of a restarted acceptor, in which every register is promised through `minimumPromise`.
    init(
        rows: [RegisterID: Accepted], minimumPromise: Ballot?,
        activeConfiguration: ActiveConfiguration, limit: Int
    ) {
        (self.minimumPromise, self.limit) = (minimumPromise, limit)
        (self.activeConfiguration, self.hasVoted) = (activeConfiguration, false)
        // Insertions in ascending order move no elements.
        for register in rows.keys.sorted() {
            self.apply(.copy(rows[register], write: 0), to: register)
        }
        self.hasVoted = minimumPromise != nil
    }

    /// The number of promises that are kept for registers without a row.
    var promiseCount: Int { self.recentPromises.count + self.olderPromises.count }

    /// Returns the highest ballot that counts as promised for `register`, whose row is `slot`.
    func promise(of register: RegisterID, _ slot: Slot?) -> Ballot? {
        let own =
            slot?.promised ?? self.recentPromises[register] ?? self.olderPromises[register]
            ?? self.evictedPromise
        guard let own, let minimum = self.minimumPromise else { return own ?? self.minimumPromise }
        return max(own, minimum)
    }

    /// Changes the state of one register, and stops the process if that would break P3.
    mutating func apply(_ change: Change, to register: RegisterID) {
        let ballot: Ballot
        let before: Ballot?
        switch change {
        case .copy(let accepted, let write):
            invariant(
                !self.hasVoted || self.activeConfiguration.version == 0,
                "P3, P11: while an acceptor votes, only an acceptance changes a row")
            self.rows[register] = accepted.map {
                // mutant p3AcceptedIsPromised: Slot(promised: Ballot(counter: 0, incarnation: 0), accepted: $0, write: write)
                Slot(promised: $0.ballot, accepted: $0, write: write)
            }
            return
        case .promise(let promised):
            let slot = self.rows[register]
            (ballot, before) = (promised, self.promise(of: register, slot))
            if let slot {
                self.rows[register] = Slot(
                    promised: promised, accepted: slot.accepted, write: slot.write)
            } else {
                self.remember(promised, for: register)
            }
        case .accept(let slot):
            invariant(slot.promised >= slot.accepted.ballot, "P3: an accepted ballot is promised")
            let previous = self.rows.updateValue(slot, for: register)
            (ballot, before) = (slot.accepted.ballot, self.promise(of: register, previous))
            if previous == nil {
                (self.recentPromises[register], self.olderPromises[register]) = (nil, nil)
            }
        }
        invariant(
            ballot >= before ?? ballot && self.activeConfiguration.version > 0,
            "P3: \(ballot) reaches a voter, and is not below its promise")
        self.hasVoted = true
    }

    /// Stores a promise for a register without a row, and evicts the older generation if the recent one is full.
    ///
    /// A refused change of a missing key leaves such a promise. The eviction does not affect
    /// registers with a row, and costs a creation that is in progress at most a retry.
    private mutating func remember(_ ballot: Ballot, for register: RegisterID) {
        self.olderPromises[register] = nil
        self.recentPromises[register] = ballot
        guard self.recentPromises.count > self.limit else { return }
        if let highest = self.olderPromises.values.max() {
            let counter = max(highest.counter, self.evictedPromise?.counter ?? 0)
            // mutant p3EvictedPromiseIsKept: nil
            self.evictedPromise = Ballot(counter: counter, incarnation: .max)
        }
        self.olderPromises = exchange(&self.recentPromises, with: [:])
    }

    mutating func stopVoting() {
        self.activeConfiguration = ActiveConfiguration(version: 0, base: 0)
    }

    /// Starts voting in a version, and treats every register as promised through its base.
    ///
    /// - Parameters:
    ///   - active: The version and its base.
    ///   - highestCounter: An upper bound on all counters that the acceptor has promised or stored.
    mutating func startVoting(in active: ActiveConfiguration, above highestCounter: UInt64) {
        invariant(
            active.base >= min(highestCounter, Limits.counter),
            "M5, M6: the base covers every earlier promise and every transferred row")
        self.minimumPromise = Ballot(counter: active.base, incarnation: .max)
        (self.recentPromises, self.olderPromises, self.evictedPromise) = ([:], [:], nil)
        (self.activeConfiguration, self.hasVoted) = (active, true)
    }
}
