import Glibc

@testable import ClusterHarness

/// What is done to three hosts that take ticks of a second.
enum TickBlow: CaseIterable {
    case killHost
    /// The third has no quorum meanwhile.
    case killTwoHosts
    case killAgent
    case killTwoAgents
    case killGuard
    /// The agent is ended and started again, its guard and what that runs stay: an upgrade.
    case upgradeAgent
    case upgradeGuard
    /// The clock of the third host shows an hour more, or less, for a while.
    case setClockForward
    case setClockBack
    /// The same, and another host is killed: of two clocks nobody knows which one is right.
    case setClockAndKillHost

    /// Strikes, waits a while, and puts everything back.
    func strike(_ cluster: Cluster, _ clock: SteppedClock, _ chance: inout Chance) throws {
        let victims = cluster.hosts.shuffled(using: &chance)
        let victim = victims[0]
        switch self {
        case .killHost:
            victim.kill()
            Self.wait(&chance)
            try victim.start()
        case .killTwoHosts:
            victims.prefix(2).forEach { $0.kill() }
            Self.wait(&chance)
            for host in victims.prefix(2) { try host.start() }
        case .killAgent:
            victim.killAgent()
            Self.wait(&chance)
            try victim.startAgent()
        case .killTwoAgents:
            victims.prefix(2).forEach { $0.killAgent() }
            Self.wait(&chance)
            for host in victims.prefix(2) { try host.startAgent() }
        case .killGuard:
            victim.killGuard()
            Self.wait(&chance)
            try victim.startGuard()
        case .upgradeAgent:
            victim.agent?.signal(SIGTERM)
            guard victim.agent?.waitForEnd(10) != nil else {
                throw Trouble("the agent of \(victim.name) did not end by SIGTERM")
            }
            try victim.startAgent()
        case .upgradeGuard:
            victim.guardProcess?.signal(SIGHUP)
            Self.wait(&chance)
            guard victim.guardProcess?.isAlive == true else {
                throw Trouble("the guard of \(victim.name) ended by SIGHUP")
            }
        case .setClockForward, .setClockBack:
            try clock.step(toSeconds: self == .setClockBack ? -3600 : 3600)
            Instant.pause(1.5)
            try Self.requireWarning(cluster.hosts[2])
            Self.wait(&chance)
            try clock.step(toSeconds: 0)
        case .setClockAndKillHost:
            try clock.step(toSeconds: Bool.random(using: &chance) ? -3600 : 3600)
            cluster.hosts[0].kill()
            Self.wait(&chance)
            try cluster.hosts[0].start()
            try cluster.waitUntilServing()
            try clock.step(toSeconds: 0)
        }
    }

    private static func wait(_ chance: inout Chance) {
        Instant.pause(Double.random(in: 0.2...3.5, using: &chance))
    }

    /// The clock was set indeed, and the host knows it.
    private static func requireWarning(_ host: TestHost) throws {
        try Instant.wait(20, until: "\(host.name) to warn of its clock") {
            let warnings = try host.api.status().warnings
            return warnings.contains { $0.contains("the clock of this host is 3") }
        }
    }
}
