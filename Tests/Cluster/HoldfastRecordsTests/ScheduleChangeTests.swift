import HoldfastCore
import HoldfastRecords
import Testing

/// Checks how a scheduled job's ticks are decided, and which outcome each tick gets.
@Suite("Changes to scheduled jobs")
struct ScheduleChangeTests {
    private static let a = Fixture.session("a", 1)
    private static let b = Fixture.session("b", 1)

    private static func scheduled(
        overlap: TickOverlapPolicy = .skip, onLost: LostTickPolicy = .skip,
        retries: RetryPolicy = RetryPolicy(), missed: MissedTickPolicy = MissedTickPolicy(),
        keep: UInt32 = 20, at now: Int64 = 1000
    ) -> ScheduleRegister {
        var key = ScheduleRegister()
        var schedule = JobSchedule(.cron(["* * * * *"]), historyLimit: keep)
        schedule.overlap = overlap
        schedule.onLost = onLost
        schedule.retries = retries
        schedule.missed = missed
        key.define(schedule, at: now)
        return key
    }

    private static func outcomes(_ key: ScheduleRegister) -> [String] {
        key.state.outcomes.map { outcome in
            let ticks =
                outcome.count == 1
                ? "\(outcome.first.milliseconds)"
                : "\(outcome.first.milliseconds)-\(outcome.last.milliseconds)×\(outcome.count)"
            switch outcome.kind {
            case .ended(let runResult):
                return "\(ticks) \(runResult.termination) after \(runResult.attempts)"
                    + (runResult.wasReplaced ? ", replaced" : "")
            case .skipped(let why): return "\(ticks) skipped \(why)"
            case .missed(let why): return "\(ticks) missed \(why)"
            case .redefined: return "redeclared"
            }
        }
    }

    // MARK: C7

    @Test("C7: A tick is decided, run and recorded exactly once")
    func tickRunsOnce() {
        var key = Self.scheduled()
        #expect(key.record?.shouldRun == false)
        #expect(key.decide([2000]) == nil)
        #expect(key.record?.holder?.session == Self.a)
        #expect(key.record?.token == key.counter)
        key.start(at: 2100)
        key.end(.exited(code: 0), at: 2200)
        #expect(Self.outcomes(key) == ["2000 exited(code: 0) after 1"])
        #expect(key.state.outcomes.first?.isManual == false)
        #expect(key.record?.shouldRun == false)
        #expect(key.claim(at: 2300) == .notWanted)
    }

    @Test("C7: A tick is claimed only if it is later than the last decided tick")
    func rejectsDecidedTicks() {
        var key = Self.scheduled()
        key.decide([2000])
        #expect(key.decide([2000], after: 1000, by: Self.b) == .already)
        #expect(key.decide([3000], after: 1000, by: Self.b) == .already)
        #expect(key.decide([1500], by: Self.b) == .already)
        #expect(key.decide([2000], after: 2000, by: Self.b) == .already)
        key.end(.exited(code: 0), at: 2200)
        #expect(key.decide([2000], after: 1000, by: Self.b) == .already)
        #expect(Self.outcomes(key).count == 1)
    }

    @Test("C7: A tick is not claimed during a pause, but is claimed after it")
    func pauseBlocksClaim() {
        func pause(_ key: inout ScheduleRegister, until end: Int64?) {
            key.apply(
                .schedule(
                    .pause(
                        until: end.map(Fixture.time), note: "", request: Fixture.nonce(7),
                        at: Fixture.time(1500))))
        }
        var key = Self.scheduled()
        pause(&key, until: nil)
        let before = key.record
        #expect(key.decide([2000]) == .already)
        #expect(key.record == before)
        key = Self.scheduled()
        pause(&key, until: 2500)
        #expect(key.decide([2000]) == .already)
        #expect(key.decide([3000]) == nil)
        #expect(key.state.pause == nil)
    }

