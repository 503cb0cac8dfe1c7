import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Alerts for a key")
struct KeyAlertTests {
    private static let now = Fixture.time(1_000_000)

    private static func tick(_ how: RunOutcome.Termination, at: Int64 = 900_000) -> TickOutcome {
        TickOutcome(
            Fixture.time(at),
            .ended(
                TickRunResult(
                    host: Fixture.host("b"), token: 6, termination: how, cause: .spontaneous,
                    attempts: 1,
                    startedAt: Fixture.time(at), endedAt: Fixture.time(at), wasReplaced: false)))
    }

    private static func scheduled(
        _ outcomes: [TickOutcome], _ change: (inout KeyRecord) -> Void = { _ in }
    ) -> KeyRecord {
        Fixture.defined {
            $0.job?.spec.schedule = JobSchedule(.cron(["* * * * *"]))
            $0.schedule = ScheduleState(since: Fixture.time(0))
            $0.schedule?.outcomes = outcomes
            change(&$0)
        }
    }

    @Test(
        "A service is healthy while it runs, and alerts after a failure or at its restart limit"
    )
    func services() {
        let failed = Fixture.runOutcome(5, .exited(code: 3), .spontaneous)
        var record = Fixture.held(token: 5)
        record.holder?.since = Self.now
        #expect(record.alert(at: Self.now)?.kind == .waiting && !record.isHealthy(at: Self.now))
        record.holder?.phase = .running(processID: 7)
        #expect(record.isHealthy(at: Self.now))
        record.lastOutcome = Fixture.runOutcome(5, .signalled(15, dumpedCore: false), .hostShutdown)
        #expect(record.alert(at: Self.now) == nil)
        record.lastOutcome = Fixture.runOutcome(5, .lost, .fenced)
        #expect(record.alert(at: Self.now)?.kind == .lost)
        record.lastOutcome = failed
        record.restarts = 1
        #expect(record.alert(at: Self.now)?.kind == .restarting)
        // The current run has lasted longer than the maximum restart delay.
        let later = Fixture.time(200_000)
        record.holder?.since = Fixture.time(100_000)
        #expect(record.alert(at: later) == nil && record.isHealthy(at: later))
        record.idleReason = .gaveUp
        #expect(
            record.alert(at: Self.now)
                == KeyAlert(.gaveUp, token: 5, host: Fixture.host("a"), "exited with status 3"))
        record.job?.isWanted = false
        #expect(record.alert(at: Self.now) == nil && !record.isHealthy(at: Self.now))
    }

    @Test("A one-shot job alerts if it failed, but not if it was stopped")
    func oneShotJobs() {
        var record = Fixture.defined { $0.idleReason = .finished }
        record.lastOutcome = Fixture.runOutcome(5, .exited(code: 1), .spontaneous)
        #expect(record.alert(at: Self.now)?.kind == .failed && !record.isHealthy(at: Self.now))
        record.lastOutcome = Fixture.runOutcome(5, .signalled(15, dumpedCore: false), .hostShutdown)
        #expect(record.alert(at: Self.now)?.kind == .lost)
        record.lastOutcome = Fixture.runOutcome(5, .exited(code: 1), .stopped)
        #expect(record.alert(at: Self.now) == nil)
        record.lastOutcome = Fixture.runOutcome(5, .exited(code: 0), .spontaneous)
        #expect(record.alert(at: Self.now) == nil && record.isHealthy(at: Self.now))
    }

    @Test("A scheduled job alerts based on its most recent completed run")
    func scheduledJobs() {
        #expect(Self.scheduled([]).alert(at: Self.now) == nil)
        #expect(!Self.scheduled([]).isHealthy(at: Self.now))
        let skipped = TickOutcome(Fixture.time(950_000), .skipped(.overlap))
        let bad = Self.tick(.exited(code: 9))
        #expect(Self.scheduled([bad, skipped]).alert(at: Self.now)?.kind == .failed)
        #expect(Self.scheduled([Self.tick(.lost)]).alert(at: Self.now)?.kind == .lost)
        let good = Self.tick(.exited(code: 0), at: 960_000)
        #expect(Self.scheduled([bad, good]).alert(at: Self.now) == nil)
        #expect(Self.scheduled([bad, good]).isHealthy(at: Self.now))
        // The alert remains while a newer tick is running, because that tick may also fail.
        let retried = Self.scheduled([bad]) {
            $0.schedule?.run = UnfinishedTick(tick: Fixture.time(970_000), isManual: false)
        }
        #expect(retried.alert(at: Self.now)?.kind == .failed)
    }

    @Test("A job that has not succeeded for too long is overdue")
    func overdue() {
        func alertKind(_ every: Duration, _ outcomes: [TickOutcome]) -> KeyAlert.Kind? {
            Self.scheduled(outcomes) { $0.job?.spec.alertHooks.expectedEvery = every }
                .alert(at: Self.now)?.kind
        }
        let good = Self.tick(.exited(code: 0), at: 900_000)
        #expect(alertKind(.seconds(101), [good]) == nil)
        #expect(alertKind(.seconds(99), [good]) == .overdue)
        #expect(alertKind(.seconds(999), []) == .overdue)
        #expect(alertKind(.seconds(1001), []) == nil)
    }

    @Test(
        "C7: A tick that has not run makes its job overdue, unless its file or an operator allows that"
    )
    func unrunTick() {
        func isOverdue(_ outcomes: [TickOutcome], _ change: (inout KeyRecord) -> Void = { _ in })
            -> Bool
        {
            Self.scheduled(outcomes, change).unrunTickAlert(at: Self.now)?.kind == .overdue
        }
        let skipped = TickOutcome(Fixture.time(910_000), .skipped(.overlap))
        let missed = TickOutcome(Fixture.time(910_000), .missed(.noHost))
        // The long run is recorded after the tick that it has displaced.
        #expect(isOverdue([skipped]) && isOverdue([skipped, Self.tick(.exited(code: 0))]))
        #expect(isOverdue([missed]))
        #expect(!isOverdue([skipped, Self.tick(.exited(code: 0), at: 920_000)]))
        #expect(!isOverdue([TickOutcome(Fixture.time(910_000), .missed(.paused))]))
        #expect(!isOverdue([skipped]) { $0.job?.spec.schedule?.acceptsSkips = true })
        #expect(!isOverdue([missed]) { $0.job?.spec.schedule?.acceptsMisses = true })
        #expect(isOverdue([missed]) { $0.job?.spec.schedule?.acceptsSkips = true })
        #expect(!isOverdue([skipped]) { $0.job?.spec.alertHooks.expectedEvery = .seconds(9000) })
        #expect(!isOverdue([skipped]) { $0.schedule?.since = Fixture.time(950_000) })
    }

    @Test("An alert can wait for several failures in a row")
    func failuresInARow() {
        let good = Self.tick(.exited(code: 0))
        let bad = Self.tick(.exited(code: 1))
        #expect(Self.scheduled([bad, good, bad]).alert(at: Self.now, afterFailures: 2) == nil)
        #expect(
            Self.scheduled([good, bad, bad]).alert(at: Self.now, afterFailures: 2)?.kind == .failed)
        var service = Fixture.defined {
            $0.lastOutcome = Fixture.runOutcome(5, .exited(code: 3), .spontaneous)
            $0.restarts = 1
        }
        #expect(service.alert(at: Self.now, afterFailures: 2)?.kind != .restarting)
        service.restarts = 2
        #expect(service.alert(at: Self.now, afterFailures: 2)?.kind == .restarting)
    }

    @Test("The end of a pause still counts after the ticks of the pause are decided")
    func overdueAfterPause() {
        let paused = Self.scheduled([]) {
            $0.job?.spec.alertHooks.expectedEvery = .seconds(100)
            $0.schedule?.pause = SchedulePause(
                since: Fixture.time(0), until: Fixture.time(950_000), note: "")
        }
        let plan = DueTickDecisionPlan(
            generation: paused.job?.generation ?? 0, after: Fixture.time(0), missed: [],
            due: [Fixture.time(960_000)])
        let change = KeyRecordChange.schedule(
            .decideTicks(
                plan, session: SessionID(host: Fixture.host("a"), epoch: 1),
                nonce: Nonce(high: 1, low: 1), at: Fixture.time(960_000)))
        guard
            case .write(let record) = change.apply(to: paused, counter: 9, isClosed: { _ in false })
        else {
            Issue.record("the tick was not decided")
            return
        }
        #expect(record.schedule?.pause == nil && record.overdueAlert(at: Self.now) == nil)
        #expect(record.overdueAlert(at: Fixture.time(1_051_000)) != nil)
    }

    @Test("C14: A second request for a delivered alert does not run it again")
    func deliveryRunsOnce() {
        func delivery(_ id: String, _ text: String) -> JobSpec {
            var spec = JobSpec(
                command: ["/page"],
                environment: [
                    EnvironmentVariable(name: "HOLDFAST_ALERT_ID", value: id),
                    EnvironmentVariable(name: AlertJobRules.textVariable, value: text),
                ])
            spec.restart.condition = .onFailure
            spec.hook = .alert
            return spec
        }
        let delivered = Fixture.defined {
            $0.job?.spec = delivery("alerts/1", "with logs")
            $0.job?.isTransient = true
            $0.idleReason = .finished
        }
        for (id, isRepeated) in [("alerts/1", true), ("alerts/2", false)] {
            let change = KeyRecordChange.run(delivery(id, "no logs"), request: Fixture.nonce(9))
            let result = change.apply(to: delivered, counter: 8) { _ in false }
            #expect((result == .keep(.already)) == isRepeated)
        }
    }
}
