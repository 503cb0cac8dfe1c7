import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastRunCore

/// The simulated agents: their life cycle, and the execution of their nodes' effects.
extension Simulation {
    mutating func startAgent(_ host: Int) {
        guard self.hosts[host].node == nil, self.applyPendingDiskFault(host) else { return }
        var settings = NodeSettings(
            host: self.names[host], incarnation: self.random.next(), labels: self.labels(of: host),
            address: "\(self.names[host]):7000",
            lease: self.leaseDurations[host].map(self.settings.lease.scaled) ?? self.settings.lease)
        settings.release = Version.text
        settings.vmGeneration = self.vmGeneration(of: host)
        self.hosts[host].agentGeneration = self.hosts[host].generation
        if self.reachesStore(host) { settings.engine = self.settings.engine }
        settings.stepLimit = self.settings.stepLimit
        settings.idleRegisterLimit = self.settings.idleLimit
        settings.initialReplacementDelay = self.settings.replacementDelay
        settings.tombstoneGCThreshold = self.settings.tombstoneThreshold
        settings.tombstoneGCInterval = self.settings.tombstoneGCInterval
        let randomness = SeededRandom(
            words: self.random.next(), self.random.next(), self.random.next(), 1)
        self.hosts[host].agentIncarnation += 1
        self.hosts[host].isStallReported = false
        self.startWatcher(on: host)
        self.hosts[host].sessionsBeforeTransfer = nil
        self.hosts[host].acceptedSessions = self.hosts[host].disk.durable.registers.filter {
            $0.key.bucket == RegisterID.sessionBucket
        }
        self.checker.recordAgentStart(self.hosts[host].disk.durable, of: host)
        let now = self.hosts[host].clock.read(at: self.now)
        var durable = self.hosts[host].disk.durable
        if self.isOlder(host) { durable = self.laterRelease?.extend(durable) ?? durable }
        self.hosts[host].node = NodeBox(
            Node(
                settings: settings, durable: durable, randomness: randomness,
                now: now))
        self.hosts[host].voterObserver.didStartAgent(with: durable.acceptor)
        self.hosts[host].proposerObserver = ProposerObserver()
        self.checkState(after: nil, [], on: host)
        self.startControllers(host, at: now)
        self.log(host, "agent", "starts")
        self.deliverToAgent(host, .started)
        self.scheduleConnect(host)
        // A client lists all records at once after every other restart (I30).
        if self.hosts[host].agentIncarnation % 4 == 3 { self.subscribe(on: host) }
    }

    /// Kills an agent with SIGKILL.
    ///
    /// It loses its memory and connections, and only a prefix of its unsynced writes survives.
    package mutating func killAgent(_ host: Int) {
        guard self.hosts[host].node != nil else { return }
        self.log(host, "agent", "is killed")
        self.hosts[host].node = nil
        self.controllers.agents[host] = nil
        self.templates.agents[host] = nil
        self.templates.callers.removeAll { $0.host == host }
        self.hosts[host].hungUntil = nil
        self.hosts[host].inbox = []
        self.hosts[host].wakesAt = nil
        self.hosts[host].wakeTimerID += 1
        self.hosts[host].agentIncarnation += 1
        self.hosts[host].connection = nil
        for batch in self.hosts[host].disk.crash(&self.random) { self.recordDurable(batch, host) }
        self.disconnectLockClients(host)
    }

    package mutating func restartAgent(_ host: Int, after delay: Duration = .zero) {
        self.queue.add(.agentStarts(host), at: self.now + delay)
    }

    /// Stops an agent with SIGSTOP, and continues it after `duration`.
    package mutating func hangAgent(_ host: Int, for duration: Duration) {
        guard self.hosts[host].node != nil, !self.hosts[host].isHung else { return }
        self.log(host, "agent", "hangs for \(duration)")
        self.hosts[host].hungUntil = self.now + duration
        self.queue.add(
            .agentResumes(host, incarnation: self.hosts[host].agentIncarnation),
            at: self.now + duration)
    }

