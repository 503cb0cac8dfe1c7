package import HoldfastCore

/// The latest attempt to move a service away from a host, with its result (C9, C32).
///
///     waiting ──turn──▶ started ──a later run works──▶ done
///        │                 └──a later run fails──▶ failed ──a later run works──▶ recovered
///        └──▶ blocked, refused, or done if it is withdrawn
package struct JobMove: Hashable, Sendable {
    package enum Phase: UInt8, Hashable, Sendable, CaseIterable {
        /// The run continues until it has the turn of its pool.
        case waiting = 1
        case started = 2
        case done = 3
        case failed = 4
        /// The move has failed, and the service works again.
        case recovered = 5
        /// The run stays until another host can start it, and then the drain continues.
        case blocked = 6
        /// The run stays until a user repeats the request.
        case refused = 7
    }

    /// A counter that increases with each move of the job.
    package var number: UInt64
    /// The fencing token of the run that the move ends.
    package var token: Token
    package var phase: Phase
    package var origin: HostName
    /// The requested host, or `nil` for the best other one.
    package var target: HostName?
    /// The origin's `HostRecord.drainCount` if a drain has caused the move.
    package var drain: UInt64?
    /// Whether the same drain was blocked before, so that no user has just asked for this move.
    package var wasBlocked = false
    /// Whether the move has stopped a ready run.
    package var wasReady = false
    /// Whether that run had lasted for the minimum healthy time.
    package var hadWorked = false
    /// Why the move has failed, is blocked or was refused.
    package var reason: String?

    /// Creates the next move of the job in `record`.
    package init(
        after record: KeyRecord, from origin: HostName, to target: HostName?, needsTurn: Bool
    ) {
        (self.number, self.token) = (
            min(record.move?.number ?? 0, Limits.counter - 1) + 1, record.token
        )
        (self.origin, self.target) = (origin, target)
        // mutant c32StopNeedsTurn: false
        let waits = needsTurn
        self.phase = waits ? .waiting : .started
    }

    /// Whether the move has begun, and no run has worked since.
    package var isUnsettled: Bool { self.phase == .started || self.phase == .failed }

    package var isInProgress: Bool { self.phase == .waiting || self.phase == .started }

    /// Whether the move has failed or was refused, which ends the operation that asked for it.
    package var isFailure: Bool { [.failed, .recovered, .refused].contains(self.phase) }

    package func advanced(to phase: Phase, because reason: String? = nil) -> JobMove {
        var next = self
        (next.phase, next.reason) = (phase, reason.map(RunDetails.truncated) ?? self.reason)
        return next
    }
}

extension KeyRecord {
    /// Whether a move has ordered the present run to stop, which nothing takes back.
    package var isLeaving: Bool {
        self.move.map { $0.phase == .started && $0.token == self.token } == true
            && self.holder != nil
    }

    /// Whether the run that has followed the last move is ready.
    package var isReadyAfterMove: Bool {
        self.isServing && self.move.map { self.token > $0.token } == true
    }

    /// Whether the last move has stopped a ready run, and its successor has worked and is still ready.
    package var hasProvenMove: Bool {
        self.isReadyAfterMove && self.move?.phase == .done && self.move?.wasReady == true
    }

    /// Whether the service is on its way to its origin, or to an untried host, after a failed move.
    var isReturning: Bool {
        guard let move = self.move, move.phase == .failed, move.wasReady,
            let host = self.lastOutcome?.session.host, host != move.origin
        else { return false }
        return self.hostFailures[host]?.count == 1
            || move.origin == self.destination ?? self.holder?.session.host
    }

    /// Records a new move, or the next phase of the present one.
    ///
    /// - Returns: `false` if `move` is out of date.
    mutating func advance(_ move: JobMove) -> Bool {
        let old = self.move
        if let old, old.isUnsettled, old.number == move.number {
            guard self.token > old.token, self.isServing,
                move.phase == (old.phase == .started ? .done : .recovered)
            else { return false }
            self.move = old.advanced(to: move.phase)
            return true
        }
        // Two hosts can propose different moves with the same number.
        let isAnswer =
            old?.phase == .waiting && move.phase != .waiting
            && old?.advanced(to: move.phase, because: move.reason) == move
        guard move.token == self.token, !self.isLeaving,
            isAnswer || move.number == (old?.number ?? 0) + 1
        else { return false }
        self.begin(move)
        return true
    }

