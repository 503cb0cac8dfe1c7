import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The simulated driver of each agent's `ControllerManager`, and the controllers' clients (C14).
extension Simulation {
    /// The time after the last fault at which each job runs once more.
    ///
    /// All delayed requests have arrived by then.
    static let finalRunDelay = Duration.seconds(6)

    // MARK: Clients

    /// Advances the controllers' clients by one tick.
    mutating func stepControllers() {
        guard self.settings.hasControllers else { return }
        guard !self.haveFaultsEnded else {
            guard self.now >= self.faultsEndedAt + Self.finalRunDelay,
                !exchange(&self.controllers.hasStartedFinalRuns, with: true)
            else { return }
            for key in self.controllers.jobs { self.sendLater(.change(key, .start), nil, on: 0) }
            return
        }
        for _ in 0..<self.drawCount(2) { self.changeRandomJob() }
        for _ in 0..<self.drawCount(3) {
            // Several clients act at once, so that their writes conflict or share a batch.
            let kind = self.random.below(3)
            for _ in 0...self.random.below(3) {
                let host = self.random.below(self.hosts.count)
                if let work = self.drawWork(kind, on: host) { self.submit(work, on: host) }
            }
        }
    }

    private mutating func changeRandomJob() {
        if self.chosen(ClusterAlerts.key)?.job == nil {
            var spec = JobSpec(command: QueuePolicy.placeholderCommand)
            spec.alertHooks = ControllerWorkload.hooks(of: ClusterAlerts.key)
            spec.alertHooks.clusterDelay = .zero
            let host = self.random.below(self.hosts.count)
            self.sendLater(.change(ClusterAlerts.key, .declare(spec)), nil, on: host)
        }
        let key = self.random.pick(self.controllers.jobs)
        var change: RequestedJobChange = self.random.chance(0.02) ? .remove : .start
        if self.chosen(key)?.job == nil {
            var spec = JobSpec(command: ["job", key.text])
            spec.restart = RestartPolicy(condition: .never)
            spec.alertHooks = ControllerWorkload.hooks(of: key)
            change = .declare(spec)
        }
        self.sendLater(.change(key, change), nil, on: self.random.below(self.hosts.count))
    }

    private mutating func drawWork(_ kind: Int, on host: Int) -> ControllerOperation? {
        guard let now = self.clusterTime(on: host) else { return nil }
        switch kind {
        case 0:
            let number = self.controllers.lastWork
            let info = JobRevisionInfo(number: number, set: nil, appliedAt: now)
            let revision = JobRevision(info, status: .good, spec: JobSpec(command: ["\(number)"]))
            return .saveRevision(self.random.pick(self.controllers.jobs), revision)
        case 1 where self.random.chance(0.2):
            self.controllers.lastInvitation += 1
            let id = self.controllers.lastInvitation
            let record = InvitationRecord(
                verifier: [UInt8(truncatingIfNeeded: id)],
                maxUses: ControllerWorkload.maxUses(of: id),
                expiresAt: WallTime(milliseconds: now.milliseconds + 5000))
            return .createInvitation(id, record, validity: .seconds(5))
        case 1:
            // There are few keys, so that guests also repeat their joins.
            let key = Identifier128(high: 0, low: UInt64(self.random.below(6)))
            return .useInvitation(
                self.controllers.lastInvitation,
                .init(key: key, host: self.names[0], admittedAt: now))
        default:
            let name = self.random.pick(self.controllers.sequences)
            guard self.random.chance(0.8) else { return .hostNumber(name) }
            return .allocate(name, count: 1 + self.random.below(3))
        }
    }

    mutating func submit(_ work: ControllerOperation, on host: Int) {
        self.controllers.lastWork += 1
        let id = self.controllers.lastWork
        self.controllers.agents[host]?.pending[id] = work
        self.controllers.agents[host]?.manager.submit(work, id: id)
        self.scheduleControllers(host)
    }