    mutating func resumeAgent(_ host: Int, _ incarnation: UInt64) {
        guard self.hosts[host].agentIncarnation == incarnation,
            let until = self.hosts[host].hungUntil,
            until <= self.now
        else { return }
        self.hosts[host].hungUntil = nil
        let events = self.hosts[host].inbox
        self.log(host, "agent", "resumes with \(events.count) events")
        self.hosts[host].inbox = []
        for event in events where self.hosts[host].agentIncarnation == incarnation {
            self.deliverToAgent(host, event)
        }
        if self.hosts[host].agentIncarnation == incarnation {
            self.deliverToAgent(host, .timerFired)
        }
    }

    mutating func wakeAgent(_ host: Int, _ timerID: UInt64) {
        guard self.hosts[host].wakeTimerID == timerID else { return }
        self.hosts[host].wakesAt = nil
        guard !self.hosts[host].isHung else { return }
        self.deliverToAgent(host, .timerFired)
    }

    /// Delivers an event to a host's node and executes the resulting effects.
    ///
    /// All input to a node passes through this function.
    mutating func deliverToAgent(_ host: Int, _ event: NodeEvent) {
        guard self.hosts[host].node != nil, self.violation == nil else { return }
        if self.hosts[host].isHung {
            self.hosts[host].inbox.append(event)
            return
        }
        // An event that an effect causes is deferred, so that the step's remaining writes reach the
        // disk first.
        guard !self.hosts[host].isExecutingEffects else {
            self.hosts[host].deferredEvents.append(event)
            return
        }
        let now = self.hosts[host].clock.read(at: self.now)
        self.recordHeartbeats(in: event, at: host)
        var effective = self.substituteIfCloned(event, host)
        if self.isOlder(host) { effective = self.laterRelease?.extend(effective) ?? effective }
        let effects = self.hosts[host].node?.value.step(effective, at: now) ?? []
        self.checkState(after: effective, effects, on: host)
        let incarnation = self.hosts[host].agentIncarnation
        self.hosts[host].isExecutingEffects = true
        for effect in effects where self.hosts[host].agentIncarnation == incarnation {
            self.execute(effect, host)
        }
        let continuesTurn = self.continuesTurn(after: event)
        if !continuesTurn, self.hosts[host].agentIncarnation == incarnation { self.endTurn(host) }
        self.hosts[host].isExecutingEffects = false
        self.scheduleWake(host, now, notBefore: continuesTurn ? Self.turnDuration : .zero)
        let deferred = self.hosts[host].deferredEvents
        self.hosts[host].deferredEvents = []
        for event in deferred where self.hosts[host].agentIncarnation == incarnation {
            self.deliverToAgent(host, event)
        }
    }

    /// The time for which a turn that continues waits for further events.
    private static let turnDuration = Duration.microseconds(500)

    /// Decides whether the next events belong to the same turn, as they do on a busy host (P15).
    private mutating func continuesTurn(after event: NodeEvent) -> Bool {
        guard !self.haveFaultsEnded, self.plan.loss > 0 else { return false }
        switch event {
        case .timerFired: return false
        // I7 is checked when an acknowledgment is sent, so no close may be accepted before that.
        case .received(let envelope, _): if case .heartbeat = envelope.messages[0] { return false }
        default: break
        }
        return self.random.chance(0.5)
    }

    private mutating func endTurn(_ host: Int) {
        let now = self.hosts[host].clock.read(at: self.now)
        for effect in self.hosts[host].node?.value.endTurn(at: now) ?? [] {
            self.execute(effect, host)
        }
    }

    mutating func scheduleWake(_ host: Int, _ now: EventTime, notBefore delay: Duration = .zero) {
        guard let duration = self.hosts[host].node?.value.nextWakeUp(after: now) else { return }
        let due = self.now + self.hosts[host].clock.realDuration(of: max(duration, delay))
        if let planned = self.hosts[host].wakesAt, planned == due { return }
        self.hosts[host].wakesAt = due
        self.hosts[host].wakeTimerID += 1
        self.queue.add(.agentWakes(host, timerID: self.hosts[host].wakeTimerID), at: due)
    }

