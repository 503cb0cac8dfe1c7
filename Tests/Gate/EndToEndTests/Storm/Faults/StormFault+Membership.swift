import Glibc
import HoldfastAPI

@testable import ClusterHarness

/// Operator commands that change the members or voters, each interrupted by a random fault.
extension StormFault {
    static let ofMembership = [
        Self.command("leave") { _ in ["leave"] },
        Self.command("rekey") { _ in ["rekey"] },
        Self.command("one voter") { _ in ["voters", "1"] },
        Self.command("remove") { ["remove", $0.others[0].name] },
        Self.replaceHost, .recover,
    ]

    private static let interruptions = [
        "kill agent", "kill all agents", "kill host", "freeze agent", "cut off", "deaf", "mute",
    ]

    private static func command(
        _ name: String, _ arguments: @escaping @Sendable (StormPlace) -> [String]
    ) -> StormFault {
        StormFault(name, costs: .processes, needs: [.otherHosts, .network], comesAlone: true) {
            try Self.interrupt(arguments($0), at: $0)
        }
    }

    private static let replaceHost = StormFault(
        "replace host", costs: .processes, needs: [.otherHosts, .network], comesAlone: true
    ) { place in
        try place.host.wipe()
        try place.host.start()
        try place.host.waitUntilAnswering()
        Instant.pause(place.cluster.term)
        let invitation = place.cluster.scratch.path + "/invitation"
        try place.cluster.until("holdfast invite > \(invitation)", at: place.others[0])
        return try Self.interrupt(
            ["join", "--replace", place.host.name, "<", invitation], at: place)
    }

    /// Loses every other host, often after they have taken over the jobs of the survivor (R1).
    private static let recover = StormFault(
        "recover", costs: .data, needs: [.otherHosts, .network], comesAlone: true
    ) { place in
        var chance = place.chance
        if Bool.random(using: &chance) {
            try place.cluster.network.isolate([place.host.name])
            Instant.pause(place.cluster.term * 1.5)
        }
        for host in place.others { host.kill() }
        for host in place.others { try host.wipe() }
        try place.cluster.network.heal()
        return {
            let lost = place.others.map(\.name).joined(separator: ",")
            try place.cluster.until("holdfast recover --name test --lost \(lost)", at: place.host)
            if Bool.random(using: &chance) { place.host.killAgent() }
            try place.cluster.restoreMembership()
        }
    }

    /// Starts a command, and within 300 ms a fault on a random host.
    private static func interrupt(_ arguments: [String], at place: StormPlace) throws -> Undoing {
        var chance = place.chance
        let command = try ChildProcess(
            ["/bin/sh", "-c", (["exec", Programs.command] + arguments).joined(separator: " ")],
            output: place.cluster.scratch.path + "/operator.log",
            environment: ["HOLDFAST_SOCKET=\(place.host.socket)"])
        let delay = Double.random(in: 0...0.3, using: &chance)
        Instant.pause(delay)
        let faults = Self.all.filter { Self.interruptions.contains($0.name) }
        guard faults.count == Self.interruptions.count,
            let fault = faults.randomElement(using: &chance),
            let host = place.cluster.hosts.randomElement(using: &chance)
        else { throw Trouble("one of the faults \(Self.interruptions) does not exist") }
        print("interrupted after \(Int(delay * 1000)) ms by \(fault.name) \(host.name)")
        let undo = try fault.strike(place.at(host))
        return {
            try undo()
            try place.cluster.restartEndedProcesses()
            guard command.waitForEnd(90) != nil else { throw Trouble("\(arguments) does not end") }
            try place.cluster.restoreMembership()
        }
    }
}

extension Cluster {
    /// Starts agents and guards that have ended, as a service manager does.
    ///
    /// - Throws: `Trouble` if one of them crashed.
    func restartEndedProcesses() throws {
        for host in self.hosts {
            for (name, process) in [("agent", host.agent), ("guard", host.guardProcess)] {
                guard let process, !process.isAlive, let end = process.end else { continue }
                let crashes = [SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV]
                if end == .exited(70) || crashes.contains(where: { end == .signalled($0) }) {
                    throw Trouble("the \(name) of \(host.name) crashed: \(end)")
                }
            }
            try host.start()
        }
    }

    /// Follows the advice of `status` until every host is a voter that takes jobs.
    fileprivate func restoreMembership() throws {
        let deadline = Instant.now() + 120
        var lastStep = Instant.now()
        while true {
            try self.restartEndedProcesses()
            let steps = self.hosts.compactMap(self.repairMembership)
            if !steps.isEmpty { lastStep = Instant.now() }
            // An interrupted command may still take effect when the voters repair its register.
            if Instant.now() - lastStep > self.term { return }
            guard steps.isEmpty || Instant.now() < deadline else {
                throw Trouble("the membership cannot be restored: \(steps)")
            }
            Instant.pause(0.3)
        }
    }

    /// Takes one step for a host, and returns what was missing; `nil` if nothing was.
    private func repairMembership(of host: TestHost) -> String? {
        do {
            let status = try host.api.status()
            if status.problems.contains(where: { $0.kind == .removed }) {
                _ = try host.api.leave()
            } else if status.clusterID == nil {
                guard let member = self.hosts.first(where: \.isServing) else {
                    return "no member can invite \(host.name)"
                }
                let isListed = try member.api.voters().hosts.contains(host.name)
                try host.join(member, replacing: isListed ? host.name : nil)
            } else if !host.isServing {
                return "\(host.name): \(status.summary) \(status.problems)"
            } else if try host.api.hosts().hosts.contains(where: {
                $0.isSelf && $0.isDrained == true
            }) {
                _ = try host.api.undrain(host.name)
            } else if try host.api.voters().seats != self.hosts.count {
                _ = try host.api.vote(self.hosts.count)
            } else if status.quorum.have == self.hosts.count {
                return nil
            }
            return "\(host.name): \(status.summary)"
        } catch {
            return "\(host.name): \(error)"
        }
    }
}
