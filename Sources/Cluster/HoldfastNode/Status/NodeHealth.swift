package import HoldfastCore
import HoldfastRecords

/// A snapshot of a node's health.
///
/// Its size does not depend on the number of keys.
package struct NodeHealth: Sendable {
    package var at: EventTime
    package var status: NodeStatus
    /// The cluster time at which the snapshot was taken.
    package var clusterTime: WallTime
    /// The session that local processes can be bound to, or `nil` if this host has no open session.
    package var openSession: SessionID?
    /// Whether peers reject this host because it was removed from the cluster.
    package var isRejectedByPeers = false
    /// Whether a record says that this data directory was removed, and not an earlier one with this host's name.
    package var knowsOwnRemoval = false
    /// Whether a recovery has removed this host, which may have writes that the cluster lacks.
    package var wasDeclaredLost = false
    /// The members that have refused this host's name, and have not accepted it since (M20).
    package var refusingHosts: [HostName] = []
    /// Those of them that have proof of a copy.
    package var hostsSeeingClone: [HostName] = []
    /// The other hosts whose data directory two processes use (M21).
    package var clonedHosts: [HostName] = []
    /// The hosts that have recently dialed with a data directory that was removed (M21).
    package var retiredHosts: [HostName] = []
    /// The hosts that run a second cluster of this name, by their own word (M21).
    package var separateHosts: [HostName] = []
    /// Whether this cluster was restored, and starts nothing until it is released (R13).
    package var isOnHold = false
    /// The time zones of schedules, each with the hosts that are known to have failed to load it.
    package var hostsWithoutZones: [String: Set<HostName>] = [:]
    /// Whether this host was removed, but is the voter of an external store until another takes over (V9).
    package var awaitsSuccessor = false
    /// The key that each peer last reported to have on record for this host (M17).
    package var keysKnownToPeers: [HostName: Identifier128] = [:]
    /// The peers that reject this host's key (M17).
    package var hostsRefusingKey: [HostName] = []
    /// The keys whose processes the guard has killed but that have not exited (G11).
    package var stuckKeys: [Key] = []
    /// Whether a majority is known to vote under the newest configuration.
    ///
    /// The rows of the previous voters are then no longer needed (M11).
    package var isMajorityActive = false
    /// The hosts whose disks have lost writes.
    ///
    /// Their votes no longer count (D4).
    package var amnesicHosts: Set<HostName> = []
    /// Whether this agent has run for long enough to know which hosts are reachable.
    package var knowsPeerLiveness = false
    /// The voters whose responses are overdue, and that are therefore assigned no shared work
    /// (P14).
    package var unresponsive: Set<HostName> = []
    /// The hosts whose response or heartbeat is overdue by more than half a second (P14).
    package var down: Set<HostName> = []
    /// Whether this host grants no new locks, because it is drained (C9).
    package var refusesLocks = false
    /// The distance to the farthest voter that runs jobs (P14).
    package var longestRoundTrip = Duration.zero
    /// Whether the cache has all chosen records (P10).
    package var isCacheComplete = true
    /// The reason why the queried recovery or admission would be rejected.
    ///
    /// It is set only on request.
    package var refusal: MembershipRefusal?
    /// The state that a recovery would start from.
    ///
    /// It is set only on request.
    package var recovery: RecoveryPreviewSnapshot?
    /// Warnings about differences between the hosts' clocks, time zones and lease terms.
    ///
    /// They are set only on request.
    package var warnings: [String] = []
    /// The warning that this host's own clock is wrong, which is set together with `warnings`.
    package var wrongClock: String?
    /// Whether `clusterTime` rests on more than a guess (C7).
    package var knowsClusterTime = true
    /// The hosts that recently sent messages from another cluster.
    ///
    /// The list is empty if this host was excluded by a recovery.
    package var foreignHosts: [HostName] = []
    /// The keys whose run has ended but that the cluster still records as held.
    ///
    /// They are set only while this host is fenced.
    package var endedRuns: Set<Key> = []
    /// The keys of the local runs that an earlier agent had begun to stop.
    package var stoppingRuns: Set<Key> = []
    /// The locks that local processes hold.
    ///
    /// They are set only while this host is fenced, or on request.
    package var heldLocks: Set<Nonce> = []
}

/// Selects optional information to include in a `NodeHealth` snapshot.
package enum NodeHealthDetailOptions: Hashable, Sendable {
    case basic
    case warnings
    /// Checks whether a local process holds a lock under this nonce.
    case lock(Nonce)
    /// Checks whether the cluster may be recovered without these hosts (R1).
    case recovery([HostName])
    /// Checks whether a host would be admitted to the cluster.
    case admission(AdmissionRequest)
}

