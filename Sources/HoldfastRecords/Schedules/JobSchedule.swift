package import HoldfastCore

/// When a job is to run, and what becomes of ticks that cannot simply run.
///
/// Expressions stay the texts that the user wrote, already checked: every host reads them alike,
/// and a record shows what was declared.
package struct JobSchedule: Hashable, Sendable {
    package enum Rule: Hashable, Sendable {
        /// Five fields, or six with seconds first, or a nickname such as `@daily`.
        case cron(String)
        /// In the form of systemd.time(7).
        case calendar(String)
        /// A period of at least a second, counted from an anchor in time that really passes.
        case every(Duration, anchor: WallTime)
    }

    /// What to do with local times that the clock jumps over.
    package enum Gap: UInt8, Hashable, Sendable, CaseIterable {
        case shift = 1
        case skip = 2
    }

    /// What to do with local times that the clock shows twice.
    package enum Repeat: UInt8, Hashable, Sendable, CaseIterable {
        case first = 1
        case both = 2
        case last = 3
    }

    /// A part of every day by the local clock, in seconds since midnight; both ends belong to it.
    package struct Window: Hashable, Sendable {
        package var start: UInt32
        package var end: UInt32

        package init(start: UInt32, end: UInt32) {
            self.start = start
            self.end = end
        }
    }

    package var rule: Rule
    /// A name of the tz database.
    package var zone: String
    /// `nil`: what fits the rule; a time of the day is shifted, a rate goes on.
    package var gap: Gap?
    package var repeated: Repeat?
    /// How much later than its tick a run may begin; each key has its own delay, always the same.
    package var jitter: Duration
    /// The part of each day in which ticks come; outside of it there are none.
    package var between: Window?
    /// No tick comes after it.
    package var until: WallTime?
    package var missed: MissedPolicy
    package var overlap: OverlapPolicy
    package var onLost: LostTickPolicy
    package var retries: RetryPolicy
    /// A run that lasts longer is stopped, and counts as failed.
    package var timeout: Duration?
    /// How many fates the record keeps; 1 to `Limits.keptTickCount`.
    package var keep: UInt32
    /// A run that begins so much later than it should is reported.
    package var late: Duration?

    package init(
        _ rule: Rule, zone: String = "UTC", gap: Gap? = nil, repeated: Repeat? = nil,
        jitter: Duration = .zero, between: Window? = nil, until: WallTime? = nil,
        missed: MissedPolicy = MissedPolicy(), overlap: OverlapPolicy = .skip,
        onLost: LostTickPolicy = .skip, retries: RetryPolicy = RetryPolicy(),
        timeout: Duration? = nil, keep: UInt32 = 20, late: Duration? = nil
    ) {
        self.rule = rule
        self.zone = zone
        self.gap = gap
        self.repeated = repeated
        self.jitter = jitter
        self.between = between
        self.until = until
        self.missed = missed
        self.overlap = overlap
        self.onLost = onLost
        self.retries = retries
        self.timeout = timeout
        self.keep = keep
        self.late = late
    }

    /// Whether two schedules have the same ticks, whatever becomes of them.
    package func hasSameTicks(as other: Self) -> Bool {
        self.rule == other.rule && self.zone == other.zone && self.gap == other.gap
            && self.repeated == other.repeated && self.between == other.between
            && self.until == other.until
    }
}

/// Which ticks still run that nobody took in time: no host was up, or the job was paused.
package struct MissedPolicy: Hashable, Sendable {
    package enum Run: UInt8, Hashable, Sendable, CaseIterable {
        case none = 1
        /// The newest of them.
        case once = 2
        /// The newest `most`, one after the other.
        case all = 3
    }

    /// A tick that is taken within this time is only late, whatever the policy: another host may
    /// first have had to notice that the host before it is gone.
    package static let grace = Duration.seconds(30)

    package var run: Run
    /// Ticks that are older do not run.
    package var within: Duration
    /// For `all`: 1 to `Limits.queuedTickCount`.
    package var most: UInt32

    package init(run: Run = .none, within: Duration = .seconds(86_400), most: UInt32 = 10) {
        self.run = run
        self.within = within
        self.most = most
    }

    /// The age up to which a tick runs at all.
    package var oldest: Duration {
        self.run == .none ? Self.grace : max(self.within, Self.grace)
    }

    /// How many ticks that are due at one moment run.
    package var count: Int { self.run == .all ? Int(self.most) : 1 }
}

/// What becomes of a tick that comes while one before it is at work, on whatever host.
package enum OverlapPolicy: Hashable, Sendable {
    case skip
    /// The tick waits for its turn; it is skipped if `count` wait already, or after `maximumAge`.
    case queue(count: UInt32, maximumAge: Duration?)
    /// The run at work is stopped.
    case replace
}

/// What becomes of a tick whose host vanished during the run: nobody knows whether it did its work.
package enum LostTickPolicy: Hashable, Sendable {
    /// At most once: nothing of the job runs until somebody has looked at it.
    case hold
    /// At least once, up to so many further times.
    case retry(UInt32)
    /// At most once: it is written down as lost, and the next tick comes as ever.
    case skip
}

/// How often and when a failed tick is tried again.
package struct RetryPolicy: Hashable, Sendable {
    /// 0 to `Limits.retryCount`.
    package var count: UInt32
    /// The delay before the first retry; it doubles up to `maximumDelay`.
    package var delay: Duration
    package var maximumDelay: Duration

    package init(
        count: UInt32 = 0, delay: Duration = .seconds(10), maximumDelay: Duration = .seconds(300)
    ) {
        self.count = count
        self.delay = delay
        self.maximumDelay = maximumDelay
    }

    /// The delay after so many attempts, of which none succeeded.
    func delay(after attempts: UInt32) -> Duration {
        var delay = self.delay
        for _ in 1..<min(max(attempts, 1), 62) where delay < self.maximumDelay { delay += delay }
        return min(delay, max(self.delay, self.maximumDelay))
    }
}

extension Limits {
    /// How many ticks of one job may wait for their turn.
    package static let queuedTickCount = 100
    /// How many fates a record keeps at most.
    package static let keptTickCount = 1000
    package static let retryCount = 100
    /// How many spans of missed ticks a plan may have, each with one reason.
    package static let missedSpanCount = 5
    /// The length of the note that says why a job was paused.
    package static let noteBytes = 500
    /// The length of a schedule's rule, as text.
    package static let ruleBytes = 500
}

extension JobSchedule {
    /// How long after its tick a queued run may still begin; `nil`: there is no bound.
    ///
    /// Jitter and `missed: all` extend it, since such ticks were late when they came.
    var oldestInQueue: Duration? {
        guard case .queue(_, let age?) = self.overlap else { return nil }
        return self.jitter + (self.missed.run == .all ? max(age, self.missed.oldest) : age)
    }
}
