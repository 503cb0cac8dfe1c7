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
        self.slots.walk(after: last) { register, slot in
            guard scanCount < scanLimit, byteCount < byteLimit else {
                page.last = lastScanned
                return false
            }
            scanCount += 1
            lastScanned = register
            guard let accepted = slot.accepted, write == 0 || slot.write > write else {
                return true
            }
            byteCount += accepted.value.count + register.nameBytes
            page.rows.append(RegisterRow(register: register, accepted: accepted))
            return true
        }
        return page
    }

    /// Calls `body` for each accepted row, in register order.
    package func forEachRow(_ body: (RegisterRow) -> Void) {
        for (register, slot) in self.slots {
            if let accepted = slot.accepted {
                body(RegisterRow(register: register, accepted: accepted))
            }
        }
    }

    /// Returns the rows of `registers` as one page, or `nil` if they do not fit.
    package func rows(of registers: [RegisterID], byteLimit: Int) -> StateTransferPage? {
        guard registers.count <= Limits.inventoryCount else { return nil }
        var page = StateTransferPage(newestWrite: self.newestWrite, ceiling: self.highestCounter)
        var byteCount = 0
        for register in registers {
            guard let accepted = self.slots[register]?.accepted else { continue }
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
        var writes: [DurableAcceptorWrite] = []
        for register in dropped where self.slots[register] != nil {
            self.slots[register] = nil
            writes.append(.dropped(register))
        }
        for register in collected { self.slots[register] = nil }
        writes += self.store(rows)
        // mutant m5CeilingIsTransferred: self.highestCounter
        // mutant m5OwnCeilingCounts: ceiling
        // mutant m6BaseAboveRows: max(self.ceiling, ceiling)
        let base = min(max(self.highestCounter, ceiling), Limits.counter)
        self.promiseAll(through: base)
        invariant(
            base >= min(self.highestAcceptedCounter, Limits.counter),
            "M5, M6: the base covers every transferred row")
        self.activeConfiguration = ActiveConfiguration(version: version, base: base)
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
            let slot = self.slots[row.register] ?? Slot()
            let isStale = self.staleThrough.map { slot.write <= $0 } ?? false
            if isStale, slot.accepted?.ballot == row.accepted.ballot {
                // The stale row turns out to be current, and it is already on disk.
                self.slots[row.register]?.write = self.newestWrite
            } else if isStale || slot.accepted.map({ $0.ballot < row.accepted.ballot }) ?? true {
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
        self.activeConfiguration = ActiveConfiguration(version: 0, base: 0)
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
        let page = self.slots.keys(after: last, limit: limit)
        let stale = page.filter { self.slots[$0].map { $0.write <= staleThrough } ?? false }
        for register in stale { self.slots[register] = nil }
        let next = page.count == limit ? page.last : nil
        if next == nil { self.staleThrough = nil }
        return (stale.map { .dropped($0) }, next)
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
            self.activeConfiguration = ActiveConfiguration(version: 0, base: 0)
            writes.append(.activeConfiguration(self.activeConfiguration))
        }
        for register in dropped where self.slots[register] != nil {
            self.slots[register] = nil
            writes.append(.dropped(register))
        }
        writes += self.store(rows)
        guard ceiling > self.ceiling else { return writes }
        self.promiseAll(through: ceiling)
        return writes + [.ceiling(ceiling)]
    }

    /// Returns up to `limit` registers that have a row, after `first` and through `last`.
    ///
    /// A `nil` bound leaves that end of the range open.
    package func registers(
        after first: RegisterID?, through last: RegisterID?, limit: Int
    ) -> [RegisterID] {
        var found: [RegisterID] = []
        self.slots.walk(after: first) { register, slot in
            if let last, register > last { return false }
            if slot.accepted != nil { found.append(register) }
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
        guard !self.slots.isEmpty else { return nil }
        self.slots = BucketedMap()
        // Rows that are copied from now on must not be mistaken for this acceptor's votes.
        self.activeConfiguration = ActiveConfiguration(version: 0, base: 0)
        self.newestWrite += 1
        return ([.cleared, .activeConfiguration(self.activeConfiguration)], self.newestWrite)
    }

    /// Removes a copied row from memory when no majority stores a record for its register (X1).
    package mutating func removeRow(_ register: RegisterID) { self.slots[register] = nil }

    private mutating func store(_ rows: [RegisterRow]) -> [DurableAcceptorWrite] {
        rows.map { row in
            var slot = self.slots[row.register] ?? Slot()
            slot.accepted = row.accepted
            slot.write = self.newestWrite
            self.slots[row.register] = slot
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
