import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Passes changes and reads to `Proposals` and `QuorumReads`, and routes their outcomes to the
/// other components.
extension Node {
    var localView: NodeStateView {
        NodeStateView(
            configuration: self.configuration, hosts: self.hosts, learner: self.learner,
            acceptor: self.acceptor, sessionVoter: self.sessionVoter, quorum: self.quorumHistory,
            failureDetector: self.failureDetector, replyDelay: self.replyDelay)
    }

    /// Routes the outputs of `Proposals` to the other components.
    mutating func route(_ outputs: [Proposals.Output]) {
        for output in outputs {
            switch output {
            case .localSessionPromised(let newest):
                let outputs = self.session.handlePromisedRecord(newest, &self.outbox)
                self.route(outputs)
            case .learned(let register, let accepted): self.learn(register, accepted)
            case .finished(let origin, let outcome): self.deliverOutcome(origin, outcome)
            case .resume(let step):
                let next = self.proposals.resume(step, self.localView, &self.outbox)
                self.route(next)
            }
        }
    }

    // MARK: Changes

    /// Queues a change to a register.
    ///
    /// The outcome is routed according to `origin`.
    mutating func submit(
        _ change: RegisterChange, to register: RegisterID, for origin: ProposalOrigin,
        within timeout: Duration
    ) {
        self.enqueue(change, to: register, for: origin, within: timeout)
        self.propose(to: register)
    }

    /// Queues a change without starting a ballot, so that the next change shares its ballot.
    mutating func enqueue(
        _ change: RegisterChange, to register: RegisterID, for origin: ProposalOrigin,
        within timeout: Duration
    ) {
        let outputs = self.proposals.enqueue(
            change, to: register, for: origin, within: timeout + self.travelTime(for: origin),
            &self.outbox)
        self.route(outputs)
    }

    /// The time that distance adds to a change that is preempted once and then forwarded (P14).
    var travelTime: Duration { self.outbox.roundTrip.shortest * 8 }

    /// Returns the time to add to a timeout, which is none if a user has chosen it.
    private func travelTime(for origin: ProposalOrigin) -> Duration {
        origin.isUserRequest ? .zero : self.travelTime
    }

    /// Starts the next ballot for a register's queued changes.
    mutating func propose(to register: RegisterID) {
        let outputs = self.proposals.start(register, self.localView, &self.outbox)
        self.route(outputs)
    }

    mutating func attemptTimedOut(_ id: UInt64) {
        // The nearest voter may have failed, so that the ballot needs a more distant one.
        self.updateQuorumRoundTrip()
        self.proposals.attemptTimedOut(id, self.localView, &self.outbox)
    }

    mutating func handleBallotResponse(_ response: PeerMessage, from host: HostName) {
        if case .promise(let attempt, let accepted, _) = response {
            self.checkForConflictingValue(self.proposals.register(of: attempt), accepted)
        }
        let outputs = self.proposals.receive(response, from: host, self.localView, &self.outbox)
        self.route(outputs)
    }

    /// Stops this host if a voter reports a different value for a ballot that this host knows
    /// (P13).
    private mutating func checkForConflictingValue(_ register: RegisterID?, _ accepted: Accepted?) {
        guard let register, let accepted else { return }
        func conflicts(_ known: Accepted?) -> Bool {
            known?.ballot == accepted.ballot && known?.value != accepted.value
        }
        guard
            conflicts(self.learner.value(of: register))
                || conflicts(self.acceptor.read(register).accepted)
        else { return }
        self.haltForConflictingValues(register, accepted.ballot)
    }

    // MARK: Forwarded changes (P7)