    /// Gives the process of an alert hook, or of a job that has hooks, a short lifetime.
    mutating func startControlledJob(_ host: Int, _ name: RunID) {
        guard self.settings.hasControllers,
            name.key.hasPrefix(ControllerWorkload.hookPrefix)
                || self.controllers.jobs.contains(where: { $0.text == name.key })
        else { return }
        let lifetime = self.random.duration(upTo: .milliseconds(400))
        self.hosts[host].children[name]?.remainingLifetime = lifetime
    }

    // MARK: Driver

    /// Creates the controllers of an agent that has just started.
    mutating func startControllers(_ host: Int, at now: EventTime) {
        guard let health = self.hosts[host].node?.value.health(at: now)
        else { return }
        self.resetProxy(host)
        var settings = ControllerManager.Settings(hookPrefix: ControllerWorkload.hookPrefix)
        settings.failedKeyRetention = .seconds(3)
        self.controllers.agents[host] = ControllerWorkload.Agent(
            cache: ClusterCache(host: self.names[host], health: health),
            manager: self.settings.hasControllers || self.settings.hasStoredTemplate
                ? ControllerManager(settings, randomness: SeededRandom(seed: self.random.next()))
                : ControllerManager())
    }

    /// Applies an effect of a host's node to its cache and controllers.
    mutating func notifyControllers(of effect: NodeEffect, on host: Int) {
        switch effect {
        case .learned(let update):
            self.controllers.agents[host]?.cache.learn(update)
            self.controllers.agents[host]?.manager.observe(update)
            _ = self.templates.agents[host]?.router.observe(update)
        case .relayed(let bytes, let name):
            return self.receive(relayed: bytes, from: name, on: host)
        case .evicted(let registers): self.controllers.agents[host]?.cache.remove(registers)
        case .membersChanged(let members): self.controllers.agents[host]?.cache.members = members
        case .calendarChanged(let key, let calendar):
            self.controllers.agents[host]?.cache.setCalendar(key, calendar)
        case .respond(let id, let response):
            guard let (request, entry) = self.controllers.requests.removeValue(forKey: id) else {
                return
            }
            let response = entry.map(response.checkingValue) ?? response
            let now = self.hosts[host].clock.read(at: self.now)
            self.controllers.agents[host]?.manager.receive(response, for: request, at: now)
        default: return
        }
        self.scheduleControllers(host)
    }

    mutating func scheduleControllers(_ host: Int) {
        let now = self.hosts[host].clock.read(at: self.now)
        let delays = [
            self.controllers.agents[host]?.manager.nextWakeUp(after: now),
            self.templates.agents[host]?.router.nextWakeUp(after: now),
        ]
        guard let delay = delays.compactMap(\.self).min() else { return }
        self.wakeControllers(host, after: self.hosts[host].clock.realDuration(of: delay))
    }

    private mutating func wakeControllers(_ host: Int, after delay: Duration) {
        // The margin stands for the round trip to the lease loop.
        let due = self.now + delay + .milliseconds(1)
        if let planned = self.controllers.agents[host]?.wakesAt, planned <= due { return }
        self.controllers.agents[host]?.wakesAt = due
        self.queue.add(
            .controllerEvent(host, incarnation: self.hosts[host].agentIncarnation, .wake), at: due)
    }

    /// Sends a request from the API loop to the node.
    ///
    /// Some requests are delayed by seconds, so that they are based on stale records.
    mutating func sendLater(_ request: NodeRequest, _ id: RequestID?, on host: Int) {
        let isLate = !self.haveFaultsEnded && self.plan != .faultFree && self.random.chance(0.05)
        let delay = self.random.duration(upTo: isLate ? .seconds(4) : .milliseconds(2))
        self.queue.add(
            .controllerEvent(
                host, incarnation: self.hosts[host].agentIncarnation, .send(request, id)),
            at: self.now + delay)
    }