extension Node {
    /// Returns whether this host was removed, but is the voter of an external store until another takes over (V9).
    func awaitsSuccessor(at now: ClockReading) -> Bool {
        self.externalStore.ownership?.stage == .serving && !self.isMember(self.localVoter)
            && self.externalStore.outage(at: now) == nil
    }

    func isRejectedByPeers(at now: ClockReading) -> Bool {
        self.isExcludedByRecovery(at: now)
            || self.refusals.reasons.values.contains(where: \.isRemoval)
                && !self.awaitsSuccessor(at: now)
    }

    package func health(_ detail: NodeHealthDetailOptions = .basic, at now: EventTime) -> NodeHealth
    {
        var health = NodeHealth(
            at: now, status: self.status(at: now), clusterTime: self.clusterTime(at: now),
            openSession: self.localSessionID)
        health.isMajorityActive = self.isMajorityActive
        health.isCacheComplete = self.isCacheComplete
        health.stoppingRuns = self.runs.adoptedWhileStopping
        if self.isDrained { health.refusesLocks = self.refusesLocks }
        health.longestRoundTrip = self.longestRoundTrip
        health.knowsPeerLiveness = self.knowsPeerLiveness
        health.knowsClusterTime = self.clock.isEstablished
        health.hostsWithoutZones = self.calendars.hostsWithoutZones(localHost: self.settings.host)
        health.unresponsive = Set(self.otherVoters.filter { self.isUnresponsive($0, at: now) })
        health.down = Set(self.hosts.filter { self.isDown($0, at: now) })
        for (host, directory) in self.voterChange.amnesic
        where self.directory(of: host) == directory {
            health.amnesicHosts.insert(host)
        }
        health.awaitsSuccessor = self.awaitsSuccessor(at: now.clocks)
        health.isRejectedByPeers = self.isRejectedByPeers(at: now.clocks)
        if !self.isExcludedByRecovery(at: now.clocks) {
            health.foreignHosts = self.foreignVersions(at: now.clocks).keys.sorted()
        }
        if let record = self.membership.record(of: self.settings.host), !record.isMember {
            health.knowsOwnRemoval = record.acceptor == self.membership.acceptor
        }
        health.isOnHold = self.currentHold?.isHeld == true
        health.wasDeclaredLost =
            self.configuration?.origin?.lost.contains(self.localVoter) == true
            || self.refusals.reasons.values.contains(.lost)
        health.refusingHosts = self.refusals.members { !$0.isRemoval }
        health.hostsSeeingClone = self.refusals.members { $0 == .cloned }
        health.clonedHosts = self.refusals.hosts(with: .clone, at: now.clocks)
        health.retiredHosts = self.refusals.hosts(with: .retiredHost, at: now.clocks)
        health.separateHosts = self.refusals.hosts(with: .secondCluster, at: now.clocks)
        switch detail {
        case .basic: break
        case .warnings:
            health.warnings = self.scheduleWarnings
            if let warning = self.leaseDurationWarning { health.warnings.append(warning) }
            let host = self.settings.host
            health.wrongClock = self.wrongClocks.first { $0.host == host }?.text
        case .recovery(let hosts):
            health.refusal =
                self.configuration.map { self.refusal(toRecoverWithout: hosts, $0) }
                ?? .notInCluster
            health.recovery = self.recoveryPreview
        case .admission(let admission): health.refusal = self.refusal(toAdmit: admission)
        case .lock(let nonce): if self.holdsLock(nonce) { health.heldLocks = [nonce] }
        }
        guard health.status.isFenced else { return health }
        health.endedRuns = Set(self.runs.ended)
        health.heldLocks.formUnion(
            self.locks.attempts.unorderedNonces.filter({ self.holdsLock($0) }))
        return health
    }
}

extension NodeHealth {
    /// Returns whether `host`, the owner of this snapshot, is the live voter with the lowest name.
    ///
    /// This is a best-effort leader election. Two hosts can both get `true` for a while, so use it
    /// only to avoid duplicate work.
    package func isFirstVoter(_ host: HostName, isUp: (HostName) -> Bool) -> Bool {
        guard self.isCacheComplete, self.knowsClusterTime, self.status.quorum.isAvailable,
            self.openSession != nil
        else {
            return false
        }
        let voters = self.status.configuration?.voters.map(\.host).sorted()
        return voters?.first { $0 == host || isUp($0) && !self.unresponsive.contains($0) } == host
    }

    /// Whether peers have reported that this host was removed from the cluster, and it is no longer needed.
    package var isRemoved: Bool {
        self.isRejectedByPeers || self.status.removedAt != nil && !self.awaitsSuccessor
    }
}
