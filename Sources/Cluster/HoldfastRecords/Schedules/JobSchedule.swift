package import HoldfastCore

/// The schedule of a job, and its policies for missed, overlapping, lost and failed ticks.
///
/// Expressions are validated but stored as the user wrote them. Every host parses them in the same
/// way, and the record shows the original definition.
package struct JobSchedule: Hashable, Sendable {
    package enum Rule: Hashable, Sendable {
        /// Cron expressions with five fields, six fields starting with seconds, or a nickname such
        /// as `@daily`.
        case cron([String])
        /// Calendar expressions in the syntax of systemd.time(7).
        case calendar([String])
        /// A fixed interval of at least one second, measured in elapsed time from an anchor.
        case every(Duration, anchor: WallTime)
    }

    /// The policy for local times that a clock change skips.
    package enum Gap: UInt8, Hashable, Sendable, CaseIterable {
        case shift = 1
        case skip = 2
    }

    /// The policy for local times that a clock change repeats.
    package enum Repeat: UInt8, Hashable, Sendable, CaseIterable {
        case first = 1
        case both = 2
        case last = 3
    }

    /// A daily time window in seconds since local midnight, including both ends.
    package struct Window: Hashable, Sendable {
        package var startSecond: UInt32
        package var endSecond: UInt32

        package init(startSecond: UInt32, endSecond: UInt32) {
            self.startSecond = startSecond
            self.endSecond = endSecond
        }
    }

    package var rule: Rule
    /// The name of a time zone in the tz database.
    package var zone: String
    /// The policy for skipped local times.
    ///
    /// If `nil`, a fixed time of day is shifted, and a periodic rule continues at its rate.
    package var gap: Gap?
    package var repeated: Repeat?
    /// The maximum delay between a tick and the start of its run.
    ///
    /// Each key has its own fixed delay within this limit.
    package var jitter: Duration
    /// The daily time window outside which the schedule has no ticks.
    package var dailyWindow: Window?
    /// The time after which the schedule has no more ticks.
    package var until: WallTime?
    package var missed: MissedTickPolicy
    package var overlap: TickOverlapPolicy
    /// Whether the file has written `overlap: skip`, so that a skipped tick is not a problem.
    package var acceptsSkips = false
    /// Whether the file has written `missed: none`, so that a missed tick is not a problem.
    ///
    /// Without it, `none` stands for the default policy; see `TickCalendar.deadline`.
    package var acceptsMisses = false
    package var onLost: LostTickPolicy
    package var retries: RetryPolicy
    /// The maximum duration of a run.
    ///
    /// A longer run is stopped and counts as failed.
    package var timeout: Duration?
    /// The number of tick outcomes that the record keeps, from 1 to `Limits.keptTickCount`.
    package var historyLimit: UInt32
    /// The start delay above which a run is reported as late.
    package var lateThreshold: Duration?
    /// Whether the file has written `backfill: true`, because the program reads `HOLDFAST_TICK`.
    package var allowsBackfill = false

    package init(
        _ rule: Rule, zone: String = "UTC", gap: Gap? = nil, repeated: Repeat? = nil,
        jitter: Duration = .zero, dailyWindow: Window? = nil, until: WallTime? = nil,
        missed: MissedTickPolicy = MissedTickPolicy(), overlap: TickOverlapPolicy = .skip,
        onLost: LostTickPolicy = .skip, retries: RetryPolicy = RetryPolicy(),
        timeout: Duration? = nil, historyLimit: UInt32 = 20, lateThreshold: Duration? = nil
    ) {
        self.rule = rule
        self.zone = zone
        self.gap = gap
        self.repeated = repeated
        self.jitter = jitter
        self.dailyWindow = dailyWindow
        self.until = until
        self.missed = missed
        self.overlap = overlap
        self.onLost = onLost
        self.retries = retries
        self.timeout = timeout
        self.historyLimit = historyLimit
        self.lateThreshold = lateThreshold
    }

    /// Whether the file has no `missed`.
    package var hasDefaultMissedPolicy: Bool { self.missed.run == .none && !self.acceptsMisses }

    /// Returns whether two schedules produce the same ticks, ignoring their policies for running
    /// them.
    package func hasSameTicks(as other: Self) -> Bool {
        self.rule == other.rule && self.zone == other.zone && self.gap == other.gap
            && self.repeated == other.repeated && self.dailyWindow == other.dailyWindow
            && self.until == other.until
    }

    /// Copies the fields that `hasSameTicks` compares.
    package mutating func takeTimes(of other: Self) {
        self.rule = other.rule
        self.zone = other.zone
        self.gap = other.gap
        self.repeated = other.repeated
        self.dailyWindow = other.dailyWindow
        self.until = other.until
    }
}

