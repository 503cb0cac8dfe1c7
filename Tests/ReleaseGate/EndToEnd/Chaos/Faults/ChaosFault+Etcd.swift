import Glibc
import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

/// Chaos faults of etcd, and of the links between it and the hosts.
extension ChaosFault {
    static let etcdFaults = [
        Self.killLeader, .stallLeaderDisk, .partitionMember, .cutVoterFromEtcd, .slowTakeover,
        .slowEtcd,
        .fillQuota, .stopEtcd, .restoreSnapshot,
    ]

    private static func etcdFault(
        _ name: String, impact: Impact = .disruptsProcesses, isExclusive: Bool = false,
        _ inject: @escaping @Sendable (FaultContext, EtcdServers) throws -> Revert
    ) -> ChaosFault {
        ChaosFault(
            name, impact: impact, requirements: [.etcd],
            isExclusive: isExclusive
        ) { context in
            guard let etcd = context.cluster.etcd else { throw HarnessError("there is no etcd") }
            return try inject(context, etcd)
        }
    }

    private static let killLeader = Self.etcdFault("kill etcd leader", isExclusive: true) {
        _, etcd in
        etcd.leader.process?.kill()
        return etcd.start
    }

    private static let stallLeaderDisk = Self.etcdFault("stall etcd leader") { _, etcd in
        let disk = etcd.leader.disk
        if disk?.isStalled == false { try disk?.stall() }
        return { disk?.resume() }
    }

    /// Cuts a member off from the other members, while the hosts still reach it.
    private static let partitionMember = Self.etcdFault("partition etcd member") { context, etcd in
        var generator = context.generator
        let member = etcd.members[Int.random(in: 0..<3, using: &generator)]
        return try context.setLinks(from: [member.name], to: etcd.members.map(\.name), .cut)
    }

    private static let cutVoterFromEtcd = Self.etcdFault("cut voter from etcd") { context, etcd in
        let voter = (try? context.cluster.voter) ?? context.host
        return try context.setLinks(from: [voter.name], to: etcd.members.map(\.name), .cut)
    }

    /// Stops the voter while calls and responses are so late that many of them time out.
    private static let slowTakeover = Self.etcdFault("slow takeover") { context, etcd in
        let voter = (try? context.cluster.voter) ?? context.host
        var slow = LinkConditions.healthy
        slow.delay = 0.01...0.15
        let heal = try context.setLinks(
            from: context.cluster.hosts.map(\.name), to: etcd.members.map(\.name), slow)
        let resume = context.suspend([voter.agent])
        MonotonicClock.sleep(context.cluster.leaseSeconds)
        try resume()
        return heal
    }

    private static let slowEtcd = Self.etcdFault("slow etcd", impact: .harmless, isExclusive: true)
    {
        context, etcd in
        let delay = context.cluster.leaseSeconds / 12
        return try context.setLinks(
            from: context.cluster.hosts.map(\.name), to: etcd.members.map(\.name),
            LinkConditions(delay: delay...delay))
    }

    private static let fillQuota = Self.etcdFault("full etcd", isExclusive: true) {
        context, etcd in
        try etcd.exhaustQuota()
        try context.waitForProblem(.storeUnavailable, saying: "quota")
        return etcd.freeSpace
    }

    private static let stopEtcd = Self.etcdFault("stop etcd", isExclusive: true) { _, etcd in
        etcd.kill()
        MonotonicClock.sleep(20)
        return etcd.start
    }

    /// Restores a snapshot, which the voter repairs with the changes that it has made since (V13).
    private static let restoreSnapshot = Self.etcdFault("restore etcd", isExclusive: true) {
        context, etcd in
        try etcd.saveSnapshot()
        MonotonicClock.sleep(context.cluster.leaseSeconds)
        try etcd.restoreSnapshot()
        try etcd.start()
        return { try context.cluster.retryUntilSuccess("holdfast kv put repaired 1 --replace") }
    }
}

extension FaultContext {
    /// Sets both directions of the links between two groups, and returns a closure that heals them.
    func setLinks(
        from first: [String], to second: [String], _ conditions: LinkConditions
    )
        throws -> ChaosFault.Revert
    {
        let network = try self.cluster.network
        func set(_ conditions: LinkConditions) {
            for one in first {
                for other in second {
                    network.set(from: one, to: other, conditions)
                    network.set(from: other, to: one, conditions)
                }
            }
        }
        set(conditions)
        return { set(.healthy) }
    }

    /// Waits until the voter reports a problem, and then until every lease has expired.
    func waitForProblem(_ kind: FindingDocument.Kind, saying text: String) throws {
        try MonotonicClock.wait(30, until: "the voter to report \(kind)") {
            let problems = try self.cluster.voter.api.send(.status).problems
            return problems.contains { $0.kind == kind && $0.text.contains(text) }
        }
        MonotonicClock.sleep(self.cluster.leaseSeconds)
    }
}
