import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The chosen records of a pool, from which the overlap of voluntary stops is checked (I40).
struct PoolCheckerState: Sendable {
    /// Whether only the moves and the jobs' own defects end runs.
    let isCalm: Bool
    var minimumHealthyTime = ServiceCondition.minimumHealthyTime
    var records: [String: KeyRecord] = [:]
    /// When the present run of each instance became ready.
    var readySince: [String: VirtualTime] = [:]
    /// The instances that a move or a deployment has stopped while they were ready, until they work or are broken.
    var stops: [String: (token: Token, time: VirtualTime)] = [:]
    /// Whether a stopped instance has worked again since the latest deployment began.
    private var hasProof = false
    private var latestDeployment: UInt64 = 0

    init(isCalm: Bool) { self.isCalm = isCalm }

    /// Notes a chosen record, and returns the violation that it shows.
    mutating func observe(_ key: String, _ record: KeyRecord, at now: VirtualTime) -> String? {
        // Clocks drift, so the limits are a little below the minimum healthy time and C18's timeout.
        let limit = self.minimumHealthyTime * 9 / 10
        for (other, stop) in self.stops {
            let works = now - (self.readySince[other] ?? now) >= limit
            self.hasProof = self.hasProof || works
            if works || now - stop.time >= .seconds(29) { self.stops[other] = nil }
        }
        if record.fence > self.latestDeployment {
            (self.latestDeployment, self.hasProof) = (record.fence, false)
        }
        let old = self.records.updateValue(record, forKey: key)
        let wasServing = old?.isServing == true && old?.token == record.token
        self.readySince[key] = !record.isServing ? nil : wasServing ? self.readySince[key] : now
        if let last = record.lastOutcome, last.token > self.stops[key]?.token ?? 0,
            last.status == .failed || last.status == .succeeded
        {
            self.stops[key] = nil
        }
        if record.job == nil { self.stops[key] = nil }
        // A client's delayed declaration is not a deployment, and takes no turn.
        let isReplaced =
            old?.mark ?? record.mark != nil && record.job != nil
            && record.job?.generation != old?.job?.generation
        guard wasServing, isReplaced || record.isLeaving && record.move?.wasReady == true else {
            return nil
        }
        // An instance that no host can run is broken at once.
        defer { if record.job?.spec.placement.require.isEmpty == false { self.stops[key] = nil } }
        self.stops[key] = (record.token, now)
        let others = self.stops.keys.filter { $0 != key }.sorted()
        if let other = others.first(where: { !self.hasProof || self.readySince[$0] == nil }) {
            return "\(key) is stopped while \(other) is moving"
        }
        if self.stops.count > max(1, self.records.count / 4) {
            return "\(key) is stopped while \(others) are unproven"
        }
        return self.isCalm && self.readySince.isEmpty ? "\(key) was the last ready instance" : nil
    }
}

/// The clients and the final check of the `pools` profile.
extension Simulation {
    mutating func sendPoolRequest() {
        let unstarted = self.keys.filter { self.chosen($0)?.token ?? 0 == 0 }
        guard unstarted.isEmpty else {
            for key in unstarted where self.chosen(key)?.job == nil { self.declareInstance(key) }
            return
        }
        // Several operators act at once.
        for _ in 0...self.random.below(2) {
            let other = self.random.pick(self.names)
            let request: NodeRequest =
                switch self.random.below(10) {
                case 0..<3: .drain(other, HostRecord.Drain(until: nil))
                case 3..<7: .drain(other, nil)
                case 7: .rebalance(isDryRun: false)
                default: .change(self.random.pick(self.keys), .move(to: other))
                }
            self.request(request, on: self.random.below(self.hosts.count))
        }
    }

    private mutating func declareInstance(_ key: Key) {
        self.uniqueCounter += 1
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"])
        spec.restart = RestartPolicy(
            condition: .always, delay: .milliseconds(100), maximumDelay: .seconds(2))
        spec.restart.moveAfter = self.random.pick([1, 2, 3])
        spec.stop.grace = .seconds(1)
        spec.placement.spread = self.random.pick([.none, .host])
        var behavior = SimulatedJobBehavior(
            on: self.hosts.indices.filter { _ in self.random.chance(0.3) })
        self.drawPlan(&spec, &behavior)
        spec.environment = behavior.environment
        self.request(.change(key, .declare(spec)), on: self.random.below(self.hosts.count))
    }

    /// Requires that no move is left, and that each service on a drained host says why it is there (I41).
    mutating func requireEndedMoves() {
        guard self.settings.hasPools else { return }
        for key in self.keys where self.canConverge(key) {
            guard let record = self.chosen(key), let host = record.holder?.session.host else {
                continue
            }
            if let move = record.move, move.isInProgress || move.isUnsettled {
                self.checker.fail(.movesEnd, "the move of \(key) is still \(move.phase)")
            }
            guard let drained = self.chosenHost(host), drained.drain != nil else { continue }
            let hasAlternative = self.hosts.contains {
                !self.isWitness($0) && self.chosenHost($0.name)?.drain == nil
            }
            if let move = record.move, move.origin == host, move.drain == drained.drainCount,
                move.reason != nil,
                move.isFailure || move.phase == .blocked && !hasAlternative
            {
                continue
            }
            self.checker.fail(
                .movesEnd,
                "\(key) stays on \(host) without a reason: \(String(describing: record.move))")
        }
        for host in self.hosts.indices {
            let id = self.request(.rebalance(isDryRun: true), on: host)
            self.run(for: .milliseconds(100))
            if case .membership(.refused(.rebalancing))? = id.flatMap({ self.responses[$0] }) {
                self.checker.fail(.movesEnd, "the balance on \(self.names[host]) does not end")
            }
        }
    }
}
