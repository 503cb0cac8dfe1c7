import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// A host in the reconfiguration model: a production `Acceptor`, its disk, and its state transfer.
///
/// The logic that decides which messages to respond to, and when to seal and activate, duplicates
/// that of `Node`.
struct ReconfigurationModelVoter {
    /// A voter's reply about the register.
    ///
    /// The model delivers it immediately.
    enum Reply: Hashable {
        case promise(ballot: Int, Accepted?, isCopy: Bool)
        case accepted(ballot: Int)
        case report(Accepted?, isCopy: Bool)
    }

    enum Event: Hashable {
        case prepare(Int, Ballot)
        case accept(Int, Accepted)
        case read
        /// A peer reports a newer configuration.
        case learnedVersion(version: UInt64)
        /// This voter learns that the tombstone which it stores is chosen.
        case learnedTombstone
        /// A peer asks this host to prefetch rows, because it will become a voter.
        case prefetch
        /// The activated voter from which this host copies stops responding.
        case sourceTimedOut
        /// All pending writes become durable.
        case synced
        /// The agent crashes and restarts, and loses all unsynced writes.
        case restarted
        /// No host needs the rows that this host served while it was sealed anymore.
        case sealedStateObsolete
        /// This host's state can no longer affect any other host.
        case retired
    }

    /// A page of rows from a state transfer source, with the metadata from its envelope.
    struct Page: Hashable {
        var rows: StateTransferPage
        var source: Int
        var incarnation: UInt64
        var serving: UInt64
    }

    /// The fields that distinguish two voter states.
    ///
    /// Write numbers are irrelevant while no write is pending. The voter's state is then its disk,
    /// its promise and its state transfer.
    struct Identity: Hashable {
        fileprivate let index: Int
        fileprivate let disk: DurableAcceptorState
        fileprivate let accepted: Accepted?
        fileprivate let promised: Ballot?
        fileprivate let acceptor: Acceptor?
        fileprivate let unsynced: [DurableAcceptorWrite]
        fileprivate let withheld: [Reply]
        fileprivate let phase: [UInt64]
        fileprivate let transfer: StateTransfer?
        fileprivate let sealedAcceptor: StateTransferPage?
    }

    static let register = RegisterID(bucket: ".keys", key: "k")
    /// The number of request rounds after which a silent source is abandoned.
    private static let timeoutRounds = 6

    let index: Int
    let configurations: ModelConfigurations
    private(set) var acceptor: Acceptor
    private var disk: DurableAcceptorState
    private var unsynced: [DurableAcceptorWrite] = []
    private var withheld: [Reply] = []
    /// The newest configuration version that this host knows.
    private(set) var version: UInt64 = 1
    private(set) var isSealing = false
    private(set) var isActivating = false
    private var transfer: StateTransfer?
    private(set) var awaitsActivatedSource = false
    private(set) var isRetired = false
    /// The acceptor's state when it was sealed.
    ///
    /// Pages of that state may still be in flight.
    private(set) var sealedAcceptor: Acceptor?
    private var incarnation: UInt64 = 1
    private var knowsTombstone = false

    init(index: Int, _ configurations: ModelConfigurations) {
        self.index = index
        self.configurations = configurations
        self.disk = DurableAcceptorState(acceptor: AcceptorID(high: 0, low: UInt64(index)))
        self.disk.registers[Self.register] = configurations.initialRecord
        self.acceptor = Acceptor(restoring: self.disk)
    }

    var identity: Identity {
        var copy = self.acceptor
        let lowest = Ballot(counter: 0, incarnation: 0)
        var promised: Ballot?
        // A sealed acceptor responds to no ballot, so its promise is irrelevant.
        if self.isServing || self.configurations.respondsWhileSealed,
            case .nack(let ballot) = copy.prepare(Self.register, ballot: lowest).reply
        {
            promised = ballot
        }
        return Identity(
            index: self.index, disk: self.disk,
            accepted: self.acceptor.read(Self.register).accepted, promised: promised,
            acceptor: self.isWriting ? self.acceptor : nil, unsynced: self.unsynced,
            withheld: self.withheld,
            phase: [
                self.version, self.isSealing ? 1 : 0, self.isActivating ? 1 : 0, self.incarnation,
                self.awaitsActivatedSource ? 1 : 0, self.isRetired ? 1 : 0,
                self.collectsTombstone ? 1 : 0,
            ],
            transfer: self.transfer,
            sealedAcceptor: self.sealedAcceptor.map { self.rows(of: $0, after: nil, since: 0) })
    }

    /// Whether the voter has unsynced writes, which a crash would lose.
    var isWriting: Bool { !self.unsynced.isEmpty }

    /// The ballot of the proposal that this voter has accepted, if any.
    var accepted: Ballot? { self.acceptor.acceptedBallot(of: Self.register) }

    /// Whether this voter would drop its row in a reconfiguration to the same voters (X1).
    private var collectsTombstone: Bool {
        self.knowsTombstone && self.accepted == self.configurations.tombstone?.ballot
            && self.acceptor.activeConfiguration.version < self.configurations.lastVersion
    }

