package import HoldfastCore

/// State transfer and activation during a reconfiguration (M4, M5).
extension Acceptor {
    /// Returns whether `accepted` was copied by state transfer.
    ///
    /// A copied row does not count as this acceptor's vote (M6).
    package func isCopy(_ accepted: Accepted?) -> Bool {
        // mutant m6CopyIsNotAVote: false
        accepted.map { $0.ballot.counter <= self.activeConfiguration.base } ?? false
    }

    /// Returns one page of rows for state transfer to a voter of the next configuration version.
    ///
    /// - Parameters:
    ///   - last: The last register that the previous page scanned, or `nil` for the first page.
    ///   - write: Only rows written after this write of the current process are included. 0
    ///     includes all rows.
    ///   - scanLimit: The maximum number of registers to scan.
    ///   - byteLimit: The size in bytes at which the page is full.
    /// - Returns: The page, with the cursor for the next page.
    package func rows(
        after last: RegisterID?, since write: UInt64, scanLimit: Int, byteLimit: Int
    ) -> StateTransferPage {
        var page = StateTransferPage(newestWrite: self.newestWrite, ceiling: self.highestCounter)
        var (scanCount, byteCount) = (0, 0)
        var lastScanned = last
        self.slots.rows.walk(after: last) { register, slot in
            guard scanCount < scanLimit, byteCount < byteLimit else {
                page.last = lastScanned
                return false
            }
            scanCount += 1
            lastScanned = register
            guard write == 0 || slot.write > write else { return true }
            byteCount += slot.accepted.value.count + register.nameBytes
            page.rows.append(RegisterRow(register: register, accepted: slot.accepted))
            return true
        }
        return page
    }

    /// Calls `body` for each accepted row, in register order.
    package func forEachRow(_ body: (RegisterRow) -> Void) {
        for (register, slot) in self.slots.rows {
            body(RegisterRow(register: register, accepted: slot.accepted))
        }
    }

    /// Returns the rows of `registers` as one page, or `nil` if they do not fit.
    package func rows(of registers: [RegisterID], byteLimit: Int) -> StateTransferPage? {
        guard registers.count <= Limits.inventoryCount else { return nil }
        var page = StateTransferPage(newestWrite: self.newestWrite, ceiling: self.highestCounter)
        var byteCount = 0
        for register in registers {
            guard let accepted = self.slots.rows[register]?.accepted else { continue }
            byteCount += accepted.value.count + register.nameBytes
            guard byteCount <= byteLimit else { return nil }
            page.rows.append(RegisterRow(register: register, accepted: accepted))
        }
        return page
    }

    /// Starts voting in a new configuration version, with the state transferred from the previous
    /// voters (M5).
    ///
    /// The caller must send no response until the writes are durable. The acceptor then behaves as
    /// it does after a restart (P5).
    ///
    /// - Parameters:
    ///   - version: The configuration version to activate.
    ///   - rows: The transferred rows, which replace the local rows of the same registers.
    ///   - dropped: The registers to remove from memory and from disk.
    ///   - collected: The tombstones to remove from memory. They may remain on disk.
    ///   - ceiling: The highest ceiling that any source reported.
    /// - Returns: The writes to commit in one transaction, and their write number.
    package mutating func activate(
        version: UInt64, adopting rows: [RegisterRow], dropping dropped: [RegisterID],
        collecting collected: [RegisterID] = [], ceiling: UInt64
    ) -> (writes: [DurableAcceptorWrite], number: UInt64) {
        invariant(version > self.activeConfiguration.version, "M5: the active version increases")
        self.newestWrite += 1
        self.slots.stopVoting()
        _ = self.drop(collected)
        let writes = self.drop(dropped) + self.store(rows)
        // mutant m5CeilingIsTransferred: self.highestCounter
        // mutant m5OwnCeilingCounts: ceiling
        // mutant m6BaseAboveRows: max(self.ceiling, ceiling)
        let base = min(max(self.highestCounter, ceiling), Limits.counter)
        self.slots.startVoting(
            in: ActiveConfiguration(version: version, base: base), above: self.highestCounter)
        (self.ceiling, self.ceilingWrite) = (base, self.newestWrite)
        return (
            writes + [.ceiling(base), .activeConfiguration(self.activeConfiguration)],
            self.newestWrite
        )
    }

    /// Stores rows that were prefetched for a state transfer.
    ///
    /// Only an acceptor that is not voting may call this.
    ///
    /// - Returns: The writes and their write number, or `nil` if no row is new.
    package mutating func storePrefetched(_ rows: [RegisterRow]) -> (
        writes: [DurableAcceptorWrite], number: UInt64
    )? {
        var newer: [RegisterRow] = []
        for row in rows {
            guard let slot = self.slots.rows[row.register] else {
                newer.append(row)
                continue
            }
            let isStale = self.staleThrough.map { slot.write <= $0 } ?? false
            if isStale, slot.accepted.ballot == row.accepted.ballot {
                // The stale row turns out to be current, and it is already on disk.
                self.slots.apply(.copy(slot.accepted, write: self.newestWrite), to: row.register)
            } else if isStale || slot.accepted.ballot < row.accepted.ballot {
                newer.append(row)
            }
        }
        guard !newer.isEmpty else { return nil }
        self.newestWrite += 1
        return (self.store(newer), self.newestWrite)
    }

