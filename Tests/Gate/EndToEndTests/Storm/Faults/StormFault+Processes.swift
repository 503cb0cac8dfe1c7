import Glibc

@testable import ClusterHarness

/// Processes that are killed, stopped or replaced.
extension StormFault {
    static let ofProcesses = [
        Self.killChild, .freezeChildren, .killAgent, .freezeAgent, .killGuard, .freezeGuard,
        .killAllAgents, .killHost, .freezeHost, .stopHost, .killGuardOverFrozenChildren,
        .upgradeAgent, .upgradeGuard, .upgradeStartingGuard, .guardStaysDead,
    ]

    private static let killChild = StormFault("kill child", costs: .processes) { place in
        var chance = place.chance
        if let number = place.children.randomElement(using: &chance) { kill(number, SIGKILL) }
        return {}
    }

    private static let freezeChildren = StormFault("freeze children", costs: .processes) {
        $0.stop([], children: true)
    }

    private static let killAgent = StormFault("kill agent", costs: .quorum) { place in
        place.host.agent?.signal(SIGKILL)
        return {}
    }

    private static let freezeAgent = StormFault("freeze agent", costs: .quorum) {
        $0.stop([$0.host.agent])
    }

    private static let killGuard = StormFault("kill guard", costs: .processes) { place in
        place.host.guardProcess?.signal(SIGKILL)
        return {}
    }

    /// No service manager starts the guard again before other hosts have taken over its jobs.
    private static let guardStaysDead = StormFault("guard stays dead", costs: .processes) { place in
        var chance = place.chance
        if Bool.random(using: &chance) { place.host.agent?.signal(SIGKILL) }
        place.host.guardProcess?.signal(SIGKILL)
        Instant.pause(place.cluster.term * 1.5)
        return {}
    }

    /// The kernel kills it at the deadline (G4).
    private static let freezeGuard = StormFault("freeze guard", costs: .processes) {
        $0.stop([$0.host.guardProcess])
    }

    /// Nobody is left who remembers what was not written down.
    private static let killAllAgents = StormFault(
        "kill all agents", costs: .quorum, needs: [.otherHosts]
    ) { place in
        for host in place.cluster.hosts { host.agent?.signal(SIGKILL) }
        return {}
    }

    private static let killHost = StormFault("kill host", costs: .quorum) { place in
        place.host.agent?.signal(SIGKILL)
        place.host.guardProcess?.signal(SIGKILL)
        return {}
    }

    /// As a virtual machine that is suspended; its kernel goes on.
    private static let freezeHost = StormFault("freeze host", costs: .quorum) {
        $0.stop([$0.host.agent, $0.host.guardProcess], children: true)
    }

    /// As a service manager does it: the guard with its children, then the agent.
    private static let stopHost = StormFault("stop host", costs: .quorum) { place in
        place.host.guardProcess?.signal(SIGTERM)
        _ = place.host.guardProcess?.waitForEnd(5)
        place.host.agent?.signal(SIGTERM)
        return {}
    }

    /// Its children froze at the deadline, and the next guard finds them so (G8).
    private static let killGuardOverFrozenChildren = StormFault(
        "kill guard over frozen children", costs: .quorum
    ) { place in
        place.host.agent?.signal(SIGSTOP)
        // Past the deadline, and before the end of the lease.
        Instant.pause(place.cluster.term * 0.85)
        place.host.guardProcess?.signal(SIGKILL)
        return { place.host.agent?.signal(SIGCONT) }
    }

    private static let upgradeAgent = StormFault("upgrade agent", costs: .nothing) { place in
        place.host.agent?.signal(SIGTERM)
        _ = place.host.agent?.waitForEnd(5)
        try place.host.startAgent()
        return {}
    }

    private static let upgradeGuard = StormFault("upgrade guard", costs: .nothing) { place in
        var chance = place.chance
        for _ in 0..<Int.random(in: 1...3, using: &chance) {
            place.host.guardProcess?.signal(SIGHUP)
            Instant.pause(Double.random(in: 0...0.2, using: &chance))
        }
        return {}
    }

    /// It must not end by it: a service manager may reload what it has just started.
    private static let upgradeStartingGuard = StormFault(
        "upgrade starting guard", costs: .processes
    ) { place in
        var chance = place.chance
        place.host.guardProcess?.signal(SIGKILL)
        guard place.host.guardProcess?.waitForEnd(5) != nil else { return {} }
        let logSize = TestFile.size(place.host.guardLog)
        try place.host.startGuard()
        // No program can survive SIGHUP before its first instruction, which may come late under load.
        let status = "/proc/\(place.host.guardProcess?.processID ?? 0)/status"
        try Instant.wait(20, every: 0.001, until: "the guard to block SIGHUP or to log") {
            let mask = TestFile.read(status).split(separator: "\n").first {
                $0.hasPrefix("SigBlk:")
            }
            return mask?.last?.hexDigitValue.map { $0 & 1 == 1 } == true
                || TestFile.size(place.host.guardLog) > logSize
        }
        Instant.pause(Double.random(in: 0...0.05, using: &chance))
        place.host.guardProcess?.signal(SIGHUP)
        return {}
    }
}