/// The catch-up policy for ticks that were missed, for example because no host was up or the job
/// was paused.
package struct MissedTickPolicy: Hashable, Sendable {
    package enum Run: UInt8, Hashable, Sendable, CaseIterable {
        case none = 1
        /// Runs only the latest missed tick.
        case once = 2
        /// Runs the latest missed ticks one after another, up to `maximumCount`.
        case all = 3
    }

    /// The period in which a tick counts as late rather than missed, regardless of the policy.
    ///
    /// It gives a host time to detect that a higher-ranked host is down.
    package static let grace = Duration.seconds(30)
    /// How late the latest tick can start if the file has no `missed`.
    package static let defaultLateness = Duration.seconds(3600)

    package var run: Run
    /// The age above which a missed tick does not run.
    package var within: Duration
    /// The maximum number of missed ticks that the policy `all` runs, from 1 to
    /// `Limits.queuedTickCount`.
    package var maximumCount: UInt32

    package init(run: Run = .none, within: Duration = .seconds(86_400), maximumCount: UInt32 = 10) {
        self.run = run
        self.within = within
        self.maximumCount = maximumCount
    }

    /// The maximum age at which a tick can still run, including the grace period.
    package var maximumAge: Duration {
        self.run == .none ? Self.grace : max(self.within, Self.grace)
    }

    /// The maximum number of overdue ticks that one plan runs.
    package var catchUpLimit: Int { self.run == .all ? Int(self.maximumCount) : 1 }
}

/// The policy for a tick that becomes due while an earlier tick is still running on any host.
package enum TickOverlapPolicy: Hashable, Sendable {
    case skip
    /// Queues the tick.
    ///
    /// The tick is skipped if `count` ticks are already queued, or when it exceeds `maximumAge`.
    case queue(count: UInt32, maximumAge: Duration?)
    /// Stops the current run and then runs the new tick.
    case replace
}

/// The policy for a tick whose host failed during the run, so that its result is unknown.
package enum LostTickPolicy: Hashable, Sendable {
    /// Holds the schedule until an operator acknowledges the lost tick (at most once).
    case hold
    /// Runs the tick again, up to the given number of times (at least once).
    case retry(UInt32)
    /// Records the tick as lost and continues with the next tick (at most once).
    case skip
}

/// The number of retries and the backoff for a failed tick.
package struct RetryPolicy: Hashable, Sendable {
    /// The maximum number of retries, from 0 to `Limits.retryCount`.
    package var count: UInt32
    /// The delay before the first retry.
    ///
    /// It doubles with each retry, up to `maximumDelay`.
    package var delay: Duration
    package var maximumDelay: Duration

    package init(
        count: UInt32 = 0, delay: Duration = .seconds(10), maximumDelay: Duration = .seconds(300)
    ) {
        self.count = count
        self.delay = delay
        self.maximumDelay = maximumDelay
    }

    /// Returns the backoff after the given number of failed attempts.
    func delay(after attempts: UInt32) -> Duration {
        var delay = self.delay
        for _ in 1..<min(max(attempts, 1), 62) where delay < self.maximumDelay { delay += delay }
        return min(delay, max(self.delay, self.maximumDelay))
    }
}

extension Limits {
    /// The maximum number of queued ticks for one job.
    package static let queuedTickCount = 100
    /// The maximum number of tick outcomes that a record keeps.
    package static let keptTickCount = 1000
    /// The number of latest tick outcomes that keep the texts of their `RunDetails`.
    package static let explainedTickCount = 20
    package static let retryCount = 100
    /// The maximum number of ranges of missed ticks in one plan.
    ///
    /// Each range has one reason.
    package static let missedRangeCount = 5
    /// The maximum size of the note that explains why a job was paused.
    package static let noteBytes = 500
    /// The maximum size of a schedule expression.
    package static let ruleBytes = 500
    /// The maximum number of expressions in one schedule.
    package static let ruleCount = 16
}

extension JobSchedule {
    /// The maximum age at which a queued tick may still start, or `nil` if there is no limit.
    ///
    /// Jitter and `missed: all` extend the limit, because such ticks are already late when they are
    /// queued.
    var maximumQueuedAge: Duration? {
        guard case .queue(_, let age?) = self.overlap else { return nil }
        return self.jitter + (self.missed.run == .all ? max(age, self.missed.maximumAge) : age)
    }
}

extension JobSpec {
    /// Whether the job is known to work on the time in `HOLDFAST_TICK`, so that it can run for a past tick.
    package var readsTick: Bool {
        let name = "HOLDFAST_TICK".utf8
        let words =
            self.command + (self.container?.command ?? []) + self.plan.preStart.flatMap(\.command)
        return self.schedule?.allowsBackfill == true
            || words.contains { word in
                word.utf8.indices.contains { word.utf8[$0...].starts(with: name) }
            }
    }
}