    private mutating func execute(_ effect: NodeEffect, _ host: Int) {
        if case .respond(let id, let response) = effect,
            let problem = self.checker.effects.recordResponse(response, to: id, of: host)
        {
            self.checker.fail(.linearizable, "\(problem), answered \(Self.text(response))")
        }
        self.notifyControllers(of: effect, on: host)
        switch self.laterRelease?.translate(effect, of: host) ?? effect {
        case .write(let writes, let number):
            self.recordPendingWrites(writes, host)
            self.recordReplicaMarks(writes, of: host)
            self.hosts[host].disk.add(SimulatedDisk.Batch(writes: writes, number: number))
            if self.passPowerCutPoint(host) { return }
            self.beginSync(host)
        case .send(let envelope, let name):
            self.trace.mix(UInt64(host))
            self.send(envelope, from: host, to: name)
        case .callStore(let request): self.callStore(request, from: host)
        case .sendToGuard(let request): self.sendToGuard(host, request, after: .zero)
        case .lookUpAccount: break
        case .launch(let name, let epoch, let spec):
            self.checkLaunchedJob(name, spec)
            self.checkHold(atLaunchOf: name)
            self.assignPort(to: name, spec, on: host)
            self.launch(host, name, epoch, spec)
        case .respond(let id, _) where id >= ControllerWorkload.firstRequest: break
        case .respond(let id, let response) where id >= QueueWorkload.firstRequest:
            self.handleQueueResponse(id, response, host)
        case .respond(let id, let response):
            self.handleResponse(id, self.laterRelease?.original(response) ?? response, host)
        case .lock(let id, let update): self.handleLockUpdate(update, for: id, host)
        case .logEvent(let event):
            if event.kind == .claimed { self.statistics.claims += 1 }
            self.checkAmnesiaReport(event, of: host)
            if self.settings.recordsTrace || self.settings.plan == .faultFree {
                self.observed.append((host, event))
            }
            self.log(
                host, "event",
                "\(event.kind.rawValue) \(event.key?.text ?? "") \(event.text)")
        case .loadTimeZone(let name): self.readZone(name, on: host)
        case .watchProcess(let process): self.watchProcess(process, host)
        case .learned(let update):
            self.notifyWatcher(update, on: host)
            self.scheduleQueuePoll(host)
        case .missedChanges: self.notifyWatcherOfGap(on: host)
        case .evicted(let registers): self.notifyWatcherOfEviction(of: registers, on: host)
        case .calendarChanged, .membersChanged: break
        case .relayed(let bytes, _):
            self.log(host, "api", "receives \(bytes.count) bytes")
        case .readyToExit:
            self.endTurn(host)
            self.log(host, "agent", "has released its session and exits")
            self.killAgent(host)
            if self.hosts[host].guardProcess == nil || self.haveFaultsEnded {
                self.restartAgent(host)
            }
        case .halt(.clonedMachine):
            self.statistics.detectedClones += 1
            self.log(host, "agent", "exits: its machine is a clone")
            self.killAgent(host)
            self.restartAgent(host, after: .seconds(1))
        case .halt(.unreadableRecord(let register))
        where self.isOlder(host) && !register.isEntry && register.jobKey == nil:
            self.install(older: false, on: host)
        // The guard was stopped from before `leave` until after the next `join`. The operator follows the advice.
        case .halt(.foreignGuard)
        where self.hosts[host].absentGuard == self.hosts[host].guardIncarnation:
            self.cutPower(host)
            self.restartAll(host)
        case .halt(let failure): self.checker.fail(.defect, "\(self.names[host]): \(failure)")
        case .invariantViolated(let violation):
            self.checker.fail(.defect, "\(self.names[host]): \(violation)")
        }
    }

    private mutating func handleResponse(_ id: UInt64, _ response: NodeResponse, _ host: Int) {
        self.statistics.responses += 1
        self.responses[id] = response
        self.log(host, "client", "receives the response to request \(id): \(Self.text(response))")
        self.checkListing(id, response, on: host)
        self.responseChecker.checkResponse(id, response, &self.checker)
        self.jobHistory.recordResponse(id, response, at: self.now - .zero)
        self.entryHistory.recordResponse(id, response, at: self.now - .zero)
        if case .unreadable(let register) = response {
            self.statistics.unreadableAnswers += 1
            if !self.isOlder(host) {
                self.checker.fail(.defect, "\(self.names[host]) cannot read \(register)")
            }
        }
        self.handleDistantResponse(id, response, on: host)
    }

