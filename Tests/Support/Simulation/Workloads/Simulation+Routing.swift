import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The router of one agent process, and the state of its proxy.
struct RoutingAgent: Sendable {
    enum Message: Sendable {
        case question(UInt64, Key, KeyQuestion)
        case answer(UInt64, KeyAnswer)
    }

    /// So few that a freed port soon goes to another run.
    static let portRange: ClosedRange<UInt16> = 1...10

    var router: KeyRouter
    var routes: [Key: KeyRoute] = [:]
    /// The port to which the route to each local run leads.
    var targets: [Key: UInt16] = [:]
    var admissions: [Key: RunAdmission] = [:]
    /// The keys whose callers were reported as waiting.
    var awaited: Set<Key> = []
    /// The keys whose route has refused a caller.
    var refused: Set<Key> = []
    /// The ports that this process has reserved, and their runs.
    var reserved: [UInt16: (key: Key, token: Token)] = [:]
    /// The ports of `reserved` that an earlier agent has assigned, until the guard has reported its runs.
    var inherited: Set<UInt16> = []
    /// The host that has asked each question that this host's controller is answering.
    var askers: [ControllerOperationID: (host: Int, id: UInt64)] = [:]
}

/// The simulated driver of each agent's `KeyRouter` (C10, C39).
extension Simulation {
    mutating func startRouter(_ host: Int) {
        var agent = RoutingAgent(
            router: KeyRouter(
                randomness: SeededRandom(seed: self.random.next()),
                portRange: RoutingAgent.portRange))
        for (key, file) in self.templates.portFiles[host] ?? [:] {
            agent.reserved[file.port] = (key, file.token)
            agent.inherited.insert(file.port)
        }
        self.templates.agents[host] = agent
    }

    mutating func route(_ event: KeyRouter.Event, on host: Int) {
        guard self.hosts[host].node != nil else { return }
        self.templates.agents[host]?.router.receive(event)
        self.scheduleControllers(host)
    }

    /// Passes a report of the guard to the router, before the node has it.
    mutating func notifyRouter(of report: GuardReport, on host: Int) {
        guard self.settings.hasStoredTemplate else { return }
        if case .exited(let run, _) = report, let key = try? Key(run.key) {
            self.route(.runExited(key, run.token), on: host)
        }
        guard case .hello(let hello) = report else { return }
        let runs = hello.runs.compactMap { run in
            (try? Key(run.name.key)).map { ($0, run.name.token) }
        }
        self.route(.guardHasRuns(Dictionary(runs, uniquingKeysWith: max)), on: host)
    }

    /// Assigns the port of a run that is about to be launched, and checks that no other run has it (I96).
    mutating func assignPort(to run: RunID, _ spec: JobSpec, on host: Int) {
        guard let ports = spec.port?.tcpPorts, let key = try? Key(run.key),
            var agent = self.templates.agents[host]
        else { return }
        let reserved = agent.reserved
        guard
            let port = agent.router.ports.assign(
                ports, to: key, run.token, declared: [], reserve: { reserved[$0] == nil })?.first
        else { return self.checker.fail(.keysAreForgotten, "\(self.names[host]) has no free port") }
        let isListening = self.hosts[host].children.keys.contains {
            self.templates.listeners[$0] == port
        }
        if isListening || agent.targets.values.contains(port) {
            self.checker.fail(
                .portsAreExclusive, "\(run) gets port \(port), which another run or its route has")
        }
        agent.reserved[port] = (key, run.token)
        self.templates.agents[host] = agent
        self.templates.portFiles[host, default: [:]][key] = (run.token, port)
        self.templates.listeners[run] = port
    }

