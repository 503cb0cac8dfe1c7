package import HoldfastCore
package import HoldfastGuardCore
import HoldfastPaxos
package import HoldfastRecords

/// Manages the life cycle of the local runs, from claiming a key to freeing it (C2, C8).
///
/// The node decides which keys to claim. This type launches and stops the runs, and frees their
/// keys.
package struct Runs: Hashable, Sendable {
    /// A result of a run operation that other components must handle, in the order returned.
    package enum Output: Hashable, Sendable {
        /// A run has ended, and the change that frees its key must be proposed.
        case ended(Key, Token, Nonce, KeyRecordChange.ExitReport)
        /// A run has ended, but its nonce must be read from the record before the key can be freed.
        case endedWithoutNonce(Key, Token)
        /// The key must be reconciled with its record.
        case reconcile(Key)
        /// A run of this key was adopted from an earlier agent, so the key's record must be read.
        case adopted(Key)
    }

    /// The delay before a failed attempt to claim or free a key is retried.
    static let retryDelay = Duration.milliseconds(300)

    private var runs: [Key: Run] = [:]
    private var claims: [Key: Nonce] = [:]
    private var revocations: [RunID: PendingTokenRevocation] = [:]
    /// The statuses that the guard reported after its hello, before its runs were adopted.
    private var earlyStatuses: [RunID: RunStatus] = [:]
    /// The runs that the guard reported as stopping during the same time.
    private var earlyStops: Set<RunID> = []

    /// The keys whose runs were stopping when they were adopted, which no record may show yet.
    private(set) var adoptedWhileStopping: Set<Key> = []

    package init() {}

    // MARK: Queries

    package subscript(key: Key) -> Run? { self.runs[key] }

    /// The main process IDs of all running runs.
    var processes: Set<Int32> {
        Set(
            self.runs.values.compactMap { run in
                guard case .running(let processID) = run.phase else { return nil }
                return processID
            })
    }

    /// The number of runs that are executing or frozen.
    var liveCount: Int { self.runs.values.count { !$0.hasEnded } }

    /// The keys of those runs, in no particular order.
    var liveKeys: [Key] { self.runs.compactMap { $1.hasEnded ? nil : $0 } }

    /// The keys whose run has ended but that are not yet known to be freed.
    var ended: [Key] { self.runs.filter(\.value.hasEnded).map(\.key) }

    /// Returns the nonce of the in-flight claim of a key.
    package func claim(of key: Key) -> Nonce? { self.claims[key] }

    // MARK: Claims and launches

    /// Records that a claim with a new nonce is being proposed.
    package mutating func startClaim(_ key: Key, _ nonce: Nonce) { self.claims[key] = nonce }

    /// Handles the outcome of a claim, and launches the job if the claim succeeded.
    ///
    /// - Parameters:
    ///   - key: The claimed key.
    ///   - nonce: The nonce of the claim.
    ///   - record: The chosen record, or `nil` if the claim did not succeed.
    ///   - spec: The job to launch, or `nil` if this host may not launch it.
    ///   - outbox: The outbox of the current step.
    /// - Returns: No outputs. A key that is not launched is freed after its token is revoked.
    package mutating func didClaim(
        _ key: Key, _ nonce: Nonce, _ record: KeyRecord?, launching spec: JobSpec?,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard self.claims[key] == nonce else { return [] }
        self.claims[key] = nil
        guard let record, let holder = record.holder, holder.nonce == nonce else {
            // C2: this claim is never launched. If its nonce appears in the record later, the key
            // is freed.
            outbox.setTimer(.reconcile(key), after: Self.retryDelay)
            return []
        }
        guard let spec, self.runs[key] == nil else {
            let unwanted = PendingTokenRevocation(nonce: nonce, how: .neverStarted, cause: .fenced)
            return self.revoke(key, record.token, unwanted, &outbox)
        }
        self.runs[key] = Run(
            token: record.token, nonce: nonce, phase: .launching, isReadyAtLaunch: !spec.needsRunner
        )
        outbox.add(
            .launch(
                RunID(key: key.text, token: record.token), epoch: holder.session.epoch, spec))
        return []
    }

    /// Discards the in-flight claims because the session has ended, so that they are never
    /// launched.
    package mutating func discardClaims() { self.claims = [:] }

    /// Discards all local state, because the guard was lost or is about to report its runs.
    mutating func removeAll() {
        self.runs = [:]
        self.revocations = [:]
        (self.earlyStatuses, self.earlyStops, self.adoptedWhileStopping) = ([:], [], [])
        self.claims = [:]
    }

    /// Adopts the runs that an earlier agent launched under the same guard (G7).
    package mutating func adopt(_ live: [LiveRun]) -> [Output] {
        var outputs: [Output] = []
        for run in live.sorted(by: { $0.name < $1.name }) {
            guard let key = try? Key(run.name.key), self.runs[key] == nil else { continue }
            self.runs[key] = Run(
                token: run.name.token, nonce: nil, phase: .running(processID: run.processID),
                isReadyAtLaunch: run.isReady, reportedStatus: self.earlyStatuses[run.name],
                isStopping: self.earlyStops.contains(run.name), dependencies: nil)
            if self.earlyStops.contains(run.name) { self.adoptedWhileStopping.insert(key) }
            outputs.append(.adopted(key))
        }
        (self.earlyStatuses, self.earlyStops) = ([:], [])
        return outputs
    }

    package mutating func didLaunch(_ name: RunID, _ processID: Int32) -> [Output] {
        guard let key = try? Key(name.key), let run = self.runs[key], run.token == name.token,
            run.phase == .launching
        else { return [] }
        self.runs[key]?.phase = .running(processID: processID)
        // The record may have changed during the launch.
        return [.reconcile(key)]
    }

    /// Handles a new status of a run that has a runner.
    mutating func didReport(_ status: RunStatus, of name: RunID) -> [Output] {
        guard let key = try? Key(name.key) else { return [] }
        guard self.runs[key]?.token == name.token else {
            self.earlyStatuses[name] = status
            return []
        }
        self.runs[key]?.reportedStatus = status
        return [.reconcile(key)]
    }

    mutating func didStartStopping(_ name: RunID) -> [Output] {
        guard let key = try? Key(name.key) else { return [] }
        guard self.runs[key]?.token == name.token else {
            self.earlyStops.insert(name)
            return []
        }
        self.runs[key]?.isStopping = true
        return [.reconcile(key)]
    }

    // MARK: Reconciling with the record

    /// Reconciles a key that the local session holds.
    ///
    /// Stops a run that is no longer wanted, and frees a holding that has no local run (C2).
    package mutating func reconcile(
        _ key: Key, _ record: KeyRecord, _ holder: Holder, _ outbox: inout Outbox
    ) -> [Output] {
        guard let run = self.runs[key], run.token == record.token else {
            // mutant c2UnknownHoldingIsFreed: false
            guard self.runs[key] == nil, self.claims[key] == nil else { return [] }
            let unknown = PendingTokenRevocation(
                nonce: holder.nonce, how: .neverStarted, cause: .fenced)
            return self.revoke(key, record.token, unknown, &outbox)
        }
        if run.nonce == nil { self.runs[key]?.nonce = holder.nonce }
        switch run.phase {
        case .ended: return self.free(key)
        case .launching:
            // The request is lost if it overtakes the launch, so it is repeated until the guard responds.
            if record.job?.generation != holder.generation || !record.shouldRun {
                let name = RunID(key: key.text, token: run.token)
                outbox.add(.sendToGuard(.stop(name, immediately: false)))
            }
            return []
        case .running:
            let job = record.job?.generation == holder.generation ? record.job : nil
            // A change of `depends_on` restarts nothing, so it is not part of the launch (G27).
            if let keys = job?.spec.dependencies, keys != run.dependencies {
                self.runs[key]?.dependencies = keys
                let name = RunID(key: key.text, token: run.token)
                outbox.add(
                    .sendToGuard(.setDependencies(name, keys.map { StableHash.of($0.text) })))
            }
            if job == nil || !record.shouldRun || record.isScheduled && holder.isStopping {
                self.stop(key, job?.canStartOnDemand == true ? .idle : .requested, &outbox)
            }
            return []
        }
    }

    /// Kills a run if a chosen record shows that its holding has ended, because another host may
    /// already hold the key (C1).
    func revokeIfSuperseded(
        _ key: Key, _ chosen: Learner.Chosen<KeyRecord>, in session: SessionID,
        _ outbox: inout Outbox
    ) {
        guard let run = self.runs[key], !run.hasEnded,
            chosen.excludes(run.token, of: session, nonce: run.nonce)
        else { return }
        outbox.add(.sendToGuard(.revoke(RunID(key: key.text, token: run.token))))
    }

    private mutating func stop(_ key: Key, _ stop: Run.StopReason, _ outbox: inout Outbox) {
        guard let run = self.runs[key], run.stopReason == .notRequested else { return }
        self.runs[key]?.stopReason = stop
        let name = RunID(key: key.text, token: run.token)
        outbox.add(.sendToGuard(.stop(name, immediately: false)))
    }

    /// Returns whether a key has a running run that was not asked to stop.
    func isRunning(_ key: Key) -> Bool {
        guard let run = self.runs[key], case .running = run.phase else { return false }
        return run.stopReason == .notRequested
    }

    /// Returns the time until a ready run works, counted from the first call.
    mutating func timeUntilWorking(_ key: Key, _ outbox: Outbox) -> Duration {
        let end =
            self.runs[key]?.worksAtNanoseconds
            ?? outbox.deadline(after: ServiceCondition.minimumHealthyTime)
        self.runs[key]?.worksAtNanoseconds = end
        return .nanoseconds(end - outbox.deadline(after: .zero))
    }

    /// Stops a run so that another host can claim its key (C9).
    mutating func handOver(_ key: Key, _ outbox: inout Outbox) { self.stop(key, .moving, &outbox) }

    /// Stops the runs that have a process, and returns whether all runs have ended and freed their keys.
    mutating func stopAll(_ outbox: inout Outbox) -> Bool {
        let keys = self.runs.compactMap { self.isRunning($0.key) ? $0.key : nil }
        for key in keys.sorted() { self.stop(key, .requested, &outbox) }
        return self.runs.isEmpty
    }

    mutating func stopAsIdle(_ key: Key, _ outbox: inout Outbox) { self.stop(key, .idle, &outbox) }

    /// Stops a run that has exceeded its timeout.
    mutating func stopForTimeout(_ key: Key, _ host: HostName, _ outbox: inout Outbox) {
        guard let run = self.runs[key], case .running = run.phase, run.stopReason == .notRequested
        else { return }
        outbox.logEvent(
            .warning, key: key, host: host, token: run.token,
            "timeout exceeded; stopping the run")
        self.stop(key, .timedOut, &outbox)
    }

    // MARK: Revoking

    /// Asks the guard to permanently reject a token that will not be launched.
    ///
    /// The key is freed after the guard confirms (C8).
    private mutating func revoke(
        _ key: Key, _ token: Token, _ revocation: PendingTokenRevocation, _ outbox: inout Outbox
    ) -> [Output] {
        let name = RunID(key: key.text, token: token)
        if self.revocations[name] == nil { self.revocations[name] = revocation }
        outbox.add(.sendToGuard(.revoke(name)))
        // mutant c8RevokedBeforeFree: self.didRevoke(name, at: outbox.now.wall)
        return []
    }

    package mutating func didRevoke(_ name: RunID, at wall: WallTime) -> [Output] {
        guard let revocation = self.revocations.removeValue(forKey: name),
            let key = try? Key(name.key), self.runs[key] == nil
        else { return [] }
        let runExit = KeyRecordChange.ExitReport(
            termination: revocation.how, cause: revocation.cause, endedAt: wall, duration: .zero,
            details: RunDetails(launchFailure: revocation.launchFailure))
        self.runs[key] = Run(token: name.token, nonce: revocation.nonce, phase: .ended(runExit))
        return self.free(key)
    }

    /// Revokes the token of a launch that the agent could not prepare.
    ///
    /// The guard must reject it even though it never received the launch.
    mutating func abandonLaunch(
        _ name: RunID, _ how: RunOutcome.Termination, _ failure: LaunchFailureCause?,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard let key = try? Key(name.key), let run = self.runs[key], run.token == name.token,
            run.phase == .launching, let nonce = run.nonce
        else { return [] }
        self.runs[key] = nil
        let revocation = PendingTokenRevocation(
            nonce: nonce, how: how, cause: .spontaneous, launchFailure: failure)
        return self.revoke(key, name.token, revocation, &outbox)
    }

    // MARK: Freeing keys

    /// Records that no process of a run is executing and that its token is revoked (C8), and starts
    /// freeing the key.
    package mutating func didEnd(
        _ name: RunID, _ runExit: KeyRecordChange.ExitReport, _ outbox: inout Outbox
    ) -> [Output] {
        guard let key = try? Key(name.key) else { return [] }
        if let run = self.runs[key], run.token != name.token {
            // A higher token is granted only after the lower token's key was freed. The older exit
            // was not acknowledged, because the agent exited in between.
            let older = min(run.token, name.token)
            outbox.add(.sendToGuard(.acknowledge(RunID(key: name.key, token: older))))
            guard older == run.token else { return [] }
            self.runs[key] = nil
        }
        var run = self.runs[key] ?? Run(token: name.token, nonce: nil, phase: .launching)
        guard !run.hasEnded else { return [] }
        var runExit = runExit
        if runExit.cause == .stopped {
            switch run.stopReason {
            case .notRequested, .requested: break
            case .timedOut: runExit.cause = .timedOut
            case .moving: runExit.cause = .moved
            case .idle: runExit.cause = .idle
            }
        }
        run.phase = .ended(runExit)
        self.runs[key] = run
        return self.free(key)
    }

    /// Starts freeing the key of an ended run, unless that change is already in flight.
    mutating func free(_ key: Key) -> [Output] {
        guard let run = self.runs[key], case .ended(let runExit) = run.phase, !run.isFreeing
        else { return [] }
        self.runs[key]?.isFreeing = true
        guard let nonce = run.nonce else { return [.endedWithoutNonce(key, run.token)] }
        return [.ended(key, run.token, nonce, runExit)]
    }

    package mutating func didFree(
        _ key: Key, _ token: Token, _ outcome: RegisterChangeOutcome,
        decoder: KeyRecordDecoder = KeyRecordDecoder(), _ outbox: inout Outbox
    ) -> [Output] {
        guard let run = self.runs[key], run.token == token, run.isFreeing else { return [] }
        self.runs[key]?.isFreeing = false
        switch outcome {
        case .chosen(let accepted):
            // P20: the guard keeps the exit until a release that can read the record has recorded it.
            guard case .present(let record) = decoder.read(accepted.value) else {
                outbox.setTimer(.reconcile(key), after: Self.retryDelay)
                return []
            }
            guard let holder = record.holder, record.token == token,
                holder.session.host == outbox.host, holder.nonce == run.nonce ?? holder.nonce
            else { break }
            // This was the read that retrieves the run's nonce.
            self.runs[key]?.nonce = holder.nonce
            return self.free(key)
        case .refused(.key(.already), _), .refused(.identity, nil): break
        case .refused, .unknown, .notProposed:
            // C8: the token stays revoked. Only the record is outdated.
            outbox.setTimer(.reconcile(key), after: Self.retryDelay)
            return []
        }
        self.runs[key] = nil
        self.adoptedWhileStopping.remove(key)
        outbox.add(.sendToGuard(.acknowledge(RunID(key: key.text, token: token))))
        return [.reconcile(key)]
    }
}
