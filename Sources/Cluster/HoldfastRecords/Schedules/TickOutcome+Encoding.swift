import HoldfastCore

// The packed encoding of tick outcomes. A record can keep 1,000 outcomes and is rewritten for every
// tick, so the encoding must be compact.
//
// Most ticks are evenly spaced, start promptly and succeed. An outcome is therefore one byte of
// flags and a few varints, which are small in the common case:
//     flags · tick · [range · count] ·
//     [host · token · started · duration · [attempts] · [termination · cause]]
// Ticks use delta-of-delta encoding, and tokens use delta encoding. A host is an index into the
// hosts that appeared earlier. Each list has exactly one valid encoding.

/// The flag bits in the first byte of a packed tick outcome.
private struct TickOutcomeFlags {
    static let kindMask: UInt8 = 0b11
    static let isManual: UInt8 = 1 << 2
    /// Set if the outcome does not cover exactly one tick.
    ///
    /// The length of the range and a count follow.
    static let isRange: UInt8 = 1 << 3
    /// Set if the run exited by itself with status 0.
    ///
    /// The termination and the cause are then omitted.
    static let isCleanExit: UInt8 = 1 << 4
    static let isFirstAttempt: UInt8 = 1 << 5
    static let wasReplaced: UInt8 = 1 << 6
    static let runResultMask = Self.isCleanExit | Self.isFirstAttempt | Self.wasReplaced
    static let validMask = Self.kindMask | Self.isManual | Self.isRange | Self.runResultMask
}

/// The values from earlier tick outcomes that the next outcome is delta-encoded against.
private struct TickOutcomeDeltaState {
    var tickMilliseconds: Int64 = 0
    var intervalMilliseconds: Int64 = 0
    var token: UInt64 = 0
    var hosts: [HostName] = []
}

extension TickRunResult {
    fileprivate var isCleanExit: Bool {
        self.termination == .exited(code: 0) && self.cause == .spontaneous
    }
}

extension ByteWriter {
    mutating func write(packed outcomes: [TickOutcome]) {
        self.writeVarint(UInt64(outcomes.count))
        var context = TickOutcomeDeltaState()
        for outcome in outcomes { self.write(packed: outcome, &context) }
    }

    private mutating func write(packed outcome: TickOutcome, _ context: inout TickOutcomeDeltaState)
    {
        let isRange = outcome.count != 1 || outcome.first != outcome.last
        self.write(Self.flags(of: outcome, isRange: isRange))
        let tick = outcome.first.milliseconds
        let interval = tick &- context.tickMilliseconds
        self.writeSigned(interval &- context.intervalMilliseconds)
        (context.tickMilliseconds, context.intervalMilliseconds) = (tick, interval)
        if isRange {
            self.writeSigned(outcome.last.milliseconds &- tick)
            self.writeVarint(UInt64(outcome.count))
        }
        switch outcome.kind {
        case .ended(let result): self.write(packed: result, after: tick, &context)
        case .skipped(let reason): self.write(reason.rawValue)
        case .missed(let reason): self.write(reason.rawValue)
        case .redefined: break
        }
    }

    private static func flags(of outcome: TickOutcome, isRange: Bool) -> UInt8 {
        var flags: UInt8
        switch outcome.kind {
        case .ended(let result):
            flags = result.isCleanExit ? TickOutcomeFlags.isCleanExit : 0
            if result.attempts == 1 { flags |= TickOutcomeFlags.isFirstAttempt }
            if result.wasReplaced { flags |= TickOutcomeFlags.wasReplaced }
        case .skipped: flags = 1
        case .missed: flags = 2
        case .redefined: flags = 3
        }
        if outcome.isManual { flags |= TickOutcomeFlags.isManual }
        if isRange { flags |= TickOutcomeFlags.isRange }
        return flags
    }

    private mutating func write(
        packed result: TickRunResult, after tick: Int64, _ context: inout TickOutcomeDeltaState
    ) {
        if let index = context.hosts.firstIndex(of: result.host) {
            self.writeVarint(UInt64(index))
        } else {
            self.writeVarint(UInt64(context.hosts.count))
            self.write(result.host.text)
            context.hosts.append(result.host)
        }
        self.writeSigned(Int64(bitPattern: result.token &- context.token))
        context.token = result.token
        self.writeSigned(result.startedAt.milliseconds &- tick)
        self.writeSigned(result.endedAt.milliseconds &- result.startedAt.milliseconds)
        if result.attempts != 1 { self.writeVarint(UInt64(result.attempts)) }
        if !result.isCleanExit {
            self.write(result.termination)
            self.write(result.cause.rawValue)
        }
        self.write(result.details)
    }

