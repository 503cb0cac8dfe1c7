package import HoldfastCore

/// A change to an acceptor's store that must be durable before any reply that reflects it is sent
/// (P4).
package enum DurableAcceptorWrite: Hashable, Sendable {
    /// Replaces the accepted value of a register.
    case accepted(RegisterID, Accepted)
    /// Raises the ceiling, which bounds all promised ballot counters and never decreases (P5).
    case ceiling(UInt64)
    /// Stores the newest encoded configuration that this host knows (M3).
    case configuration([UInt8])
    /// Replaces the encoded member list, which tells the agent which peers to contact after a
    /// restart.
    case members([UInt8])
    /// Replaces the configuration version in which this acceptor votes (M5).
    case activeConfiguration(ActiveConfiguration)
    /// Replaces the mark that describes how recent a non-voter's rows are (R11).
    case completenessMark(ReplicaFreshnessMark)
    /// Deletes a register as if it had never been written.
    case dropped(RegisterID)
    /// Deletes all registers.
    case cleared
    /// Records the highest commit number that another acceptor is known to have made durable (D4).
    case peerWatermark(AcceptorID, commitNumber: UInt64)
    /// Records a disk rollback, after which this acceptor never votes again (D4).
    case amnesia(Amnesia)
    /// Records that an agent wrote this batch before it started voting (D4).
    ///
    /// It replaces any earlier such record.
    case nonVotingWrites(PreVotingCommitRange)
    /// Replaces the members that have yet to check this disk (D4).
    case uncheckedPeers(UncheckedPeers)
    /// Replaces or deletes the refusals that keep this host stopped (M20).
    case refusals(StoredRefusals?)
    /// Records the boot and VM generation of the machine whose agent has opened this data directory
    /// (M4).
    case vmGeneration(VMGeneration)
    /// Records that this data directory was cloned with its machine.
    ///
    /// No agent starts with the directory again (M4).
    case cloned
    /// Replaces the latest change that this host has seen in the external store (V7).
    case storeWatermark(StoreWatermark)
}

/// The configuration version in which an acceptor votes, and the ballot counter at which it
/// activated that version.
package struct ActiveConfiguration: Hashable, Sendable {
    package var version: UInt64
    /// The highest ballot counter at the time of activation.
    ///
    /// A row at or below this counter was copied by state transfer and is not a vote (M6).
    package var base: UInt64

    package init(version: UInt64, base: UInt64) {
        self.version = version
        self.base = base
    }
}

/// The state of an acceptor that must survive a power failure.
package struct DurableAcceptorState: Hashable, Sendable {
    /// The identity of this data directory, generated when the directory was initialized (M4).
    package var acceptor: AcceptorID
    package var configuration: [UInt8]?
    package var members: [UInt8]?
    /// The version in which the acceptor votes.
    ///
    /// It is `nil` if the acceptor has never voted, or votes in the first configuration, which
    /// needs no state transfer.
    package var activeConfiguration: ActiveConfiguration?
    package var completenessMark: ReplicaFreshnessMark?
    package var ceiling: UInt64
    package var registers: [RegisterID: Accepted]
    /// The commit number, which increases with each batch of writes and is stored in the same
    /// transaction.
    ///
    /// If a peer has seen a higher number, this disk has lost writes (D4).
    package var commitNumber: UInt64
    /// The highest commit number seen from each other acceptor.
    ///
    /// The values are lower bounds, because they are persisted only periodically.
    package var peerWatermarks: [AcceptorID: UInt64] = [:]
    package var amnesia: Amnesia?
    package var nonVotingWrites: PreVotingCommitRange?
    package var uncheckedPeers: UncheckedPeers?
    package var refusals: StoredRefusals?
    package var vmGeneration: VMGeneration?
    package var isCloned = false
    package var storeWatermark: StoreWatermark?
    /// The write loss that the store detected by itself, if any.
    ///
    /// This value is never persisted.
    package var lostWrites: LostWriteEvidence?

    package init(
        acceptor: AcceptorID, configuration: [UInt8]? = nil, ceiling: UInt64 = 0,
        registers: [RegisterID: Accepted] = [:], commitNumber: UInt64 = 0
    ) {
        self.acceptor = acceptor
        self.configuration = configuration
        self.ceiling = ceiling
        self.registers = registers
        self.commitNumber = commitNumber
    }

    /// The highest commit number that peers can have seen, according to this disk (D4).
    package var publishedCommitNumber: UInt64 {
        guard let nonVoting = self.nonVotingWrites, nonVoting.lastCommitNumber == self.commitNumber
        else {
            return self.commitNumber
        }
        return nonVoting.baseCommitNumber
    }

    /// Applies a batch of writes, producing the state that the disk has after the commit.
    package mutating func apply(_ writes: [DurableAcceptorWrite], commitNumber: UInt64) {
        for write in writes { self.apply(write) }
        self.commitNumber = max(self.commitNumber, commitNumber)
    }

    private mutating func apply(_ write: DurableAcceptorWrite) {
        switch write {
        case .accepted(let register, let accepted): self.registers[register] = accepted
        case .ceiling(let counter): self.ceiling = max(self.ceiling, counter)
        case .configuration(let bytes): self.configuration = bytes
        case .members(let bytes): self.members = bytes
        case .activeConfiguration(let active): self.activeConfiguration = active
        case .completenessMark(let mark): self.completenessMark = mark
        case .dropped(let register): self.registers[register] = nil
        case .cleared: self.registers = [:]
        case .peerWatermark(let acceptor, let commitNumber):
            self.peerWatermarks[acceptor] = max(self.peerWatermarks[acceptor] ?? 0, commitNumber)
        case .amnesia(let amnesia): self.amnesia = amnesia
        case .nonVotingWrites(let nonVoting): self.nonVotingWrites = nonVoting
        case .refusals(let refusals): self.refusals = refusals
        case .uncheckedPeers(let peers): self.uncheckedPeers = peers
        case .vmGeneration(let generation): self.vmGeneration = generation
        case .cloned: self.isCloned = true
        case .storeWatermark(let watermark): self.storeWatermark = watermark
        }
    }
}
