package import HoldfastCore

/// One row of the ledger: a set of changes that the cluster makes in order (C33).
///
///     staging ──▶ rolling ──▶ pruning ──▶ succeeded
///        │           └──▶ (reverting ──▶) failed
///        └──▶ abandoned
///
/// An open deployment can also be superseded, unless it `isProtected`.
package struct Deployment: Hashable, Sendable {
    package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
        case apply = 1
        case undo = 2
        case restart = 3

        /// The command that starts such a deployment.
        package var verb: String {
            switch self {
            case .apply: "apply"
            case .undo: "undo"
            case .restart: "restart"
            }
        }
    }

    package enum State: UInt8, Hashable, Sendable, CaseIterable {
        case staging = 1
        case rolling = 2
        case pruning = 3
        case reverting = 4
        case succeeded = 5
        case failed = 6
        case superseded = 7
        case abandoned = 8
    }

    /// What the client has asked for, apart from the jobs.
    package struct Options: Hashable, Sendable {
        package var kind: Kind
        /// The highest role that a revert may give to a job (G24).
        package var role = JobRole.administrator
        package var revertsOnFailure = false
        /// Whether the deployment may give up ticks that wait (C47).
        package var skipsTicks = false
        /// The limit of each wait, or `nil` for the default.
        package var timeout: Duration?
        package var minimumHealthyTime = ServiceCondition.minimumHealthyTime

        package init(_ kind: Kind) { self.kind = kind }
    }

    /// How long a deployment may be staging without any change of its row.
    package static let stagingTimeout = Duration.seconds(60)

    /// The position of the deployment among all others, which defines "later".
    package var number: UInt64
    /// The random ID of the latest request that has opened or extended the deployment.
    package var nonce: UInt64
    package var options: Options
    package var state = State.staging
    package var startedAt: WallTime
    /// The cluster time of the latest renewal or change of state.
    package var updatedAt: WallTime
    /// The names of the first jobs and pools that change.
    package var subject: String?
    /// The number of requests that have been staged.
    package var batchCount: UInt32 = 0
    /// The number of jobs that those requests have marked.
    package var markCount: UInt32 = 0
    /// The number of marked jobs whose outcome is known.
    package var doneCount: UInt32 = 0
    /// Whether an earlier deployment was staging when this one opened, so that no job may be skipped.
    package var followsStaging = false
    package var isCommitted = false
    /// Whether the deployment drops a job that could run beside a new one (C41).
    package var prunes = false
    /// Whether such jobs are being deleted for their successors, which no other failure holds back.
    package var isReplacing = false
    /// Whether the deployment deletes, removes or retimes a schedule, so that its own count from `startedAt` (C47).
    package var endsSchedules = false
    /// Whether every change that waits for nothing has been made.
    package var isLaunched = false
    /// A flag of the stored format that has no meaning.
    fileprivate var reserved = false
    /// Whether the revert is complete, or `nil` if none has begun.
    package var isReverted: Bool?
    /// Whether the deployment has ended, and no mark needs this row any longer.
    package var isSettled = false
    /// The deployment that has superseded this one, or 0.
    package var successor: UInt64 = 0
    /// The first job that has failed or was deleted.
    package var culprit: Key?
    /// Whether this deployment has created `culprit`, so that a revert deletes it.
    package var isCulpritNew = false
    /// Why the deployment has not succeeded.
    package var failure: String?
    /// What the deployment waits for, as the object of "waits for".
    package var waitsFor: String?
    /// The fields of a later release, which a rewrite keeps.
    fileprivate var unknownFields = UnknownFields()

    package init(number: UInt64, nonce: UInt64, _ options: Options, at now: WallTime) {
        (self.number, self.nonce, self.options) = (number, nonce, options)
        (self.startedAt, self.updatedAt) = (now, now)
    }

    package var isOpen: Bool { self.state.rawValue < State.succeeded.rawValue }

    /// Whether no other deployment may supersede this one.
    package var isProtected: Bool {
        // mutant c41PruningIsProtected: false
        let prunes = self.prunes
        return self.isOpen && self.isCommitted && (self.options.revertsOnFailure || prunes)
    }

    fileprivate static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(128, \.prunes, .bool, default: false),
        .init(129, \.isReplacing, .bool, default: false),
        .init(130, \.endsSchedules, .bool, default: false),
        .init(131, \.options.skipsTicks, .bool, default: false),
    ]

    /// Enters a later state.
    package mutating func enter(_ state: State, because failure: String? = nil, at now: WallTime) {
        (self.state, self.updatedAt, self.waitsFor) = (state, now, nil)
        self.failure = self.failure ?? failure.map(RunDetails.truncated)
        if state == .reverting { (self.isReverted, self.doneCount) = (false, 0) }
        self.isSettled = state == .succeeded
    }
}