    /// Whether this acceptor responds to ballots and reads.
    var isServing: Bool {
        !self.isRetired && !self.isSealing && !self.isActivating
            && self.acceptor.activeConfiguration.version == self.version
            && self.isVoter(of: self.version)
    }

    private func isVoter(of version: UInt64) -> Bool {
        self.configurations.isVoter(self.index, in: version)
    }

    func rejectsPrepare(_ ballot: Ballot) -> Bool {
        var copy = self.acceptor
        guard case .nack = copy.prepare(Self.register, ballot: ballot).reply else { return false }
        return true
    }

    func rejectsAccept(_ ballot: Ballot) -> Bool {
        var copy = self.acceptor
        let proposal = Accepted(ballot: ballot, value: [])
        let reply = copy.accept(Self.register, proposal, promiseNext: false).reply
        guard case .nack = reply else { return false }
        return true
    }

    // MARK: - Events

    /// Applies an event to this voter.
    ///
    /// - Parameters:
    ///   - event: The event to apply.
    ///   - syncsImmediately: Whether the resulting writes become durable in the same step.
    /// - Returns: The replies that the voter sends, and the invariant that the step violates, if
    ///   any.
    mutating func receive(_ event: Event, syncsImmediately: Bool) -> (
        replies: [Reply], violation: String?
    ) {
        var replies: [Reply] = []
        let promised = self.isServing ? self.acceptor.promise(of: Self.register) : nil
        switch event {
        case .learnedTombstone:
            self.knowsTombstone = self.accepted == self.configurations.tombstone?.ballot
        case .prepare(let number, let ballot):
            let response = self.acceptor.prepare(Self.register, ballot: ballot)
            guard case .promise(let accepted) = response.reply else { return ([], nil) }
            replies += self.reply(
                response,
                .promise(
                    ballot: number, accepted, isCopy: self.acceptor.isCopy(accepted)))
        case .accept(let number, let proposal):
            let response = self.acceptor.accept(Self.register, proposal, promiseNext: false)
            switch response.reply {
            case .mismatch: return ([], "I3: two values at ballot \(proposal.ballot)")
            case .nack, .promise: return ([], nil)
            case .accepted: replies += self.reply(response, .accepted(ballot: number))
            }
        case .read:
            let (accepted, afterWrite) = self.acceptor.read(Self.register)
            let report = Reply.report(accepted, isCopy: self.acceptor.isCopy(accepted))
            if afterWrite == 0 { replies.append(report) } else { self.withheld.append(report) }
        case .learnedVersion(let version): self.seal(for: version)
        case .prefetch: self.startCopying(of: self.version)
        case .sourceTimedOut:
            for _ in 0..<Self.timeoutRounds { self.transfer?.recordRound() }
            self.awaitsActivatedSource = false
        case .synced: replies += self.didWrite()
        case .restarted: self.restart()
        case .sealedStateObsolete: self.sealedAcceptor = nil
        case .retired:
            self = Self(index: self.index, self.configurations)
            self.isRetired = true
        }
        if self.isServing, event != .restarted, let promised,
            self.acceptor.promise(of: Self.register).map({ $0 < promised }) ?? true
        {
            return ([], "I48: the promise \(promised) is forgotten")
        }
        return (replies + (syncsImmediately ? self.syncAll() : []), nil)
    }

    /// Syncs until no write is pending, and returns the replies that this releases.
    mutating func syncAll() -> [Reply] {
        var replies: [Reply] = []
        while !self.unsynced.isEmpty { replies += self.didWrite() }
        return replies
    }

    private mutating func reply(_ response: Acceptor.PendingReply, _ message: Reply) -> [Reply] {
        self.unsynced += response.writes
        if response.afterWrite == 0 { return [message] }
        self.withheld.append(message)
        return []
    }

    private mutating func didWrite() -> [Reply] {
        // Commits are not numbered, because no disk in this model is rolled back (D4).
        self.disk.apply(self.unsynced, commitNumber: 0)
        self.unsynced = []
        self.acceptor.didWrite(through: self.acceptor.newestWrite)
        self.isActivating = false
        if self.isSealing {
            self.isSealing = false
            self.startTransfer()
        }
        defer { self.withheld = [] }
        return self.withheld
    }

    private mutating func restart() {
        self.acceptor = Acceptor(restoring: self.disk)
        self.unsynced = []
        self.withheld = []
        self.version = self.disk.configuration.map { UInt64($0[0]) } ?? 1
        self.isSealing = false
        self.isActivating = false
        self.transfer = nil
        self.awaitsActivatedSource = false
        self.incarnation += 1
        self.knowsTombstone = false
        self.startTransfer()
    }

    // MARK: - Sealing and activation, as in Node

    private mutating func seal(for version: UInt64) {
        _ = self.acceptor.nextWrite()
        self.withheld = []
        self.version = version
        self.isSealing = true
        self.unsynced.append(.configuration([UInt8(version)]))
    }

