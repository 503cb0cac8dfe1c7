import HoldfastCore

// The binary encoding of the state of a schedule and its changes.

extension ByteWriter {
    mutating func write(_ state: ScheduleState) {
        self.write(state.decidedThrough)
        self.write(state.since)
        self.write(state.run) { $0.write($1) }
        self.write(list: state.queue) { $0.write($1) }
        self.write(state.held) {
            $0.write($1.run)
            $0.write($1.result)
        }
        self.write(state.pause) { $0.write($1) }
        self.write(packed: state.outcomes)
        self.write(state.trimmedThrough) { $0.write($1) }
        self.write(state.unknownThrough) { $0.write($1) }
        self.write(state.resumedAt) { $0.write($1) }
        self.write(state.nextTick)
        // The format has a place for one more time, which has no meaning.
        self.write(WallTime?.none) { $0.write($1) }
    }

    private mutating func write(_ run: UnfinishedTick) {
        self.write(run.tick)
        self.write(run.isManual)
        self.write(run.attempt)
        self.write(run.losses)
        self.write(run.token) { $0.write($1) }
        self.write(run.startedAt) { $0.write($1) }
        self.write(run.cancellation.rawValue)
        self.write(run.wasQueued)
        self.write(run.lastResult) { $0.write($1) }
    }

    private mutating func write(_ result: TickRunResult) {
        self.write(result.host.text)
        self.write(result.token)
        self.write(result.termination)
        self.write(result.cause.rawValue)
        self.write(result.details)
        self.write(result.attempts)
        self.write(result.startedAt)
        self.write(result.endedAt)
        self.write(result.wasReplaced)
    }

    mutating func write(_ change: ScheduleChange) {
        switch change {
        case .declare(let spec, let request, let now):
            self.writeHeader(1, request, now)
            self.write(spec)
        case .decideTicks(let plan, let session, let nonce, let now):
            self.writeHeader(2, nonce, now)
            self.write(session)
            self.write(plan)
        case .runNow(let request, let now, nil): self.writeHeader(3, request, now)
        case .runNow(let request, let now, let manual?):
            self.writeHeader(7, request, now)
            ByteCodec.manualRun.write(&self, manual)
        case .pause(let until, let note, let request, let now):
            self.writeHeader(4, request, now)
            self.write(until) { $0.write($1) }
            self.write(note)
        case .resume(let request, let now, let isTimeConfirmed):
            self.writeHeader(5, request, now)
            self.write(isTimeConfirmed)
        case .acknowledge(let again, let request, let now):
            self.writeHeader(6, request, now)
            self.write(again)
        }
    }

    private mutating func writeHeader(_ tag: UInt8, _ nonce: Nonce, _ now: WallTime) {
        self.write(tag)
        self.write(nonce)
        self.write(now)
    }

    private mutating func write(_ plan: DueTickDecisionPlan) {
        self.write(plan.generation)
        self.write(plan.after)
        self.write(list: plan.missed) {
            $0.write($1.first)
            $0.write($1.last)
            $0.write($1.count)
            $0.write($1.reason.rawValue)
        }
        self.write(list: plan.due) { $0.write($1) }
        self.write(plan.next) { $0.write($1) }
    }
}

extension ByteReader {
    mutating func scheduleState() throws(WireFormatError) -> ScheduleState {
        let decided = try self.wallTime()
        var state = ScheduleState(since: try self.wallTime())
        state.decidedThrough = decided
        state.run = try self.optional { (r) throws(WireFormatError) in try r.tickRun() }
        state.queue = try self.list(limit: Limits.queuedTickCount) { (r) throws(WireFormatError) in
            try r.wallTime()
        }
        state.held = try self.optional { (r) throws(WireFormatError) in
            UnacknowledgedLostTick(run: try r.tickRun(), result: try r.tickRunResult())
        }
        state.pause = try self.optional { (r) throws(WireFormatError) in try r.pause() }
        // A record may exceed its history limit, because the history is trimmed only at the end of
        // a change.
        let limit = Limits.keptTickCount + 2 * Limits.queuedTickCount
        state.outcomes = try self.packedOutcomes(limit: limit)
        state.trimmedThrough = try self.optional { (r) throws(WireFormatError) in try r.wallTime() }
        state.unknownThrough = try self.optional { (r) throws(WireFormatError) in try r.wallTime() }
        state.resumedAt = try self.optional { (r) throws(WireFormatError) in try r.wallTime() }
        state.nextTick = try self.wallTime()
        _ = try self.optional { (r) throws(WireFormatError) in try r.wallTime() }
        return state
    }

