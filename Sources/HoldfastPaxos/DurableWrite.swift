package import HoldfastCore

/// One thing that must be on disk before a reply that reflects it may leave (P4).
package enum DurableWrite: Hashable, Sendable {
    /// What this acceptor has accepted for a register; replaces what was there.
    case accepted(RegisterID, Accepted)
    /// No counter above this was ever promised (P5). Never goes down.
    case ceiling(UInt64)
    /// The newest configuration that this host knows, encoded (M3).
    case configuration([UInt8])
    /// The hosts of the cluster, encoded: whom to ask after a restart; replaces what was there.
    case members([UInt8])
    /// Under which version this acceptor votes (M5); replaces what was there.
    case serving(Serving)
    /// How recent the rows of a host without a vote are (R11); replaces the previous mark.
    case dataMark(DataMark)
    /// A register is forgotten, as if it had never been written.
    case dropped(RegisterID)
    /// All registers are forgotten.
    case cleared
    /// The greatest operation that another acceptor is known to have had on its disk (D4).
    case heard(AcceptorID, operation: UInt64)
    /// This acceptor never votes again (D4).
    case amnesia(Amnesia)
    /// The batch was written by an agent that did not vote yet (D4); replaces what was there.
    case unvoted(Unvoted)
    /// The machine whose agent has this directory open (M4).
    case machine(MachineImage)
    /// This directory was copied together with its machine: no agent starts with it again (M4).
    case copy
}

/// The configuration under which an acceptor votes.
package struct Serving: Hashable, Sendable {
    package var version: UInt64
    /// The greatest counter that counted when the acceptor began with this version: what it has
    /// accepted up to there was copied, and is no vote of its own (M6).
    package var base: UInt64

    package init(version: UInt64, base: UInt64) {
        self.version = version
        self.base = base
    }
}

/// Everything an acceptor must still know after a power failure.
package struct DurableState: Hashable, Sendable {
    /// The identity of this data directory, drawn when it was formatted (M4).
    package var acceptor: AcceptorID
    package var configuration: [UInt8]?
    package var members: [UInt8]?
    /// `nil`: it never voted; or it votes under the first configuration, whose voters need no rows.
    package var serving: Serving?
    package var dataMark: DataMark?
    package var ceiling: UInt64
    package var registers: [RegisterID: Accepted]
    /// Rises with every batch of writes, and stands in the same transaction: a disk that holds a
    /// lower one than others have seen of it has forgotten something (D4).
    package var operation: UInt64
    /// The greatest operation seen of each other acceptor: lower bounds, noted now and then.
    package var heard: [AcceptorID: UInt64] = [:]
    package var amnesia: Amnesia?
    package var unvoted: Unvoted?
    package var machine: MachineImage?
    package var isCopy = false
    /// The writes that the disk itself shows to be missing; never written.
    package var lost: LostWrites?

    package init(
        acceptor: AcceptorID, configuration: [UInt8]? = nil, ceiling: UInt64 = 0,
        registers: [RegisterID: Accepted] = [:], operation: UInt64 = 0
    ) {
        self.acceptor = acceptor
        self.configuration = configuration
        self.ceiling = ceiling
        self.registers = registers
        self.operation = operation
    }

    /// The greatest operation that others can have seen, as far as this disk knows (D4).
    package var nameableOperation: UInt64 {
        guard let unvoted = self.unvoted, unvoted.through == self.operation else {
            return self.operation
        }
        return unvoted.held
    }

    /// What the disk holds once a batch is on it.
    package mutating func apply(_ writes: [DurableWrite], operation: UInt64) {
        for write in writes { self.apply(write) }
        self.operation = max(self.operation, operation)
    }

    private mutating func apply(_ write: DurableWrite) {
        switch write {
        case .accepted(let register, let accepted): self.registers[register] = accepted
        case .ceiling(let counter): self.ceiling = max(self.ceiling, counter)
        case .configuration(let bytes): self.configuration = bytes
        case .members(let bytes): self.members = bytes
        case .serving(let serving): self.serving = serving
        case .dataMark(let mark): self.dataMark = mark
        case .dropped(let register): self.registers[register] = nil
        case .cleared: self.registers = [:]
        case .heard(let acceptor, let operation):
            self.heard[acceptor] = max(self.heard[acceptor] ?? 0, operation)
        case .amnesia(let amnesia): self.amnesia = amnesia
        case .unvoted(let unvoted): self.unvoted = unvoted
        case .machine(let machine): self.machine = machine
        case .copy: self.isCopy = true
        }
    }
}
