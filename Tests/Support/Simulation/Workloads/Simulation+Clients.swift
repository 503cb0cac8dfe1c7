import HoldfastCore
package import HoldfastNode
package import HoldfastRecords

/// The simulated clients, which read and change jobs through random hosts.
extension Simulation {
    mutating func drawRequests() {
        for _ in 0..<self.drawCount(self.plan.requests) {
            self.queue.add(
                .clientRequest, at: self.now + self.random.duration(upTo: Self.tickInterval))
        }
    }

    mutating func sendRandomRequest() {
        guard !self.haveFaultsEnded else { return }
        if self.settings.hasOperators { return self.sendOperatorRequest() }
        if self.settings.hasPools { return self.sendPoolRequest() }
        if self.settings.hasSupervision { return self.sendSupervisionRequest() }
        if !self.entries.isEmpty, self.random.chance(self.settings.entryRequestFraction) {
            return self.requestEntry()
        }
        let host = self.random.below(self.hosts.count)
        let key = self.random.pick(self.keys)
        let request: NodeRequest
        switch self.random.below(20) {
        case 0..<5: request = .change(key, .declare(self.drawSpec(of: key)))
        case 5..<7 where !self.settings.hasSchedules:
            request = .change(key, .run(self.drawSpec()))
        case 7..<10: request = .change(key, .start)
        case 10..<12: request = .change(key, .stop)
        case 12..<14: request = .change(key, .restart)
        case 14: request = .change(key, .remove)
        case 15..<18 where self.settings.hasSchedules:
            request = .change(key, .schedule(self.drawScheduleChange()))
        case 18 where self.settings.listsKeys: request = .listKeys
        default: request = .read(key)
        }
        self.request(request, on: host)
    }

    /// Sends a client request to a host and records it in the histories.
    ///
    /// - Returns: The ID under which the response will appear in `responses`, or `nil` if the
    ///   host's agent is not running.
    @discardableResult
    package mutating func request(_ request: NodeRequest, on host: Int) -> RequestID? {
        guard self.hosts[host].node != nil, !self.hosts[host].isStopped else { return nil }
        self.statistics.requests += 1
        let id = self.responseChecker.recordRequest(
            request,
            to: InvariantChecker.AgentProcess(
                host: host, incarnation: self.hosts[host].agentIncarnation),
            self.checker)
        if case .syncAll = request { self.recordListing(id, on: host) }
        // The model of the clients has no maintenance windows.
        if !self.settings.hasOperators, !self.settings.hasBusiness {
            self.jobHistory.recordRequest(id, request, at: self.now - .zero)
        }
        self.entryHistory.recordRequest(id, request, at: self.now - .zero)
        self.log(host, "client", "sends request \(id): \(Self.text(request))")
        self.deliverToAgent(host, .requested(id, request))
        return id
    }

    /// Returns a random job spec with a unique command, so that the checker can tell which request
    /// wrote it.
    package mutating func drawSpec() -> JobSpec {
        self.uniqueCounter += 1
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"])
        let once: RestartPolicy.Condition = self.settings.seed % 10 < 6 ? .never : .onHostLoss
        spec.restart = RestartPolicy(
            condition: self.random.pick([.always, .always, .onFailure, once]),
            delay: self.random.pick([.zero, .milliseconds(100), .seconds(1)]),
            maximumDelay: .seconds(2))
        if self.random.chance(0.2) {
            spec.restart.limit = .init(count: 3, within: .seconds(10))
        }
        spec.stop = StopPolicy(
            grace: self.random.pick([.milliseconds(100), .seconds(1), .seconds(5)]))
        spec.onQuorumLoss = self.random.pick([.freeze, .freeze, .stop, .kill])
        spec.freezeLimit = self.random.pick([nil, nil, .seconds(1), .seconds(10)])
        if self.random.chance(0.2) {
            let label = Label(name: "host", value: self.random.pick(self.names).text)
            spec.placement = Placement(require: [label])
        }
        spec.placement.spread = self.random.pick([.none, .none, .host, .zone])
        if self.random.chance(0.2) { spec.start = .onDemand }
        if self.settings.hasAddresses { spec.placement.addresses = self.drawAddresses() }
        if self.settings.hasSchedules, self.random.chance(0.8) {
            spec.start = .automatic
            spec.restart = RestartPolicy()
            spec.schedule = self.drawSchedule()
            spec.leftovers = .wait
        }
        if spec.kind == .oneTime { spec.restart.limit = nil }
        if self.laterRelease != nil, self.uniqueCounter.isMultiple(of: 2) {
            LaterRelease.addField(to: &spec)
        }
        return spec
    }

