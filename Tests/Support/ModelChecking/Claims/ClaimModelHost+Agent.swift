import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The host's agent, which drives the production `Runs` component.
extension ClaimModelHost {
    /// The outcome that is recorded for every run, even one that was never launched.
    ///
    /// No decision in this model depends on it.
    static let runOutcome = KeyRecordChange.ExitReport(
        termination: .neverStarted, cause: .fenced, endedAt: Self.wall, duration: .zero)
    private static let wall = WallTime(milliseconds: 0)

    /// Applies `update` to `runs` and forwards the resulting requests to the guard.
    ///
    /// Timers are ignored, because the model can reconcile the record at any step.
    private mutating func updateRuns(_ update: (inout Runs, inout Outbox) -> [Runs.Output]) {
        let now = EventTime(clocks: ClockReading(boot: 0, monotonic: 0, raw: 0), wall: Self.wall)
        var outbox = Outbox(host: ModelHosts.names[0], randomness: SeededRandom(seed: 1), now: now)
        for fact in update(&self.runs, &outbox) {
            if case .ended(_, _, let nonce, _) = fact { self.holdingToFree = nonce }
        }
        for effect in outbox.popEffects() {
            switch effect {
            case .sendToGuard(let request): self.sendToGuard(request)
            case .launch(let name, let epoch, let spec):
                self.toGuard.append(.launch(Self.launchSpec(name, epoch, spec)))
            default: break
            }
        }
    }

    /// Queues a request for the guard, unless the same request or its response is in flight.
    private mutating func sendToGuard(_ request: GuardRequest) {
        if case .revoke(let name) = request, self.toAgent.contains(.revoked(name)) { return }
        guard !self.toGuard.contains(request) else { return }
        self.toGuard.append(request)
    }

    /// Completes the pending claim with the chosen record, or abandons it if `record` is `nil`.
    mutating func finishClaim(_ record: KeyRecord?, at now: ClockReading) {
        guard let nonce = self.runs.claim(of: Self.key) else { return }
        let spec = self.mayLaunch(at: now) ? record?.job?.spec : nil
        self.updateRuns { $0.didClaim(Self.key, nonce, record, launching: spec, &$1) }
    }

    mutating func reconcile(_ record: KeyRecord) {
        guard let holder = record.holder else { return }
        self.updateRuns { $0.reconcile(Self.key, record, holder, &$1) }
    }

    mutating func finishFreeing(_ outcome: RegisterChangeOutcome) {
        guard let run = self.runs[Self.key] else { return }
        self.updateRuns { $0.didFree(Self.key, run.token, outcome, &$1) }
    }

    /// Handles the oldest undelivered report from the guard.
    mutating func handleNextReport() {
        guard !self.toAgent.isEmpty else { return }
        let report = self.toAgent.removeFirst()
        switch report {
        case .hello(let hello): self.handleHello(hello)
        case .launched(let name, let processID):
            self.updateRuns { runs, _ in runs.didLaunch(name, processID) }
        case .refused(let name, _), .launchFailed(let name, _, _), .exited(let name, _):
            self.updateRuns { $0.didEnd(name, Self.runOutcome, &$1) }
        case .revoked(let name): self.updateRuns { runs, _ in runs.didRevoke(name, at: Self.wall) }
        case .retired(let epoch):
            if epoch == self.epoch {
                self.phase = .retired
                self.runs.discardClaims()
            }
        case .adopted, .renewed, .fenced, .shuttingDown, .attachment, .stuck, .stopping, .status,
            .controlled, .rehearsed:
            break
        }
    }

    /// Adopts the session and the runs that the guard reports, as a starting agent does (S11).
    private mutating func handleHello(_ hello: GuardHello) {
        if let session = hello.session {
            self.epoch = session.epoch
            self.phase = .serving
            self.updateRuns { runs, _ in runs.adopt(hello.runs) }
        } else {
            self.phase = .retired
        }
    }

    /// Kills and restarts the agent, which loses its memory and its connection to the guard.
    mutating func restartAgent(at now: ClockReading, _ time: ModelClock) {
        self.restarts += 1
        self.runs = Runs()
        for request in self.toGuard {
            if case .launch = request { self.staleLaunches.append(request) }
        }
        self.toGuard = []
        self.toAgent = []
        self.phase = .awaitingHello
        // Only acknowledgments of the new agent's heartbeats count (S11).
        self.unacknowledgedSequence = nil
        self.lease = Self.makeLease(epoch: self.epoch, at: now, time)
        self.execute(self.guardMachine.receive(.agentConnected, at: now))
    }

    mutating func retire() {
        self.phase = .retiring
        self.runs.discardClaims()
        self.toGuard.append(.retire(epoch: self.epoch))
    }

    /// Opens the next epoch after the close of the current one is chosen (S1).
    mutating func openNextEpoch(at now: ClockReading, _ time: ModelClock) {
        self.epoch += 1
        self.phase = .serving
        self.unacknowledgedSequence = nil
        self.lease = Self.makeLease(epoch: self.epoch, at: now, time)
        self.toGuard.append(.adopt(Self.session(self.epoch, time)))
    }
}
