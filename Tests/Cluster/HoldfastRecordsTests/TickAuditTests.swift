import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import TestSupport
import Testing

/// Checks that the audit reports inconsistent tick histories and accepts valid ones.
@Suite("Auditing tick histories")
struct TickAuditTests {
    private static let second: Int64 = 1000

    private static func time(_ seconds: Int64) -> WallTime { Fixture.time(seconds * Self.second) }

    private static func ended(_ tick: Int64, token: UInt64, lost: Bool = false) -> TickOutcome {
        let runResult = TickRunResult(
            host: Fixture.host("a"), token: token, termination: lost ? .lost : .exited(code: 0),
            cause: lost ? .fenced : .spontaneous, attempts: 1, startedAt: Self.time(tick),
            endedAt: Self.time(tick), wasReplaced: false)
        return TickOutcome(Self.time(tick), .ended(runResult))
    }

    private static func missed(_ first: Int64, _ last: Int64, _ count: UInt32) -> TickOutcome {
        TickOutcome(
            first: Self.time(first), last: Self.time(last), count: count, kind: .missed(.noHost))
    }

    /// Audits a schedule that ticks every second from time 0 and is decided through `decided`.
    private static func audit(
        _ outcomes: [TickOutcome], decided: Int64, keep: UInt32 = 20, token: UInt64 = 100,
        since: Int64? = nil, computes: Bool = true, change: (inout ScheduleState) -> Void = { _ in }
    ) throws -> TickAudit {
        let schedule = JobSchedule(.every(.seconds(1), anchor: Self.time(0)), historyLimit: keep)
        var state = ScheduleState(since: Self.time(0))
        state.outcomes = outcomes
        state.decidedThrough = Self.time(decided)
        change(&state)
        let record = Fixture.defined(token: token) {
            $0.job?.spec = JobSpec(command: ["/bin/one"], schedule: schedule)
            $0.schedule = state
        }
        let key = try Key("job")
        var audit = TickAudit(since: since.map(Self.time))
        audit.check(
            key, record, computes ? try TickCalendar(schedule, key: key, zone: .utc) : nil)
        return audit
    }

    private static func texts(_ audit: TickAudit) -> [String] { audit.findings.map(\.text) }

    @Test("C7: A history without gaps has no findings")
    func completeHistory() throws {
        let audit = try Self.audit(
            [Self.ended(1, token: 5), Self.missed(2, 4, 3), Self.ended(5, token: 6, lost: true)],
            decided: 6
        ) { $0.run = UnfinishedTick(tick: Self.time(6)) }
        #expect(audit.findings.isEmpty, "\(audit.findings)")
        #expect(audit.schedules == 1 && audit.ticks == 5 && audit.runs == 2)
        #expect(audit.uncomputed == 0)
    }

    @Test("C7: A tick without an outcome is reported at any position")
    func gaps() throws {
        for gap in Int64(1)...5 {
            let outcomes = (1...5).filter { $0 != gap }.map { Self.ended($0, token: UInt64($0)) }
            let found = Self.texts(try Self.audit(outcomes, decided: 5))
            #expect(found == ["tick 1970-01-01T00:00:0\(gap)Z was processed but has no outcome"])
        }
    }

    @Test("C7: A missed range that spans a start of the job is not a gap")
    func rangeAcrossStart() throws {
        let audit = try Self.audit([Self.missed(1, 5, 5)], decided: 5) { $0.since = Self.time(2) }
        #expect(audit.findings.isEmpty, "\(audit.findings)")
    }

    @Test("C7: Decided ticks with an empty history are reported")
    func emptyHistory() throws {
        #expect(try Self.audit([], decided: 2).findings.count == 2)
    }

