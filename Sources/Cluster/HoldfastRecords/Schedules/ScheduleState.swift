package import HoldfastCore

/// The replicated state of a scheduled job: which ticks are decided, and their outcomes (C7).
///
///     next tick ──decide──▶ running ──ended──▶ outcome ◀── skipped, missed
///                  │          ▲  │
///                  └▶ queue ──┘  └─host lost─▶ held ──acknowledged──▶ outcome
///
/// Ticks are decided in order and only once, so `decidedThrough` only increases. A decided tick is
/// running, queued or held, or has exactly one outcome. An undecided tick has no outcome.
package struct ScheduleState: Hashable, Sendable {
    /// The latest decided tick, or the time at which the schedule was defined if that is later.
    package var decidedThrough: WallTime
    /// The time at which the current rule was defined or the job was last started.
    ///
    /// Undecided ticks that were due by this time never run.
    package var since: WallTime
    @Indirect package var run: UnfinishedTick?
    /// The queued ticks, oldest first.
    ///
    /// Each one starts when the tick before it has finished.
    package var queue: [WallTime] = []
    @Indirect package var held: UnacknowledgedLostTick?
    @Indirect package var pause: SchedulePause?
    /// The period of the maintenance window in which undecided ticks may have been due (C40).
    @Indirect package var windowPeriod: SchedulePause?
    /// The end of the latest pause that was removed from `pause`, from which `expect` counts.
    @Indirect package var resumedAt: WallTime?
    /// The latest tick outcomes, in the order in which they were recorded.
    package var outcomes: [TickOutcome] = []
    /// The latest tick whose outcome was trimmed from the history, or `nil` if the history is
    /// complete.
    @Indirect package var trimmedThrough: WallTime?
    /// The time through which undecided ticks may have run on hosts that were lost.
    ///
    /// Those ticks never run (R8).
    @Indirect package var unknownThrough: WallTime?
    /// The first undecided tick, or an earlier time before the present rule has had one decided.
    package var nextTick: WallTime

    package init(since: WallTime) {
        self.since = since
        (self.decidedThrough, self.nextTick) = (since, since)
    }

    /// The latest run that has ended, other than a backfill.
    package var lastRun: TickRunResult? {
        for outcome in self.outcomes.reversed() {
            // mutant c7BackfillChangesNoAlert: false
            let isIgnored = outcome.isBackfill
            if !isIgnored, case .ended(let result) = outcome.kind { return result }
        }
        return nil
    }

    /// Whether a tick is in progress, or is held until an operator acknowledges it.
    package var isBusy: Bool { self.run != nil || self.held != nil }

    /// Whether a host should be running the current tick.
    package var shouldRun: Bool { self.run.map { $0.cancellation == .notCanceled } ?? false }
}

/// A tick that is running or waiting for its next attempt, and has no outcome yet.
package struct UnfinishedTick: Hashable, Sendable {
    /// The reason that a tick's run must stop and is not retried.
    package enum Cancellation: UInt8, Hashable, Sendable {
        case notCanceled = 0
        /// A newer tick is waiting to replace this one (`overlap: replace`).
        case replaced = 1
        /// The job was deleted, or its new definition has no schedule.
        case scheduleEnded = 2
    }

    package var tick: WallTime
    /// Whether a user requested the run with `run-now`, so that it is not a tick of the schedule.
    package var isManual: Bool
    /// The number of the current attempt, starting at 1.
    package var attempt: UInt32 = 1
    /// The number of attempts that were lost with their host.
    package var losses: UInt32 = 0
    /// The fencing token of the current attempt, or `nil` between attempts.
    package var token: Token?
    /// The cluster time at which the current or last attempt started.
    package var startedAt: WallTime?
    package var cancellation = Cancellation.notCanceled
    package var wasQueued = false
    /// The result of the latest attempt that was launched.
    package var lastResult: TickRunResult?
    /// The past tick and the arguments of a manual run, whose `tick` is the time of its request.
    @Indirect package var request: ManualRun?

    package init(tick: WallTime, isManual: Bool = false) {
        self.tick = tick
        self.isManual = isManual
    }

    package var isBackfill: Bool { self.request?.isBackfill == true }
}

/// A tick that was lost with its host and awaits acknowledgment, because the job has
/// `on_lost: hold`.
package struct UnacknowledgedLostTick: Hashable, Sendable {
    package var run: UnfinishedTick
    package var result: TickRunResult

    package init(run: UnfinishedTick, result: TickRunResult) {
        self.run = run
        self.result = result
    }
}

/// A period in which a schedule or a queue is paused.
///
/// Ticks that are due in this period are missed, and only manual runs can start.
package struct SchedulePause: Hashable, Sendable {
    package var since: WallTime
    /// The end of the pause, or `nil` if it lasts until a user resumes the schedule.
    package var until: WallTime?
    package var note: String

    package init(since: WallTime, until: WallTime?, note: String) {
        self.since = since
        self.until = until
        self.note = note
    }

    /// Returns whether the pause has not ended by `time`.
    package func lasts(beyond time: WallTime) -> Bool { self.until.map { $0 > time } ?? true }

    package func outlasts(_ other: Self) -> Bool { other.until.map(self.lasts) ?? false }

    func covers(_ time: WallTime) -> Bool { self.since <= time && self.lasts(beyond: time) }
}

