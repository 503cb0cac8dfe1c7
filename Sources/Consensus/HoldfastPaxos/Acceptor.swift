package import HoldfastCore

/// A Paxos acceptor, which promises ballots to proposers and accepts their proposals.
///
/// One acceptor holds all registers of a host. It reads no clock and performs no I/O. Each reply
/// carries the number of the write that must be durable before the reply is sent.
///
/// These invariants hold for every register:
///
/// 1. The promise never decreases. A restart replaces it with the ceiling (P5).
/// 2. No accepted ballot is above the promise.
/// 3. A ballot has only one value (P13).
///
/// Sources: Lamport, "Paxos Made Simple" (2001); Rystsov, "CASPaxos: Replicated State Machines
/// without logs" (2018). Unlike in those papers, promises are not persisted individually. One
/// durable ceiling covers them all (P5).
package struct Acceptor: Hashable, Sendable {
    /// The amount by which a new ceiling exceeds the promised counter, so that most promises need
    /// no disk write (P5).
    package static let ceilingStep: UInt64 = 1000

    /// An acceptor's reply, with the writes that must be durable before it is sent (P4).
    package struct PendingReply: Hashable, Sendable {
        package var reply: Reply
        /// The writes to commit, in this order and in one transaction.
        package var writes: [DurableAcceptorWrite]
        /// The number of the write that must be durable before the reply is sent, or 0 if the reply
        /// can be sent immediately.
        package var afterWrite: UInt64
    }

    package enum Reply: Hashable, Sendable {
        /// The acceptor promises to reject all lower ballots, and reports the value that it last
        /// accepted.
        case promise(accepted: Accepted?)
        case accepted
        /// The acceptor rejected the request because it has already promised the given ballot (P7).
        case nack(promised: Ballot)
        /// The acceptor has already accepted a different value at the proposed ballot (P13).
        case mismatch
    }

    var slots: AcceptorSlots
    /// An upper bound on all promised ballot counters.
    ///
    /// The bound is on disk once `ceilingWrite` is durable.
    package internal(set) var ceiling: UInt64
    /// The highest ballot counter that this acceptor has accepted.
    ///
    /// It can exceed the ceiling, because a proposer may have obtained its promises from other
    /// acceptors.
    var highestAcceptedCounter: UInt64
    /// The configuration version in which this acceptor votes.
    package var activeConfiguration: ActiveConfiguration { self.slots.activeConfiguration }
    /// The write number through which rows are stale, or `nil` if no row is stale (R10).
    var staleThrough: UInt64?
    private var durableCeiling: UInt64
    var ceilingWrite: UInt64 = 0
    /// The number of the most recently issued write.
    ///
    /// After a restart, numbering continues from the commit number on disk (D4).
    package internal(set) var newestWrite: UInt64
    /// The number of the latest durable write.
    ///
    /// Every message carries it as the sender's commit number (D4).
    package private(set) var durableWrite: UInt64
    /// The number of registers for which this acceptor has an accepted value.
    package var count: Int { self.slots.rows.count }
    /// The number of promises that this acceptor keeps for other registers.
    package var promiseCount: Int { self.slots.promiseCount }

    /// Restores an acceptor from its durable state after a restart.
    ///
    /// It keeps between one and two times `promiseLimit` promises for registers without a value.
    package init(restoring state: DurableAcceptorState, promiseLimit: Int = 4096) {
        var state = state
        // M6: all ballots up to the base count as promised, whatever ceiling the disk has.
        state.ceiling = max(state.ceiling, state.activeConfiguration?.base ?? 0)
        // P5 °: any ballot with the ceiling's counter may have been promised.
        // mutant p5CeilingAtStart: nil
        // mutant p5WholeCounterAtStart: Ballot(counter: state.ceiling, incarnation: 0)
        let minimumPromise =
            state.ceiling == 0 ? nil : Ballot(counter: state.ceiling, incarnation: .max)
        self.ceiling = state.ceiling
        self.durableCeiling = state.ceiling
        self.newestWrite = state.commitNumber
        self.durableWrite = state.commitNumber
        self.highestAcceptedCounter = state.registers.values.reduce(0) {
            max($0, $1.ballot.counter)
        }
        self.slots = AcceptorSlots(
            rows: state.registers, minimumPromise: minimumPromise,
            activeConfiguration: state.activeConfiguration
                ?? ActiveConfiguration(version: 1, base: 0), limit: promiseLimit)
    }

    /// Handles a prepare request (phase 1).
    ///
    /// The acceptor promises `ballot` only if it is higher than every ballot that was promised or
    /// accepted (P3).
    package mutating func prepare(_ register: RegisterID, ballot: Ballot) -> PendingReply {
        let slot = self.slots.rows[register]
        // mutant p3PrepareAbovePromise: false
        if let promised = self.slots.promise(of: register, slot), ballot <= promised {
            return PendingReply(reply: .nack(promised: promised), writes: [], afterWrite: 0)
        }
        self.slots.apply(.promise(ballot), to: register)
        let writes = self.raiseCeiling(over: ballot.counter)
        let afterWrite = self.requiredWrite(for: slot, counter: ballot.counter)
        let durable = max(self.durableWrite, afterWrite)
        invariant(slot?.write ?? 0 <= durable, "P4: a promise reports only a durable record")
        invariant(
            ballot.counter <= (self.ceilingWrite <= durable ? self.ceiling : self.durableCeiling),
            "P5: the durable ceiling covers a promise before it is sent")
        return PendingReply(
            reply: .promise(accepted: slot?.accepted), writes: writes, afterWrite: afterWrite)
    }

    /// Handles an accept request (phase 2).
    ///
    /// The acceptor accepts the proposal only if its ballot is at least the current promise (P3).
    ///
    /// - Parameters:
    ///   - register: The register to write.
    ///   - proposal: The ballot and its value. The ballot must satisfy `Ballot.isProposable`.
    ///   - promiseNext: Whether to also promise the proposer's next ballot, in the same write (P6).
    /// - Returns: The reply, and the writes that must be durable before it is sent.
    package mutating func accept(
        _ register: RegisterID, _ proposal: Accepted, promiseNext: Bool
    ) -> PendingReply {
        let slot = self.slots.rows[register]
        if let accepted = slot?.accepted, accepted.ballot == proposal.ballot {
            guard accepted.value == proposal.value else {
                return PendingReply(reply: .mismatch, writes: [], afterWrite: 0)
            }
            // M6: a copied row was never checked here as a proposal, and its ballot is not above
            // the base. It must not be acknowledged as a duplicate.
            // mutant m6CopyIsNotADuplicate: true
            if !self.isCopy(accepted) {
                // This is a duplicate request. Its reply waits for the write that the original
                // request issued.
                return PendingReply(
                    reply: .accepted, writes: [], afterWrite: self.requiredWrite(for: slot))
            }
        }
        // mutant p3AcceptRespectsPromise: false
        if let promised = self.slots.promise(of: register, slot), proposal.ballot < promised {
            return PendingReply(reply: .nack(promised: promised), writes: [], afterWrite: 0)
        }
        // mutant p6NextIsPromised: proposal.ballot
        let promised = promiseNext ? proposal.ballot.next : proposal.ballot
        // P5: the ceiling must also cover a promise that comes with an acceptance.
        // mutant p5CeilingBeforeNext: []
        var writes = self.raiseCeiling(over: promiseNext ? promised.counter : 0)
        writes.append(.accepted(register, proposal))
        if writes.count == 1 { self.newestWrite += 1 }
        invariant(
            !promiseNext || promised.counter <= self.ceiling,
            "P5, P6: the ceiling covers the promise of the next ballot")
        invariant(!self.isCopy(proposal), "M6: an accepted ballot is above the base")
        self.slots.apply(
            .accept(.init(promised: promised, accepted: proposal, write: self.newestWrite)),
            to: register)
        self.highestAcceptedCounter = max(self.highestAcceptedCounter, proposal.ballot.counter)
        return PendingReply(reply: .accepted, writes: writes, afterWrite: self.newestWrite)
    }

    /// Returns the accepted value of `register`, and the write that must be durable before the
    /// value is reported (P4, P8).
    package func read(_ register: RegisterID) -> (accepted: Accepted?, afterWrite: UInt64) {
        let slot = self.slots.rows[register]
        return (slot?.accepted, self.requiredWrite(for: slot))
    }

    /// Returns the accepted row of `register`, which shares its storage with this acceptor.
    package func row(of register: RegisterID) -> RegisterRow? {
        guard let (stored, slot) = self.slots.rows.element(for: register) else { return nil }
        return RegisterRow(register: stored, accepted: slot.accepted)
    }

    /// Records that all writes through `number` are durable.
    package mutating func didWrite(through number: UInt64) {
        invariant(number <= self.newestWrite, "P4: only an issued write becomes durable")
        self.durableWrite = max(self.durableWrite, number)
        if self.ceilingWrite <= self.durableWrite { self.durableCeiling = self.ceiling }
    }

    /// Reserves a write number for data other than a register.
    package mutating func nextWrite() -> UInt64 {
        self.newestWrite += 1
        return self.newestWrite
    }

    /// Returns up to `limit` registers of `bucket` that have an accepted value, in order, starting
    /// after the key `last`.
    package func registers(of bucket: String, after last: String?, limit: Int) -> [RegisterID] {
        var found: [RegisterID] = []
        // The empty key sorts before all other keys, and no register uses it.
        self.slots.rows.walk(after: RegisterID(bucket: bucket, key: last ?? "")) { register, _ in
            guard register.bucket == bucket, found.count < limit else { return false }
            found.append(register)
            return true
        }
        return found
    }

    /// Returns the accepted ballots of up to `limit` registers after `last`, in register order.
    package func ballots(after last: RegisterID?, limit: Int) -> BallotPage {
        var page = BallotPage()
        self.slots.rows.walk(after: last) { register, slot in
            guard page.ballots.count < limit else {
                page.isLast = false
                return false
            }
            page.ballots.append((register, slot.accepted.ballot))
            page.afterWrite = max(page.afterWrite, self.requiredWrite(for: slot))
            return true
        }
        return page
    }

    package func acceptedBallot(of register: RegisterID) -> Ballot? {
        self.slots.rows[register]?.accepted.ballot
    }

    /// Returns the highest ballot counter that counts as promised for `register`.
    package func promisedCounter(of register: RegisterID) -> UInt64 {
        self.promise(of: register)?.counter ?? 0
    }

    /// Returns the highest ballot that counts as promised for `register`.
    package func promise(of register: RegisterID) -> Ballot? {
        self.slots.promise(of: register, self.slots.rows[register])
    }

    /// Raises the durable ceiling if necessary, before `counter` is promised (P5).
    private mutating func raiseCeiling(over counter: UInt64) -> [DurableAcceptorWrite] {
        guard counter > self.ceiling else { return [] }
        self.ceiling = min(counter + Self.ceilingStep, Limits.counter)
        self.newestWrite += 1
        self.ceilingWrite = self.newestWrite
        return [.ceiling(self.ceiling)]
    }

    private func requiredWrite(for slot: AcceptorSlots.Slot?, counter: UInt64 = 0) -> UInt64 {
        let written = slot?.write ?? 0
        // mutant p5CeilingBeforePromise: 0
        let ceiling = counter > self.durableCeiling ? self.ceilingWrite : 0
        // mutant p4ReportedRecordIsDurable: 0
        let write = written > self.durableWrite ? written : 0
        return max(ceiling, write)
    }
}

/// One page of an acceptor's accepted ballots, without their values.
package struct BallotPage: Sendable {
    package fileprivate(set) var ballots: [(register: RegisterID, ballot: Ballot)] = []
    /// Whether this is the last page.
    package fileprivate(set) var isLast = true
    /// The write that must be durable before this page is sent (P4).
    package fileprivate(set) var afterWrite: UInt64 = 0
}
