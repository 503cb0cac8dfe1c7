import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords

/// Checks that a change has its own effect, and no later one (I76, I77).
extension Simulation {
    /// Requires that every proposal which a voter stores is chosen or overwritten soon.
    mutating func requireSettledProposals() {
        guard self.violation == nil, self.hasQuorum, !self.hasExternalStore else { return }
        func proposals(_ simulation: Simulation) -> Set<String> {
            var found: Set<String> = []
            for host in simulation.originalHosts
            where simulation.isInCluster(host) && host.node?.value.isVoter == true {
                for (register, accepted) in host.disk.durable.registers
                where register.bucket != RegisterID.sessionBucket
                    && !accepted.isTombstone(of: register)
                {
                    let chosen = simulation.checker.registers[register]?.newest?.ballot
                    guard chosen.map({ $0 < accepted.ballot }) ?? true else { continue }
                    found.insert("\(host.name) keeps \(register) at \(accepted.ballot)")
                }
            }
            return found
        }
        // Some proposals are merely in flight.
        let earlier = proposals(self)
        guard !earlier.isEmpty else { return }
        self.run(for: .seconds(5))
        if let proposal = proposals(self).intersection(earlier).min() {
            self.checker.fail(.unknownOutcomeEnds, "\(proposal), which is not chosen")
        }
    }

    mutating func checkLaunchedJob(_ name: RunID, _ spec: JobSpec) {
        guard let claimed = self.checker.claimedCommands[name], claimed != spec.command,
            let key = try? Key(name.key), let record = self.chosen(key), record.token == name.token,
            record.task == nil, record.holder?.generation != record.job?.generation,
            record.job?.spec.command == spec.command
        else { return }
        self.checker.fail(
            .launchIsClaimedJob, "\(name) was claimed for \(claimed), and runs \(spec.command)")
    }
}
