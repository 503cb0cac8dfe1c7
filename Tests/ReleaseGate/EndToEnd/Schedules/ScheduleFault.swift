import Glibc
import HoldfastCommand

@testable import ClusterHarness

/// A fault that the schedule stress test injects into three hosts that run jobs every second.
enum ScheduleFault: CaseIterable {
    case killHost
    /// Kills two hosts, which leaves the third without a quorum.
    case killTwoHosts
    case killAgent
    case killTwoAgents
    case killGuard
    /// Restarts an agent cleanly, as an upgrade does.
    ///
    /// Its guard and jobs keep running.
    case upgradeAgent
    case upgradeGuard
    /// Temporarily sets the third host's clock one hour ahead.
    ///
    /// The next case sets it one hour back.
    case setClockForward
    case setClockBack
    /// Shifts the third host's clock by an hour and kills another host.
    ///
    /// The two remaining hosts cannot tell which clock is correct.
    case setClockAndKillHost

    /// Injects the fault, waits for a random time, and reverts the fault.
    func inject(_ cluster: Cluster, _ clock: SteppedClock, _ generator: inout TestRandom) throws {
        let victims = cluster.hosts.shuffled(using: &generator)
        let victim = victims[0]
        switch self {
        case .killHost:
            victim.kill()
            Self.sleepRandomly(&generator)
            try victim.start()
        case .killTwoHosts:
            victims.prefix(2).forEach { $0.kill() }
            Self.sleepRandomly(&generator)
            for host in victims.prefix(2) { try host.start() }
        case .killAgent:
            victim.killAgent()
            Self.sleepRandomly(&generator)
            try victim.startAgent()
        case .killTwoAgents:
            victims.prefix(2).forEach { $0.killAgent() }
            Self.sleepRandomly(&generator)
            for host in victims.prefix(2) { try host.startAgent() }
        case .killGuard:
            victim.killGuard()
            Self.sleepRandomly(&generator)
            try victim.startGuard()
        case .upgradeAgent:
            victim.agent?.signal(SIGTERM)
            guard victim.agent?.waitForExit(10) != nil else {
                throw HarnessError("the agent of \(victim.name) did not end by SIGTERM")
            }
            try victim.startAgent()
        case .upgradeGuard:
            victim.guardProcess?.signal(SIGHUP)
            Self.sleepRandomly(&generator)
            guard victim.guardProcess?.isAlive == true else {
                throw HarnessError("the guard of \(victim.name) ended by SIGHUP")
            }
        case .setClockForward, .setClockBack:
            try clock.step(toSeconds: self == .setClockBack ? -3600 : 3600)
            MonotonicClock.sleep(1.5)
            try Self.requireClockWarning(cluster.hosts[2])
            Self.sleepRandomly(&generator)
            try clock.step(toSeconds: 0)
        case .setClockAndKillHost:
            try clock.step(toSeconds: Bool.random(using: &generator) ? -3600 : 3600)
            cluster.hosts[0].kill()
            Self.sleepRandomly(&generator)
            try cluster.hosts[0].start()
            try cluster.waitUntilServing()
            try clock.step(toSeconds: 0)
        }
    }

    private static func sleepRandomly(_ generator: inout TestRandom) {
        MonotonicClock.sleep(Double.random(in: 0.2...3.5, using: &generator))
    }

    /// Waits until the host warns about its clock, which confirms that the clock change took
    /// effect.
    private static func requireClockWarning(_ host: TestHost) throws {
        try MonotonicClock.wait(20, until: "\(host.name) to warn of its clock") {
            let warnings = try host.api.send(.status).warnings
            return warnings.contains { $0.contains("the clock of \(host.name) is 1h") }
        }
    }
}
