import Glibc
import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

/// Chaos faults that run an operator command to change the members or voters, and interrupt it with
/// another random fault.
extension ChaosFault {
    static let membershipFaults = [
        Self.command("leave") { _ in ["leave"] },
        Self.command("rekey") { _ in ["rekey"] },
        Self.command("one voter", needs: [.voters]) { _ in ["voters", "1"] },
        Self.command("remove") { ["remove", $0.others[0].name] },
        Self.replaceHost, .recover,
    ]

    private static let interruptions = [
        "kill agent", "kill all agents", "kill host", "freeze agent", "cut off", "deaf", "mute",
    ]

    private static func command(
        _ name: String, needs: Set<Requirement> = [],
        _ arguments: @escaping @Sendable (FaultContext) -> [String]
    ) -> ChaosFault {
        ChaosFault(
            name, impact: .disruptsProcesses, requirements: needs.union([.otherHosts, .network]),
            isExclusive: true
        ) {
            try Self.interrupt(arguments($0), at: $0)
        }
    }

    private static let replaceHost = ChaosFault(
        "replace host", impact: .disruptsProcesses, requirements: [.otherHosts, .network],
        isExclusive: true
    ) { context in
        try context.host.wipe()
        try context.host.start()
        try context.host.waitUntilResponding()
        MonotonicClock.sleep(context.cluster.leaseSeconds)
        let invitation = context.cluster.scratch.path + "/invitation"
        try context.cluster.retryUntilSuccess(
            "holdfast invite > \(invitation)", at: context.others[0])
        return try Self.interrupt(
            ["join", "--in-place-of", context.host.name, "<", invitation], at: context)
    }

    /// Destroys all other hosts and recovers the cluster on the survivor (R1).
    ///
    /// In half of the cases, the other hosts first take over the survivor's jobs.
    private static let recover = ChaosFault(
        "recover", impact: .losesData, requirements: [.otherHosts, .network, .voters],
        isExclusive: true
    ) { context in
        var generator = context.generator
        if Bool.random(using: &generator) {
            try context.cluster.network.isolate([context.host.name])
            MonotonicClock.sleep(context.cluster.leaseSeconds * 1.5)
        }
        for host in context.others { host.kill() }
        for host in context.others { try host.wipe() }
        try context.cluster.network.heal()
        return {
            let lost = context.others.map(\.name).joined(separator: ",")
            try context.cluster.retryUntilSuccess(
                "holdfast recover --name test --lost \(lost)", at: context.host)
            if Bool.random(using: &generator) { context.host.killAgent() }
            try context.cluster.restoreMembership()
        }
    }

    /// Starts a `holdfast` command, and injects a random fault on a random host within 300 ms.
    private static func interrupt(_ arguments: [String], at context: FaultContext) throws -> Revert
    {
        var generator = context.generator
        let command = try ChildProcess(
            [
                "/bin/sh", "-c",
                (["exec", TestPrograms.command] + arguments).joined(separator: " "),
            ],
            output: context.cluster.scratch.path + "/operator.log",
            environment: ["HOLDFAST_SOCKET=\(context.host.socket)"])
        let delay = Double.random(in: 0...0.3, using: &generator)
        MonotonicClock.sleep(delay)
        let faults = Self.all.filter { Self.interruptions.contains($0.name) }
        guard faults.count == Self.interruptions.count,
            let fault = faults.randomElement(using: &generator),
            let host = context.cluster.hosts.randomElement(using: &generator)
        else { throw HarnessError("one of the faults \(Self.interruptions) does not exist") }
        print("interrupted after \(Int(delay * 1000)) ms by \(fault.name) \(host.name)")
        let undo = try fault.inject(context.targeting(host))
        return {
            try undo()
            try context.cluster.restartExitedProcesses()
            guard command.waitForExit(90) != nil else {
                throw HarnessError("\(arguments) does not end")
            }
            try context.cluster.restoreMembership()
        }
    }
}

extension Cluster {
    /// Restarts every agent and guard that has exited, as a service manager would.
    ///
    /// Throws if one of them exited because of an internal error or a fatal signal such as SIGSEGV.
    func restartExitedProcesses() throws {
        for host in self.hosts {
            for (name, process) in [("agent", host.agent), ("guard", host.guardProcess)] {
                guard let process, !process.isAlive, let end = process.termination else { continue }
                let crashes = [SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV]
                if end == .exited(70) || crashes.contains(where: { end == .signalled($0) }) {
                    throw HarnessError("the \(name) of \(host.name) crashed: \(end)")
                }
            }
            try host.start()
        }
    }

    /// Follows the advice of `holdfast status` until every host is a voter and accepts jobs.
    fileprivate func restoreMembership() throws {
        let deadline = MonotonicClock.now() + 120
        var lastStep = MonotonicClock.now()
        while true {
            try self.restartExitedProcesses()
            let steps = self.hosts.compactMap(self.repairMembership)
            if !steps.isEmpty { lastStep = MonotonicClock.now() }
            // Wait until the membership has been stable for one lease. An interrupted command can
            // still take effect when the voters repair its register.
            if MonotonicClock.now() - lastStep > self.leaseSeconds { return }
            guard steps.isEmpty || MonotonicClock.now() < deadline else {
                throw HarnessError("the membership cannot be restored: \(steps)")
            }
            MonotonicClock.sleep(0.3)
        }
    }

    /// Performs the next step that makes `host` a serving voter.
    ///
    /// Returns a description of the remaining problem, or `nil` if there is none.
    private func repairMembership(of host: TestHost) -> String? {
        do {
            let status = try host.api.send(.status)
            if status.problems.contains(where: { $0.kind == .removed }) {
                try host.api.send(.leave)
            } else if status.clusterID == nil {
                guard let member = self.hosts.first(where: \.isServing) else {
                    return "no member can invite \(host.name)"
                }
                let isListed = try member.api.send(.listVoters).hosts.contains(host.name)
                try host.join(member, replacing: isListed ? host.name : nil)
            } else if !host.isServing {
                return "\(host.name): \(status.summary) \(status.problems)"
            } else if try host.api.send(.listHosts).hosts.contains(where: {
                $0.isSelf && $0.isDrained == true
            }) {
                try host.api.send(EndpointRequest(.undrainHost, host.name))
            } else if let engine = status.engine {
                if engine.standbys.count == self.hosts.count - 1 { return nil }
            } else if try host.api.send(.listVoters).desiredVoterCount != self.hosts.count {
                try host.api.send(
                    EndpointRequest(.setVoterCount).with(.voterCount, self.hosts.count))
            } else if status.quorum.have == self.hosts.count {
                return nil
            }
            return "\(host.name): \(status.summary)"
        } catch {
            return "\(host.name): \(error)"
        }
    }
}
