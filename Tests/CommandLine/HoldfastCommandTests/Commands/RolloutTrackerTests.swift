import HoldfastAPI
import HoldfastCommand
import Testing

@Suite("Rollout tracking")
struct RolloutTrackerTests {
    private static func document(
        _ state: KeyDocument.State, token: UInt64? = nil, reason: String? = nil
    ) -> KeyDocument {
        KeyDocument(
            key: "web", state: state, reason: reason, host: token.map { _ in "h2" },
            pid: token.map { _ in 77 }, token: token, basis: .cached, desiredState: .running)
    }

    private static func finishedRun(
        _ token: UInt64, _ kind: RunDocument.Reason = .exited, failed: Bool = true
    ) -> RunDocument {
        var run = RunDocument(
            token: token, host: "h1", exitReason: kind, code: kind == .exited ? 3 : nil,
            message: kind == .failedToStart ? "no such file" : nil, at: "2026-07-01T12:00:00.000Z")
        run.failed = failed
        return run
    }

    /// Passes one document to a tracker at each step, and returns the first outcome and the index
    /// at which it appeared.
    ///
    /// `previousToken` is the highest fencing token before the rollout.
    private static func firstOutcome(
        _ documents: [KeyDocument], previousToken: UInt64 = 4, timeout: Duration? = nil,
        step: Duration = .milliseconds(100), hasReadinessCheck: Bool = false
    ) -> (RolloutTracker.Outcome?, after: Int) {
        var rollout = RolloutTracker(
            [.init("web", above: previousToken, hasReadinessCheck: hasReadinessCheck)],
            minHealthyTime: .seconds(1), timeout: timeout)
        for (index, document) in documents.enumerated() {
            let resolved = rollout.update(["web": document], at: step * index)
            if let outcome = resolved.first { return (outcome, index) }
        }
        return (nil, documents.count)
    }

    @Test("A run succeeds after the minimum healthy time, which a move restarts")
    func requiresStableRun() {
        let running = [KeyDocument](repeating: Self.document(.running, token: 5), count: 20)
        let (outcome, after) = Self.firstOutcome(running)
        #expect(outcome == .init(key: "web", isSuccess: true, text: "running on h2 (pid 77)"))
        #expect(after == 10)
        var moved = Self.document(.running, token: 6)
        moved.last = Self.finishedRun(5, .stopped, failed: false)
        moved.last?.cause = .moved
        let next = [KeyDocument](repeating: moved, count: 20)
        #expect(Self.firstOutcome(Array(running.prefix(9)) + next).after == 19)
    }