    @Test("C7: A tick is reported if it has two outcomes, or has one and is still running")
    func duplicateOutcomes() throws {
        let outcomes = [Self.ended(1, token: 1), Self.ended(1, token: 2)]
        #expect(
            Self.texts(try Self.audit(outcomes, decided: 1)) == [
                "tick 1970-01-01T00:00:01Z has two outcomes"
            ])
        let stillRunning = try Self.audit([Self.ended(1, token: 1)], decided: 1) {
            $0.run = UnfinishedTick(tick: Self.time(1))
        }
        #expect(Self.texts(stillRunning) == ["tick 1970-01-01T00:00:01Z has two outcomes"])
    }

    @Test("C7: Overlapping ranges, and a separate outcome inside a range, are reported")
    func overlappingRanges() throws {
        let inside = try Self.audit([Self.missed(1, 4, 4), Self.ended(3, token: 1)], decided: 4)
        #expect(
            Self.texts(inside) == [
                "tick 1970-01-01T00:00:03Z is recorded both individually and in a range"
            ])
        let overlapping = try Self.audit([Self.missed(1, 4, 4), Self.missed(4, 6, 3)], decided: 6)
        #expect(Self.texts(overlapping).contains { $0.hasSuffix("overlap") })
    }

    @Test("C7: A range with the wrong tick count is reported")
    func wrongRangeCount() throws {
        for count in [UInt32(3), 5] {
            let found = Self.texts(try Self.audit([Self.missed(1, 4, count)], decided: 4))
            #expect(
                found == [
                    "the schedule has 4 ticks from 1970-01-01T00:00:01Z to 1970-01-01T00:00:04Z, "
                        + "but \(count) outcomes are recorded"
                ])
        }
    }

    @Test("C1: A token that does not increase is reported, even after a lost run")
    func nonIncreasingTokens() throws {
        for lost in [false, true] {
            let outcomes = [Self.ended(1, token: 9, lost: lost), Self.ended(2, token: 9)]
            #expect(
                Self.texts(try Self.audit(outcomes, decided: 2)) == [
                    "fencing token 9 of tick 1970-01-01T00:00:02Z is not higher than "
                        + "the previous run's token 9"
                ])
        }
        let newest = try Self.audit([Self.ended(1, token: 9)], decided: 1, token: 8)
        #expect(Self.texts(newest) == ["fencing token 9 is higher than the job's latest token 8"])
    }

    @Test("Outcomes that were trimmed by the history limit are not gaps")
    func trimmedHistory() throws {
        let outcomes = [Self.ended(7, token: 1), Self.ended(8, token: 2)]
        // The result is the same if the history limit has since been raised.
        for keep: UInt32 in [2, 100] {
            let audit = try Self.audit(outcomes, decided: 8, keep: keep) {
                $0.trimmedThrough = Self.time(6)
            }
            #expect(audit.findings.isEmpty)
        }
        #expect(try Self.audit(outcomes, decided: 8, keep: 2).findings.count == 6)
    }

    @Test("Trimming outcomes that were recorded out of order does not create a gap")
    func trimmedOutOfOrder() throws {
        var state = ScheduleState(since: Self.time(0))
        // Tick 4 was held, and was acknowledged after the hold had skipped ticks 5 to 100.
        state.outcomes = [
            TickOutcome(
                first: Self.time(5), last: Self.time(100), count: 96, kind: .skipped(.held)),
            Self.ended(4, token: 1), Self.ended(101, token: 2),
        ]
        let all = state.outcomes
        #expect(
            try Self.audit(Array(all.dropFirst()), decided: 101, keep: 2) {
                $0.trimmedThrough = Self.time(100)
            }.findings.isEmpty)
    }

    @Test("A job that is redefined after the clocks were set back may repeat its ticks")
    func redefinedAfterClockStep() throws {
        let restarted = TickOutcome(
            first: Self.time(0), last: Self.time(0), count: 0, kind: .redefined)
        let outcomes = [Self.ended(1, token: 1), Self.ended(2, token: 2), restarted]
        let again = [Self.ended(1, token: 3), Self.ended(2, token: 4)]
        #expect(try Self.audit(outcomes + again, decided: 2).findings.isEmpty)
        let twice = "tick 1970-01-01T00:00:02Z has two outcomes"
        let after = try Self.audit(outcomes + again + again.suffix(1), decided: 2)
        #expect(Self.texts(after).contains(twice))
        let doubled = [Self.ended(2, token: 0)] + outcomes + again
        #expect(Self.texts(try Self.audit(doubled, decided: 2)).contains(twice))
    }

    @Test("--since ignores earlier ticks, and reports a gap at the start of the period")
    func sinceOption() throws {
        let outcomes = [Self.ended(3, token: 3), Self.ended(5, token: 5)]
        let audit = try Self.audit(outcomes, decided: 5, since: 4)
        #expect(Self.texts(audit) == ["tick 1970-01-01T00:00:04Z was processed but has no outcome"])
        #expect(audit.ticks == 1 && audit.runs == 1)
        #expect(try Self.audit(outcomes, decided: 5, since: 5).findings.isEmpty)
    }

    @Test("A schedule that this host cannot compute is counted separately")
    func uncomputableSchedule() throws {
        let audit = try Self.audit([Self.ended(3, token: 3)], decided: 3, computes: false)
        #expect(audit.findings.isEmpty && audit.uncomputed == 1)
    }

    @Test("A year of missed ticks is audited quickly, and later ticks are still checked", .timed)
    func largeRanges() throws {
        let timeLimit = TimeLimit()
        let year: Int64 = 31_536_000
        let outcomes = [Self.missed(1, year, UInt32(year)), Self.ended(year + 2, token: 1)]
        let start = ContinuousClock.now
        let audit = try Self.audit(outcomes, decided: year + 2)
        #expect(Self.texts(audit) == ["tick 1971-01-01T00:00:01Z was processed but has no outcome"])
        timeLimit.expect(ContinuousClock.now - start, below: .seconds(10), "the audit")
        // The number of findings is bounded even if the whole history is missing.
        let lost = try Self.audit([], decided: year)
        #expect(lost.findings.count == 20)
        #expect(lost.findings.last?.text.hasSuffix(" (further findings omitted)") == true)
    }

    @Test("Findings are sorted by key")
    func sortedByKey() throws {
        var audit = TickAudit()
        for name in ["b", "a"] {
            let record = Fixture.defined(token: 1) {
                $0.schedule = ScheduleState(since: Self.time(0))
                $0.schedule?.outcomes = [Self.ended(1, token: 2)]
            }
            audit.check(try Key(name), record, nil)
        }
        audit.sort()
        #expect(audit.findings.map(\.key.text) == ["a", "b"])
    }
}
