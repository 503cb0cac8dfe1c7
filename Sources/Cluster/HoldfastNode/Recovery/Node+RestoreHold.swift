import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Starts no job in a restored cluster until a quorum read shows that it is released (R13).
extension Node {
    /// The result of the latest read of `RestoreHold.entry`.
    struct HoldReading: Sendable {
        /// The cluster that was read, because a recovery can lose the release.
        let cluster: ClusterID
        let isHeld: Bool
    }

    /// The reading for the current cluster, if there is one.
    var currentHold: HoldReading? {
        self.holdReading.flatMap { $0.cluster == self.configuration?.cluster ? $0 : nil }
    }

    /// Whether this cluster was restored or recovered, and is not known to be released.
    var mayBeOnHold: Bool {
        // mutant r13RestoreStartsNothing: false
        self.configuration?.origin != nil && self.currentHold?.isHeld != false
    }

    /// Adds the hold to the rows of a backup, before they become a cluster.
    ///
    /// `base` is above the counter of every row.
    mutating func storeHold(below base: Token, _ options: RestoreOptions) {
        let register = RestoreHold.entry.register
        let sessions = Self.sessions(of: self.acceptor).values.compactMap { $0.details }
        var addresses = options.addresses + sessions.map { $0.address }
        // M19: the old cluster may switch to any duration that a host has asked for.
        var leases = [options.longestLease] + sessions.compactMap { $0.leaseDuration }
        // The backup may be of a cluster that was itself on hold.
        if case .present(let earlier) = Self.hold(in: self.acceptor.read(register).accepted),
            earlier.isActive
        {
            addresses += earlier.addresses
            leases.append(earlier.longestLease ?? .zero)
        }
        var hold = RestoreHold(addresses: addresses)
        (hold.longestLease, hold.above) = (leases.max(), options.above)
        let record = hold.record(token: base - 1, at: self.now.wall)
        let ballot = Ballot(counter: base - 1, incarnation: .max)
        let row = RegisterRow(
            register: register, accepted: Accepted(ballot: ballot, value: record.bytes))
        if let (writes, number) = self.acceptor.storePrefetched([row]) {
            self.write(writes, number: number)
        }
    }

    private static func hold(in row: Accepted?) -> Stored<RestoreHold> {
        switch Stored<EntryRecord>(row?.value) {
        case .present(let record): Stored(record.value)
        case .absent: .absent
        case .unreadable: .unreadable
        }
    }

    static func isHeld(_ row: Accepted?) -> Bool {
        switch Self.hold(in: row) {
        case .present(let hold): hold.isActive
        case .absent: false
        case .unreadable: true
        }
    }

    /// Reads the hold, as every heartbeat does until the cluster is released.
    mutating func readHoldIfNeeded() {
        guard self.mayBeOnHold, let cluster = self.configuration?.cluster else { return }
        self.read(RestoreHold.entry.register, for: .readHold(cluster), within: .seconds(2))
    }

    mutating func didReadHold(of cluster: ClusterID, _ outcome: RegisterChangeOutcome) {
        guard self.mayBeOnHold, cluster == self.configuration?.cluster else { return }
        let isHeld: Bool
        switch outcome {
        case .chosen(let row): isHeld = Self.isHeld(row)
        case .refused(.identity, nil): isHeld = false
        case .refused, .unknown, .notProposed: return
        }
        self.holdReading = HoldReading(cluster: cluster, isHeld: isHeld)
        guard !isHeld else { return }
        self.placementVersion += 1
        self.fullScanNanoseconds = 0
        self.reconcileAll()
    }

    /// Returns why a recovery must not end the hold now.
    func refusal(toEndHoldAbove above: Token?) -> MembershipRefusal? {
        guard self.currentHold?.isHeld == true, self.quorum.isAvailable else { return .busy }
        do {
            _ = try self.recoveryPreview.base(clock: self.now.wall, above: above)
            return nil
        } catch {
            return .wrongClock(error)
        }
    }

    /// Takes the next step toward being the only voter, so that the recovery ends the cluster on hold.
    ///
    /// The other voters are alive, and would otherwise continue without this one. On an external
    /// store, the mark of the head stops the voter instead.
    ///
    /// - Returns: Whether no other host can decide anything.
    mutating func takeAllVotes(_ configuration: ClusterConfiguration) -> Bool {
        // mutant r13ReleaseStopsVoters: false
        guard self.externalStore.areDisksAuthoritative else { return true }
        guard configuration.voters != [self.localVoter] else { return self.mayVote }
        if self.voterChange.next == nil, self.quorum.isAvailable {
            self.startVoterChange(
                to: configuration.next(
                    voters: [self.localVoter], desiredVoterCount: configuration.desiredVoterCount))
        }
        return false
    }
}
