import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Stored templates, and jobs from 'run'")
struct TemplateKeyTests {
    /// A record to which changes are applied in turn.
    private struct Register {
        static let nonce = Nonce(high: 1, low: 1)
        static let now = WallTime(milliseconds: 0)

        var record = KeyRecord()
        private var counter: UInt64 = 10

        /// Applies a change, and returns why it was refused.
        @discardableResult
        mutating func apply(_ change: KeyRecordChange, isClosed: Bool = false) -> KeyRecordChange
            .Refusal?
        {
            self.counter += 1
            switch change.apply(to: self.record, counter: self.counter, isClosed: { _ in isClosed })
            {
            case .write(let next): self.record = next
            case .keep(let refusal): return refusal
            case .needsCounter: Issue.record("the counter is too low")
            }
            #expect((try? KeyRecord(bytes: self.record.bytes)) == self.record)
            return nil
        }

        mutating func launch(_ spec: JobSpec, isReady: Bool = true) throws {
            self.apply(.run(spec, request: Self.nonce))
            let session = SessionID(host: try HostName("a"), epoch: 1)
            #expect(self.apply(.claim(session: session, nonce: Self.nonce, at: Self.now)) == nil)
            self.apply(.started(nonce: Self.nonce, processID: 9, at: Self.now, isReady: isReady))
        }

        mutating func exit(_ code: UInt8, cause: RunOutcome.Cause = .spontaneous) {
            let report = KeyRecordChange.ExitReport(
                termination: .exited(code: code), cause: cause, endedAt: Self.now, duration: .zero)
            self.apply(.free(nonce: Self.nonce, report))
        }
    }

    private static func template(_ program: String = "worker") -> JobSpec {
        var spec = JobSpec(command: [program])
        (spec.maxInstances, spec.port) = (5, JobPort(.byKey))
        return spec
    }

    private var template = Register()
    private var key = Register()
    private let copy: JobSpec

    init() throws {
        self.template.apply(.declare(Self.template(), request: Register.nonce))
        self.copy = try #require(self.template.record.specForKeys)
    }

    @Test("C38: Only a plain name after the '@' belongs to a stored template")
    func names() throws {
        for name in ["7", "a.b_C-d", "ann+shop@example.org", String(repeating: "x", count: 128)] {
            #expect(try Key("shop/c@\(name)").storedTemplate == Key("shop/c@"))
        }
        for name in [
            "", "-rf", ".", "../x", "a b", "@b", "+1", "é", "a;b", "`", "[",
            String(repeating: "x", count: 129),
        ] {
            #expect(try Key("c@\(name)").storedTemplate == nil, "\(name)")
        }
    }

    @Test("C38: A success, an idle stop and the loss of the host each leave only a tombstone")
    mutating func endedKeyIsForgotten() throws {
        for cause in [RunOutcome.Cause.spontaneous, .idle, .moved, .hostShutdown] {
            try self.key.launch(self.copy)
            self.key.exit(0, cause: cause)
            #expect(self.key.record.isEmpty)
        }
        try self.key.launch(self.copy)
        self.key.apply(.reap(at: Register.now), isClosed: true)
        #expect(self.key.record.isEmpty)
    }

    @Test("C38: A failed key waits for a caller, and its delay grows", arguments: [true, false])
    mutating func failedKeyKeepsDelay(wasReady: Bool) throws {
        for seconds in [1, 2, 4] {
            try self.key.launch(self.copy, isReady: wasReady)
            self.key.exit(wasReady ? 1 : 0)
            #expect(self.key.record.isFailedTemplateKey && !self.key.record.shouldRun)
            self.key.apply(.run(self.copy, request: Register.nonce))
            #expect(self.key.record.shouldRun && self.key.record.delay == .seconds(seconds))
        }
        var repaired = self.copy
        repaired.command = ["repaired"]
        try self.key.launch(self.copy)
        self.key.exit(1)
        self.key.apply(.run(repaired, request: Register.nonce))
        #expect(self.key.record.isClaimableWithoutDelay)
    }