    private mutating func startTransfer() {
        guard self.isVoter(of: self.version) else {
            self.transfer = nil
            return
        }
        guard self.acceptor.activeConfiguration.version < self.version, !self.isActivating else {
            return
        }
        self.startCopying(of: self.version - 1)
        self.transfer?.startFinalPass(
            voterCount: self.configurations.configuration(self.version).previousVoters.count)
        // Skip ahead in time, so that the transfer waits for no source.
        for _ in 0..<Self.timeoutRounds { self.transfer?.recordRound() }
        self.activateIfReady()
    }

    private mutating func startCopying(of version: UInt64) {
        guard self.transfer?.version != version else { return }
        let isSource =
            self.acceptor.activeConfiguration.version == version
            && self.isSource(self.acceptor, of: self.version)
        self.transfer = StateTransfer(version: version, isSource: isSource)
        guard !isSource else { return }
        self.copy(.reset([]))
    }

    private mutating func copy(_ copying: StateTransfer.PageAction) {
        switch copying {
        case .store(let rows): self.unsynced += self.acceptor.storePrefetched(rows)?.writes ?? []
        case .reset(let rows):
            self.unsynced += self.acceptor.clear()?.writes ?? []
            self.copy(.store(rows))
        }
    }

    private mutating func activateIfReady() {
        let before = self.configurations.configuration(self.version).previousVoters
        guard !self.isActivating, !self.isSealing,
            let transferred = self.transfer?.transferredState(from: before)
        else { return }
        if self.isVoter(of: self.acceptor.activeConfiguration.version) {
            self.sealedAcceptor = self.acceptor
        }
        let rows = transferred.rows(missingIn: self.acceptor)
        let isSame =
            self.transfer?.isSource == true && !transferred.isExact
            && before == self.configurations.configuration(self.version).voters
        // The tombstone stays on the disk, so a restart revives it.
        let (writes, _) = self.acceptor.activate(
            version: self.version, adopting: rows, dropping: transferred.dropped,
            collecting: isSame && rows.isEmpty && self.collectsTombstone ? [Self.register] : [],
            ceiling: transferred.ceiling)
        self.transfer = nil
        self.awaitsActivatedSource = false
        self.isActivating = true
        self.unsynced += writes
    }

    // MARK: - Rows

    /// Returns the pages that this host can send for a state transfer request: one from its current
    /// state, and one from its sealed state.
    private func pages(for request: PeerMessage, of version: UInt64) -> [Page] {
        guard case .transferRequest(_, let incarnation, let write, let last) = request else {
            return []
        }
        let isSame = incarnation == self.incarnation
        let sealed = self.sealedAcceptor.map { [$0] } ?? []
        let isSilent = self.isSealing || self.isActivating || self.version != version
        return (sealed + (isSilent ? [] : [self.acceptor])).compactMap { acceptor in
            guard self.isSource(acceptor, of: version) else { return nil }
            // A page is withheld until its rows are durable, which is equivalent to a later
            // request.
            guard acceptor.newestWrite == acceptor.durableWrite else { return nil }
            let rows = self.rows(
                of: acceptor, after: isSame ? last : nil, since: isSame ? write : 0)
            return Page(
                rows: rows, source: self.index, incarnation: self.incarnation,
                serving: acceptor.activeConfiguration.version)
        }
    }

    private func isSource(_ acceptor: Acceptor, of version: UInt64) -> Bool {
        self.configurations.configuration(version).isTransferSource(
            ModelConfigurations.voter(at: self.index),
            activeVersion: acceptor.activeConfiguration.version)
    }

    private func rows(
        of acceptor: Acceptor, after last: RegisterID?, since write: UInt64
    ) -> StateTransferPage {
        // The only row gets a new ballot with each write, so the ballot serves as the write number.
        let newest = acceptor.acceptedBallot(of: Self.register).map {
            $0.counter << 8 | $0.incarnation
        }
        let through = 1 + (newest ?? 0)
        var rows = acceptor.rows(
            after: last, since: write < through ? 0 : acceptor.newestWrite, scanLimit: 16,
            byteLimit: 4096)
        // Without prefetching, every page is a complete copy.
        rows.newestWrite = self.configurations.prefetches ? through : 0
        return rows
    }

    /// Returns the possible states of this host after it requests rows from `source`, one for each
    /// response.
    func fetching(from source: Self) -> [Self] {
        var copy = self
        guard !self.isSealing, !self.isActivating,
            let request = copy.transfer?.nextRequest(to: ModelHosts.names[source.index], number: 1)
        else { return [] }
        return source.pages(for: request, of: self.version).map { page in
            var next = copy
            next.apply(page)
            return next
        }
    }

    private mutating func apply(_ page: Page) {
        guard var transfer = self.transfer else { return }
        let isActivated = transfer.isFinal && page.serving == self.version
        guard isActivated || page.serving == transfer.version else { return }
        let copying = transfer.handlePage(
            page.rows, from: ModelHosts.names[page.source], incarnation: page.incarnation,
            hasActivated: isActivated,
            acceptor: self.acceptor)
        self.transfer = transfer
        if copying == .reset([]) { self.awaitsActivatedSource = true }
        if !transfer.isSource { self.copy(copying) }
        self.activateIfReady()
    }
}
