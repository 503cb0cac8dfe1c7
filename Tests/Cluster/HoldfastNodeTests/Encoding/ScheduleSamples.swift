import HoldfastCore
import HoldfastRecords

/// Sample schedules that set every field, and sample states with every kind of tick outcome.
enum ScheduleSamples {
    private static let nonce = EncodingSamples.nonce
    private static let now = WallTime(milliseconds: 1_700_000_000_123)

    static let schedules: [JobSchedule] = [
        JobSchedule(.cron(["* * * * *"])),
        JobSchedule(
            .calendar(["Mon..Fri *-*-* 09:00"]), zone: "Europe/Berlin", gap: .skip,
            repeated: .both, jitter: .seconds(30),
            dailyWindow: .init(startSecond: 3600, endSecond: 86_399), until: now,
            missed: MissedTickPolicy(run: .all, within: .seconds(60), maximumCount: 100),
            overlap: .queue(count: 3, maximumAge: .seconds(9)), onLost: .retry(2),
            retries: RetryPolicy(
                count: 3, delay: .seconds(1), maximumDelay: .seconds(2)),
            timeout: .seconds(77), historyLimit: 1000, lateThreshold: .seconds(5)),
        JobSchedule(
            .every(.seconds(90), anchor: now), gap: .shift, repeated: .last,
            missed: MissedTickPolicy(run: .once), overlap: .replace, onLost: .hold),
        JobSchedule(
            .cron(["@daily"]), repeated: .first, overlap: .queue(count: 1, maximumAge: nil)),
    ]

    static let runResult = TickRunResult(
        host: EncodingSamples.session.host, token: 9, termination: .signalled(9, dumpedCore: false),
        cause: .timedOut, attempts: 3, startedAt: now, endedAt: now, wasReplaced: true,
        details: .init(orphanCount: 2))

    static var state: ScheduleState {
        var state = ScheduleState(since: now)
        state.decidedThrough = WallTime(milliseconds: now.milliseconds + 1)
        state.run = UnfinishedTick(tick: now, isManual: true)
        state.run?.attempt = 4
        state.run?.losses = 2
        state.run?.token = 8
        state.run?.startedAt = now
        state.run?.cancellation = .replaced
        state.run?.wasQueued = true
        state.run?.lastResult = runResult
        state.trimmedThrough = now
        state.queue = [now, now]
        state.held = UnacknowledgedLostTick(run: UnfinishedTick(tick: now), result: runResult)
        state.pause = SchedulePause(since: now, until: now, note: "for the move")
        state.outcomes = [
            TickOutcome(now, isManual: true, .ended(runResult)),
            TickOutcome(first: now, last: now, count: 0, kind: .redefined),
        ]
        let terminations: [RunOutcome.Termination] = [
            .exited(code: 3), .launchFailed(step: 2, errorNumber: 13), .refused("no"), .lost,
            .neverStarted,
        ]
        state.outcomes += terminations.map { how in
            var other = runResult
            other.termination = how
            other.attempts = 1
            return TickOutcome(now, .ended(other))
        }
        state.outcomes += TickOutcome.SkipReason.allCases.map { TickOutcome(now, .skipped($0)) }
        state.outcomes += TickOutcome.MissReason.allCases.map {
            TickOutcome(first: now, last: now, count: .max, kind: .missed($0))
        }
        return state
    }

    static let changes: [ScheduleChange] =
        schedules.map {
            .declare(
                JobSpec(command: ["/bin/true"], schedule: $0), request: nonce, at: now)
        } + [
            .decideTicks(
                DueTickDecisionPlan(
                    generation: 3, after: now,
                    missed: TickOutcome.MissReason.allCases.suffix(Limits.missedRangeCount).map {
                        DueTickDecisionPlan.MissedRange(first: now, last: now, count: 7, reason: $0)
                    }, due: [now, now]),
                session: EncodingSamples.session, nonce: nonce, at: now),
            .decideTicks(
                DueTickDecisionPlan(generation: 0, after: now, missed: [], due: []),
                session: EncodingSamples.session, nonce: nonce, at: now),
            .runNow(request: nonce, at: now),
            .runNow(request: nonce, at: now, ManualRun(tick: now, isBackfill: true)),
            .runNow(request: nonce, at: now, ManualRun(arguments: ["-n", ""], role: .operator)),
            .pause(until: now, note: "for the move", request: nonce, at: now),
            .pause(until: nil, note: "", request: nonce, at: now), .resume(request: nonce, at: now),
            .acknowledge(again: true, request: nonce, at: now),
            .acknowledge(again: false, request: nonce, at: now),
        ]

    /// Returns the outcomes of `count` ticks, one minute apart, that ran on three hosts in
    /// rotation.
    static func minutelyOutcomes(_ count: Int, how: RunOutcome.Termination = .exited(code: 0))
        -> [TickOutcome]
    {
        let hosts = ["h1", "h2", "h3"].compactMap { try? HostName($0) }
        return (0..<count).map { index in
            let tick = WallTime(milliseconds: now.milliseconds + Int64(index) * 60_000)
            let started = WallTime(milliseconds: tick.milliseconds + 20 + Int64(index % 70))
            let ended = WallTime(milliseconds: started.milliseconds + 3_000 + Int64(index % 999))
            return TickOutcome(
                tick,
                .ended(
                    TickRunResult(
                        host: hosts[index % 3], token: UInt64(5 + 3 * index), termination: how,
                        cause: .spontaneous, attempts: 1, startedAt: started, endedAt: ended,
                        wasReplaced: false)))
        }
    }

    static func record(_ tickOutcomes: [TickOutcome]) -> KeyRecord {
        var record = KeyRecord()
        record.schedule = ScheduleState(since: now)
        record.schedule?.outcomes = tickOutcomes
        return record
    }

    static let records: [KeyRecord] = [
        record(minutelyOutcomes(50)), record(minutelyOutcomes(51)),
        // This record has enough outcomes to use the packed encoding, and includes every kind.
        record(
            state.outcomes + minutelyOutcomes(20) + state.outcomes
                + minutelyOutcomes(20, how: .refused("no such user"))),

        {
            var record = KeyRecord()
            record.schedule = state
            return record
        }(),
        {
            var record = KeyRecord()
            record.schedule = ScheduleState(since: now)
            record.schedule?.pause = SchedulePause(since: now, until: nil, note: "")
            return record
        }(),
    ]
}
