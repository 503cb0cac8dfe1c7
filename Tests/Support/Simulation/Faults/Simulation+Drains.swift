import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The progress of a simulation in which hosts are drained and one is lost.
struct DrainState: Sendable {
    var tickCount = 0
    var drainedHosts: [Int] = []
    var victim = 0
    /// The host that stays off, even after the other faults have ended.
    var lostHost: Int?
    /// When each key began to wait without a reason, and the token that it had.
    var waits: [Key: (since: VirtualTime, token: Token)] = [:]
}

/// Drains most hosts and cuts the power of one, after which due work must still run (I39).
extension Simulation {
    /// The limit exceeds a lease, a stop and a restart delay together.
    private static let waitLimit = Duration.seconds(15)

    mutating func stepDrains() {
        // The plan takes effect once the cluster has formed.
        guard self.settings.hasDrains, self.plan != .faultFree else { return }
        self.drains.tickCount += 1
        if self.drains.tickCount == 16 {
            let servers = self.hosts.indices.filter { !self.isWitness(self.hosts[$0]) }
            let victim = self.random.pick(servers)
            let drained = servers.filter { self.random.chance($0 == victim ? 0.15 : 0.85) }
            (self.drains.victim, self.drains.drainedHosts) = (victim, drained)
        } else if self.drains.tickCount == 40 {
            self.statistics.powerCuts += 1
            self.drains.lostHost = self.drains.victim
            self.cutPower(self.drains.victim)
        }
        for host in self.hosts.indices where self.drains.tickCount.isMultiple(of: 4) {
            let isWanted = self.drains.drainedHosts.contains(host)
            guard isWanted != (self.chosenHost(self.names[host])?.drain != nil) else { continue }
            self.request(
                .drain(self.names[host], isWanted ? .init(until: nil) : nil),
                on: self.random.below(self.hosts.count))
        }
        if self.haveFaultsEnded { for key in self.keys { self.checkProgress(of: key) } }
    }

    /// Runs while the drains and the loss remain, and then ends them.
    mutating func runWithDrains() {
        guard self.settings.hasDrains else { return }
        self.run(for: self.settings.convergencePhase)
        if self.hasPermittedHost(for: nil) { self.requireFinishedTasks() }
        (self.drains.lostHost, self.drains.drainedHosts) = (nil, [])
        self.restartAll(self.drains.victim)
    }

    /// Returns a random job, which may depend on earlier keys if hosts are drained.
    mutating func drawSpec(of key: Key) -> JobSpec {
        var spec = self.drawSpec()
        guard self.settings.hasDrains else { return spec }
        // The model of the clients does not include the starts that dependents cause.
        spec.start = .automatic
        spec.dependencies = self.keys.prefix { $0 != key }.filter { _ in self.random.chance(0.5) }
        return spec
    }

    /// Returns whether an eligible host is up, and not every eligible host is drained.
    private func hasPermittedHost(for placement: Placement?) -> Bool {
        let eligible = self.hosts.filter { $0.satisfies(placement) && !self.isWitness($0) }
        return eligible.contains { $0.index != self.drains.lostHost }
            && eligible.contains { self.chosenHost($0.name)?.drain == nil }
    }

    private mutating func checkProgress(of key: Key) {
        guard let record = self.chosen(key), let problem = self.unexplainedWait(of: key, record)
        else {
            self.drains.waits[key] = nil
            return
        }
        guard let wait = self.drains.waits[key], wait.token == record.token else {
            self.drains.waits[key] = (self.now, record.token)
            return
        }
        if self.now - wait.since > Self.waitLimit { self.checker.fail(.dueWorkRuns, problem) }
    }

    /// Describes work of a key that is due and could run, but does not.
    private func unexplainedWait(of key: Key, _ record: KeyRecord) -> String? {
        guard self.hasPermittedHost(for: record.job?.spec.placement) else { return nil }
        func isMet(_ tick: WallTime?) -> Bool {
            record.unmetDependencies(of: key, forTick: tick, in: self).isEmpty
        }
        guard record.isScheduled else { return isMet(nil) ? self.convergenceProblem(of: key) : nil }
        let time = self.clusterTime
        if record.shouldRun, record.canStart(at: time), self.hosts(executing: key).isEmpty {
            return isMet(nil) ? "a tick of \(key) is decided, but does not run" : nil
        }
        let due = self.calendar(of: key).flatMap { $0.latestTick(through: $0.tick(dueAt: time)) }
        return isMet(due) ? self.tickConvergenceProblem(key, record) : nil
    }

    /// Checks that each scheduled dependency of a tick has succeeded since its own latest tick (I29).
    mutating func checkLaunchAfterTicks(_ name: RunID, _ spec: JobSpec) {
        guard self.settings.hasDrains || self.settings.hasOperators,
            let id = self.checker.ticks[name.key]?.claims[name.token]?.id, !id.isManual
        else { return }
        for key in spec.dependencies {
            // A host may not know a schedule yet that has just changed.
            guard let state = self.chosen(key)?.schedule,
                let latest = self.calendar(of: key)?.latestTick(through: id.tick),
                latest.milliseconds > state.since.milliseconds + 3000
            else { continue }
            let hasSucceeded = state.outcomes.contains {
                guard case .ended(let run) = $0.kind, $0.request?.hasArguments != true else {
                    return false
                }
                return run.status == .succeeded && $0.request?.tick ?? $0.first >= latest
            }
            guard !hasSucceeded else { continue }
            self.checker.fail(
                .dependenciesAreMet,
                "\(name) runs, although tick \(latest) of \(key) has not succeeded")
        }
    }
}
