package import HoldfastCore
import HoldfastPaxos

/// One host's part in the view protocol for sequences: it promises views, stores their state and
/// allocates numbers.
///
/// The type has no notion of time, so it can be model-checked exhaustively. A view is a ballot
/// whose quorum is all of its members:
///
///     outside ──prepare──▶ promised ──all chunks──▶ installed ──opened──▶ open
///        ▲                    ▲ a higher ballot, in any phase              │
///        └── a failed write   └────────────────────────────────────────────┘
///
/// A message that reflects stored state is sent only after all earlier writes are durable (N2, N4).
package struct SequenceViewParticipant: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        case outside
        case promised(nextChunk: UInt32)
        case installed
        case open
    }

    /// A peer message or client response that is withheld until a write is durable.
    private enum Output: Hashable, Sendable {
        case message(IDSequencePeerMessage, to: HostName)
        case response(UInt64, IDSequenceResponse)
    }

    private struct DeferredOutput: Hashable, Sendable {
        var write: UInt64
        var output: Output
    }

    /// The state from before a write, which is restored if the write fails.
    private struct Checkpoint: Hashable, Sendable {
        var write: UInt64
        var state: DurableIDSequenceState
    }

    let host: HostName
    /// A random number that identifies this incarnation of the process.
    private(set) var incarnation: UInt64
    var durableState: DurableIDSequenceState
    var view: IDSequenceMembershipView?
    var phase = Phase.outside
    /// The leader's state, if this host leads its view.
    var leaderState: SequenceViewLeaderState?
    /// This host's pending allocation requests.
    var allocations = IDAllocationQueue()

    /// The current wall-clock time, which is used only to timestamp renumberings for display.
    var wallTime = WallTime(milliseconds: 0)

    private(set) var newestWrite: UInt64 = 0
    private var durableWrite: UInt64 = 0
    private var checkpoints: [Checkpoint] = []
    private var committed: DurableIDSequenceState
    private var deferredOutputs: [DeferredOutput] = []
    private var loopbackMessages: [IDSequencePeerMessage] = []
    private var effects: [IDSequenceEffect] = []

    /// Creates a member that belongs to no view.
    ///
    /// `incarnation` must be a fresh random number at each start. `newDiskID` is used if the store
    /// has no disk ID yet.
    package init(
        host: HostName, stored: StoredIDSequenceState, incarnation: UInt64, newDiskID: UInt64
    ) {
        self.host = host
        self.incarnation = incarnation
        self.durableState = DurableIDSequenceState(host: host, stored: stored, newDiskID: newDiskID)
        self.committed = self.durableState
    }

    /// Returns the effects that have accumulated since the last call, in execution order.
    package mutating func drainEffects() -> [IDSequenceEffect] {
        self.commit()
        defer { self.effects = [] }
        return self.effects
    }

    /// Handles an encoded message from `host`.
    ///
    /// A malformed message is dropped.
    package mutating func receive(_ bytes: [UInt8], from host: HostName) {
        guard let message = try? IDSequencePeerMessage(bytes: bytes) else { return }
        self.receive(message, from: host)
    }

    mutating func receive(_ message: IDSequencePeerMessage, from host: HostName) {
        self.handle(message, from: host)
        self.deliverLoopbackMessages()
    }

    /// Delivers the messages that this host has sent to itself, within the same step.
    mutating func deliverLoopbackMessages() {
        while !self.loopbackMessages.isEmpty {
            let messages = self.loopbackMessages
            self.loopbackMessages = []
            for message in messages { self.handle(message, from: self.host) }
        }
    }

    private mutating func handle(_ message: IDSequencePeerMessage, from host: HostName) {
        switch message {
        case .heartbeat: break
        case .prepare(let view, let cursor):
            if host == view.leader { self.promise(view, from: cursor) }
        case .promised(let ballot, let incarnation, let cursor, let chunk):
            self.handlePromise(ballot, from: host, incarnation, cursor, chunk)
        case .install(let ballot, let chunk, let gossip, let isLast):
            self.handleInstall(ballot, from: host, chunk, gossip, isLast: isLast)
        case .installed(let ballot, let chunk): self.handleInstalled(ballot, chunk, by: host)
        case .opened(let ballot):
            if self.view?.leader == host { self.open(ballot) }
        case .allocate(let ballot, let batch, let items):
            self.handleAllocate(ballot, batch, items, to: host)
        case .grant(let ballot, let batch, let grants):
            if self.view?.leader == host { self.handleGrant(ballot, batch, grants) }
        case .owned(let ballot, let batch, let gossip):
            self.replicate(ballot, batch, gossip, of: host)
        case .replicate(let ballot, let owner, let batch, let gossip):
            self.handleReplicate(ballot, batch, gossip, of: owner, from: host)
        case .replicated(let ballot, let owner, let batch):
            self.handleReplicated(ballot, batch, of: owner, by: host)
        case .committed(let ballot, let batch):
            if self.view?.leader == host { self.handleCommitted(ballot, batch) }
        }
    }

    // MARK: Storage

    /// Issues one write for all rows that have changed.
    mutating func commit() {
        let writes = self.durableState.drainWrites()
        guard !writes.isEmpty else { return }
        self.newestWrite += 1
        self.checkpoints.append(Checkpoint(write: self.newestWrite, state: self.committed))
        self.committed = self.durableState
        self.effects.append(.write(writes, number: self.newestWrite))
    }

    /// The number of the oldest write that is still in flight.
    var pendingWrite: UInt64? { self.checkpoints.first?.write }

    package mutating func wrote(through number: UInt64) {
        self.durableWrite = max(self.durableWrite, min(number, self.newestWrite))
        self.checkpoints.removeAll { $0.write <= self.durableWrite }
        let ready = self.deferredOutputs.prefix { $0.write <= self.durableWrite }
        self.deferredOutputs.removeFirst(ready.count)
        for entry in ready { self.emit(entry.output) }
        self.deliverLoopbackMessages()
    }

    /// Rolls back to the state on disk after a failed write, and leaves the view.
    ///
    /// - Returns: Whether any write was lost.
    mutating func writeFailed(through number: UInt64) -> Bool {
        guard let first = self.checkpoints.first, first.write <= number else { return false }
        self.durableState = first.state
        self.committed = first.state
        self.checkpoints = []
        self.durableWrite = self.newestWrite
        for entry in self.deferredOutputs {
            if case .response(let request, _) = entry.output {
                self.respond(request, .failure(.notWritten))
            }
        }
        self.deferredOutputs = []
        self.loopbackMessages = []
        self.leaveView()
        self.failAll(lostWrite: first.write)
        return true
    }

    /// Leaves the view, and continues as a new incarnation.
    mutating func restart(as incarnation: UInt64) {
        self.incarnation = incarnation
        self.leaveView()
    }

    private mutating func leaveView() {
        self.view = nil
        self.phase = .outside
        self.leaderState = nil
    }

    // MARK: Messages and responses

    mutating func respond(
        _ request: UInt64, _ result: Result<IDSequenceResponse, IDSequenceFailure>
    ) {
        self.effects.append(.respond(request, result))
    }

    mutating func announceRenumberings(of name: IDSequenceName) {
        self.durableState.releaseRenumberings(of: name)
        self.effects.append(.renumbered(name))
    }

    mutating func send(_ message: IDSequencePeerMessage, to host: HostName) {
        if host == self.host {
            self.loopbackMessages.append(message)
        } else {
            self.effects.append(.send(message.bytes, to: host))
        }
    }

    /// Sends a message after all changes so far are durable.
    mutating func sendWhenDurable(_ message: IDSequencePeerMessage, to host: HostName) {
        self.emitWhenDurable(.message(message, to: host))
    }

    mutating func respondWhenDurable(_ request: UInt64, _ response: IDSequenceResponse) {
        self.emitWhenDurable(.response(request, response))
    }

    private mutating func emitWhenDurable(_ output: Output) {
        self.commit()
        // mutant n2SentWhenDurable: true
        if self.newestWrite <= self.durableWrite {
            self.emit(output)
        } else {
            self.deferredOutputs.append(DeferredOutput(write: self.newestWrite, output: output))
        }
    }

    private mutating func emit(_ output: Output) {
        switch output {
        case .message(let message, let host): self.send(message, to: host)
        case .response(let request, let response): self.respond(request, .success(response))
        }
    }

    // MARK: Joining a view

    /// Promises not to allocate numbers in any older view, and sends the leader one chunk of this
    /// host's state (N2).
    private mutating func promise(
        _ view: IDSequenceMembershipView, from cursor: IDSequenceGossipCursor?
    ) {
        guard view.hosts.contains(self.host) else { return }
        // mutant n2HigherBallot: true
        if view.ballot > self.durableState.promised ?? AllocatedIDBallotMap.settled {
            self.durableState.promise(view.ballot)
            self.view = view
            self.phase = .promised(nextChunk: 0)
            if view.leader != self.host { self.leaderState = nil }
            self.requeueUngrantedBatch()
        } else {
            guard self.view == view, case .promised = self.phase else { return }
        }
        let chunk =
            view.leader == self.host
            ? IDSequenceGossipChunk() : self.durableState.gossipChunk(from: cursor)
        self.sendWhenDurable(
            .promised(view.ballot, incarnation: self.incarnation, from: cursor, chunk),
            to: view.leader)
    }

    /// Persists one chunk of the merged state of all members, and acknowledges it to the leader.
    private mutating func handleInstall(
        _ ballot: Ballot, from host: HostName, _ index: UInt32, _ gossip: [IDSequenceGossipState],
        isLast: Bool
    ) {
        guard let view = self.view, view.ballot == ballot, view.leader == host else { return }
        if case .promised(let next) = self.phase, index >= next {
            guard index == next else { return }
            self.durableState.merge(gossip)
            self.phase = isLast ? .installed : .promised(nextChunk: index + 1)
            // N8: any other allocation of these numbers, past or future, has a higher ballot.
            // mutant n8ForgetNeedsFullView: isLast
            if isLast && view.includesAllHosts { self.durableState.clearOwnedNumbers() }
        }
        self.sendWhenDurable(.installed(ballot, chunk: index), to: host)
    }

    /// Opens the view after all members have persisted the merged state.
    ///
    /// This host can then allocate numbers.
    mutating func open(_ ballot: Ballot) {
        guard let view = self.view, view.ballot == ballot, self.phase == .installed else {
            return
        }
        self.phase = .open
        // mutant n8SettledByAll: true
        if view.includesAllHosts { self.durableState.settle(before: ballot) }
        self.resumeAllocation()
    }

    /// Persists the numbers that were allocated to another member of the view, and acknowledges
    /// them to the leader.
    private mutating func handleReplicate(
        _ ballot: Ballot, _ batch: UInt64, _ gossip: [IDSequenceGossipState], of owner: HostName,
        from host: HostName
    ) {
        // A replication request implies that the view is open, even if this host missed that
        // message.
        if self.view?.leader == host { self.open(ballot) }
        // N2: ignore an older view, because this host has already reported its state to the next
        // leader.
        // mutant n2OldViewIsOver: true
        guard self.view?.ballot == ballot && self.phase == .open else { return }
        self.durableState.merge(gossip)
        self.sendWhenDurable(.replicated(ballot, owner: owner, batch: batch), to: host)
    }
}
