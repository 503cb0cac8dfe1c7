package import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Stops this host until each member that has refused it accepts it, and collects the evidence of a
/// second cluster (M20, M21).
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
            let isRecovered = remote.map { $0.cluster != local.cluster } ?? false
            self.refusals.recordRefusal(isRecovered ? .lost : .removed, by: host)
        case .refused(.nameInUse, let host, _):
            // mutant m20UnprovenRefusalStops: _ = host
            self.refusals.recordRefusal(.nameInUse, by: host)
        case .refused(.cloned, let host, _): self.refusals.recordRefusal(.cloned, by: host)
        case .refused(.unknown, let host, let remote):
            // mutant m21DialerReports: false
            if remote?.isSeparate(fromDialer: local) == true { record(.secondCluster, host) }
        case .refusedDialer(.removed, let host, let remote):
            record(.retiredHost, host)
            if remote.isServing, local.isServing, remote.cluster != local.cluster {
                record(.secondCluster, host)
            }
        case .refusedDialer(.nameInUse, _, _): break
        case .refusedDialer(.cloned, let host, _): record(.clone, host)
        case .refusedDialer(.unknown, let host, let remote):
            // mutant m21RefuserReports: false
            if local.isSeparate(fromDialer: remote) { record(.secondCluster, host) }
        }
        self.updateExclusion()
    }

    /// Whether this host neither votes nor renews its lease, because a member has refused it.
    var isExcluded: Bool { self.exclusion != nil }

    /// Stores the refusals, and stops or resumes the votes, heartbeats and launches of this host.
    mutating func updateExclusion() {
        guard let configuration = self.configuration else { return }
        // A removed voter stays listed until it is replaced, possibly by this host.
        let hosts =
            self.refusals.reasons.isEmpty ? [] : self.members.filter { !$0.isLeaving }.map(\.host)
        if let write = self.refusals.update(in: configuration.cluster, isMember: hosts.contains) {
            self.write([write], number: self.acceptor.nextWrite())
        }
        let isNeeded = self.awaitsSuccessor(at: self.now.clocks)
        // mutant m20RefusedHostStops: StoredRefusals.Reason?.none
        let reason = self.refusals.reasons.values.filter { !$0.isRemoval || !isNeeded }.max()
        guard exchange(&self.exclusion, with: reason) != reason else { return }
        guard let reason else {
            // The member that has refused this host has not checked its disk yet (D4).
            self.rollbackDetector.restart(in: configuration, &self.outbox)
            return self.didStartVoting()
        }
        self.discardReplies()
        guard reason != .nameInUse else { return }
        self.outbox.logEvent(
            .warning, host: self.settings.host,
            "this host stops voting and running jobs, because "
                + (reason.isRemoval ? "it was removed from the cluster" : "a copy of it is running")
        )
        // The jobs of a clone only freeze at their deadline, because it may be the original.
        guard reason.isRemoval else { return }
        let outputs = self.session.abandon(&self.outbox)
        self.route(outputs)
    }

    /// Keeps dialing the members that have refused this host, also those that it dials only on demand.
    mutating func dialRefusers() {
        guard self.isExcluded, let configuration = self.configuration,
            let peers = self.standingPeers
        else { return }
        for host in self.refusals.members(where: { !$0.isRemoval }) where !peers.contains(host) {
            self.outbox.send(.configuration(configuration), to: host)
        }
    }
}
