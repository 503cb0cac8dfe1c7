package import HoldfastCore

/// A register's ID with its accepted record and ballot, as an acceptor stores them.
package struct RegisterRow: Hashable, Sendable {
    package var register: RegisterID
    package var accepted: Accepted

    package init(register: RegisterID, accepted: Accepted) {
        self.register = register
        self.accepted = accepted
    }
}

/// One page of an acceptor's rows, sent to a voter of the next configuration version (M5).
package struct StateTransferPage: Hashable, Sendable {
    /// The rows that were written after the requested write number, in register order.
    package var rows: [RegisterRow] = []
    /// The last register that was scanned, which is the cursor for the next page.
    ///
    /// It is `nil` on the last page.
    package var last: RegisterID?
    /// The number of the latest write that the source acceptor had issued.
    package var newestWrite: UInt64
    /// An upper bound on every ballot counter that the source acceptor has promised or accepted.
    package var ceiling: UInt64

    package init(
        rows: [RegisterRow] = [], last: RegisterID? = nil, newestWrite: UInt64, ceiling: UInt64
    ) {
        self.rows = rows
        self.last = last
        self.newestWrite = newestWrite
        self.ceiling = ceiling
    }
}