    @Test("C7: A plan for another generation of the job is rejected")
    func rejectsOtherGeneration() {
        var key = Self.scheduled()
        let plan = DueTickDecisionPlan(
            generation: (key.record?.job?.generation ?? 0) + 1, after: key.state.decidedThrough,
            missed: [], due: [Fixture.time(2000)])
        let refusal = key.apply(
            .schedule(
                .decideTicks(plan, session: Self.a, nonce: Fixture.nonce(1), at: Fixture.time(2000))
            ))
        #expect(refusal == .notWanted)
    }

    @Test("C7: Defining or editing a schedule does not fire past ticks")
    func skipsPastTicks() {
        var key = Self.scheduled(at: 5000)
        #expect(key.state.decidedThrough == Fixture.time(5000))
        key.decide([6000])
        key.end(.exited(code: 0), at: 6100)
        key.define(JobSchedule(.cron(["*/2 * * * *"])), at: 9000)
        #expect(key.state.decidedThrough == Fixture.time(9000))
        #expect(Self.outcomes(key).last == "redeclared")
        // If a host with a slow clock makes the edit, the decided ticks stay decided.
        key.define(JobSchedule(.cron(["*/3 * * * *"])), at: 2000)
        #expect(key.state.decidedThrough == Fixture.time(9000))
    }

    @Test("An edit that keeps the schedule does not affect the ticks or the current run")
    func editingCommand() throws {
        var key = Self.scheduled()
        key.decide([2000])
        key.start(at: 2100)
        key.apply(
            .schedule(
                .declare(
                    JobSpec(command: ["/bin/two"], schedule: JobSchedule(.cron(["* * * * *"]))),
                    request: Fixture.nonce(55), at: Fixture.time(9000))))
        #expect(key.state.decidedThrough == Fixture.time(2000))
        #expect(key.record?.holder?.generation == key.record?.job?.generation)
        #expect(key.record?.shouldRun == true)
        key.end(.exited(code: 0), at: 9100)
        #expect(Self.outcomes(key) == ["2000 exited(code: 0) after 1"])
    }

    @Test(
        "C7: A late request that schedules a job again repeats no tick", arguments: [true, false])
    func lateRedeclaration(isDeleted: Bool) {
        var key = Self.scheduled()
        key.decide([9000])
        key.end(.exited(code: 0), at: 9100)
        let nonce = Fixture.nonce(7)
        key.apply(isDeleted ? .remove(request: nonce) : .declare(Fixture.spec, request: nonce))
        key.define(JobSchedule(.cron(["* * * * *"])), at: 8500)
        #expect(key.decide([9000]) == .already)
    }

    @Test("A job that is removed and defined again stays blocked until a user resumes it")
    func removalKeepsTicks() {
        var key = Self.scheduled()
        key.decide([90_000])
        key.end(.exited(code: 0), at: 90_100)
        key.apply(.remove(request: Fixture.nonce(2)))
        key.define(JobSchedule(.cron(["* * * * *"])), at: 4000)
        #expect(key.record?.scheduleBlockedUntil(at: Fixture.time(4000)) == Fixture.time(90_000))
        key.apply(
            .schedule(
                .resume(request: Fixture.nonce(3), at: Fixture.time(5000), isTimeConfirmed: true)))
        #expect(key.state.decidedThrough == Fixture.time(5000))
    }

    // MARK: Overlap