    /// Records a move, and orders the stop unless a ready run must wait for its turn.
    mutating func begin(_ move: JobMove) {
        let wasReady = self.isLeaving ? self.move?.wasReady == true : self.isServing
        self.move = move
        guard move.phase == .started || move.phase == .waiting && !self.isServing else { return }
        self.move?.phase = .started
        self.move?.wasReady = wasReady
        self.holder?.isStopping = true
        self.destination = move.target
        if let target = move.target { self.hostFailures.remove(target) }
    }

    /// Updates the move after a run has ended, and its restart has been decided.
    mutating func updateMoveAfterRun() {
        guard let move = self.move, let last = self.lastOutcome else { return }
        switch move.phase {
        case .done, .blocked: return
        case .waiting where self.isMovable: return self.begin(move)
        case .waiting, .refused, .recovered: return self.move = move.advanced(to: .done)
        case .started, .failed: break
        }
        guard last.token > move.token else {
            self.move?.hadWorked =
                move.wasReady && last.duration >= ServiceCondition.minimumHealthyTime
            return
        }
        let host = last.session.host
        // Many start scripts exit with 0 if their program is not installed.
        let hasQuit =
            last.status == .succeeded && self.shouldRun && move.hadWorked && host != move.origin
        guard last.status == .failed || hasQuit else {
            if last.status == .succeeded { self.move?.phase = .done }
            return
        }
        if move.phase == .started {
            self.move = move.advanced(
                to: .failed,
                because: "it failed on \(host): \(last.termination.text(last.cause, last.details))")
        }
        guard host != move.origin, move.wasReady || move.drain != nil,
            !self.hostFailures.avoids(move.origin)
        else { return }
        if move.phase == .started || self.hostFailures[host]?.count == 1 { self.delay = .zero }
        // A drain tries each other host once. Any other move is taken back.
        let triesOthers = move.target == nil && self.hostFailures.entries.last?.host == host
        if triesOthers { self.hostFailures.avoidLatest() }
        let isAbandoned =
            self.idleReason == .gaveUp || self.idleReason == .finished && last.failedBeforeCommand
        guard isAbandoned || !triesOthers && self.shouldRun else { return }
        (self.destination, self.idleReason) = (move.origin, .none)
    }

    /// Ends the move of a job that is no longer a service that should run.
    mutating func endObsoleteMove() {
        guard let move = self.move, move.phase != .done, !self.isMovable, !self.isLeaving,
            move.phase != .failed || self.idleReason == .none
        else { return }
        self.move = self.job == nil ? nil : move.advanced(to: .done)
    }
}

extension ByteWriter {
    mutating func write(_ move: JobMove) {
        self.write(move.origin.text)
        self.write(move.target) { $0.write($1.text) }
        self.write(move.number)
        self.write(move.token)
        self.write(move.phase.rawValue)
        self.write(move.drain) { $0.write($1) }
        self.write(move.wasBlocked)
        self.write(move.wasReady)
        self.write(move.hadWorked)
        self.write(move.reason) { $0.write($1) }
    }
}

extension ByteReader {
    mutating func jobMove() throws(WireFormatError) -> JobMove {
        var move = JobMove(
            after: KeyRecord(), from: try self.hostName(),
            to: try self.optional { (r) throws(WireFormatError) in try r.hostName() },
            needsTurn: false)
        (move.number, move.token) = (try self.counter(), try self.counter())
        move.phase = try self.tag()
        move.drain = try self.optional { (r) throws(WireFormatError) in try r.counter() }
        (move.wasBlocked, move.wasReady) = (try self.bool(), try self.bool())
        move.hadWorked = try self.bool()
        move.reason = try self.runMessage()
        return move
    }
}