    @Test(
        "A lost host or a requested kill fails a rollout only the third time",
        arguments: [true, false])
    func excusedEnds(isLost: Bool) {
        let documents = (5...7).map { token in
            var document = Self.document(.running, token: UInt64(token) + 1)
            document.last = Self.finishedRun(
                UInt64(token), isLost ? .lost : .signaled, failed: !isLost)
            if isLost {
                document.last?.interrupted = true
            } else {
                document.last?.afterSignal = true
            }
            return document
        }
        let first = [Self.document(.running, token: 5)]
        #expect(
            Self.firstOutcome(first + Array(repeating: documents[0], count: 20)).0?.isSuccess
                == true)
        #expect(Self.firstOutcome(first + documents).0?.isSuccess == false)
    }

    @Test("A run that is stopped for being idle is a success, unlike one that a user stops")
    func idleTimeout() {
        var stopped = Self.document(.stopped)
        stopped.last = Self.finishedRun(5, .stopped, failed: false)
        for cause in [RunDocument.Cause.idle, .stopped] {
            stopped.last?.cause = cause
            let (outcome, _) = Self.firstOutcome([Self.document(.running, token: 5), stopped])
            #expect(outcome?.isSuccess == (cause == .idle))
        }
    }

    @Test("A failure of the new run counts, but a failure of the previous run does not")
    func ignoresPreviousRun() {
        var backingOff = Self.document(.backoff)
        backingOff.last = Self.finishedRun(4)
        #expect(Self.firstOutcome([backingOff]).0 == nil)
        backingOff.last = Self.finishedRun(5)
        #expect(
            Self.firstOutcome([backingOff]).0
                == .init(key: "web", isSuccess: false, text: "did not stay running: exited 3 on h1")
        )
        backingOff.last = Self.finishedRun(5, .failedToStart)
        #expect(
            Self.firstOutcome([backingOff]).0?.text
                == "failed to start on h1: no such file")
        backingOff.last = Self.finishedRun(5, .stopped, failed: false)
        #expect(Self.firstOutcome([backingOff]).0 == nil)
    }

    @Test("A stopped, finished or scheduled job counts as a success")
    func idleJobsSucceed() {
        #expect(
            Self.firstOutcome([Self.document(.stopped, reason: "started on demand")]).0?.isSuccess
                == true)
        var finished = Self.document(.finished)
        finished.last = Self.finishedRun(5, failed: false)
        #expect(Self.firstOutcome([finished]).0?.isSuccess == true)
        var scheduled = Self.document(.scheduled)
        scheduled.nextTickSeconds = 90
        #expect(Self.firstOutcome([scheduled]).0?.text == "scheduled, next run in 1m30s")
    }

    @Test("A job that is unresolved at the timeout is reported as not running, with a reason")
    func unresolvedAtTimeout() {
        var rollout = RolloutTracker(
            [.init("web", above: 0), .init("db", above: 0)], minHealthyTime: .zero, timeout: nil)
        let document = Self.document(.pending, reason: "no available host matches")
        #expect(rollout.update(["web": document], at: .seconds(29)).isEmpty)
        #expect(rollout.pendingKeys == ["web", "db"])
        let outcomes = rollout.update([:], at: .seconds(30))
        #expect(
            outcomes.map(\.text)
                == ["is not running yet: no available host matches", "is not running yet"])
        #expect(outcomes.allSatisfy { !$0.isSuccess })
    }

    @Test("A run that ends while it is watched fails, even if the next run is already up")
    func endWhileWatched() {
        var replaced = Self.document(.running, token: 6)
        replaced.untriedHosts = ["h3"]
        let lost = Self.finishedRun(5, .lost, failed: false)
        for last in [Self.finishedRun(5), Self.finishedRun(5, .stopped, failed: false), lost] {
            replaced.last = last
            let (outcome, after) = Self.firstOutcome(
                [Self.document(.running, token: 5), replaced], hasReadinessCheck: true)
            #expect(outcome?.isSuccess == false && after == 1, "\(last)")
        }
    }

    @Test("A tick, and a run that the change did not restart, are not watched")
    func unwatchedRuns() {
        var tick = Self.document(.running, token: 5)
        tick.timeZone = "UTC"
        #expect(Self.firstOutcome([tick]).0?.isSuccess == true)
        #expect(Self.firstOutcome([Self.document(.running, token: 4)]).0?.isSuccess == true)
    }

    @Test("The default timeout waits for a starting run, and no timeout cuts the watch short")
    func slowStart() {
        var starting = Self.document(.starting, token: 5)
        starting.inProgress = true
        let running = [KeyDocument](repeating: Self.document(.running, token: 5), count: 20)
        let slow = [KeyDocument](repeating: starting, count: 600) + running
        #expect(Self.firstOutcome(slow, step: .seconds(1)).0?.isSuccess == true)
        let explicit = Self.firstOutcome(slow, timeout: .seconds(45), step: .seconds(1))
        #expect(explicit.0?.isSuccess == false && explicit.after == 45)
        #expect(Self.firstOutcome(running, timeout: .milliseconds(200)).0?.isSuccess == true)

        var retried = starting
        (retried.token, retried.last, retried.untriedHosts) = (6, Self.finishedRun(5), ["h3"])
        retried.last?.cause = .notReady
        let never = Array(slow.prefix(90)) + [KeyDocument](repeating: retried, count: 90)
        let (outcome, after) = Self.firstOutcome(never, step: .seconds(1))
        #expect(after == 90 && outcome?.hint?.contains("ready.timeout") == true)
    }

    @Test("A job that cannot start on one host may succeed on another, with a warning")
    func secondHost() {
        var backingOff = Self.document(.backoff)
        (backingOff.last, backingOff.untriedHosts) = (Self.finishedRun(5, .failedToStart), ["h2"])
        var running = Self.document(.running, token: 6)
        running.last = backingOff.last
        let outcome = Self.firstOutcome([backingOff] + Array(repeating: running, count: 20)).0
        #expect(outcome?.isSuccess == true)
        #expect(
            outcome?.text == "running on h2 (pid 77); warning: an earlier run failed to start on "
                + "h1: no such file")
    }

    @Test("A job that exits before it is ready fails as soon as a second host agrees")
    func failsEverywhere() {
        var first = Self.document(.backoff)
        (first.last, first.untriedHosts) = (Self.finishedRun(5), ["h2", "h3"])
        var second = first
        (second.last, second.untriedHosts) = (Self.finishedRun(8), ["h3"])
        second.last?.host = "h2"
        let (outcome, after) = Self.firstOutcome([first, first, second], hasReadinessCheck: true)
        #expect(outcome?.text == "did not stay running: exited 3 on h2" && after == 2)
        #expect(Self.firstOutcome([first]).0?.isSuccess == false)
    }

    @Test("A job fails with a dependency of the same file")
    func failedDependency() {
        var rollout = RolloutTracker(
            [.init("db", above: 0), .init("web", above: 0)], minHealthyTime: .zero, timeout: nil)
        var (db, web) = (Self.document(.backoff), Self.document(.pending))
        (db.last, web.waitingFor) = (Self.finishedRun(1), ["db"])
        let outcomes = rollout.update(["db": db, "web": web], at: .zero)
        #expect(outcomes.last?.text == "is waiting for db, which is not running")
    }
}
