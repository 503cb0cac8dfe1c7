import HoldfastCore
import HoldfastRecords
import Testing

/// A key record, with a ballot counter that increases with each change.
struct ScheduleRegister {
    var record: KeyRecord?
    var counter: UInt64 = 10
    var nonce: UInt64 = 100
    var closed: Set<SessionID> = []

    @discardableResult
    mutating func apply(_ change: KeyRecordChange) -> KeyRecordChange.Refusal? {
        self.counter += 1
        let closed = self.closed
        let result = change.apply(
            to: self.record, counter: self.counter, isClosed: { closed.contains($0) })
        switch result {
        case .write(let record):
            self.record = try? KeyRecord(bytes: record.bytes)
            #expect(self.record == record)
            return nil
        case .keep(let refusal): return refusal
        case .needsCounter(let above):
            Issue.record("needs a counter above \(above)")
            return nil
        }
    }

    var state: ScheduleState {
        guard let state = self.record?.schedule else {
            Issue.record("no schedule")
            return ScheduleState(since: Fixture.time(0))
        }
        return state
    }

    mutating func define(_ schedule: JobSchedule, at now: Int64) {
        self.nonce += 1
        self.apply(
            .schedule(
                .declare(
                    JobSpec(command: ["/bin/one"], schedule: schedule),
                    request: Fixture.nonce(self.nonce), at: Fixture.time(now))))
    }

    /// Applies a plan in which the ticks at `due`, in milliseconds, are due.
    @discardableResult
    mutating func decide(
        _ due: [Int64], missed: [DueTickDecisionPlan.MissedRange] = [], after: Int64? = nil,
        by session: SessionID = Fixture.session("a", 1)
    ) -> KeyRecordChange.Refusal? {
        self.nonce += 1
        let plan = DueTickDecisionPlan(
            generation: self.record?.job?.generation ?? 0,
            after: after.map(Fixture.time) ?? self.state.decidedThrough, missed: missed,
            due: due.map(Fixture.time))
        return self.apply(
            .schedule(
                .decideTicks(
                    plan, session: session, nonce: Fixture.nonce(self.nonce),
                    at: plan.through)))
    }

    mutating func claim(by session: SessionID = Fixture.session("a", 1), at now: Int64)
        -> KeyRecordChange.Refusal?
    {
        self.nonce += 1
        return self.apply(
            .claim(
                session: session, nonce: Fixture.nonce(self.nonce), at: Fixture.time(now)))
    }

    mutating func start(at now: Int64) {
        self.apply(
            .started(
                nonce: self.record?.holder?.nonce ?? Fixture.nonce(0), processID: 7,
                at: Fixture.time(now)))
    }

    mutating func end(
        _ how: RunOutcome.Termination, _ cause: RunOutcome.Cause = .spontaneous, at now: Int64
    ) {
        self.apply(
            .free(
                nonce: self.record?.holder?.nonce ?? Fixture.nonce(0),
                Fixture.exitReport(how, cause, at: now, ran: .milliseconds(10))))
    }
}
