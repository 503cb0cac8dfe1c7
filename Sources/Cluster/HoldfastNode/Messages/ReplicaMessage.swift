package import HoldfastCore
package import HoldfastPaxos

/// Messages that keep a replica up to date (R10) and collect rows for a recovery (R11).
package enum ReplicaMessage: Hashable, Sendable {
    /// The sole voter asks the receiver to become its replica.
    case appoint
    /// The sole voter notifies the receiver that another host is its replica.
    case dismiss
    case poll(ReplicaPoll)
    case update(ReplicaUpdate)
    /// A host without a quorum describes its data, and can ask the receiver to do the same.
    case survey(RecoverySurvivorReport, wantsResponse: Bool)
    /// A recovering host requests the receiver's rows that follow the given register.
    case rowsRequest(attempt: UInt64, after: RegisterID?)
    case rowsResponse(attempt: UInt64, RecoverySurvivorReport, StateTransferPage)
}

/// A replica's request for the voter's next changes.
package struct ReplicaPoll: Hashable, Sendable {
    package var attempt: UInt64
    /// The incarnation of the voter whose journal `position` refers to, or 0 before the first
    /// update.
    package var incarnation: UInt64 = 0
    package var position: UInt64 = 0
    /// Whether the replica also requests the page of the full scan that follows `cursor`.
    package var isScanning = true
    package var cursor: RegisterID?
    /// Whether the replica has received every row since it last missed part of the journal.
    package var isComplete = false

    package init(attempt: UInt64) { self.attempt = attempt }
}

/// The sole voter's response to a `ReplicaPoll`.
///
/// All fields describe the same point in time.
package struct ReplicaUpdate: Hashable, Sendable {
    package var attempt: UInt64
    package var incarnation: UInt64
    /// The journal position for the next poll.
    package var position: UInt64
    /// The voter's completeness mark.
    ///
    /// It is complete if this update reaches the end of the journal.
    package var mark: ReplicaFreshnessMark
    package var ceiling: UInt64
    /// Whether the journal no longer contains the requested position.
    package var hasGap = false
    /// The current rows of the registers that were written since the requested position.
    package var rows: [RegisterRow] = []
    /// The registers that were written since the requested position and whose tombstones have since
    /// been collected.
    package var collected: [RegisterID] = []
    /// The requested page of the full scan.
    package var scan: StateTransferPage?

    package init(
        attempt: UInt64, incarnation: UInt64, position: UInt64, mark: ReplicaFreshnessMark,
        ceiling: UInt64
    ) {
        self.attempt = attempt
        self.incarnation = incarnation
        self.position = position
        self.mark = mark
        self.ceiling = ceiling
    }
}

/// A host's description of its stored data and voting state, which a recovery depends on.
package struct RecoverySurvivorReport: Hashable, Sendable {
    /// The completeness mark of the host's rows, or `nil` if the host has no rows.
    package var mark: ReplicaFreshnessMark?
    /// Whether the host has started voting under the newest configuration.
    package var isVoter = false
    /// Whether the host is a valid state transfer source for the voters of the newest configuration
    /// (M5).
    package var isSource = false
    /// Whether the host's disk has lost writes (D4).
    package var isAmnesic = false
    package var hasQuorum = false

    package init(mark: ReplicaFreshnessMark?) { self.mark = mark }
}

extension ByteWriter {
    mutating func write(_ message: ReplicaMessage) {
        switch message {
        case .appoint: self.write(UInt8(1))
        case .dismiss: self.write(UInt8(2))
        case .poll(let poll):
            self.write(UInt8(3))
            for number in [poll.attempt, poll.incarnation, poll.position] { self.write(number) }
            self.write(poll.isScanning)
            self.write(poll.cursor) { $0.write($1) }
            self.write(poll.isComplete)
        case .update(let update):
            self.write(UInt8(4))
            for number in [update.attempt, update.incarnation, update.position] {
                self.write(number)
            }
            self.write(update.mark)
            self.write(update.ceiling)
            self.write(update.hasGap)
            self.write(update.rows)
            self.write(list: update.collected) { $0.write($1) }
            self.write(update.scan) { $0.write($1) }
        case .survey(let report, let wantsResponse):
            self.write(UInt8(5))
            self.write(report)
            self.write(wantsResponse)
        case .rowsRequest(let attempt, let last):
            self.write(UInt8(6))
            self.write(attempt)
            self.write(last) { $0.write($1) }
        case .rowsResponse(let attempt, let report, let page):
            self.write(UInt8(7))
            self.write(attempt)
            self.write(report)
            self.write(page)
        }
    }

    private mutating func write(_ report: RecoverySurvivorReport) {
        self.write(report.mark) { $0.write($1) }
        for flag in [report.isVoter, report.isSource, report.isAmnesic, report.hasQuorum] {
            self.write(flag)
        }
    }
}

extension ByteReader {
    mutating func replicaMessage() throws(WireFormatError) -> ReplicaMessage {
        switch try self.byte() {
        case 1: .appoint
        case 2: .dismiss
        case 3: .poll(try self.poll())
        case 4: .update(try self.update())
        case 5: .survey(try self.report(), wantsResponse: try self.bool())
        case 6: .rowsRequest(attempt: try self.integer(), after: try self.cursor())
        case 7: .rowsResponse(attempt: try self.integer(), try self.report(), try self.page())
        default: throw .unknown
        }
    }

    private mutating func cursor() throws(WireFormatError) -> RegisterID? {
        try self.optional { (r) throws(WireFormatError) in try r.register() }
    }

    private mutating func poll() throws(WireFormatError) -> ReplicaPoll {
        var poll = ReplicaPoll(attempt: try self.integer())
        poll.incarnation = try self.integer()
        poll.position = try self.counter()
        poll.isScanning = try self.bool()
        poll.cursor = try self.cursor()
        poll.isComplete = try self.bool()
        return poll
    }

    private mutating func update() throws(WireFormatError) -> ReplicaUpdate {
        var update = ReplicaUpdate(
            attempt: try self.integer(), incarnation: try self.integer(),
            position: try self.counter(),
            mark: try self.completenessMark(), ceiling: try self.counter())
        update.hasGap = try self.bool()
        update.rows = try self.rows()
        update.collected = try self.list(limit: Limits.inventoryCount) {
            (r) throws(WireFormatError) in try r.register()
        }
        update.scan = try self.optional { (r) throws(WireFormatError) in try r.page() }
        return update
    }

    private mutating func report() throws(WireFormatError) -> RecoverySurvivorReport {
        var report = RecoverySurvivorReport(
            mark: try self.optional { (r) throws(WireFormatError) in try r.completenessMark() })
        report.isVoter = try self.bool()
        report.isSource = try self.bool()
        report.isAmnesic = try self.bool()
        report.hasQuorum = try self.bool()
        return report
    }
}
