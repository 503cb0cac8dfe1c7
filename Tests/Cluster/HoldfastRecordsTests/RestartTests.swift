import HoldfastCore
import HoldfastRecords
import Testing

/// Checks whether and when a job restarts after its run ends (C3).
@Suite("Restart policy")
struct RestartTests {
    /// Returns the record that results from freeing a held key with the given exit report.
    private static func after(
        _ vacancy: KeyRecordChange.ExitReport, _ change: (inout KeyRecord) -> Void = { _ in }
    ) -> KeyRecord? {
        let before = Fixture.held(token: 7, change)
        let result = KeyRecordChange.free(nonce: Fixture.nonce(1), vacancy)
            .apply(to: before, counter: 100, isClosed: { _ in false })
        guard case .write(let next) = result else { return nil }
        return next
    }

    struct Row: Sendable, CustomTestStringConvertible {
        var title: String
        var condition: RestartPolicy.Condition
        var how: RunOutcome.Termination
        var cause: RunOutcome.Cause = .spontaneous
        var idleReason: JobIdleReason
        var delay: Duration
        var testDescription: String { self.title }
    }

    static let table: [Row] = [
        Row(
            title: "C3: always, success", condition: .always, how: .exited(code: 0),
            idleReason: .none,
            delay: .seconds(1)),
        Row(
            title: "C3: always, failure", condition: .always, how: .exited(code: 1),
            idleReason: .none,
            delay: .seconds(1)),
        Row(
            title: "C3: on failure, success", condition: .onFailure, how: .exited(code: 0),
            idleReason: .finished, delay: .zero),
        Row(
            title: "C3: on failure, failure", condition: .onFailure, how: .exited(code: 1),
            idleReason: .none, delay: .seconds(1)),
        Row(
            title: "C3: on failure, a signal", condition: .onFailure,
            how: .signalled(9, dumpedCore: false), idleReason: .none, delay: .seconds(1)),
        Row(
            title: "C3: on failure, out of memory", condition: .onFailure,
            how: .signalled(9, dumpedCore: false), cause: .outOfMemory, idleReason: .none,
            delay: .seconds(1)),
        Row(
            title: "C3: never, failure", condition: .never, how: .exited(code: 1),
            idleReason: .finished,
            delay: .zero),
        Row(
            title: "C3: never, success", condition: .never, how: .exited(code: 0),
            idleReason: .finished,
            delay: .zero),
        Row(
            title: "C3: a launch that failed is a failure", condition: .onFailure,
            how: .launchFailed(step: 13, errorNumber: 2), idleReason: .none, delay: .seconds(1)),
        Row(
            title: "C3: a refused launch is a failure", condition: .onFailure,
            how: .refused("no such user"), idleReason: .none, delay: .seconds(1)),
        Row(
            title: "C3: a stop is not a failure", condition: .always,
            how: .signalled(15, dumpedCore: false), cause: .stopped, idleReason: .none, delay: .zero
        ),
        Row(
            title: "C3: a fenced run restarts immediately", condition: .onFailure,
            how: .signalled(9, dumpedCore: false), cause: .fenced, idleReason: .none, delay: .zero),
        Row(
            title: "C3: never, fenced", condition: .never,
            how: .signalled(9, dumpedCore: false), cause: .fenced, idleReason: .finished,
            delay: .zero),
        Row(
            title: "C3: on-host-loss, failure", condition: .onHostLoss, how: .exited(code: 1),
            idleReason: .finished, delay: .zero),
        Row(
            title: "C3: on-host-loss, host shutdown", condition: .onHostLoss, how: .exited(code: 0),
            cause: .hostShutdown, idleReason: .none, delay: .zero),
        Row(
            title: "C3: on-host-loss, fenced", condition: .onHostLoss,
            how: .signalled(9, dumpedCore: false), cause: .fenced, idleReason: .none, delay: .zero),
        Row(
            title: "C3: always, host shutdown", condition: .always, how: .exited(code: 0),
            cause: .hostShutdown, idleReason: .none, delay: .zero),
        Row(
            title: "C3: a run that never started is retried under any policy",
            condition: .never, how: .neverStarted, cause: .fenced, idleReason: .none, delay: .zero),
        Row(
            title: "C3: a launch that the guard would reject again is delayed",
            condition: .never, how: .neverStarted, idleReason: .none, delay: .seconds(1)),
    ]

