import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The callers of a stored template's keys, and the port proxies that connect them.
struct TemplateWorkload: Sendable {
    struct Caller: Sendable {
        let key: Key
        let givesUpAt: VirtualTime
        /// The token of the last pending answer.
        var after: Token?
        /// The question to a voter that has no answer yet.
        var question: ControllerOperationID?
        /// The run that the caller was told of, which may have ended by the time it connects.
        var route: (run: RunID, host: Int, connectsAt: VirtualTime)?
    }

    struct Stream: Sendable {
        let key: Key
        let run: RunID
        let host: Int
        let endsAt: VirtualTime
    }

    let keys = (1...6).compactMap { try? Key("\(TemplateCheckerState.name)\($0)") }
    var callers: [Caller] = []
    var streams: [Stream] = []
    /// The state of each host's proxy, which ends with its agent.
    var admissions: [Int: [Key: RunAdmission]] = [:]
    /// The runs that a proxy has closed as idle, with their hosts.
    var idleRuns: [RunID: Int] = [:]
    var version = 0
    var finalStep = 0
    var servedAt: VirtualTime?
}

/// Callers connect to the keys of a stored template, while an operator changes it (C38, C39).
extension Simulation {
    mutating func stepTemplates() {
        guard self.settings.hasStoredTemplate, let template = try? Key(TemplateCheckerState.name)
        else { return }
        if self.haveFaultsEnded {
            self.finishTemplate(template)
        } else {
            if self.chosen(template)?.job == nil || self.random.chance(0.15) {
                self.operate(template)
            }
            for _ in 0..<self.drawCount(4) {
                self.addCaller(of: self.random.pick(self.templates.keys))
            }
        }
        for host in self.hosts.indices { self.stepProxy(host) }
        self.templates.callers = exchange(&self.templates.callers, with: []).compactMap {
            self.step($0)
        }
        for stream in exchange(&self.templates.streams, with: []) {
            guard self.now >= stream.endsAt || self.hosts[stream.host].children[stream.run] == nil
            else {
                self.templates.streams.append(stream)
                continue
            }
            let time = self.proxyTime(stream.host)
            self.templates.admissions[stream.host]?[stream.key]?.closeStream(
                to: stream.run.token, at: time)
        }
    }

    private mutating func addCaller(of key: Key) {
        self.templates.callers.append(.init(key: key, givesUpAt: self.now + .seconds(4)))
    }

    // MARK: Operator

    private mutating func operate(_ template: Key) {
        let host = self.random.below(self.hosts.count)
        let index = self.random.below(self.templates.keys.count)
        let key = self.templates.keys[index]
        var request: NodeRequest
        switch self.chosen(template)?.job?.isWanted {
        case nil: request = .change(template, .declare(self.drawTemplate(isHealthy: false)))
        case false?: request = .change(template, .start)
        case true?:
            let change = self.random.pick([RequestedJobChange.stop, .restart, .remove])
            switch self.random.below(10) {
            case 0..<3: request = .change(template, .declare(self.drawTemplate(isHealthy: false)))
            case 3..<5: request = .change(template, change)
            case 5 where self.names.count > 1:
                let drain = HostRecord.Drain(until: nil)
                self.request(.drain(self.names[0], self.random.chance(0.5) ? drain : nil), on: host)
                return
            // The first keys are left alone, and the last ones are never started again.
            case 6..<8 where index > 1:
                guard let spec = self.chosen(template)?.specForKeys else { return }
                self.checker.templates.stopRequests.insert(key.text)
                request = .change(key, .stopTemplateKey(spec))
            case _ where (2..<4).contains(index):
                self.checker.templates.startRequests.insert(key.text)
                request = .change(key, change == .stop ? .start : change)
            default: return
            }
        }
        self.sendLater(request, nil, on: host)
    }

    private mutating func drawTemplate(isHealthy: Bool) -> JobSpec {
        self.templates.version += 1
        var spec = JobSpec(command: ["job", "\(self.templates.version)"])
        (spec.maxInstances, spec.port) = (4, JobPort(.byKey))
        (spec.restart.delay, spec.stop.grace) = (.milliseconds(1500), .milliseconds(500))
        // Without an idle timeout, only the template's end stops a key.
        if isHealthy || self.random.chance(0.7) { spec.port?.idleTimeout = .milliseconds(250) }
        guard !isHealthy else { return spec }
        spec.environment =
            SimulatedJobBehavior(
                self.random.pick([.exits, .launchFails]),
                on: self.hosts.indices.filter { _ in self.random.chance(0.3) },
                exitCode: self.random.chance(0.2) ? 0 : nil
            ).environment
        return spec
    }

    /// Ends the keys of the earlier versions, and then lets one more caller come.
    private mutating func finishTemplate(_ template: Key) {
        let due = self.faultsEndedAt + Self.finalRunDelay + .seconds(3) * self.templates.finalStep
        guard self.now >= due else { return }
        self.templates.finalStep += 1
        switch self.templates.finalStep {
        case 1:
            self.sendLater(
                .change(template, .declare(self.drawTemplate(isHealthy: true))), nil, on: 0)
        case 2: self.sendLater(.change(template, .restart), nil, on: 0)
        case 5, 6: self.addCaller(of: self.templates.keys[0])
        default: break
        }
    }

