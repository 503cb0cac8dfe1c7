import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The progress of a simulation in which one wall clock is wrong.
struct WrongClockState: Sendable {
    /// The amount by which the wrong clock is ahead.
    var error = Duration.zero
    var tickCount = 0
    /// The time at which each host's agent was last killed.
    var restarts: [Int: VirtualTime] = [:]
}

/// Steps one wall clock and restarts one agent at a time, which must not move the cluster time (I38).
extension Simulation {
    /// The errors of the wrong clock in hours, which include a board without a battery.
    private static let clockErrorHours = [0, 1, -1, 24, -24, 120_000, -470_000]
    private static let timeToleranceMilliseconds: Int64 = 5000

    mutating func stepWrongClock() {
        // The plan takes effect once the cluster has formed.
        guard let wrong = self.settings.hostWithWrongClock, self.plan != .faultFree else { return }
        self.wrongClock.tickCount += 1
        if self.wrongClock.tickCount > 8, self.occurs(10) {
            self.statistics.wallClockSteps += 1
            let error = Duration.seconds(3600 * self.random.pick(Self.clockErrorHours))
            self.stepWallClock(of: wrong, by: error - self.wrongClock.error)
            self.wrongClock.error = error
        }
        if self.wrongClock.tickCount == 60, self.settings.hasWitness {
            self.cutPower(self.random.below(2))
        }
        let host = self.random.below(self.hosts.count)
        if self.wrongClock.tickCount.isMultiple(of: 28), self.hosts[host].node != nil {
            self.statistics.agentCrashes += 1
            self.wrongClock.restarts[host] = self.now
            self.killAgent(host)
            self.restartAgent(host, after: self.random.duration(upTo: .seconds(1)))
        }
        self.checkClusterTime(is: self.wallTime(of: (wrong + 1) % self.hosts.count))
    }

    private mutating func checkClusterTime(is time: WallTime) {
        for host in self.hosts {
            // An agent that has just started has yet to ask for the other clocks.
            guard self.wrongClock.restarts[host.index].map({ self.now - $0 > .seconds(4) }) ?? true,
                let local = host.node?.value.clusterTime(at: host.clock.read(at: self.now))
            else { continue }
            let error = local.milliseconds - time.milliseconds
            guard abs(error) > Self.timeToleranceMilliseconds else { continue }
            self.checker.fail(
                .timeIsSteady, "the cluster time on \(host.name) is off by \(error) ms")
        }
        for key in self.keys {
            guard let value = self.checker.registers[.key(key)]?.newest?.value,
                let decided = (try? KeyRecord(bytes: value))?.schedule?.decidedThrough,
                decided.milliseconds > time.milliseconds + Self.timeToleranceMilliseconds
            else { continue }
            self.checker.fail(.timeIsSteady, "the ticks of \(key) are decided through \(decided)")
        }
    }
}