    private mutating func tickRun() throws(WireFormatError) -> UnfinishedTick {
        var run = UnfinishedTick(tick: try self.wallTime(), isManual: try self.bool())
        run.attempt = try self.integer(in: 1...(.max / 2))
        run.losses = try self.integer(in: 0...run.attempt)
        run.token = try self.optional { (r) throws(WireFormatError) in try r.counter() }
        run.startedAt = try self.optional { (r) throws(WireFormatError) in try r.wallTime() }
        run.cancellation = try self.tag()
        run.wasQueued = try self.bool()
        run.lastResult = try self.optional { (r) throws(WireFormatError) in try r.tickRunResult() }
        return run
    }

    private mutating func tickRunResult() throws(WireFormatError) -> TickRunResult {
        let (host, token, termination) = (
            try self.hostName(), try self.counter(), try self.termination()
        )
        let (cause, details) = (try self.tag(RunOutcome.Cause.self), try self.runDetails())
        return TickRunResult(
            host: host, token: token, termination: termination, cause: cause,
            attempts: try self.integer(),
            startedAt: try self.wallTime(), endedAt: try self.wallTime(),
            wasReplaced: try self.bool(), details: details)
    }

    mutating func scheduleChange() throws(WireFormatError) -> ScheduleChange {
        let tag = try self.byte()
        let nonce = try self.identifier()
        let now = try self.wallTime()
        switch tag {
        case 1: return .declare(try self.jobSpec(), request: nonce, at: now)
        case 2:
            let session = try self.session()
            return .decideTicks(try self.tickPlan(), session: session, nonce: nonce, at: now)
        case 3: return .runNow(request: nonce, at: now)
        case 4:
            return .pause(
                until: try self.optional { (r) throws(WireFormatError) in try r.wallTime() },
                note: try self.text(limit: Limits.noteBytes), request: nonce, at: now)
        case 5: return .resume(request: nonce, at: now, isTimeConfirmed: try self.bool())
        case 6: return .acknowledge(again: try self.bool(), request: nonce, at: now)
        case 7: return .runNow(request: nonce, at: now, try ByteCodec.manualRun.read(&self))
        default: throw .unknown
        }
    }

    private mutating func tickPlan() throws(WireFormatError) -> DueTickDecisionPlan {
        DueTickDecisionPlan(
            generation: try self.counter(), after: try self.wallTime(),
            missed: try self.list(limit: Limits.missedRangeCount) { (r) throws(WireFormatError) in
                DueTickDecisionPlan.MissedRange(
                    first: try r.wallTime(), last: try r.wallTime(), count: try r.integer(),
                    reason: try r.tag())
            },
            due: try self.list(limit: Limits.queuedTickCount) { (r) throws(WireFormatError) in
                try r.wallTime()
            }, next: try self.optional { (r) throws(WireFormatError) in try r.wallTime() })
    }
}

extension ByteWriter {
    mutating func write(_ pause: SchedulePause) {
        self.write(pause.since)
        self.write(pause.until) { $0.write($1) }
        self.write(pause.note)
    }
}

extension ByteReader {
    mutating func pause() throws(WireFormatError) -> SchedulePause {
        SchedulePause(
            since: try self.wallTime(),
            until: try self.optional { (r) throws(WireFormatError) in try r.wallTime() },
            note: try self.text(limit: Limits.noteBytes))
    }
}

extension ByteCodec<SchedulePause> {
    static let pause = Self(
        write: { $0.write($1) }, read: { (r) throws(WireFormatError) in try r.pause() })
}
