import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Jobs and tasks that crash their host (C12)")
struct HostLossTests {
    private static let now = WallTime(milliseconds: 0)
    private static let nonce = Nonce(high: 1, low: 1)
    private static let killed = RunOutcome.Termination.signalled(9, dumpedCore: false)

    /// Assigns the task, ends its run with the given outcome, and round-trips it through its
    /// encoding.
    private func run(
        _ task: QueuedTask, _ how: RunOutcome.Termination, _ cause: RunOutcome.Cause,
        _ policy: QueuePolicy = .init()
    ) throws -> QueuedTask {
        var task = task
        task.phase = .assigned(.init(slot: 1, turn: 1, entryToken: 1), isDeleted: false)
        task.due = Self.now
        let session = SessionID(host: try HostName("h1"), epoch: 1)
        let outcome = RunOutcome(
            token: 1, session: session, termination: how, cause: cause, endedAt: Self.now,
            duration: .zero)
        return try QueuedTask(
            bytes: try #require(task.afterAssignment(outcome, policy, at: Self.now)).bytes)
    }

    @Test(
        "A lost or fenced task is retried three times with backoff, then held until released",
        arguments: [RunOutcome.Termination.lost, Self.killed])
    func boundedLosses(how: RunOutcome.Termination) throws {
        var task = QueuedTask(command: ["pill"], added: Self.now)
        for _ in 0..<2 {
            for delay: Int64 in [2000, 4000, 8000] {
                task = try self.run(task, how, .fenced)
                #expect(task.phase == .waiting && task.due.milliseconds == delay)
            }
            task = try self.run(task, how, .fenced)
            #expect(task.phase == .held && task.failureCount == 0)
            #expect(task.alert(try Key("pill"))?.text.contains("4 runs were lost") == true)
            task = try #require(task.retried(at: Self.now))
            #expect(task.phase == .waiting && task.due == Self.now)
        }
    }

    @Test("A failure between two losses does not reset the loss count")
    func failureBetweenLosses() throws {
        var policy = QueuePolicy()
        (policy.retries, policy.lostRetries) = (5, 1)
        var task = QueuedTask(command: ["pill"], added: Self.now)
        task = try self.run(task, .lost, .fenced, policy)
        task = try self.run(task, .exited(code: 1), .spontaneous, policy)
        #expect(task.phase == .waiting)
        #expect(try self.run(task, .lost, .fenced, policy).phase == .held)
    }

    @Test("Shutdowns never hold a task, and delay it only from the fourth in a row")
    func shutdowns() throws {
        var task = QueuedTask(command: ["reboot"], added: Self.now)
        for delay: Int64 in [0, 0, 0, 2000, 4000, 8000] {
            task = try self.run(task, Self.killed, .hostShutdown)
            #expect(task.phase == .waiting && task.lossCount == 0)
            #expect(task.due.milliseconds == delay)
        }
    }

    @Test("A service fails over immediately ten times, then backs off until a run is stable")
    func serviceBackoff() throws {
        var (record, epoch, time) = (KeyRecord(), Epoch(0), Int64(0))
        record.job = JobDefinition(
            spec: JobSpec(command: ["service"]), generation: 1, isWanted: true, isTransient: false)
        /// Closes the holder's session, claims the key, and returns the delay before the claim.
        func failOver(after milliseconds: Int64) throws -> Duration {
            (epoch, time) = (epoch + 1, time + milliseconds)
            let claim = KeyRecordChange.claim(
                session: SessionID(host: try HostName("h1"), epoch: epoch), nonce: Self.nonce,
                at: WallTime(milliseconds: time))
            var delay = Duration.zero
            for _ in 0..<2 where record.holder?.session.epoch != epoch {
                let result = claim.apply(to: record, counter: record.token + 1) { $0.epoch < epoch }
                if case .write(let next) = result { record = try KeyRecord(bytes: next.bytes) }
                if record.holder == nil { delay = record.delay }
            }
            #expect(record.holder?.session.epoch == epoch)
            return delay
        }
        for _ in 0...10 { #expect(try failOver(after: 300) == .zero) }
        for seconds in [1, 2, 4, 8, 16, 32, 60, 60] {
            #expect(try failOver(after: 300) == .seconds(seconds))
        }
        let alert = record.alert(at: WallTime(milliseconds: time))
        #expect(alert?.text == "run lost with its host 18 times in a row")
        #expect(try failOver(after: 20_000) == .zero)
        #expect(try failOver(after: 300) == .zero)
    }

    @Test(
        "A start that overtakes a stop is not finished or delayed by the end of the old run",
        arguments: [false, true],
        [RestartPolicy(condition: .never), RestartPolicy(delay: .seconds(9))])
    func runDuringStop(isLost: Bool, restart: RestartPolicy) throws {
        let spec = JobSpec(command: ["once"], restart: restart)
        let exit = KeyRecordChange.ExitReport(
            termination: .exited(code: 1), cause: .spontaneous, endedAt: Self.now, duration: .zero)
        var record = KeyRecord()
        for change: KeyRecordChange in [
            .run(spec, request: Self.nonce),
            .claim(session: Fixture.session("h1", 1), nonce: Self.nonce, at: Self.now),
            .started(nonce: Self.nonce, processID: 7, at: Self.now),
            .stop(request: Self.nonce), .start(request: Self.nonce, at: Self.now),
        ] {
            if case .write(let next) = change.apply(
                to: record, counter: 5, isClosed: { _ in false })
            {
                record = next
            }
        }
        #expect(record.holder?.isReady == true && !record.isServing)
        let end: KeyRecordChange = isLost ? .reap(at: Self.now) : .free(nonce: Self.nonce, exit)
        if case .write(let next) = end.apply(to: record, counter: 6, isClosed: { _ in true }) {
            record = next
        }
        #expect(record.isClaimableWithoutDelay)
    }
}