/// The recorded outcome of a tick, or of consecutive ticks with the same outcome.
package struct TickOutcome: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case ended(TickRunResult)
        case skipped(SkipReason)
        case missed(MissReason)
        /// The schedule was redefined.
        ///
        /// No further tick of the old schedule is due through `last`.
        case redefined
    }

    /// The reason why a tick was skipped.
    package enum SkipReason: UInt8, Hashable, Sendable, CaseIterable {
        /// The previous tick was still in progress.
        case overlap = 1
        /// The job's queue of ticks was full.
        case queueFull = 2
        /// The tick was queued for longer than the job allows.
        case tooOld = 3
        /// A newer tick replaced this tick before it started.
        case replaced = 4
        /// An earlier tick was held.
        case held = 5
        /// The job was stopped or deleted before the tick started.
        case stopped = 6
    }

    /// The reason why a tick was missed.
    package enum MissReason: UInt8, Hashable, Sendable, CaseIterable {
        /// No eligible host decided the tick in time.
        case noHost = 1
        case paused = 2
        case stopped = 3
        /// The tick may have run on hosts that were lost before a recovery (R8).
        case unknown = 4
        /// A job in `depends_on` kept the tick from starting (C17).
        case dependency = 5
        /// Every host that could run the tick was drained (C9).
        case drained = 6
    }

    package var first: WallTime
    package var last: WallTime
    package var count: UInt32
    package var isManual: Bool
    package var kind: Kind
    /// The purpose of a manual run, unless it was a plain `run-now`.
    @Indirect package var request: ManualRun.Summary?
    /// Whether ticks that no host has decided in time were due in a maintenance window.
    package var isInWindow = false

    package var isBackfill: Bool { self.request?.isBackfill == true }

    /// Returns why these ticks were missed.
    package func text(of reason: MissReason) -> String {
        self.isInWindow ? "a maintenance window was open" : reason.text
    }

    package init(
        first: WallTime, last: WallTime, count: UInt32, isManual: Bool = false, kind: Kind
    ) {
        self.first = first
        self.last = last
        self.count = count
        self.isManual = isManual
        self.kind = kind
    }

    package init(_ tick: WallTime, isManual: Bool = false, _ kind: Kind) {
        self.init(first: tick, last: tick, count: 1, isManual: isManual, kind: kind)
    }

    package init(of run: UnfinishedTick, _ kind: Kind) {
        self.init(run.tick, isManual: run.isManual, kind)
        self.request = run.request?.summary
    }

    /// Returns whether `other` is the same entry of a history, whose range may have grown.
    package func hasSameStart(as other: TickOutcome) -> Bool {
        self.first == other.first && self.isManual == other.isManual
            && (self.count == 0) == (other.count == 0)
    }
}

/// The result of the last attempt of a tick that was launched at least once.
package struct TickRunResult: Hashable, Sendable {
    package var host: HostName
    package var token: Token
    package var termination: RunOutcome.Termination
    package var cause: RunOutcome.Cause
    package var attempts: UInt32
    /// The cluster time at which the attempt started.
    package var startedAt: WallTime
    package var endedAt: WallTime
    /// Whether the run was stopped so that a newer tick could start.
    package var wasReplaced: Bool
    package var details: RunDetails

    package init(
        host: HostName, token: Token, termination: RunOutcome.Termination, cause: RunOutcome.Cause,
        attempts: UInt32,
        startedAt: WallTime, endedAt: WallTime, wasReplaced: Bool,
        details: RunDetails = RunDetails()
    ) {
        self.details = details
        self.host = host
        self.token = token
        self.termination = termination
        self.cause = cause
        self.attempts = attempts
        self.startedAt = startedAt
        self.endedAt = endedAt
        self.wasReplaced = wasReplaced
    }

    package var status: RunOutcome.Status {
        self.wasReplaced ? .none : self.termination.status(cause: self.cause, self.details)
    }
}

extension ScheduleState {
    /// The minimum number of runs that are needed to estimate a typical run duration.
    private static let minimumSampleCount = 3

    /// The median duration of the recorded runs that exited by themselves or timed out, rounded up
    /// to 100 ms.
    package var typicalRunDuration: Duration? {
        let durations = self.outcomesWithoutBackfills.compactMap { outcome -> Int64? in
            guard case .ended(let result) = outcome.kind, result.ranUninterrupted else {
                return nil
            }
            return result.endedAt.milliseconds - result.startedAt.milliseconds
        }.sorted()
        guard durations.count >= Self.minimumSampleCount else { return nil }
        let median = max(0, durations[(durations.count - 1) / 2])
        return .milliseconds((median + 99) / 100 * 100)
    }
}

extension TickRunResult {
    fileprivate var ranUninterrupted: Bool {
        switch self.termination {
        case .exited, .signalled:
            !self.wasReplaced && (self.cause == .spontaneous || self.cause == .timedOut)
        case .lost, .neverStarted, .launchFailed, .refused: false
        }
    }
}

extension TickOutcome.SkipReason {
    /// A human-readable explanation of why the tick was skipped.
    package var text: String {
        switch self {
        case .overlap: "the previous run was still in progress"
        case .queueFull: "too many ticks were already queued"
        case .tooOld: "the tick was queued for too long"
        case .replaced: "replaced by a newer tick before the run started"
        case .held: "an earlier tick was held and not yet acknowledged"
        case .stopped: "the job was stopped or deleted before the run started"
        }
    }
}

extension TickOutcome.MissReason {
    package var text: String {
        switch self {
        case .noHost: "no matching host with a quorum was available in time"
        case .dependency: "a job in depends_on was not ready in time"
        case .drained: "every matching host was drained"
        case .paused: "the job was paused"
        case .stopped: "the job was stopped"
        case .unknown: "the tick may have run before the recovery"
        }
    }
}
