package import HoldfastCore

/// The memory of the cluster: promises ballots to proposers and accepts their proposals.
///
/// One value holds all registers of a host. It reads no clock and touches no disk: what must be
/// durable before an answer may leave is named in the answer, by the number of the write that it
/// waits for.
///
/// Invariants, for every register:
/// 1. A promise never goes down, except to the ceiling by a restart (P5).
/// 2. No accepted ballot is above the promise.
/// 3. One ballot, one value (P13).
package struct Acceptor: Hashable, Sendable {
    /// Ceilings are raised by this much at once (P5).
    package static let ceilingStep: UInt64 = 1000

    /// What to say, and what must be on disk before it is said (P4).
    package struct Answer: Hashable, Sendable {
        package var reply: Reply
        /// To be written, in this order, in one transaction.
        package var writes: [DurableWrite]
        /// The reply waits until this write is durable; 0: it may leave at once.
        package var afterWrite: UInt64
    }

    package enum Reply: Hashable, Sendable {
        /// No ballot below this one will be accepted from now on.
        case promise(accepted: Accepted?)
        case accepted
        /// Refused, because this ballot was promised to someone (P7).
        case nack(promised: Ballot)
        /// Another value was accepted here at the very ballot that was proposed (P13).
        case mismatch
    }

    struct Slot: Hashable, Sendable {
        var promised: Ballot?
        var accepted: Accepted?
        /// The number of the last write that this slot is reflected in.
        var write: UInt64 = 0
    }

    var slots: OrderedMap<RegisterID, Slot>
    /// Every register counts as promised up to and including this (P5 °).
    private var base: Ballot?
    /// No counter above this is promised; it is on disk once `ceilingWrite` is durable.
    private(set) var ceiling: UInt64
    /// The greatest counter that was accepted here.
    ///
    /// It may be above the ceiling: a proposer whose promises came from others is accepted, too.
    var greatestAccepted: UInt64
    /// The configuration under which this acceptor votes.
    package internal(set) var serving: Serving
    /// Rows whose last write is not above this number are stale; `nil`: no row is (R10).
    var staleThrough: UInt64?
    private var durableCeiling: UInt64
    private var ceilingWrite: UInt64 = 0
    /// The number of the newest write asked for: numbers go on where the disk's left off (D4).
    package internal(set) var newestWrite: UInt64
    /// The newest write that is known to be durable: the operation that every message names (D4).
    package private(set) var durableWrite: UInt64
    /// How many registers something is held of.
    package var count: Int { self.slots.count }

    /// Restores an acceptor after a restart.
    package init(restoring state: DurableState) {
        // P5 °: every ballot of the ceiling's counter may have been promised.
        // mutant p5CeilingAtStart: nil
        // mutant p5WholeCounterAtStart: Ballot(counter: state.ceiling, incarnation: 0)
        self.base = state.ceiling == 0 ? nil : Ballot(counter: state.ceiling, incarnation: .max)
        self.ceiling = state.ceiling
        self.durableCeiling = state.ceiling
        self.newestWrite = state.operation
        self.durableWrite = state.operation
        self.greatestAccepted = state.registers.values.reduce(0) { max($0, $1.ballot.counter) }
        self.serving = state.serving ?? Serving(version: 1, base: 0)
        self.slots = OrderedMap(
            state.registers.mapValues { Slot(promised: nil, accepted: $0) })
    }

    /// Phase 1: granted only above everything promised and accepted (P3).
    package mutating func prepare(_ register: RegisterID, ballot: Ballot) -> Answer {
        var slot = self.slots[register] ?? Slot()
        // mutant p3PrepareAbovePromise: false
        if let promised = self.promise(of: slot), ballot <= promised {
            return Answer(reply: .nack(promised: promised), writes: [], afterWrite: 0)
        }
        slot.promised = ballot
        self.slots[register] = slot
        let writes = self.raiseCeiling(over: ballot.counter)
        return Answer(
            reply: .promise(accepted: slot.accepted), writes: writes,
            afterWrite: self.wait(for: slot, counter: ballot.counter))
    }

    /// Phase 2: granted at or above the promise, above what was accepted (P3).
    ///
    /// - Parameters:
    ///   - register: The register it is for.
    ///   - proposal: The ballot and its value.
    ///   - promiseNext: Also promise the proposer its next ballot (P6), in the same write.
    /// - Returns: What to say, and what must be durable before it is said.
    package mutating func accept(
        _ register: RegisterID, _ proposal: Accepted, promiseNext: Bool
    ) -> Answer {
        var slot = self.slots[register] ?? Slot()
        if let accepted = slot.accepted, accepted.ballot == proposal.ballot {
            guard accepted.value == proposal.value else {
                return Answer(reply: .mismatch, writes: [], afterWrite: 0)
            }
            // M6: a copy was never checked here as a proposal is, and is below the base.
            // mutant m6CopyIsNoRepetition: true
            if !self.isCopy(accepted) {
                // A repetition: the answer waits for the write that the first one asked for.
                return Answer(reply: .accepted, writes: [], afterWrite: self.wait(for: slot))
            }
        }
        // mutant p3AcceptFromPromise: false
        if let promised = self.promise(of: slot), proposal.ballot < promised {
            return Answer(reply: .nack(promised: promised), writes: [], afterWrite: 0)
        }
        // mutant p6NextIsPromised: proposal.ballot
        let promised = promiseNext ? proposal.ballot.next : proposal.ballot
        // P5: what is promised with an acceptance is no exception.
        // mutant p5CeilingBeforeNext: []
        var writes = self.raiseCeiling(over: promiseNext ? promised.counter : 0)
        writes.append(.accepted(register, proposal))
        if writes.count == 1 { self.newestWrite += 1 }
        slot.promised = promised
        slot.accepted = proposal
        slot.write = self.newestWrite
        self.slots[register] = slot
        self.greatestAccepted = max(self.greatestAccepted, proposal.ballot.counter)
        return Answer(reply: .accepted, writes: writes, afterWrite: self.newestWrite)
    }

    /// What is accepted, and the write that an answer reflecting it waits for (P4, P8).
    package func read(_ register: RegisterID) -> (accepted: Accepted?, afterWrite: UInt64) {
        let slot = self.slots[register] ?? Slot()
        return (slot.accepted, self.wait(for: slot))
    }

    /// Writes up to and including this number are durable.
    package mutating func didWrite(through number: UInt64) {
        self.durableWrite = max(self.durableWrite, number)
        if self.ceilingWrite <= self.durableWrite { self.durableCeiling = self.ceiling }
    }

    /// Reserves the number of a write that is not about a register.
    package mutating func nextWrite() -> UInt64 {
        self.newestWrite += 1
        return self.newestWrite
    }

    /// The first of a bucket's registers that hold something and come after `last`, in order.
    package func registers(of bucket: String, after last: String?, limit: Int) -> [RegisterID] {
        var found: [RegisterID] = []
        // The empty key comes before every other, and no register has it.
        self.slots.walk(after: RegisterID(bucket: bucket, key: last ?? "")) { register, slot in
            guard register.bucket == bucket, found.count < limit else { return false }
            if slot.accepted != nil { found.append(register) }
            return true
        }
        return found
    }

    /// Under which ballots the registers after `last` are accepted, in order.
    package func ballots(after last: RegisterID?, limit: Int) -> AcceptedPage {
        var page = AcceptedPage()
        self.slots.walk(after: last) { register, slot in
            guard let accepted = slot.accepted else { return true }
            guard page.ballots.count < limit else {
                page.isEnd = false
                return false
            }
            page.ballots.append((register, accepted.ballot))
            page.afterWrite = max(page.afterWrite, self.wait(for: slot))
            return true
        }
        return page
    }

    package func acceptedBallot(of register: RegisterID) -> Ballot? {
        self.slots[register]?.accepted?.ballot
    }

    /// The greatest counter that counts as promised for a register.
    package func promisedCounter(of register: RegisterID) -> UInt64 {
        self.promise(of: self.slots[register] ?? Slot())?.counter ?? 0
    }

    /// The greatest ballot that counts as promised for a slot.
    private func promise(of slot: Slot) -> Ballot? {
        // mutant p3AcceptedIsPromised: [self.base, slot.promised].compactMap { $0 }.max()
        [self.base, slot.promised, slot.accepted?.ballot].compactMap { $0 }.max()
    }

    /// Raises the ceiling on disk before a counter above it is promised (P5).
    private mutating func raiseCeiling(over counter: UInt64) -> [DurableWrite] {
        guard counter > self.ceiling else { return [] }
        self.ceiling = min(counter + Self.ceilingStep, Limits.counter)
        self.newestWrite += 1
        self.ceilingWrite = self.newestWrite
        return [.ceiling(self.ceiling)]
    }

    /// Has every register count as promised up to and including this counter, as after a restart.
    mutating func raise(to counter: UInt64) {
        self.base = Ballot(counter: counter, incarnation: .max)
        self.ceiling = counter
        self.ceilingWrite = self.newestWrite
    }

    private func wait(for slot: Slot, counter: UInt64 = 0) -> UInt64 {
        // mutant p5CeilingBeforePromise: 0
        let ceiling = counter > self.durableCeiling ? self.ceilingWrite : 0
        // mutant p4ShownIsDurable: 0
        let write = slot.write > self.durableWrite ? slot.write : 0
        return max(ceiling, write)
    }
}

/// A part of what an acceptor has accepted: ballots alone.
package struct AcceptedPage: Sendable {
    package fileprivate(set) var ballots: [(register: RegisterID, ballot: Ballot)] = []
    /// Whether nothing comes after them.
    package fileprivate(set) var isEnd = true
    /// The write that an answer reflecting them waits for (P4).
    package fileprivate(set) var afterWrite: UInt64 = 0
}
