import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The callers of a stored template's keys.
struct TemplateWorkload: Sendable {
    struct Caller: Sendable {
        let key: Key
        let host: Int
        let givesUpAt: VirtualTime
        /// The run that the caller's proxy has chosen, which may have ended by the time it connects.
        var route: (run: RunID, host: Int, connectsAt: VirtualTime)?
    }

    struct Stream: Sendable {
        let key: Key
        let run: RunID
        let host: Int
        let endsAt: VirtualTime
    }

    static let limit: UInt32 = 4

    let keys = (1...6).compactMap { try? Key("\(TemplateCheckerState.name)\($0)") }
    var callers: [Caller] = []
    var streams: [Stream] = []
    /// The routing of each agent.
    var agents: [Int: RoutingAgent] = [:]
    /// The port of each key's latest run on each host, which outlasts the agent.
    var portFiles: [Int: [Key: (token: Token, port: UInt16)]] = [:]
    /// The port on which each run listens.
    var listeners: [RunID: UInt16] = [:]
    /// The messages between routers, which the nodes relay as their indices.
    var messages: [RoutingAgent.Message] = []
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
            if self.chosen(template)?.job == nil
                || self.random.chance(0.15 * self.settings.clientActivity)
            {
                self.operate(template)
            }
            for _ in 0..<self.drawCount(4 * self.settings.clientActivity) {
                self.addCaller(
                    of: self.random.pick(self.templates.keys),
                    on: self.random.below(self.hosts.count))
            }
        }
        for stream in exchange(&self.templates.streams, with: []) {
            guard self.now >= stream.endsAt || self.hosts[stream.host].children[stream.run] == nil
            else {
                self.templates.streams.append(stream)
                continue
            }
            let time = self.proxyTime(stream.host)
            self.templates.agents[stream.host]?.admissions[stream.key]?.closeStream(
                to: stream.run.token, at: time)
        }
        self.templates.callers = exchange(&self.templates.callers, with: []).compactMap {
            self.step($0)
        }
        for host in self.hosts.indices { self.stepProxy(host) }
    }

    private mutating func addCaller(of key: Key, on host: Int) {
        guard self.hosts[host].node != nil else { return }
        self.templates.callers.append(
            .init(key: key, host: host, givesUpAt: self.now + .seconds(4)))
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
        (spec.maxInstances, spec.port) = (TemplateWorkload.limit, JobPort(.byKey))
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

    /// Ends the keys of the earlier versions, lets two single callers come, and then one for each key on all hosts.
    private mutating func finishTemplate(_ template: Key) {
        let due = self.faultsEndedAt + Self.finalRunDelay + .seconds(3) * self.templates.finalStep
        guard self.now >= due else { return }
        self.templates.finalStep += 1
        switch self.templates.finalStep {
        case 1:
            self.sendLater(
                .change(template, .declare(self.drawTemplate(isHealthy: true))), nil, on: 0)
        case 2: self.sendLater(.change(template, .restart), nil, on: 0)
        case 5, 6:
            self.addCaller(of: self.templates.keys[0], on: self.random.below(self.hosts.count))
        case 7:
            self.checker.templates.isLimitExact = true
            for (index, key) in self.templates.keys.enumerated() {
                self.addCaller(of: key, on: index % self.hosts.count)
            }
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
        for (host, files) in self.templates.portFiles.sorted(by: { $0.key < $1.key })
        where self.hosts[host].node != nil {
            guard let key = files.keys.min() else { continue }
            self.checker.fail(.keysAreForgotten, "\(self.names[host]) keeps the port of \(key)")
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
        guard self.now < caller.givesUpAt else {
            if self.checker.templates.isLimitExact {
                self.checker.fail(
                    .liveness,
                    "a caller of \(caller.key) on \(self.names[caller.host]) got no answer")
            }
            return nil
        }
        if let route = caller.route {
            guard self.now >= route.connectsAt else { return caller }
            guard !self.connect(caller.key, route.run, on: route.host) else { return nil }
            caller.route = nil
            self.templates.agents[caller.host]?.refused.insert(caller.key)
        } else if let route = self.templates.agents[caller.host]?.routes[caller.key],
            let host = route.host.flatMap(self.names.firstIndex)
        {
            let isLate = !self.haveFaultsEnded && self.random.chance(0.3)
            let delay = isLate ? self.random.duration(upTo: .seconds(3)) : .zero
            caller.route = (RunID(key: caller.key.text, token: route.token), host, self.now + delay)
            if !isLate { return self.step(caller) }
        }
        return caller
    }

    // MARK: Proxies

    private func proxyTime(_ host: Int) -> Int64 {
        self.hosts[host].clock.read(at: self.now).clocks.monotonicNanoseconds
    }

    /// Opens a stream if the run's host accepts it, and checks it (I63, I96).
    private mutating func connect(_ key: Key, _ run: RunID, on host: Int) -> Bool {
        guard !self.hosts[host].isHung, let route = self.templates.agents[host]?.routes[key],
            let port = self.templates.agents[host]?.targets[key]
        else { return false }
        let listening = self.hosts[host].children.keys.filter {
            self.templates.listeners[$0] == port
        }
        guard !listening.isEmpty,
            self.templates.agents[host]?.admissions[key]?.openStream(to: run.token) == true
        else { return false }
        if route.token != run.token {
            self.checker.fail(.streamsAreSpared, "a stream to \(run) reaches run \(route.token)")
        } else if listening != [run] {
            self.checker.fail(
                .portsAreExclusive, "a stream to \(run) reaches a port of another run")
        } else if self.templates.idleRuns[run] != nil {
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
        guard !self.hosts[host].isHung else { return }
        for key in self.templates.keys {
            self.reportCallers(of: key, on: host)
            self.closeIfIdle(key, on: host)
        }
    }

    /// Tells a host's router what its proxy would about the callers of a key.
    private mutating func reportCallers(of key: Key, on host: Int) {
        guard let agent = self.templates.agents[host] else { return }
        let hasCallers = self.templates.callers.contains { $0.key == key && $0.host == host }
        let route = agent.routes[key]
        if hasCallers, route?.host == nil || agent.refused.contains(key) {
            guard self.templates.agents[host]?.awaited.insert(key).inserted == true else { return }
            self.route(.clientsWait(key, mayStart: true), on: host)
        } else if self.templates.agents[host]?.awaited.remove(key) != nil {
            self.route(.clientsLeft(key), on: host)
        } else if !hasCallers, route != nil, route?.localRun == nil, self.random.chance(0.1) {
            self.templates.agents[host]?.routes[key] = nil
            self.route(.routeUnused(key), on: host)
        }
        if !hasCallers { self.templates.agents[host]?.refused.remove(key) }
    }

    private mutating func closeIfIdle(_ key: Key, on host: Int) {
        guard let route = self.templates.agents[host]?.routes[key], let local = route.localRun
        else { return }
        var admission = self.templates.agents[host]?.admissions[key] ?? RunAdmission()
        if let timeout = local.spec.port?.idleTimeout {
            admission.closeIfIdle(for: timeout, at: self.proxyTime(host))
        }
        self.templates.agents[host]?.admissions[key] = admission
        guard admission.isClosed else { return }
        let run = RunID(key: key.text, token: route.token)
        if self.templates.streams.contains(where: { $0.run == run }) {
            self.checker.fail(.streamsAreSpared, "\(run) is stopped as idle during a stream")
        }
        self.templates.idleRuns[run] = host
        self.log(host, "proxy", "closes \(run) as idle")
        self.deliverToAgent(host, .runClosedAsIdle(key, route.token))
    }

    /// Ends the callers and the streams of an agent, and the idle stops that its guard has not received.
    mutating func resetProxy(_ host: Int) {
        guard self.settings.hasStoredTemplate else { return }
        self.startRouter(host)
        self.templates.callers.removeAll { $0.host == host }
        self.templates.streams.removeAll { $0.host == host }
        self.templates.idleRuns = self.templates.idleRuns.filter {
            $0.value != host || self.hosts[host].children[$0.key]?.isStopping == true
        }
    }
}