/// The open deployments and the recent ones, as stored in one internal entry (C33).
package struct DeploymentLedger: StoredRecord, Hashable, Sendable {
    package static let entry: EntryID = {
        guard let key = try? Key("ledger") else { preconditionFailure("the name is a valid key") }
        return EntryID(bucket: .deployments, key: key)
    }()
    private static let format: UInt8 = 1
    /// The number of ended deployments that are kept for their watchers.
    private static let retainedCount = 128

    /// The highest number that was ever assigned.
    package private(set) var counter: UInt64 = 0
    /// The deployments, in the order of their numbers.
    package private(set) var rows: [Deployment] = []
    private var unknownFields = UnknownFields()

    /// Decodes the value of the entry, which must not be unreadable (P20).
    package init(in entry: EntryRecord?) {
        if let ledger = entry?.value(as: Self.self) { self = ledger }
    }

    /// The row of a deployment.
    ///
    /// Assigning to a number that has no row does nothing.
    package subscript(number: UInt64) -> Deployment? {
        get { self.rows.last { $0.number == number } }
        set {
            guard let newValue, let index = self.rows.lastIndex(where: { $0.number == number })
            else { return }
            self.rows[index] = newValue
        }
    }

    /// Returns whether a deployment below `number` may still mark jobs.
    package func isStaging(below number: UInt64) -> Bool {
        self.rows.contains { $0.number < number && $0.state == .staging }
    }

    /// Whether another deployment fits, with half of the entry left for the texts of the open ones.
    package var hasRoom: Bool {
        var unsettled = self
        unsettled.rows.removeAll(where: \.isSettled)
        return unsettled.rows.count < 256 && unsettled.encoded.count < Limits.entryBytes / 2
    }

    /// Adds a staging deployment with a number above `base`, if there is room.
    package mutating func open(
        _ options: Deployment.Options, nonce: UInt64, above base: UInt64, at now: WallTime
    ) {
        guard self.hasRoom else { return }
        self.counter = min(max(self.counter, base) + 1, Limits.counter)
        var row = Deployment(number: self.counter, nonce: nonce, options, at: now)
        row.followsStaging = self.isStaging(below: row.number)
        self.rows.append(row)
    }

    /// The encoded ledger, without the oldest settled rows and the texts that do not fit in an entry.
    package var bytes: [UInt8] {
        var ledger = self
        var excess = self.rows.count(where: \.isSettled) - Self.retainedCount
        while true {
            // A long deployment that has just ended is the one that a client asks for next.
            let settled = ledger.rows.filter(\.isSettled).sorted {
                ($0.updatedAt, $0.number) < ($1.updatedAt, $1.number)
            }
            let dropped = Set(settled.prefix(max(excess, 0)).map(\.number))
            ledger.rows.removeAll { dropped.contains($0.number) }
            let bytes = ledger.encoded
            guard bytes.count > Limits.entryBytes else { return bytes }
            guard settled.count == dropped.count else {
                excess = 16
                continue
            }
            for index in ledger.rows.indices {
                (ledger.rows[index].subject, ledger.rows[index].waitsFor) = (nil, nil)
                (ledger.rows[index].culprit, ledger.rows[index].failure) = (nil, nil)
            }
            return ledger.encoded
        }
    }

    private var encoded: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(self.counter)
        out.write(list: self.rows) { out, row in
            var fields = ByteWriter()
            fields.write(row)
            out.write(fields.bytes)
        }
        out.write(self.unknownFields)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.counter = try input.counter()
        self.rows = try input.list(limit: 4096) { (r) throws(WireFormatError) in
            var row = ByteReader(try r.blob(limit: Limits.entryBytes))
            return try row.deployment()
        }
        self.unknownFields = try input.finishWithUnknownFields()
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ row: Deployment) {
        self.write(row.options.kind.rawValue)
        self.write(row.options.role.rawValue)
        self.write(row.options.revertsOnFailure)
        self.write(row.options.timeout) { $0.write($1) }
        self.write(row.options.minimumHealthyTime)
        self.writeVarint(row.number)
        self.write(row.nonce)
        self.write(row.startedAt)
        self.write(row.updatedAt)
        self.write(row.state.rawValue)
        for count in [row.batchCount, row.markCount, row.doneCount] { self.write(count) }
        for flag in [
            row.followsStaging, row.isCommitted, row.isLaunched, row.reserved, row.isSettled,
            row.isCulpritNew,
        ] { self.write(flag) }
        self.write(row.isReverted) { $0.write($1) }
        self.writeVarint(row.successor)
        for text in [row.culprit?.text, row.subject, row.failure, row.waitsFor] {
            self.write(text) { $0.write($1) }
        }
        self.write(trailing: Deployment.trailingFields, of: row)
        self.write(row.unknownFields)
    }
}

extension ByteReader {
    fileprivate mutating func deployment() throws(WireFormatError) -> Deployment {
        var options = Deployment.Options(try self.tag())
        options.role = try self.tag()
        options.revertsOnFailure = try self.bool()
        options.timeout = try self.bool() ? try self.configuredDuration() : nil
        options.minimumHealthyTime = try self.configuredDuration()
        var row = Deployment(
            number: try self.smallCounter(), nonce: try self.integer(), options,
            at: try self.wallTime())
        (row.updatedAt, row.state) = (try self.wallTime(), try self.tag())
        (row.batchCount, row.markCount, row.doneCount) = (
            try self.integer(), try self.integer(), try self.integer()
        )
        (row.followsStaging, row.isCommitted) = (try self.bool(), try self.bool())
        (row.isLaunched, row.reserved) = (try self.bool(), try self.bool())
        (row.isSettled, row.isCulpritNew) = (try self.bool(), try self.bool())
        row.isReverted = try self.bool() ? try self.bool() : nil
        row.successor = try self.smallCounter()
        row.culprit = try self.bool() ? try self.key() : nil
        (row.subject, row.failure, row.waitsFor) = (
            try self.runMessage(), try self.runMessage(), try self.runMessage()
        )
        row = try self.read(trailing: Deployment.trailingFields, into: row)
        row.unknownFields = try self.finishWithUnknownFields()
        return row
    }
}
