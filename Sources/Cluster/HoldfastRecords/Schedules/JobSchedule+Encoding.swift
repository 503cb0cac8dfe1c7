import HoldfastCore

extension ByteCodec<JobSchedule> {
    /// Encodes a schedule as its rule, followed by numbered fields.
    static let schedule = Self { writer, schedule in
        switch schedule.rule {
        case .cron(let texts):
            writer.write(UInt8(1))
            writer.write(list: texts) { $0.write($1) }
        case .calendar(let texts):
            writer.write(UInt8(2))
            writer.write(list: texts) { $0.write($1) }
        case .every(let period, let anchor):
            writer.write(UInt8(3))
            writer.write(period)
            writer.write(anchor)
        }
        writer.write(JobSchedule.fields, of: schedule)
    } read: { (r) throws(WireFormatError) in
        let rule: JobSchedule.Rule
        switch try r.byte() {
        case 1: rule = .cron(try r.scheduleExpressions())
        case 2: rule = .calendar(try r.scheduleExpressions())
        case 3: rule = .every(try r.configuredDuration(), anchor: try r.wallTime())
        default: throw .unknown
        }
        return try r.read(JobSchedule.fields, into: JobSchedule(rule))
    }
}

extension ByteReader {
    fileprivate mutating func scheduleExpressions() throws(WireFormatError) -> [String] {
        try self.list(limit: Limits.ruleCount) { (r) throws(WireFormatError) in
            try r.text(limit: Limits.ruleBytes)
        }
    }
}

extension JobSchedule {
    fileprivate static let tickCounts = 1...UInt32(Limits.queuedTickCount)
    fileprivate static let retryLimit = UInt32(Limits.retryCount)

    static let fields: [OptionalFieldCodec<JobSchedule>] = [
        .init(
            1, .text(limit: Limits.keyBytes), default: "UTC", get: { $0.zone },
            set: { $0.zone = $1 }),
        .init(2, .tag, get: { $0.gap }, set: { $0.gap = $1 }),
        .init(3, .tag, get: { $0.repeated }, set: { $0.repeated = $1 }),
        .init(4, .duration, default: .zero, get: { $0.jitter }, set: { $0.jitter = $1 }),
        .init(5, .window, get: { $0.dailyWindow }, set: { $0.dailyWindow = $1 }),
        .init(6, .wallTime, get: { $0.until }, set: { $0.until = $1 }),
        .init(
            7, .tag, default: MissedTickPolicy.Run.none, get: { $0.missed.run },
            set: { $0.missed.run = $1 }),
        .init(
            8, .duration, default: .seconds(86_400), get: { $0.missed.within },
            set: { $0.missed.within = $1 }),
        .init(
            9, .integer(in: Self.tickCounts), default: 10, get: { $0.missed.maximumCount },
            set: { $0.missed.maximumCount = $1 }),
        .init(10, .overlap, default: .skip, get: { $0.overlap }, set: { $0.overlap = $1 }),
        .init(11, .lostTickPolicy, default: .skip, get: { $0.onLost }, set: { $0.onLost = $1 }),
        .init(
            12, .integer(in: 0...Self.retryLimit), default: 0, get: { $0.retries.count },
            set: { $0.retries.count = $1 }),
        .init(
            13, .duration, default: .seconds(10), get: { $0.retries.delay },
            set: { $0.retries.delay = $1 }),
        .init(
            14, .duration, default: .seconds(300), get: { $0.retries.maximumDelay },
            set: { $0.retries.maximumDelay = $1 }),
        .init(15, .duration, get: { $0.timeout }, set: { $0.timeout = $1 }),
        .init(
            16, .integer(in: 1...UInt32(Limits.keptTickCount)), default: 20,
            get: { $0.historyLimit }, set: { $0.historyLimit = $1 }),
        .init(17, .duration, get: { $0.lateThreshold }, set: { $0.lateThreshold = $1 }),
        .init(18, .bool, default: false, get: { $0.acceptsSkips }, set: { $0.acceptsSkips = $1 }),
        .init(19, .bool, default: false, get: { $0.acceptsMisses }, set: { $0.acceptsMisses = $1 }),
        .init(
            20, .bool, default: false, get: { $0.allowsBackfill }, set: { $0.allowsBackfill = $1 }),
    ]
}

extension ByteCodec<WallTime> {
    static let wallTime = Self(
        write: { $0.write($1) }, read: { (r) throws(WireFormatError) in try r.wallTime() })
}

extension ByteCodec<JobSchedule.Window> {
    fileprivate static let window = Self {
        $0.write($1.startSecond)
        $0.write($1.endSecond)
    } read: { (r) throws(WireFormatError) in
        JobSchedule.Window(
            startSecond: try r.integer(in: 0...86_399), endSecond: try r.integer(in: 0...86_399))
    }
}

extension ByteCodec<TickOverlapPolicy> {
    fileprivate static let overlap = Self { writer, policy in
        switch policy {
        case .skip: writer.write(UInt8(1))
        case .queue(let count, let maximumAge):
            writer.write(UInt8(2))
            writer.write(count)
            writer.write(maximumAge) { $0.write($1) }
        case .replace: writer.write(UInt8(3))
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .skip
        case 2:
            return .queue(
                count: try r.integer(in: JobSchedule.tickCounts),
                maximumAge: try r.optional(ByteCodec<Duration>.duration.read))
        case 3: return .replace
        default: throw .unknown
        }
    }
}

extension ByteCodec<LostTickPolicy> {
    fileprivate static let lostTickPolicy = Self { writer, policy in
        switch policy {
        case .hold: writer.write(UInt8(1))
        case .retry(let count):
            writer.write(UInt8(2))
            writer.write(count)
        case .skip: writer.write(UInt8(3))
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .hold
        case 2: return .retry(try r.integer(in: 1...JobSchedule.retryLimit))
        case 3: return .skip
        default: throw .unknown
        }
    }
}