    private static func text(_ action: DeploymentStep.Action) -> String {
        switch action {
        case .stage(let target, _), .revert(let target):
            "stage \(target.action) \(target.spec?.command.last ?? "") for"
        case .promote: "promote"
        case .takeTurn: "give the turn to"
        case .judge(_, let phase, let note): "judge as \(phase) (\(note ?? ""))"
        case .close: "close"
        }
    }

    static func text(_ request: NodeRequest) -> String {
        switch request {
        case .read(let key): "read \(key)"
        case .change(let key, .declare(let spec)): "declare \(key) as \(spec.command[1])"
        case .change(let key, .run(let spec)): "run \(key) as \(spec.command[1])"
        case .change(let key, .deploy(let step, _)):
            "\(Self.text(step.action)) \(key) in \(step.isRevert ? "the revert of " : "")\(step.number)"
        case .change(let key, .removeRevision(let number)): "remove \(key) at \(number)"
        case .change(let key, .remove): "remove \(key)"
        case .change(let key, .start): "start \(key)"
        case .change(let key, .automatic(let change)): "\(change) of \(key)"
        case .change(let key, .stop), .change(let key, .stopTemplateKey): "stop \(key)"
        case .change(let key, .restart): "restart \(key)"
        case .change(let key, .move(let host)): "move \(key) to \(host)"
        case .change(let key, .decideMove(let move)):
            "set move \(move.number) of \(key) to \(move.phase)"
        case .change(let key, .schedule(let change)): "\(change) of \(key)"
        case .change(let key, .pauseQueue(let pause)): "\(pause == nil ? "resume" : "pause") \(key)"
        case .change(let key, .window(let change)): "\(change) of \(key) in a window"
        case .listKeys: "list the keys"
        case .listUnlearned(let prefix): "list the unlearned records of \(prefix)"
        case .syncAll: "learn everything"
        case .createCluster(let name): "form \(name)"
        case .join: "enter a cluster"
        case .admit(let admission): "admit \(admission.host)"
        case .remove(let host): "remove \(host)"
        case .departure(let request): "\(request)"
        case .rekey: "rotate the host key"
        case .drain(let host, let drain): "\(drain == nil ? "undrain" : "drain") \(host)"
        case .setReplacementDelay(let delay):
            "replace voters after \(delay?.description ?? "never")"
        case .setVoters(let voterCount, let hosts):
            "have \(voterCount) voters \(hosts.map(\.text).joined(separator: ", "))"
        case .rebalance: "balance the services"
        case .recover(_, _, .some): "release the hold"
        case .recover(let lost, _, nil):
            "recover without \(lost.map(\.text).joined(separator: ", "))"
        case .restore(let rows, _): "restore \(rows.count) rows"
        case .backup: "back up"
        case .syncClock: "get the cluster time"
        case .readEntry(let entry, _): "get \(entry)"
        case .changeEntry(let entry, .delete, _): "delete \(entry)"
        case .changeEntry(let entry, .put(let put), _):
            "put \(entry) \(String(decoding: put.value, as: UTF8.self)), \(put.condition), "
                + "bound to \(put.bindings)"
        }
    }
}