    /// Checks that a caller was served in the end, and that nothing else remains (I67).
    mutating func requireForgottenKeys() {
        guard self.settings.hasStoredTemplate, self.violation == nil else { return }
        for key in self.templates.keys {
            guard let record = self.chosen(key), record.isInUse else { continue }
            let isStopped =
                self.checker.templates.stopRequests.contains(key.text) && record.awaitsUser
            if !isStopped || record.holder != nil {
                self.checker.fail(.keysAreForgotten, "\(key) remains without a caller")
            }
        }
        if self.templates.servedAt.map({ $0 < self.faultsEndedAt + Self.finalRunDelay }) != false {
            self.checker.fail(
                .liveness, "the last callers of \(self.templates.keys[0]) were not served")
        }
    }

    // MARK: Callers

    /// Returns the caller after its next step, or `nil` if it is connected or has given up.
    private mutating func step(_ caller: TemplateWorkload.Caller) -> TemplateWorkload.Caller? {
        var caller = caller
        guard self.now < caller.givesUpAt else { return nil }
        if let route = caller.route {
            guard self.now >= route.connectsAt else { return caller }
            guard !self.connect(caller.key, route.run, on: route.host) else { return nil }
            (caller.route, caller.after) = (nil, nil)
        }
        let voters = self.hosts.indices.filter {
            self.hosts[$0].node?.value.isVoter == true && !self.hosts[$0].isHung
        }
        guard caller.question == nil, !voters.isEmpty else { return caller }
        self.submit(.locate(caller.key, after: caller.after), on: self.random.pick(voters))
        caller.question = self.controllers.lastWork
        return caller
    }

    mutating func receive(_ location: KeyLocation, for id: ControllerOperationID) {
        guard let index = self.templates.callers.firstIndex(where: { $0.question == id }) else {
            return
        }
        var caller = self.templates.callers.remove(at: index)
        caller.question = nil
        switch location {
        case .ready(let token, let name):
            let isLate = !self.haveFaultsEnded && self.random.chance(0.3)
            let delay = isLate ? self.random.duration(upTo: .seconds(3)) : .zero
            caller.route = self.names.firstIndex(of: name).map {
                (RunID(key: caller.key.text, token: token), $0, self.now + delay)
            }
        case .pending(let after): caller.after = after
        case .ended, .down, .templateIsStopped, .templateIsFull: return
        }
        self.templates.callers.append(caller)
    }

    // MARK: Proxies

    private func proxyTime(_ host: Int) -> Int64 {
        self.hosts[host].clock.read(at: self.now).clocks.monotonicNanoseconds
    }

    /// Returns the record of a key's run that a host's proxy has a local route to.
    private func localRoute(of key: Key, on host: Int) -> KeyRecord? {
        guard let cache = self.controllers.agents[host]?.cache,
            let record = cache.keys[key]?.record,
            cache.readyHost(of: record) == self.names[host], !self.hosts[host].isHung,
            let health = self.hosts[host].node?.value.health(
                at: self.hosts[host].clock.read(at: self.now)),
            record.holder?.session == health.openSession, !health.stoppingRuns.contains(key)
        else { return nil }
        return record
    }

    /// Opens a stream if the run's host accepts it, and checks it (I63).
    private mutating func connect(_ key: Key, _ run: RunID, on host: Int) -> Bool {
        guard let record = self.localRoute(of: key, on: host),
            self.templates.admissions[host]?[key]?.openStream(to: run.token) == true
        else { return false }
        if record.token != run.token {
            self.checker.fail(.streamsAreSpared, "a stream to \(run) reaches run \(record.token)")
        } else if self.templates.idleRuns[run] != nil, self.hosts[host].children[run] != nil {
            self.checker.fail(
                .streamsAreSpared, "a stream reaches \(run), which is stopped as idle")
        }
        self.log(host, "proxy", "opens a stream to \(run)")
        let end = self.now + self.random.duration(upTo: .seconds(1))
        self.templates.streams.append(.init(key: key, run: run, host: host, endsAt: end))
        self.templates.servedAt = self.now
        return true
    }

    private mutating func stepProxy(_ host: Int) {
        for key in self.templates.keys {
            guard let record = self.localRoute(of: key, on: host) else { continue }
            var admission = self.templates.admissions[host]?[key] ?? RunAdmission()
            admission.serve(record.token, at: self.proxyTime(host))
            if let timeout = record.job?.spec.port?.idleTimeout {
                admission.closeIfIdle(for: timeout, at: self.proxyTime(host))
            }
            self.templates.admissions[host, default: [:]][key] = admission
            guard admission.isClosed else { continue }
            let run = RunID(key: key.text, token: record.token)
            if self.templates.streams.contains(where: { $0.run == run }) {
                self.checker.fail(.streamsAreSpared, "\(run) is stopped as idle during a stream")
            }
            self.templates.idleRuns[run] = host
            self.log(host, "proxy", "closes \(run) as idle")
            self.deliverToAgent(host, .runClosedAsIdle(key, record.token))
        }
    }

    /// Ends the streams of an agent, and the idle stops that its guard has not received.
    mutating func resetProxy(_ host: Int) {
        self.templates.admissions[host] = nil
        self.templates.streams.removeAll { $0.host == host }
        self.templates.idleRuns = self.templates.idleRuns.filter {
            $0.value != host || self.hosts[host].children[$0.key]?.isStopping == true
        }
    }
}