    private static func text(_ response: NodeResponse) -> String {
        switch response {
        case .chosen(let record): "chosen, \(Self.text(record))"
        case .changed(let later): "chosen, \(Self.text(later.current))"
        case .refused(let reason, let record): "refused (\(reason)), \(Self.text(record))"
        case .entry(let record, let refusal):
            refusal.map { "refused (\($0)), \(Self.text(record))" }
                ?? "chosen, \(Self.text(record))"
        case .keys(let keys): "\(keys.count) keys"
        case .synced: "known"
        case .membership(let outcome): "\(outcome)"
        case .backup(let page, _): "\(page.rows.count) rows"
        case .unknown: "unknown"
        case .noQuorum: "no quorum"
        case .unreadable: "unreadable"
        }
    }

    static func text(_ record: KeyRecord?) -> String {
        guard let record else { return "nothing" }
        let holder = record.holder.map { "\($0.session)" } ?? "nobody"
        let wanted = record.shouldRun ? "wanted" : "not wanted"
        let text = "#\(record.token) held by \(holder), \(wanted)"
        guard let state = record.schedule else { return text }
        func time(_ time: WallTime) -> String { "\(time.milliseconds % 1_000_000)" }
        let parts = [
            text, "decided \(time(state.decidedThrough))",
            state.run.map { "run \(time($0.tick))" },
            state.queue.isEmpty ? nil : "queue \(state.queue.map(time))",
            state.outcomes.last.map { outcome in
                guard case .ended(let run) = outcome.kind else {
                    return "\(time(outcome.last)) \(outcome.kind)"
                }
                return "\(time(outcome.last)) \(run.status) on \(run.host)"
            },
            record.mark.map { "mark \($0.number) \($0.attempt.change) \($0.attempt.phase)" },
            record.window == nil ? nil : "in a window",
        ]
        return parts.compactMap(\.self).joined(separator: ", ")
    }

    /// Returns a random duration for the preparation of a launch, which runs on its own thread
    /// (G5).
    private mutating func preparationDelay() -> Duration {
        guard !self.haveFaultsEnded, self.random.chance(self.plan.slowPreparations) else {
            return self.random.duration(upTo: .milliseconds(3))
        }
        self.statistics.slowPreparations += 1
        return self.random.duration(upTo: self.plan.maximumLaunchDuration)
    }

    private mutating func launch(_ host: Int, _ name: RunID, _ epoch: Epoch, _ spec: JobSpec) {
        self.checker.tasks.recordLaunchRequest(name, spec)
        self.checker.checkDependencies(of: name, spec)
        self.checkLaunchAfterTicks(name, spec)
        self.checkLaunchByOperators(name, spec, on: host)
        self.checkLaunchByCalendar(name)
        if self.isWitness(self.hosts[host]), self.isMember(self.hosts[host]) {
            self.checker.fail(.launchRequiresClaim, "the witness launches \(name)")
        }
        let delay = self.preparationDelay()
        if !self.haveFaultsEnded, self.random.chance(self.plan.failedPreparations) {
            let incarnation = self.hosts[host].agentIncarnation
            self.queue.add(
                .agentReceives(
                    host, incarnation: incarnation,
                    .launchPreparationFailed(name, reason: "no such user")),
                at: self.now + delay)
            return
        }
        var launchSpec = LaunchSpec(
            name: name, epoch: epoch, executable: "/bin/job", arguments: spec.command,
            environment: spec.environment.map { "\($0.name)=\($0.value)" }, directory: "/",
            userID: 0, groupID: 0, supplementaryGroups: [],
            stopSignal: spec.stop.signal, stopGrace: spec.stop.grace,
            onDeadline: LeaseDeadlinePolicy(spec.onQuorumLoss), freezeLimit: spec.freezeLimit)
        if spec.needsRunner {
            launchSpec.plan =
                RunnerPlan(spec.plan, defaultTimeout: SimulatedRunner.readyTimeout).bytes
        }
        launchSpec.addresses = spec.placement.addresses
        guard launchSpec.addresses.isEmpty else {
            return self.reserveAddresses(for: launchSpec, on: host)
        }
        self.sendToGuard(host, .launch(launchSpec), after: delay)
    }
}

extension LeaseDeadlinePolicy {
    init(_ action: QuorumLossAction) {
        switch action {
        case .freeze: self = .freeze
        case .stop: self = .stop
        case .kill: self = .kill
        }
    }
}