    mutating func reconcileRouter(_ host: Int) {
        let now = self.hosts[host].clock.read(at: self.now)
        guard let cache = self.controllers.agents[host]?.cache else { return }
        for effect in self.templates.agents[host]?.router.reconcile(cache, at: now) ?? [] {
            switch effect {
            case .ask(let voter, let id, let key, let question):
                self.send(.question(id, key, question), from: host, to: voter)
            case .setRoute(let key, let route):
                let file = self.templates.portFiles[host]?[key]
                let isLocal = route.localRun != nil && file?.token == route.token
                self.templates.agents[host]?.routes[key] = route
                if route.localRun != nil {
                    self.templates.agents[host]?.admissions[key, default: RunAdmission()]
                        .serve(route.token, at: now.clocks.monotonicNanoseconds)
                }
                self.templates.agents[host]?.targets[key] = isLocal ? file?.port : nil
            case .turnAway(let key, let refusal):
                self.log(host, "proxy", "refuses the callers of \(key): \(refusal.why)")
                self.templates.agents[host]?.awaited.remove(key)
                guard self.templates.agents[host]?.routes[key]?.host == nil else { continue }
                self.templates.callers.removeAll { $0.key == key && $0.host == host }
            case .releasePorts(let key, let token):
                self.releasePorts(on: host) { _, run in run == (key, token) }
            case .releaseInheritedPorts(let runs):
                let inherited = self.templates.agents[host]?.inherited ?? []
                self.templates.agents[host]?.inherited = []
                self.releasePorts(on: host) { inherited.contains($0) && runs[$1.key] != $1.token }
            case .reply, .explainWait, .abortStreams: break
            }
        }
    }

    private mutating func releasePorts(
        on host: Int, where isReleased: (UInt16, (key: Key, token: Token)) -> Bool
    ) {
        for (port, run) in self.templates.agents[host]?.reserved ?? [:] where isReleased(port, run)
        {
            self.templates.agents[host]?.reserved[port] = nil
            guard self.templates.portFiles[host]?[run.key]?.token == run.token else { continue }
            self.templates.portFiles[host]?[run.key] = nil
        }
    }

    // MARK: Questions

    private mutating func send(_ message: RoutingAgent.Message, from host: Int, to name: HostName) {
        guard name != self.names[host] else { return self.receive(message, from: name, on: host) }
        self.templates.messages.append(message)
        var writer = ByteWriter()
        writer.write(UInt32(self.templates.messages.count - 1))
        self.queue.add(
            .agentReceives(
                host, incarnation: self.hosts[host].agentIncarnation, .relay(writer.bytes, to: name)
            ),
            at: self.now)
    }

    mutating func receive(relayed bytes: [UInt8], from name: HostName, on host: Int) {
        var reader = ByteReader(bytes)
        guard self.settings.hasStoredTemplate, let index = try? reader.integer(UInt32.self) else {
            return
        }
        self.receive(self.templates.messages[Int(index)], from: name, on: host)
    }

    private mutating func receive(
        _ message: RoutingAgent.Message, from name: HostName, on host: Int
    ) {
        switch message {
        case .question(let id, let key, let question):
            self.submit(.locate(key, question), on: host)
            let work = self.controllers.lastWork
            self.templates.agents[host]?.askers[work] = self.names.firstIndex(of: name).map {
                ($0, id)
            }
        case .answer(let id, let answer): self.route(.answer(id, answer, from: name), on: host)
        }
    }

    mutating func receive(_ location: KeyLocation, for work: ControllerOperationID, on host: Int) {
        guard let asker = self.templates.agents[host]?.askers.removeValue(forKey: work) else {
            return
        }
        let refusal = KeyRefusal(
            status: 503, summary: "", why: String("\(location)".prefix(while: \.isLetter)),
            next: "", exit: 0)
        let state: KeyAnswer.State =
            switch location {
            case .ready(let token, let name): .ready(token, name)
            case .pending(let after): .pending(after: after, refusal)
            case .ended, .down, .templateIsStopped, .templateIsFull: .refused(refusal)
            }
        self.send(
            .answer(asker.id, KeyAnswer(state: state)), from: host, to: self.names[asker.host])
    }
}
