package import HoldfastCore
package import HoldfastPaxos

/// Messages that keep a replica up to date (R10) and collect rows for a recovery (R11).
package enum ReplicaMessage: Hashable, Sendable {
    /// The only voter asks the receiver to be its replica.
    case appoint
    /// The only voter has another replica.
    case dismiss
    case poll(ReplicaPoll)
    case update(ReplicaUpdate)
    /// A host without a quorum describes its data, and asks the receiver to do the same.
    case survey(DataReport, wantsAnswer: Bool)
    /// The sender recovers the cluster, and asks for the receiver's rows after this register.
    case collect(attempt: UInt64, after: RegisterID?)
    case collected(attempt: UInt64, DataReport, RowsPage)
}

/// A replica's request for the voter's next changes.
package struct ReplicaPoll: Hashable, Sendable {
    package var attempt: UInt64
    /// The voter's process to whose journal `position` refers; 0: none yet.
    package var life: UInt64 = 0
    package var position: UInt64 = 0
    /// Whether the replica also wants the page of all rows that follows `cursor`.
    package var isScanning = true
    package var cursor: RegisterID?
    /// Whether the replica has had every row since its last gap in the journal.
    package var isComplete = false

    package init(attempt: UInt64) { self.attempt = attempt }
}

/// The voter's answer to a `ReplicaPoll`; all parts show the same instant.
package struct ReplicaUpdate: Hashable, Sendable {
    package var attempt: UInt64
    package var life: UInt64
    /// The journal position for the next poll.
    package var position: UInt64
    /// The voter's mark; it is complete if this update reaches the end of the journal.
    package var mark: DataMark
    package var ceiling: UInt64
    /// Whether the journal no longer reaches back to the requested position.
    package var hasGap = false
    /// The current rows of the registers that were written.
    package var rows: [Row] = []
    /// Registers that were written, and whose tombstones have been collected since.
    package var collected: [RegisterID] = []
    /// The requested page of all rows.
    package var scan: RowsPage?

    package init(attempt: UInt64, life: UInt64, position: UInt64, mark: DataMark, ceiling: UInt64) {
        self.attempt = attempt
        self.life = life
        self.position = position
        self.mark = mark
        self.ceiling = ceiling
    }
}

/// The state of one host, as far as a recovery depends on it.
package struct DataReport: Hashable, Sendable {
    /// `nil`: the host has no rows.
    package var mark: DataMark?
    /// Whether it has begun to vote under the newest configuration.
    package var isVoter = false
    /// Whether the voters of the newest configuration can take their rows from it (M5).
    package var isSource = false
    /// Whether its disk has lost writes (D4).
    package var hasForgotten = false
    package var hasQuorum = false

    package init(mark: DataMark?) { self.mark = mark }
}

extension ByteWriter {
    mutating func write(_ message: ReplicaMessage) {
        switch message {
        case .appoint: self.write(UInt8(1))
        case .dismiss: self.write(UInt8(2))
        case .poll(let poll):
            self.write(UInt8(3))
            for number in [poll.attempt, poll.life, poll.position] { self.write(number) }
            self.write(poll.isScanning)
            self.write(poll.cursor) { $0.write($1) }
            self.write(poll.isComplete)
        case .update(let update):
            self.write(UInt8(4))
            for number in [update.attempt, update.life, update.position] { self.write(number) }
            self.write(update.mark)
            self.write(update.ceiling)
            self.write(update.hasGap)
            self.write(update.rows)
            self.write(list: update.collected) { $0.write($1) }
            self.write(update.scan) { $0.write($1) }
        case .survey(let report, let wantsAnswer):
            self.write(UInt8(5))
            self.write(report)
            self.write(wantsAnswer)
        case .collect(let attempt, let last):
            self.write(UInt8(6))
            self.write(attempt)
            self.write(last) { $0.write($1) }
        case .collected(let attempt, let report, let page):
            self.write(UInt8(7))
            self.write(attempt)
            self.write(report)
            self.write(page)
        }
    }

    private mutating func write(_ report: DataReport) {
        self.write(report.mark) { $0.write($1) }
        for flag in [report.isVoter, report.isSource, report.hasForgotten, report.hasQuorum] {
            self.write(flag)
        }
    }
}

extension ByteReader {
    mutating func replicaMessage() throws(MalformedBytes) -> ReplicaMessage {
        switch try self.byte() {
        case 1: .appoint
        case 2: .dismiss
        case 3: .poll(try self.poll())
        case 4: .update(try self.update())
        case 5: .survey(try self.report(), wantsAnswer: try self.bool())
        case 6: .collect(attempt: try self.integer(), after: try self.cursor())
        case 7: .collected(attempt: try self.integer(), try self.report(), try self.page())
        default: throw .unknown
        }
    }

    private mutating func cursor() throws(MalformedBytes) -> RegisterID? {
        try self.optional { (r) throws(MalformedBytes) in try r.register() }
    }

    private mutating func poll() throws(MalformedBytes) -> ReplicaPoll {
        var poll = ReplicaPoll(attempt: try self.integer())
        poll.life = try self.integer()
        poll.position = try self.ordinal()
        poll.isScanning = try self.bool()
        poll.cursor = try self.cursor()
        poll.isComplete = try self.bool()
        return poll
    }

    private mutating func update() throws(MalformedBytes) -> ReplicaUpdate {
        var update = ReplicaUpdate(
            attempt: try self.integer(), life: try self.integer(), position: try self.ordinal(),
            mark: try self.dataMark(), ceiling: try self.ordinal())
        update.hasGap = try self.bool()
        update.rows = try self.rows()
        update.collected = try self.list(limit: Limits.inventoryCount) {
            (r) throws(MalformedBytes) in try r.register()
        }
        update.scan = try self.optional { (r) throws(MalformedBytes) in try r.page() }
        return update
    }

    private mutating func report() throws(MalformedBytes) -> DataReport {
        var report = DataReport(
            mark: try self.optional { (r) throws(MalformedBytes) in try r.dataMark() })
        report.isVoter = try self.bool()
        report.isSource = try self.bool()
        report.hasForgotten = try self.bool()
        report.hasQuorum = try self.bool()
        return report
    }
}