    /// Proposes a change that another host forwarded to this host as the key's primary.
    mutating func handleForward(
        _ change: RegisterChange, to register: RegisterID, from host: HostName, watermark: UInt64,
        _ attempt: UInt64, _ limits: ForwardLimits
    ) {
        guard self.configuration != nil, limits.above <= limits.through,
            limits.through <= Limits.counter
        else {
            return
        }
        // A change that is applied twice could undo an intervening change (P9). An agent does not
        // know which changes its predecessors received, so it accepts only changes that were sent
        // to this incarnation. The sender must have seen a commit of this agent. Those commit
        // numbers exceed all that earlier agents reported, unless the disk lost writes (D4).
        let isForThisIncarnation =
            watermark > self.rollbackDetector.commitNumberAtStart && self.mayVote
        // mutant p7ForwardChecksIncarnation: true
        guard isForThisIncarnation else {
            self.outbox.send(.forwardResponse(attempt: attempt, .unknown), to: host)
            return
        }
        let outputs = self.proposals.handleForward(
            change, to: register, from: host, attempt, limits,
            self.localView, &self.outbox)
        self.route(outputs)
    }

    mutating func handleForwardResponse(_ attempt: UInt64, _ outcome: ForwardedChangeOutcome) {
        let outputs = self.proposals.handleForwardResponse(
            attempt, outcome, self.localView, &self.outbox)
        self.route(outputs)
    }

    mutating func forwardTimedOut(_ attempt: UInt64) {
        let outputs = self.proposals.forwardTimedOut(attempt, self.localView, &self.outbox)
        self.route(outputs)
    }

    // MARK: Reads (P8)

    mutating func read(_ register: RegisterID, for origin: ProposalOrigin, within timeout: Duration)
    {
        self.visitCount += 1
        guard self.configuration != nil else { return self.deliverOutcome(origin, .notProposed) }
        // A record that is accepted but not learned shows that a write is in flight.
        let isContended = self.antiEntropy.isReadPending(register)
        self.reads.start(
            register, for: origin, cached: self.learner.ballot(of: register), within: timeout,
            isContended: isContended, self.localView, &self.outbox)
    }

    mutating func handleReadResponse(
        _ id: UInt64, _ accepted: Accepted?, isCopy: Bool, from host: HostName
    ) {
        self.checkForConflictingValue(self.reads.register(of: id), accepted)
        let result = self.reads.handleResponse(
            id, accepted, isCopy: isCopy, from: host, self.localView, &self.outbox)
        switch result {
        case nil: break
        case .agreed(let read, let accepted):
            self.didRead(read.register, accepted, cached: read.cached)
            if read.origin == .background {
                self.settleProposal(of: read.register, above: accepted)
            }
            self.deliverOutcome(
                read.origin, accepted.map { .chosen($0) } ?? .refused(.identity, nil))
        case .disagreed(let read): self.readByWriteBack(read)
        }
    }

    /// Updates the cache with the result of a quorum read.
    ///
    /// - Parameters:
    ///   - register: The register that was read.
    ///   - accepted: The chosen record, or `nil` if a majority has none.
    ///   - cached: The ballot of the record that was cached when the read started.
    mutating func didRead(_ register: RegisterID, _ accepted: Accepted?, cached: Ballot?) {
        self.antiEntropy.didResolve(register)
        self.compareCache(of: register, cached, with: accepted)
        if let accepted {
            self.learn(register, accepted)
        } else {
            self.handleAbsentRecord(at: register)
        }
    }

    mutating func readTimedOut(_ id: UInt64) {
        self.updateQuorumRoundTrip()
        if let delay = self.reads.remainingDelay(of: id, self.localView, at: self.now.clocks) {
            return self.outbox.setTimer(.readTimeout(id), after: delay)
        }
        if let read = self.reads.remove(id, &self.outbox) { self.readByWriteBack(read) }
    }

    /// Falls back to a full ballot with a write-back, because no majority agreed or responded in
    /// time (P8).
    private mutating func readByWriteBack(_ read: QuorumReads.Read) {
        let remaining = Duration.nanoseconds(
            read.deadlineNanoseconds - self.now.clocks.monotonicNanoseconds)
        let isRefresh = read.origin == .background && read.register.isKeyOrEntry
        let origin = isRefresh ? .refresh(read.register, cached: read.cached) : read.origin
        self.submit(.identity, to: read.register, for: origin, within: remaining)
    }
}