    mutating func handle(_ event: ControllerWorkload.Event, _ host: Int, _ incarnation: UInt64) {
        guard self.hosts[host].agentIncarnation == incarnation, self.hosts[host].node != nil else {
            return
        }
        switch event {
        case .send(let request, let id):
            self.controllers.lastRequest += 1
            self.controllers.requests[self.controllers.lastRequest] = id.map {
                ($0, request.internalEntry)
            }
            if request == .departure(.resume) { self.checkRelease(on: host) }
            self.log(host, "control", "sends: \(Self.text(ofController: request))")
            self.deliverToAgent(host, .requested(self.controllers.lastRequest, request))
        case .submit(let work): self.submit(work, on: host)
        case .restart(let isEmptied): self.restartAfterLeaving(host, isEmptied: isEmptied)
        case .wake:
            guard let due = self.controllers.agents[host]?.wakesAt, due <= self.now else { return }
            self.controllers.agents[host]?.wakesAt = nil
            guard !self.hosts[host].isHung else {
                return self.wakeControllers(host, after: .milliseconds(100))
            }
            self.reconcileControllers(host)
            self.reconcileRouter(host)
            self.scheduleControllers(host)
        }
    }

    private mutating func reconcileControllers(_ host: Int) {
        let now = self.hosts[host].clock.read(at: self.now)
        guard let health = self.hosts[host].node?.value.health(at: now),
            var agent = self.controllers.agents.removeValue(forKey: host)
        else { return }
        defer { self.controllers.agents[host] = agent }
        agent.cache.health = health
        for effect in agent.manager.reconcile(agent.cache, at: now) {
            switch effect {
            case .send(let id, let request): self.sendLater(request, id, on: host)
            case .runAlertHook(let id, let key, let message):
                self.statistics.alerts += 1
                var spec = JobSpec(command: message.updates[0].command + [message.id])
                spec.restart = RestartPolicy(condition: .onFailure, delay: .milliseconds(100))
                // Each attempt is distinct, so that the checker can tell which one was chosen.
                spec.command.append("\(self.statistics.alerts)")
                self.sendLater(.change(key, .run(spec)), id, on: host)
            case .reply(let id, let result):
                guard let work = agent.pending.removeValue(forKey: id) else {
                    return self.checker.fail(.defect, "work \(id) has a second reply")
                }
                self.log(host, "control", "replies to work \(id): \(Self.text(result))")
                if case .location(let location) = result {
                    self.receive(location, for: id, on: host)
                } else {
                    self.check(result, of: work, on: host)
                }
            case .invariantViolated(let violation):
                self.checker.fail(.defect, "\(self.names[host]): \(violation)")
            case .logEvent, .setWarnings: break
            }
        }
    }

    private static func text(_ result: ControllerOperationResult) -> String {
        switch result {
        case .deployment(.staged(let row, _), _): row.summary
        case .deployment(.refused(.conflict(let key, _)), _): "\(key) has changed"
        case .deployment(.refused(.waitingTicks(let key, _, let ticks)), _):
            "\(key) waits for \(ticks)"
        default: "\(result)"
        }
    }

    private static func text(ofController request: NodeRequest) -> String {
        switch request {
        case .changeEntry(DeploymentLedger.entry, .put(let put), _):
            let rows = (try? DeploymentLedger(bytes: put.value))?.rows ?? []
            let shown = rows.filter { !$0.isSettled || $0.number == rows.last?.number }
            return "put the ledger if \(put.condition): "
                + shown.map(\.summary).joined(separator: "; ")
        case .changeEntry(let entry, .put(let put), _) where entry.bucket != .tasks:
            let isText = put.value.first == UInt8(ascii: "{")
            return "put \(entry) if \(put.condition): "
                + (isText ? String(decoding: put.value, as: UTF8.self) : "\(put.value.count) bytes")
        case .read, .change(_, .decideMove), .change(_, .deploy), .departure, .remove, .drain:
            return Self.text(request)
        case .change(let key, _) where key.text.hasPrefix(TemplateCheckerState.name):
            return Self.text(request)
        case .change(_, .run(let spec)) where spec.task == nil: return Self.text(request)
        default: return Self.text(ofQueue: request)
        }
    }
}