    @Test("Each exit is handled according to the restart policy", arguments: table)
    func followsPolicy(row: Row) throws {
        let next = try #require(
            Self.after(Fixture.exitReport(row.how, row.cause)) {
                $0.job?.spec.restart.condition = row.condition
            })
        #expect(next.idleReason == row.idleReason)
        #expect(next.delay == row.delay)
        #expect(next.holder == nil)
        #expect(next.token == 7)
        #expect(next.lastOutcome == Fixture.runOutcome(7, row.how, row.cause))
    }

    @Test("C3: The delay doubles with each failure, up to its maximum")
    func exponentialBackoff() throws {
        var record = Fixture.held(token: 7) {
            $0.job?.spec.restart = RestartPolicy(
                delay: .milliseconds(500), maximumDelay: .seconds(3))
        }
        var delays: [Duration] = []
        for _ in 0..<5 {
            let result = KeyRecordChange.free(
                nonce: Fixture.nonce(1), Fixture.exitReport(.exited(code: 1))
            ).apply(to: record, counter: 100, isClosed: { _ in false })
            guard case .write(let next) = result else {
                Issue.record("the key was not freed: \(result)")
                return
            }
            delays.append(next.delay)
            record = next
            record.holder = Fixture.holder("a", 1, nonce: 1, since: 100)
        }
        #expect(delays == [.milliseconds(500), .seconds(1), .seconds(2), .seconds(3), .seconds(3)])
    }

    @Test("C3: Repeated successful exits do not increase the delay")
    func cleanExits() throws {
        var record = Fixture.held(token: 7) { $0.restarts = 5 }
        for _ in 0..<5 {
            let result = KeyRecordChange.free(
                nonce: Fixture.nonce(1), Fixture.exitReport(.exited(code: 0))
            ).apply(to: record, counter: 100, isClosed: { _ in false })
            guard case .write(let next) = result else {
                Issue.record("the key was not freed: \(result)")
                return
            }
            #expect(next.delay == .seconds(1))
            #expect(next.restarts == 0)
            record = next
            record.holder = Fixture.holder("a", 1, nonce: 1, since: 100)
        }
    }

    @Test(
        "C3: A zero delay stays zero, and a delay above the maximum is unchanged",
        arguments: [
            (Duration.zero, Duration.seconds(60), Duration.zero),
            (.zero, .zero, .zero), (.seconds(9), .seconds(3), .seconds(9)),
        ])
    func delayEdgeCases(delay: Duration, maximum: Duration, expected: Duration) throws {
        let next = try #require(
            Self.after(Fixture.exitReport(.exited(code: 1))) {
                $0.restarts = 70
                $0.job?.spec.restart = RestartPolicy(delay: delay, maximumDelay: maximum)
            })
        #expect(next.delay == expected)
    }

    @Test(
        "C3: A run longer than 10 s and the maximum delay resets the backoff",
        arguments: [(11, 5, 1), (10, 5, 2), (61, 60, 1), (59, 60, 2)])
    func longRunResetsBackoff(ran: Int, maximum: Int, expected: Int) throws {
        let next = try #require(
            Self.after(Fixture.exitReport(.exited(code: 1), ran: .seconds(ran))) {
                $0.restarts = 1
                $0.job?.spec.restart = RestartPolicy(
                    delay: .seconds(1), maximumDelay: .seconds(maximum))
            })
        #expect(next.delay == .seconds(expected))
    }

    @Test(
        "The restart limit is reached at exactly 'count' exits within its period",
        arguments: [
            ([100, 500], JobIdleReason.gaveUp), ([500], .none), ([], .none),
            // The first exit is a full second before the exit at 900 ms, so it is outside the
            // period.
            ([-100, 500], .none),
        ])
    func restartLimit(before: [Int64], idleReason: JobIdleReason) throws {
        let next = try #require(
            Self.after(Fixture.exitReport(.exited(code: 1))) {
                $0.recentExitTimes = before.map { Fixture.time($0) }
                $0.job?.spec.restart.limit = RestartPolicy.Limit(count: 3, within: .seconds(1))
            })
        #expect(next.idleReason == idleReason)
        #expect(next.recentExitTimes.count <= 3)
        #expect(next.shouldRun == (idleReason == .none))
    }

    @Test("A stopped or removed job is not restarted after a failure")
    func stoppedOrRemovedJob() throws {
        let stopped = try #require(
            Self.after(Fixture.exitReport(.exited(code: 1))) { $0.job?.isWanted = false })
        #expect(!stopped.shouldRun)
        let removed = try #require(
            Self.after(Fixture.exitReport(.exited(code: 1))) { $0.job = nil })
        #expect(!removed.shouldRun)
        #expect(removed.delay == .zero)
    }
}
