package import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Stops this host while a member proves that it must not run, and collects the evidence of a second
/// cluster (M20, M21).
extension Node {
    /// The description of this host's cluster for a hello, or `nil` if it is in none.
    package var clusterSummary: ClusterSummary? {
        self.configuration.map {
            ClusterSummary(
                nameHash: StableHash.of("cluster-name", $0.name), cluster: $0.cluster,
                version: $0.version,
                isServing: !self.isExcluded && self.quorum.renewsLeases
                    && (!self.isVoter || self.isCacheComplete))
        }
    }

    /// Returns the description for the refusal of a dialer, which must know the name of this cluster.
    package func clusterSummary(for dialer: ClusterSummary) -> ClusterSummary? {
        self.clusterSummary.flatMap { $0.nameHash == dialer.nameHash ? $0 : nil }
    }

    /// Returns whether this host has on record that a data directory was removed, replaced or declared lost.
    ///
    /// An unknown directory is not retired, because this host may be the one that is out of date.
    package func hasRetired(_ directory: AcceptorID, of host: HostName) -> Bool {
        // mutant m20UnknownIsNotRemoved: true
        self.membership.record(of: host)?.hasRetired(directory) == true
            || self.configuration?.origin?.lost.contains(.init(host: host, acceptor: directory))
                == true
    }

    mutating func handle(_ event: HandshakeEvent) {
        guard let local = self.clusterSummary else { return }
        func record(_ evidence: HandshakeRefusals.Evidence, _ host: HostName) {
            self.refusals.record(evidence, of: host, self.settings.lease, at: self.now.clocks)
        }
        switch event {
        case .accepted(let host): self.refusals.recordAcceptance(by: host)
        case .refused(.removed, let host, let remote):
            self.externalStore.removalReporters.insert(host)
            // Both sides of a split brain have removed each other.
            if let directory = self.membership.acceptor(of: host),
                self.hasRetired(directory, of: host), remote?.cluster != local.cluster
            {
                if remote?.isServing == true, local.isServing { record(.secondCluster, host) }
                break
            }
            self.refusals.recordRemoval(
                .init(
                    isProven: remote != nil,
                    isByRecovery: remote.map { $0.cluster != local.cluster } ?? false), by: host)
        case .refused(.nameInUse, let host, _): record(.ownClone, host)
        case .refused(.unknown, let host, let remote):
            // mutant m21DialerReports: false
            if remote?.isSeparate(fromDialer: local) == true { record(.secondCluster, host) }
        case .refusedDialer(.removed, let host, let remote):
            record(.retiredHost, host)
            if remote.isServing, local.isServing, remote.cluster != local.cluster {
                record(.secondCluster, host)
            }
        case .refusedDialer(.nameInUse, let host, _): record(.clone, host)
        case .refusedDialer(.unknown, let host, let remote):
            // mutant m21RefuserReports: false
            if local.isSeparate(fromDialer: remote) { record(.secondCluster, host) }
        }
        self.storeRemoval(from: local.cluster)
        self.updateExclusion()
    }

    /// Stores a proof of the removal, because its member may be down when the next agent starts.
    private mutating func storeRemoval(from cluster: ClusterID) {
        let proof = self.refusals.removals.filter(\.value.isProven).min { $0.key < $1.key }.map {
            ProvenRemoval(cluster: cluster, member: $0, isByRecovery: $1.isByRecovery)
        }
        // A recovery on this side must not renew the proof of a member that it has declared lost.
        guard proof?.member != self.refusals.stored?.member else { return }
        self.refusals.stored = proof
        self.write([.removal(proof)], number: self.acceptor.nextWrite())
    }

    /// Stops or resumes the votes, heartbeats and launches of this host.
    mutating func updateExclusion() {
        let isCloned = !self.refusals.hosts(with: .ownClone, at: self.now.clocks).isEmpty
        let isRemoved = self.refusals.removals.values.contains(where: \.isProven)
        if isCloned { self.outbox.setTimer(.exclusionCheck, after: .milliseconds(500)) }
        // mutant m20RefusedHostStops: false
        let isExcluded = isCloned || isRemoved && !self.awaitsSuccessor(at: self.now.clocks)
        guard exchange(&self.isExcluded, with: isExcluded) != isExcluded else { return }
        guard isExcluded else { return self.didStartVoting() }
        self.outbox.logEvent(
            .warning, host: self.settings.host,
            "this host stops voting and running jobs, because "
                + (isRemoved ? "it was removed from the cluster" : "a copy of it is running"))
        self.discardReplies()
        // The jobs of a clone only freeze at their deadline, because it may be the original.
        guard isRemoved else { return }
        let outputs = self.session.abandon(&self.outbox)
        self.route(outputs)
    }
}
