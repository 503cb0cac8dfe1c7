import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The clients of the `supervision` profile, whose jobs have hooks, probes and dependencies, and
/// cannot run on some hosts.
extension Simulation {
    mutating func sendSupervisionRequest() {
        let host = self.random.below(self.hosts.count)
        let index = self.random.below(self.keys.count)
        let key = self.keys[index]
        let other = self.random.pick(self.names)
        let request: NodeRequest
        switch self.chosen(key)?.job == nil ? 0 : self.random.below(20) {
        case 0..<4: request = .change(key, .declare(self.drawSupervisedSpec(index)))
        case 4..<6 where self.chosen(key)?.job?.spec.start == .onDemand:
            request = .change(key, .automatic(.startForConnection))
        case 4..<8: request = .change(key, .start)
        case 8: request = .change(key, .stop)
        case 9: request = .change(key, .remove)
        case 10..<12: request = .change(key, .restart)
        case 12..<16: request = .change(key, .move(to: other))
        case 16 where !self.settings.isCalm: request = .drain(other, HostRecord.Drain(until: nil))
        case 17: request = .drain(other, nil)
        case 18: request = .rebalance(isDryRun: false)
        default: request = .read(key)
        }
        self.request(request, on: host)
    }

    /// Ends all drains after the faults have ended.
    mutating func stepSupervision() {
        guard self.settings.hasSupervision, !self.settings.hasPools, self.haveFaultsEnded,
            self.plan.requests > 0
        else {
            return
        }
        for name in self.names where self.chosenHost(name)?.drain != nil {
            self.request(.drain(name, nil), on: self.random.below(self.hosts.count))
        }
    }

    /// Returns a random job for the key with the given index, which may depend on earlier keys.
    private mutating func drawSupervisedSpec(_ index: Int) -> JobSpec {
        var spec = self.drawSpec()
        // The model of the clients does not include the starts that dependents cause.
        if index < self.keys.count - 1 { spec.start = .automatic }
        spec.stop.grace = min(spec.stop.grace, .seconds(1))
        // Without a delay, a job that fails everywhere would take most of the simulation's time.
        spec.restart.delay = max(spec.restart.delay, .milliseconds(100))
        spec.restart.moveAfter = self.random.pick([1, 2, 3])
        spec.dependencies = self.keys[..<index].filter { _ in self.random.chance(0.35) }
        if self.random.chance(0.3) {
            spec.placement.prefer = [Label(name: "host", value: self.random.pick(self.names).text)]
        }
        var behavior = SimulatedJobBehavior(
            .launchFails, on: self.hosts.indices.filter { _ in self.random.chance(0.4) })
        if spec.schedule == nil {
            if self.random.chance(0.3) {
                spec.restart.limit = .init(count: 2, within: .seconds(60))
            }
            self.drawPlan(&spec, &behavior)
        }
        spec.environment = behavior.environment
        return spec
    }

    mutating func drawPlan(_ spec: inout JobSpec, _ behavior: inout SimulatedJobBehavior) {
        var plan = RunPlan()
        var defects: [SimulatedJobBehavior.Defect] = [.launchFails, .exits]
        if self.random.chance(0.5) {
            plan.preStart = (0...self.random.below(2)).map { .init(command: ["hook", "\($0)"]) }
            defects.append(.preStartFails)
        }
        if !self.settings.hasPools, self.random.chance(0.25) {
            spec.restart.condition = self.random.pick([.onFailure, .never])
            spec.successCodes = [0, 3]
            behavior.exitCode = self.random.pick([0, 3])
        } else {
            spec.restart.condition = .always
            if self.random.chance(0.6) {
                let isNotified = self.random.chance(0.5)
                plan.ready = ReadinessCheck(
                    waitsForNotification: isNotified, probe: isNotified ? nil : .tcp(port: 1),
                    timeout: SimulatedRunner.readyTimeout)
                defects += [.neverReady, .neverReady]
            }
            if self.random.chance(0.6) {
                var health =
                    self.random.chance(0.5)
                    ? HealthCheck(probe: .command(["probe"]))
                    : HealthCheck(watchdog: SimulatedRunner.watchdog)
                health.interval = .milliseconds(400)
                health.timeout = .milliseconds(400)
                health.retries = self.random.pick([1, 2])
                plan.health = health
                defects += [.hangs, .hangs]
            }
            if self.random.chance(0.2) { plan.stopCommand = ["stop"] }
        }
        spec.plan = plan
        if spec.kind == .oneTime { spec.restart.limit = nil }
        behavior.defect = self.random.pick(defects)
    }
}