    /// Writes a signed varint with zigzag encoding, so that small values of either sign are short.
    private mutating func writeSigned(_ value: Int64) {
        self.writeVarint(UInt64(bitPattern: (value << 1) ^ (value >> 63)))
    }
}

extension ByteReader {
    mutating func packedOutcomes(limit: Int) throws(WireFormatError) -> [TickOutcome] {
        var context = TickOutcomeDeltaState()
        return try self.list(limit: limit) { (r) throws(WireFormatError) in
            try r.packedOutcome(&context)
        }
    }

    private mutating func packedOutcome(
        _ context: inout TickOutcomeDeltaState
    ) throws(WireFormatError) -> TickOutcome {
        let flags = try self.byte()
        guard flags & ~TickOutcomeFlags.validMask == 0 else { throw .unknown }
        context.intervalMilliseconds &+= try self.signed()
        context.tickMilliseconds &+= context.intervalMilliseconds
        let first = try Self.validatedWallTime(context.tickMilliseconds)
        var (last, count) = (first, UInt32(1))
        if flags & TickOutcomeFlags.isRange != 0 {
            last = try Self.validatedWallTime(context.tickMilliseconds &+ (try self.signed()))
            count = try self.varint32()
            guard count != 1 || last != first else { throw .unknown }
        }
        let kind = flags & TickOutcomeFlags.kindMask
        guard kind == 0 || flags & TickOutcomeFlags.runResultMask == 0 else { throw .unknown }
        let decodedKind: TickOutcome.Kind
        switch kind {
        case 0: decodedKind = .ended(try self.packedRunResult(flags, &context))
        case 1: decodedKind = .skipped(try self.tag())
        case 2: decodedKind = .missed(try self.tag())
        default: decodedKind = .redefined
        }
        return TickOutcome(
            first: first, last: last, count: count,
            isManual: flags & TickOutcomeFlags.isManual != 0,
            kind: decodedKind)
    }

    private mutating func packedRunResult(
        _ flags: UInt8, _ context: inout TickOutcomeDeltaState
    ) throws(WireFormatError) -> TickRunResult {
        let host = try self.packedHost(&context)
        context.token &+= UInt64(bitPattern: try self.signed())
        guard context.token <= Limits.counter else { throw .tooLarge }
        let started = try Self.validatedWallTime(context.tickMilliseconds &+ (try self.signed()))
        let ended = try Self.validatedWallTime(started.milliseconds &+ (try self.signed()))
        var result = TickRunResult(
            host: host, token: context.token, termination: .exited(code: 0), cause: .spontaneous,
            attempts: 1,
            startedAt: started, endedAt: ended,
            wasReplaced: flags & TickOutcomeFlags.wasReplaced != 0)
        if flags & TickOutcomeFlags.isFirstAttempt == 0 {
            result.attempts = try self.varint32()
            guard result.attempts != 1 else { throw .unknown }
        }
        if flags & TickOutcomeFlags.isCleanExit == 0 {
            result.termination = try self.termination()
            result.cause = try self.tag()
            guard !result.isCleanExit else { throw .unknown }
        }
        result.details = try self.runDetails()
        return result
    }

    private mutating func packedHost(
        _ context: inout TickOutcomeDeltaState
    ) throws(WireFormatError) -> HostName {
        let index = try self.varint()
        if index < UInt64(context.hosts.count) { return context.hosts[Int(index)] }
        guard index == UInt64(context.hosts.count) else { throw .unknown }
        let host = try self.hostName()
        guard !context.hosts.contains(host) else { throw .unknown }
        context.hosts.append(host)
        return host
    }

    private mutating func signed() throws(WireFormatError) -> Int64 {
        let value = try self.varint()
        return Int64(bitPattern: value >> 1) ^ -Int64(bitPattern: value & 1)
    }

    private mutating func varint32() throws(WireFormatError) -> UInt32 {
        guard let value = UInt32(exactly: try self.varint()) else { throw .tooLarge }
        return value
    }
}