    /// Marks all rows as stale before this host copies the rows of the voters (M5, R10).
    ///
    /// `storePrefetched` treats a stale row as absent. The rows stay on disk until `dropStaleRows`
    /// is called, so that a recovery can use them if the voters are lost during the transfer.
    ///
    /// - Returns: The writes for the batch with the number `newestWrite`.
    package mutating func markRowsStale() -> [DurableAcceptorWrite] {
        self.staleThrough = self.newestWrite
        self.newestWrite += 1
        self.slots.stopVoting()
        return [.activeConfiguration(self.activeConfiguration)]
    }

    /// Whether `markRowsStale` was called, and `dropStaleRows` has not reached its last page yet.
    package var hasStaleRows: Bool { self.staleThrough != nil }

    /// Drops one page of the stale rows that state transfer has neither confirmed nor replaced.
    ///
    /// - Parameters:
    ///   - last: The result `next` of the previous call, or `nil` for the first page.
    ///   - limit: The maximum number of registers to scan. It must be at least 1.
    /// - Returns: The writes, which have no write number yet, and the cursor for the next page.
    ///   After the last page, `next` is `nil` and no row is stale.
    package mutating func dropStaleRows(
        after last: RegisterID?, limit: Int
    ) -> (writes: [DurableAcceptorWrite], next: RegisterID?) {
        guard let staleThrough = self.staleThrough else { return ([], nil) }
        let page = self.slots.rows.keys(after: last, limit: limit)
        let writes = self.drop(page.filter { self.slots.rows[$0]?.write ?? .max <= staleThrough })
        let next = page.count == limit ? page.last : nil
        if next == nil { self.staleThrough = nil }
        return (writes, next)
    }

    /// Overwrites and drops rows regardless of their ballots, for a replica or a recovery (R10, R11).
    ///
    /// The rows no longer count as this acceptor's votes. The ceiling is raised to `ceiling`.
    ///
    /// - Returns: The writes for the batch with the number `newestWrite`.
    package mutating func mirror(
        _ rows: [RegisterRow], dropping dropped: [RegisterID], ceiling: UInt64
    ) -> [DurableAcceptorWrite] {
        self.staleThrough = nil
        self.newestWrite += 1
        var writes: [DurableAcceptorWrite] = []
        if self.activeConfiguration.version > 0 {
            self.slots.stopVoting()
            writes.append(.activeConfiguration(self.activeConfiguration))
        }
        writes += self.drop(dropped) + self.store(rows)
        guard ceiling > self.ceiling else { return writes }
        (self.ceiling, self.ceilingWrite) = (ceiling, self.newestWrite)
        return writes + [.ceiling(ceiling)]
    }

    /// Returns up to `limit` registers that have a row, after `first` and through `last`.
    ///
    /// A `nil` bound leaves that end of the range open.
    package func registers(
        after first: RegisterID?, through last: RegisterID?, limit: Int
    ) -> [RegisterID] {
        var found: [RegisterID] = []
        self.slots.rows.walk(after: first) { register, _ in
            if let last, register > last { return false }
            found.append(register)
            return found.count < limit
        }
        return found
    }

    /// Removes all rows.
    ///
    /// Only an acceptor that is not voting may call this.
    ///
    /// - Returns: The writes and their write number, or `nil` if there are no rows.
    package mutating func clear() -> (writes: [DurableAcceptorWrite], number: UInt64)? {
        guard self.count > 0 else { return nil }
        // Rows that are copied from now on must not be mistaken for this acceptor's votes.
        self.slots.stopVoting()
        _ = self.drop(self.slots.rows.keys(after: nil, limit: .max).reversed())
        self.newestWrite += 1
        return ([.cleared, .activeConfiguration(self.activeConfiguration)], self.newestWrite)
    }

    private mutating func drop(_ registers: [RegisterID]) -> [DurableAcceptorWrite] {
        registers.compactMap { register in
            guard self.slots.rows[register] != nil else { return nil }
            self.slots.apply(.copy(nil, write: self.newestWrite), to: register)
            // mutant p4DroppedRowIsWritten: nil
            return .dropped(register)
        }
    }

    private mutating func store(_ rows: [RegisterRow]) -> [DurableAcceptorWrite] {
        rows.map { row in
            self.slots.apply(.copy(row.accepted, write: self.newestWrite), to: row.register)
            self.highestAcceptedCounter = max(
                self.highestAcceptedCounter, row.accepted.ballot.counter)
            return .accepted(row.register, row.accepted)
        }
    }

    /// An upper bound on every ballot counter that this acceptor has promised or accepted.
    package var highestCounter: UInt64 { max(self.ceiling, self.highestAcceptedCounter) }
}

extension RegisterID {
    /// The length of the bucket and the key together, in bytes.
    package var nameBytes: Int { self.bucket.utf8.count + self.key.utf8.count }
}