    @Test("C38: A key whose program was not executed fails only when no other host is left")
    mutating func keyTriesAnotherHost() throws {
        for hasUntriedHost in [true, false] {
            try self.key.launch(self.copy, isReady: false)
            var report = KeyRecordChange.ExitReport(
                termination: .refused("no program"), cause: .spontaneous, endedAt: Register.now,
                duration: .zero)
            report.hasUntriedHost = hasUntriedHost
            self.key.apply(.free(nonce: Register.nonce, report))
            #expect(self.key.record.isClaimableWithoutDelay == hasUntriedHost)
            #expect(self.key.record.isFailedTemplateKey != hasUntriedHost)
        }
    }

    @Test("C23: An absent key can be stopped, and only a user lifts that")
    mutating func absentKeyIsStopped() {
        self.key.apply(.stopTemplateKey(self.copy, request: Register.nonce))
        #expect(self.key.apply(.run(self.copy, request: Register.nonce)) == .notWanted)
        self.key.apply(.automatic(.forget(0), request: Register.nonce, at: Register.now))
        #expect(self.key.record.awaitsUser)
        self.key.apply(.start(request: Register.nonce, at: Register.now))
        #expect(self.key.record.isEmpty)
    }

    @Test("C38: A change spares the running keys, and a restart or a stop does not")
    mutating func generations() {
        self.template.apply(.declare(Self.template("new"), request: Register.nonce))
        #expect(
            self.template.record.keepsRunning(self.copy) && !self.template.record.starts(self.copy))
        let restart = [KeyRecordChange.restart(request: Register.nonce, at: Register.now)]
        let pause = [
            KeyRecordChange.stop(request: Register.nonce),
            .start(request: Register.nonce, at: Register.now),
        ]
        let renewal = [
            KeyRecordChange.remove(request: Register.nonce),
            .declare(Self.template(), request: Register.nonce),
        ]
        for changes in [restart, pause, renewal] {
            var template = self.template
            for change in changes { template.apply(change) }
            #expect(
                template.record.job?.isWanted == true && !template.record.keepsRunning(self.copy))
        }
    }

    @Test("C23: 'run' obeys a stop and the restart limit, and replaces a job that has finished")
    mutating func runObeysUsers() throws {
        let limited = JobSpec(
            command: ["a"],
            restart: .init(condition: .onFailure, limit: .init(count: 1, within: .seconds(9))))
        let other = KeyRecordChange.run(JobSpec(command: ["b"]), request: Register.nonce)
        try self.key.launch(limited)
        var (stopped, abandoned) = (self.key, self.key)
        stopped.apply(.stop(request: Register.nonce))
        abandoned.exit(1)
        self.key.exit(0)
        #expect(stopped.apply(other) == .notWanted && abandoned.apply(other) == .notWanted)
        let expiry = AutomaticJobChange.forget(self.key.record.token)
        #expect(expiry.affects(self.key.record) && !expiry.affects(abandoned.record))
        #expect(self.key.apply(other) == nil && !expiry.affects(self.key.record))
    }

    @Test("C39: The end of an idle run leaves the job idle, unless a caller has come meanwhile")
    mutating func idleStop() throws {
        var spec = JobSpec(command: ["a"], start: .onDemand)
        spec.port = JobPort(.byKey)
        spec.port?.idleTimeout = .seconds(1)
        self.key.apply(.declare(spec, request: Register.nonce))
        try self.key.launch(JobSpec(command: ["ignored"]))
        self.key.apply(
            .started(nonce: Register.nonce, processID: 9, at: Register.now, isStopping: true))
        var wanted = self.key
        wanted.apply(.automatic(.startForConnection, request: Register.nonce, at: Register.now))
        wanted.exit(0, cause: .idle)
        self.key.exit(0, cause: .idle)
        #expect(wanted.record.shouldRun && self.key.record.job?.canStartOnDemand == true)
        #expect(self.key.record.job?.spec == spec)
    }
}