    @Test("'overlap: skip' records consecutive skipped ticks in one entry")
    func overlapSkip() {
        var key = Self.scheduled()
        key.decide([2000])
        key.decide([3000], by: Self.b)
        key.decide([4000], by: Self.b)
        #expect(key.record?.holder?.session == Self.a)
        key.end(.exited(code: 0), at: 4500)
        key.decide([5000])
        #expect(
            Self.outcomes(key) == [
                "3000-4000×2 skipped overlap", "2000 exited(code: 0) after 1",
            ])
        #expect(key.state.run?.tick == Fixture.time(5000))
    }

    @Test("'overlap: queue' limits the number and the age of waiting ticks")
    func overlapQueue() {
        var key = Self.scheduled(overlap: .queue(count: 2, maximumAge: .seconds(3)))
        key.decide([2000])
        for tick: Int64 in [3000, 4000, 5000] { key.decide([tick]) }
        #expect(key.state.queue == [3000, 4000].map(Fixture.time))
        key.end(.exited(code: 0), at: 6500)
        #expect(key.state.run?.tick == Fixture.time(4000))
        #expect(key.claim(at: 6600) == nil)
        key.end(.exited(code: 0), at: 6700)
        #expect(
            Self.outcomes(key) == [
                "5000 skipped queueFull", "2000 exited(code: 0) after 1", "3000 skipped tooOld",
                "4000 exited(code: 0) after 1",
            ])
    }

    @Test("A queued tick that waits too long for a host is not claimed")
    func queuedTooLong() {
        var key = Self.scheduled(overlap: .queue(count: 2, maximumAge: .seconds(3)))
        key.decide([2000])
        key.decide([3000])
        key.end(.exited(code: 0), at: 3500)
        #expect(key.state.run?.tick == Fixture.time(3000))
        #expect(key.claim(at: 6100) == nil)
        #expect(key.record?.holder == nil)
        #expect(Self.outcomes(key).last == "3000 skipped tooOld")
        #expect(key.claim(at: 6200) == .notWanted)
    }

    @Test("Jitter does not count toward the age of a queued tick")
    func queuedWithJitter() {
        var key = ScheduleRegister()
        var schedule = JobSchedule(.cron(["* * * * *"]), jitter: .seconds(5))
        schedule.overlap = .queue(count: 2, maximumAge: .seconds(3))
        key.define(schedule, at: 1000)
        key.decide([2000])
        key.decide([3000])
        key.end(.exited(code: 0), at: 9000)
        #expect(key.state.run?.tick == Fixture.time(3000))
        #expect(key.claim(at: 11_100) == nil)
        #expect(Self.outcomes(key).last == "3000 skipped tooOld")
    }

    @Test("'overlap: replace' stops the current run and runs only the newest tick")
    func overlapReplace() {
        var key = Self.scheduled(overlap: .replace)
        key.decide([2000])
        key.start(at: 2050)
        key.decide([3000], by: Self.b)
        #expect(key.record?.shouldRun == false)
        key.decide([4000], by: Self.b)
        key.end(.signalled(15, dumpedCore: false), .stopped, at: 4100)
        #expect(key.claim(at: 4200) == nil)
        key.end(.exited(code: 0), at: 4300)
        #expect(
            Self.outcomes(key) == [
                "3000 skipped replaced",
                "2000 signalled(15, dumpedCore: false) after 1, replaced",
                "4000 exited(code: 0) after 1",
            ])
    }

    @Test("A run that ends with its schedule was not replaced", arguments: [true, false])
    func deletedRunIsNotReplaced(hasStarted: Bool) {
        var key = Self.scheduled(overlap: .replace)
        key.decide([2000])
        if hasStarted { key.start(at: 2050) }
        key.apply(.remove(request: Fixture.nonce(2)))
        // A new definition does not revive the run.
        key.define(JobSchedule(.cron(["* * * * *"])), at: 2100)
        #expect(key.record?.shouldRun == false)
        key.end(hasStarted ? .exited(code: 143) : .neverStarted, .stopped, at: 2200)
        #expect(
            Self.outcomes(key) == [
                "redeclared",
                hasStarted ? "2000 exited(code: 143) after 1" : "2000 skipped stopped",
            ])
    }

    @Test("'overlap: replace' replaces a pending retry and skips its delay")
    func replacesPendingRetry() {
        var key = Self.scheduled(
            overlap: .replace,
            retries: RetryPolicy(count: 3, delay: .seconds(600), maximumDelay: .seconds(600)))
        key.decide([2000])
        key.end(.exited(code: 3), at: 2100)
        #expect(key.record?.delay == .seconds(600))
        key.decide([3000])
        #expect(key.record?.delay == .zero)
        #expect(key.record?.holder != nil)
        // The tick keeps the outcome of its run, although a newer tick replaced its retry.
        #expect(Self.outcomes(key) == ["2000 exited(code: 3) after 1"])
    }

    @Test("A tick that is stopped between attempts keeps the outcome of its last attempt")
    func stoppedBetweenAttempts() {
        var key = Self.scheduled(retries: RetryPolicy(count: 3))
        key.decide([2000])
        key.end(.exited(code: 3), at: 2100)
        key.apply(.stop(request: Fixture.nonce(5)))
        #expect(Self.outcomes(key) == ["2000 exited(code: 3) after 1"])
    }

    @Test("An expired queued tick is skipped when the next tick is decided")
    func expiredTickIsSkipped() {
        var key = Self.scheduled(overlap: .queue(count: 2, maximumAge: .seconds(3)))
        key.decide([2000])
        key.decide([3000])
        key.end(.exited(code: 0), at: 3500)
        key.decide([9000])
        #expect(key.state.run?.tick == Fixture.time(9000))
        #expect(Self.outcomes(key) == ["2000 exited(code: 0) after 1", "3000 skipped tooOld"])
    }

    @Test("'missed: all' runs missed ticks even if they are older than the queue's max_age")
    func catchUpIgnoresMaxAge() {
        var key = Self.scheduled(
            overlap: .queue(count: 2, maximumAge: .seconds(3)),
            missed: MissedTickPolicy(run: .all, within: .seconds(3600), maximumCount: 5))
        key.decide([2000, 3000, 60_000])
        key.end(.exited(code: 0), at: 61_000)
        #expect(key.state.run?.tick == Fixture.time(3000))
        #expect(key.claim(at: 61_100) == nil)
    }

    @Test("A long reason is truncated, so that a thousand outcomes fit in a record")
    func truncatesReason() {
        var key = Self.scheduled()
        key.decide([2000])
        key.end(.refused(String(repeating: "é", count: 500)), at: 2100)
        guard case .ended(let runResult) = key.state.outcomes.first?.kind,
            case .refused(let text) = runResult.termination
        else {
            Issue.record("\(key.state.outcomes)")
            return
        }
        #expect(text.utf8.count <= 80 && text.hasPrefix("éé") && text.hasSuffix("…"))
    }

    // MARK: Pauses

    private static func pause(
        _ key: inout ScheduleRegister, until: Int64?, at now: Int64
    ) -> KeyRecordChange.Refusal? {
        key.nonce += 1
        return key.apply(
            .schedule(
                .pause(
                    until: until.map(Fixture.time), note: "", request: Fixture.nonce(key.nonce),
                    at: Fixture.time(now))))
    }

    private static func resume(_ key: inout ScheduleRegister, at now: Int64) -> KeyRecordChange
        .Refusal?
    {
        key.nonce += 1
        return key.apply(
            .schedule(.resume(request: Fixture.nonce(key.nonce), at: Fixture.time(now))))
    }

    private static func missed(
        _ first: Int64, _ last: Int64, _ count: UInt32, _ why: TickOutcome.MissReason = .noHost
    ) -> DueTickDecisionPlan.MissedRange {
        DueTickDecisionPlan.MissedRange(
            first: Fixture.time(first), last: Fixture.time(last), count: count, reason: why)
    }

    @Test("Repeated pause requests form one pause, from the first request to the resume")
    func repeatedPause() {
        var key = Self.scheduled()
        #expect(Self.pause(&key, until: nil, at: 1500) == nil)
        #expect(Self.pause(&key, until: nil, at: 4500) == nil)
        #expect(Self.resume(&key, at: 5500) == nil)
        #expect(Self.resume(&key, at: 5600) == .already)
        let pause = SchedulePause(since: Fixture.time(1500), until: Fixture.time(5500), note: "")
        #expect(key.state.pause == pause)
        key.decide(
            [9000], missed: [Self.missed(2000, 5000, 4, .paused), Self.missed(6000, 8000, 3)])
        #expect(Self.outcomes(key) == ["2000-5000×4 missed paused", "6000-8000×3 missed noHost"])
        #expect(key.state.pause == nil)
    }

    @Test("A new pause includes the undecided ticks of the previous pause")
    func consecutivePauses() {
        var key = Self.scheduled()
        #expect(Self.pause(&key, until: 5500, at: 1500) == nil)
        #expect(Self.pause(&key, until: 9500, at: 5700) == nil)
        let pause = SchedulePause(since: Fixture.time(1500), until: Fixture.time(9500), note: "")
        #expect(key.state.pause == pause)
    }

    @Test("A pause blocks a pending retry but not a manual run")
    func pauseBlocksRetries() {
        var key = Self.scheduled(retries: RetryPolicy(count: 1))
        key.decide([2000])
        #expect(Self.pause(&key, until: 9000, at: 2100) == nil)
        key.end(.exited(code: 1), at: 2200)
        #expect(key.claim(at: 8999) == .notWanted)
        #expect(key.claim(at: 9000) == nil)
        key.end(.exited(code: 0), at: 9100)
        #expect(Self.pause(&key, until: nil, at: 9200) == nil)
        key.apply(.schedule(.runNow(request: Fixture.nonce(1), at: Fixture.time(9300))))
        #expect(key.claim(at: 9400) == nil)
    }

    @Test("A manual run replaces a retry that is waiting for a pause to end")
    func manualRunReplacesRetry() {
        var key = Self.scheduled(retries: RetryPolicy(count: 1))
        key.decide([2000])
        #expect(Self.pause(&key, until: 9000, at: 2100) == nil)
        key.end(.exited(code: 1), at: 2200)
        let refusal = key.apply(
            .schedule(.runNow(request: Fixture.nonce(1), at: Fixture.time(3000))))
        #expect(refusal == nil)
        #expect(key.claim(at: 3100) == nil)
        #expect(key.state.run?.isManual == true)
        #expect(key.state.outcomes.count == 1)
    }

    @Test("A start with a correct clock overrides an earlier start with a wrong clock")
    func startedByWrongClock() {
        var key = Self.scheduled()
        for (number, time) in [(UInt64(1), Int64(9_000_000)), (3, 5000)] {
            key.apply(.stop(request: Fixture.nonce(number)))
            key.apply(.start(request: Fixture.nonce(number + 1), at: Fixture.time(time)))
        }
        #expect(key.state.since == Fixture.time(5000))
    }

    @Test("A run that is lost during a pause is retried after the pause")
    func lostInPause() {
        var key = Self.lost(.retry(1))
        #expect(Self.pause(&key, until: 9000, at: 2100) == nil)
        #expect(key.claim(by: Self.b, at: 5000) == nil)
        #expect(key.record?.holder == nil)
        #expect(key.claim(by: Self.b, at: 9000) == nil)
        #expect(key.state.run?.attempt == 2)
    }

    // MARK: Loss and retries

    private static func lost(_ policy: LostTickPolicy) -> ScheduleRegister {
        var key = Self.scheduled(onLost: policy)
        key.decide([2000])
        key.start(at: 2100)
        key.closed = [Self.a]
        return key
    }

    @Test("'on_lost: skip' records the tick as lost and does not run it again")
    func lostIsSkipped() {
        var key = Self.lost(.skip)
        #expect(key.apply(.reap(at: Fixture.time(9000))) == nil)
        #expect(Self.outcomes(key) == ["2000 lost after 1"])
        #expect(key.claim(by: Self.b, at: 9100) == .notWanted)
    }

    @Test("'on_lost: retry' retries a lost tick the configured number of times")
    func lostIsRetried() {
        var key = Self.lost(.retry(1))
        #expect(key.claim(by: Self.b, at: 9000) == nil)
        #expect(key.state.run?.attempt == 2)
        key.start(at: 9100)
        key.closed = [Self.a, Self.b]
        key.apply(.reap(at: Fixture.time(9200)))
        #expect(Self.outcomes(key) == ["2000 lost after 2"])
    }

    @Test("'on_lost: hold' blocks all runs until an operator acknowledges the loss")
    func lostIsHeld() {
        var key = Self.lost(.hold)
        key.apply(.reap(at: Fixture.time(9000)))
        #expect(key.state.held?.run.tick == Fixture.time(2000))
        #expect(key.claim(by: Self.b, at: 9100) == .notWanted)
        key.decide([10_000], by: Self.b)
        #expect(Self.outcomes(key) == ["10000 skipped held"])
        var again = key
        key.apply(
            .schedule(
                .acknowledge(again: false, request: Fixture.nonce(5), at: Fixture.time(11_000))))
        #expect(Self.outcomes(key) == ["10000 skipped held", "2000 lost after 1"])
        #expect(key.claim(by: Self.b, at: 11_100) == .notWanted)
        again.apply(
            .schedule(
                .acknowledge(again: true, request: Fixture.nonce(5), at: Fixture.time(11_000))))
        #expect(again.claim(by: Self.b, at: 11_100) == nil)
        #expect(again.state.run?.attempt == 2)
    }

    @Test("A held tick that runs again keeps its remaining retries")
    func heldTickKeepsRetries() {
        var key = Self.scheduled(onLost: .hold, retries: RetryPolicy(count: 1))
        key.decide([2000])
        key.closed = [Self.a]
        key.apply(.reap(at: Fixture.time(9000)))
        key.apply(
            .schedule(
                .acknowledge(again: true, request: Fixture.nonce(5), at: Fixture.time(11_000))))
        #expect(key.claim(by: Self.b, at: 11_100) == nil)
        key.end(.exited(code: 3), at: 11_200)
        #expect(key.state.run?.attempt == 3)
        #expect(key.claim(by: Self.b, at: 99_000) == nil)
        key.end(.exited(code: 4), at: 99_100)
        #expect(Self.outcomes(key) == ["2000 exited(code: 4) after 3"])
    }

    @Test("'on_lost: hold' also holds a run that was being replaced")
    func replacedIsHeld() {
        var key = Self.scheduled(overlap: .replace, onLost: .hold)
        key.decide([2000])
        key.decide([3000], by: Self.b)
        key.closed = [Self.a]
        key.apply(.reap(at: Fixture.time(9000)))
        #expect(key.state.held?.run.tick == Fixture.time(2000))
        #expect(key.claim(by: Self.b, at: 9100) == .notWanted)
        key.apply(
            .schedule(
                .acknowledge(again: true, request: Fixture.nonce(5), at: Fixture.time(11_000))))
        #expect(key.claim(by: Self.b, at: 11_100) == nil)
        #expect(key.state.run?.tick == Fixture.time(2000))
    }

    @Test("A failed tick is retried with backoff, up to the retry limit")
    func retriesWithBackoff() {
        var key = Self.scheduled(
            retries: RetryPolicy(
                count: 2, delay: .seconds(1), maximumDelay: .milliseconds(1500)))
        key.decide([2000])
        key.end(.exited(code: 1), at: 2100)
        #expect(key.record?.delay == .seconds(1))
        // Deciding another tick in the meantime does not start the retry early.
        key.decide([3000], by: Self.b)
        #expect(key.record?.holder == nil)
        #expect(key.claim(at: 3100) == nil)
        key.end(.signalled(11, dumpedCore: true), at: 3200)
        #expect(key.record?.delay == .milliseconds(1500))
        #expect(key.claim(at: 5000) == nil)
        key.end(.exited(code: 2), at: 5100)
        #expect(
            Self.outcomes(key) == ["3000 skipped overlap", "2000 exited(code: 2) after 3"])
        #expect(key.record?.delay == .zero)
    }

    @Test("A tick that was never launched still runs, and does not use an attempt")
    func neverStarted() {
        var key = Self.scheduled()
        key.decide([2000])
        key.end(.neverStarted, .fenced, at: 2100)
        #expect(key.claim(by: Self.b, at: 2200) == nil)
        #expect(key.state.run?.attempt == 1)
        #expect(Self.outcomes(key).isEmpty)
        // The guard would reject the launch again, so the next claim is delayed.
        key.end(.neverStarted, at: 2300)
        #expect(key.record?.delay == .seconds(1))
        #expect(key.state.run?.attempt == 1)
    }

    @Test("A run that times out has failed, even if it exits with status 0")
    func timedOut() {
        var key = Self.scheduled(retries: RetryPolicy(count: 1))
        key.decide([2000])
        key.end(.exited(code: 0), .timedOut, at: 2100)
        #expect(key.state.run?.attempt == 2)
    }

    // MARK: Missed, stop, pause

    @Test("C7: Queued ticks are not merged across other ticks, even trimmed ones")
    func rangesDoNotSpanOtherTicks() throws {
        for keep in [UInt32(20), 2] {
            var key = Self.scheduled(overlap: .queue(count: 5, maximumAge: nil), keep: keep)
            key.decide([2000])
            key.decide([3000])
            key.decide([8000], missed: [Self.missed(4000, 7000, 4)])
            key.apply(.stop(request: Fixture.nonce(77)))
            let tickOutcomes = Self.outcomes(key)
            #expect(tickOutcomes.suffix(2) == ["3000 skipped stopped", "8000 skipped stopped"])
            #expect(tickOutcomes.contains("4000-7000×4 missed noHost") == (keep == 20))
            var audit = TickAudit()
            audit.check(try HoldfastCore.Key("a"), try #require(key.record), nil)
            #expect(audit.findings.isEmpty, "\(audit.findings)")
        }
    }

    @Test("A skipped tick is merged only with the tick immediately before it")
    func mergesOnlyAdjacentTicks() {
        var key = Self.scheduled()
        key.decide([2000])
        key.decide([3000])
        key.end(.exited(code: 0), at: 3500)
        key.decide([4000])
        key.end(.exited(code: 0), at: 4500)
        key.decide([5000])
        key.decide([6000])
        key.decide([7000])
        #expect(
            Self.outcomes(key) == [
                "3000 skipped overlap", "2000 exited(code: 0) after 1",
                "4000 exited(code: 0) after 1", "6000-7000×2 skipped overlap",
            ])
    }

    @Test("Missed ticks are recorded as one range with a count")
    func missedTicksFormRange() {
        var key = Self.scheduled()
        key.decide([8000], missed: [Self.missed(2000, 7000, 6)])
        #expect(key.decide([], missed: [Self.missed(9000, 9000, 1)]) == nil)
        #expect(Self.outcomes(key) == ["2000-7000×6 missed noHost", "9000 missed noHost"])
        #expect(key.state.run?.tick == Fixture.time(8000))
        #expect(key.state.decidedThrough == Fixture.time(9000))
    }

    @Test("'missed: all' runs missed ticks in order, regardless of the overlap policy")
    func catchesUp() {
        var key = Self.scheduled(missed: MissedTickPolicy(run: .all, maximumCount: 3))
        key.decide([2000, 3000, 4000])
        #expect(key.state.run?.tick == Fixture.time(2000))
        #expect(key.state.queue == [3000, 4000].map(Fixture.time))
        // If a run is already active, the oldest missed tick is queued too.
        var busy = Self.scheduled(missed: MissedTickPolicy(run: .all, maximumCount: 3))
        busy.decide([2000])
        busy.decide([3000, 4000])
        #expect(busy.state.queue == [3000, 4000].map(Fixture.time))
    }

    @Test("A stop skips pending ticks, and a start resumes with future ticks")
    func stopAndStart() {
        var key = Self.scheduled(overlap: .queue(count: 2, maximumAge: nil))
        key.decide([2000])
        key.decide([3000])
        key.apply(.stop(request: Fixture.nonce(1)))
        #expect(Self.outcomes(key) == ["3000 skipped stopped"])
        #expect(key.record?.shouldRun == false)
        key.end(.signalled(15, dumpedCore: false), .stopped, at: 3500)
        #expect(Self.outcomes(key).count == 2)
        #expect(key.decide([4000]) == .notWanted)
        #expect(key.apply(.start(request: Fixture.nonce(2), at: Fixture.time(4500))) == nil)
        #expect(key.apply(.start(request: Fixture.nonce(3), at: Fixture.time(4700))) == .already)
        #expect(key.state.since == Fixture.time(4500))
        #expect(key.decide([5000]) == nil)
    }

    @Test("A restart runs the same tick again without using an attempt")
    func restartKeepsAttempt() {
        var key = Self.scheduled()
        key.decide([2000])
        key.apply(.restart(request: Fixture.nonce(1), at: Fixture.time(4500)))
        key.end(.signalled(15, dumpedCore: false), .stopped, at: 2500)
        #expect(key.claim(at: 2600) == nil)
        #expect(key.state.run?.tick == Fixture.time(2000))
        #expect(key.state.run?.attempt == 1)
    }

    @Test("Losing the host during a restart does not give a tick extra attempts")
    func restartIsLost() {
        var key = Self.scheduled(
            onLost: .retry(1), retries: RetryPolicy(count: 1, delay: .zero))
        key.decide([2000])
        key.apply(.restart(request: Fixture.nonce(1), at: Fixture.time(4500)))
        key.closed = [Self.a]
        #expect(key.claim(by: Self.b, at: 2500) == nil)
        #expect(key.state.run?.attempt == 1)
        #expect(key.state.run?.losses == 0)
        key.end(.exited(code: 1), at: 2600)
        #expect(key.claim(by: Self.b, at: 2700) == nil)
        key.end(.exited(code: 1), at: 2800)
        #expect(Self.outcomes(key) == ["2000 exited(code: 1) after 2"])
    }

    @Test("A manual run does not affect the ticks, and is rejected during another run")
    func manualRun() {
        var key = Self.scheduled()
        let change = KeyRecordChange.schedule(
            .runNow(request: Fixture.nonce(1), at: Fixture.time(1500)))
        #expect(key.apply(change) == nil)
        #expect(
            key.apply(
                .schedule(.runNow(request: Fixture.nonce(2), at: Fixture.time(1600)))) == .running)
        #expect(key.claim(at: 1700) == nil)
        key.end(.exited(code: 0), at: 1800)
        #expect(key.state.outcomes.first?.isManual == true)
        #expect(key.state.decidedThrough == Fixture.time(1000))
        #expect(key.decide([2000]) == nil)
    }

    @Test("Redefining a job without a schedule cancels its pending ticks")
    func scheduleRemoved() {
        var key = Self.scheduled(overlap: .queue(count: 2, maximumAge: nil))
        key.decide([2000])
        key.decide([3000])
        key.apply(.declare(Fixture.spec, request: Fixture.nonce(7)))
        #expect(Self.outcomes(key) == ["3000 skipped stopped"])
        key.end(.signalled(15, dumpedCore: false), .stopped, at: 3500)
        #expect(key.state.run == nil)
        #expect(key.record?.shouldRun == true)
        #expect(key.claim(at: 3600) == nil)
        // Restore the schedule. The current run belongs to no tick, but it still causes an overlap.
        key.define(JobSchedule(.cron(["* * * * *"])), at: 4000)
        key.decide([5000], by: Self.b)
        #expect(Self.outcomes(key).last == "5000 skipped overlap")
        key.end(.exited(code: 0), .stopped, at: 5500)
        #expect(key.record?.shouldRun == false)
    }

    @Test("The history keeps only the configured number of outcomes")
    func historyLimit() {
        var key = Self.scheduled(keep: 3)
        for index: Int64 in 2..<12 {
            key.decide([1000 * index])
            key.end(.exited(code: UInt8(index)), at: 1000 * index + 10)
        }
        #expect(key.state.outcomes.map(\.first.milliseconds) == [9000, 10_000, 11_000])
    }

    @Test(
        "A user's schedule request is detected as applied when it is repeated",
        arguments: [
            ScheduleChange.runNow(request: Fixture.nonce(9), at: Fixture.time(1)),
            .pause(until: nil, note: "", request: Fixture.nonce(9), at: Fixture.time(1)),
        ])
    func detectsAppliedRequest(change: ScheduleChange) {
        var key = Self.scheduled()
        #expect(!KeyRecordChange.schedule(change).isSafeToRepeat)
        #expect(!KeyRecordChange.schedule(change).isApplied(in: key.record))
        key.apply(.schedule(change))
        #expect(KeyRecordChange.schedule(change).isApplied(in: key.record))
    }
}
