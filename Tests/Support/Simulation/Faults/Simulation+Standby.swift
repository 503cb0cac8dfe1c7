import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The accident in which a restored cluster waits on hold while the old one continues (I81).
extension Simulation {
    /// Restores a backup on a machine with a short lease, stops the old agents, and releases it.
    mutating func releaseStandby() {
        guard let (rows, options) = self.takeBackup(), let name = try? HostName("spare") else {
            return self.checker.fail(.restoreStartsNothing, "cannot take a backup")
        }
        let old = Array(self.hosts.indices)
        self.leaseDurations[old.count] = .seconds(2)
        let spare = self.addMachine(named: name)
        self.require("the spare machine") { $0.hosts[spare].node != nil }
        for request in [
            NodeRequest.restore([], nil), .restore(rows, nil), .restore([], options),
            .createCluster(name: Self.clusterName),
        ] {
            self.perform(request, on: spare)
        }
        self.require("the hold") { $0.health(of: spare)?.isOnHold == true }
        self.run(for: self.random.duration(upTo: self.lease * 3))
        if self.random.chance(0.6) { self.recoverOldCluster(old) }
        let highest = self.tokens(on: old).max() ?? 0
        if !self.tokens(on: [spare]).isEmpty {
            self.checker.fail(.restoreStartsNothing, "a job is launched during the hold")
        }
        // The guards keep their jobs until the deadline.
        for host in old { self.killAgent(host) }
        self.perform(.recover(lost: [], ending: self.hold(on: spare)), on: spare)
        self.require("the released jobs") { $0.runsJobs(among: [spare]) }
        if self.runsJobs(among: old) {
            self.checker.fail(.restoreStartsNothing, "both clusters run jobs after the release")
        } else if let token = self.tokens(on: [spare]).min(), token <= highest {
            self.checker.fail(.restoreStartsNothing, "the token \(token) follows \(highest)")
        }
    }

    private func tokens(on hosts: [Int]) -> [Token] {
        hosts.flatMap { self.hosts[$0].children.keys.map(\.token) }
    }

    private mutating func takeBackup() -> ([RegisterRow], RestoreOptions)? {
        var (rows, last) = ([RegisterRow](), RegisterID?.none)
        while let id = self.request(.backup(1, after: last), on: 0),
            self.run(within: self.lease, until: { $0.responses[id] != nil }),
            case .backup(let page, let longest) = self.responses[id]
        {
            rows += page.rows.filter(\.register.isBackedUp)
            last = page.last
            guard last == nil else { continue }
            return (rows, RestoreOptions(longestLease: longest, takenAt: self.clusterTime))
        }
        return nil
    }

    /// Loses all hosts of the old cluster but one, which then recovers it and runs the jobs.
    private mutating func recoverOldCluster(_ old: [Int]) {
        let voters = self.health(of: 0)?.status.configuration?.voters.map(\.host) ?? []
        let survivor = old.count == 2 ? 1 : self.indices(of: self.random.pick(voters))[0]
        let lost = old.filter { $0 != survivor }
        for host in lost { self.cutPower(host) }
        self.run(for: self.lease)
        self.perform(.recover(lost: lost.map { self.names[$0] }), on: survivor)
        self.require("the recovered jobs") { $0.runsJobs(among: [survivor]) }
    }
}
