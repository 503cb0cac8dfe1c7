package import HoldfastCore
package import HoldfastPaxos
import HoldfastRecords

/// A surviving host that has rows from which the cluster can be recovered.
package struct RecoverySource: Hashable, Sendable {
    package var host: HostName
    package var mark: ReplicaFreshnessMark
    /// Whether the host votes under the newest configuration.
    package var isVoter: Bool
    /// Whether the host can run a recovery.
    ///
    /// It must be a member, and its disk must not have lost writes.
    package var canRecover: Bool
}

/// Decides which host may recover the cluster, and collects the survivors' rows (R1, R11, R12).
extension Node {
    // MARK: Finding surviving data

    var survivorReport: RecoverySurvivorReport {
        var report = RecoverySurvivorReport(mark: nil)
        guard let configuration = self.configuration else { return report }
        let activeVersion = self.acceptor.activeConfiguration.version
        report.isVoter =
            (self.isVoter && activeVersion == configuration.version) || self.isRecovering
        report.isSource = configuration.isTransferSource(
            self.localVoter, activeVersion: activeVersion)
        report.isAmnesic = self.rollbackDetector.isAmnesic
        report.hasQuorum = self.quorum.renewsLeases
        if self.hasVoterRows, !self.areVoterRowsMarked {
            report.mark = self.voterRowsMark
        } else if self.acceptor.count > 0 {
            report.mark =
                self.completenessMark ?? ReplicaFreshnessMark(version: 0, floor: 0, time: self.wall)
        }
        return report
    }

    private func report(of host: HostName) -> RecoverySurvivorReport? {
        guard host != self.settings.host else { return self.survivorReport }
        return self.recovery.report(of: host, within: self.livenessTimeout, at: self.now.clocks)
    }

    /// The reachable hosts that have rows, including this host, newest data first.
    ///
    /// Other hosts are included only while there is no quorum.
    var recoverySources: [RecoverySource] {
        func freshness(_ source: RecoverySource) -> (UInt64, Int, WallTime) {
            (
                source.mark.version, source.isVoter ? 2 : source.mark.isComplete ? 1 : 0,
                source.mark.isComplete ? source.mark.time : WallTime(milliseconds: 0)
            )
        }
        return self.hosts.compactMap { host -> RecoverySource? in
            guard let report = self.report(of: host), let mark = report.mark else { return nil }
            return RecoverySource(
                host: host, mark: mark, isVoter: report.isVoter,
                canRecover: !report.isAmnesic && (report.isVoter || !self.isRemoved(host)))
        }.sorted {
            freshness($0) == freshness($1) ? $0.host < $1.host : freshness($0) > freshness($1)
        }
    }

    private func isRemoved(_ host: HostName) -> Bool {
        self.membership.members.contains { $0.host == host && $0.isLeaving }
    }

    /// Exchanges survivor reports with the other hosts while there is no quorum.
    ///
    /// A host without rows contacts only the hosts that are likely to have some.
    mutating func surveySurvivors() {
        guard let configuration = self.configuration, !self.quorum.isAvailable, !self.isRecovering
        else { return }
        let report = self.survivorReport
        let likely = (configuration.voters + configuration.previousVoters).map(\.host)
        for host in self.hosts
        where host != self.settings.host
            && (report.mark != nil || likely.contains(host) || host == self.replicaHost)
        {
            self.outbox.send(.replica(.survey(report, wantsResponse: true)), to: host)
        }
    }

    // MARK: Choosing the recovering host

    /// Returns the other hosts that must respond for a recovery without `lost` (R12).
    ///
    /// Non-voters are included, because they may have become voters without this host's knowledge.
    private func requiredSurvivors(
        without lost: [HostName], _ configuration: ClusterConfiguration
    ) -> [HostName] {
        // mutant r12AllMembersAnswer: [HostName]()
        let members = self.currentMembers
        return Set(members + configuration.voters.map(\.host))
            .subtracting(lost + [self.settings.host]).sorted()
    }

    /// The members that were neither removed nor declared lost by a recovery.
    private var currentMembers: [HostName] {
        self.membership.members.filter {
            !$0.isLeaving && !self.membership.isPermanentlyRemoved($0.host, $0.acceptor)
        }.map(\.host)
    }

    /// The hosts that a recovery must declare lost, because they do not respond (R12).
    ///
    /// A host without rows surveys only a few hosts. It detects unreachable non-voters when it
    /// collects their rows.
    var unreachableMembers: [HostName] {
        guard let configuration = self.configuration else { return [] }
        let hasRows = self.survivorReport.mark != nil
        return self.requiredSurvivors(without: [], configuration).filter {
            !self.isReachable($0) && (hasRows || configuration.voter($0) != nil)
        }
    }

    /// Returns the hosts that recently sent messages from another cluster, with that cluster's
    /// configuration version.
    func foreignVersions(at now: ClockReading) -> [HostName: UInt64] {
        let limit = self.settings.lease.leaseDuration * 2
        // This host may have followed a recovery into that cluster since.
        return self.peerLiveness.foreignMessages.filter {
            now.voterElapsed(since: $0.value.received) < limit
                && $0.value.cluster != self.configuration?.cluster
        }.mapValues(\.version)
    }

    /// Returns whether other members have moved to a cluster that this host cannot join (R3).
    ///
    /// This happens to a host that missed two recoveries. One of those recoveries has removed it
    /// (R12).
    func isExcludedByRecovery(at now: ClockReading) -> Bool {
        guard let local = self.configuration?.version else { return false }
        for (host, version) in self.foreignVersions(at: now) where version > local {
            if !self.quorum.isAvailable, self.currentMembers.contains(host) { return true }
        }
        return false
    }

    /// Returns the other hosts whose rows a recovery without `lost` collects.
    func survivors(without lost: [HostName], _ configuration: ClusterConfiguration) -> [HostName] {
        let sources = self.recoverySources.map(\.host).filter { $0 != self.settings.host }
        return Set(self.requiredSurvivors(without: lost, configuration) + sources).sorted()
    }

    /// Returns the reason why this host must not recover the cluster without the hosts in `lost`
    /// (R1, R12).
    func refusal(
        toRecoverWithout lost: [HostName], _ configuration: ClusterConfiguration
    ) -> MembershipRefusal? {
        let local = self.survivorReport
        let host = self.settings.host
        if let unknown = lost.first(where: { !self.hosts.contains($0) }) {
            return .unknownHost(unknown)
        }
        guard !lost.contains(host) else { return .hostIsAlive(host) }
        guard self.knowsPeerLiveness else { return .hasJustStarted }
        // mutant r1LostAreSilent: false
        if let alive = lost.first(where: { self.isReachable($0) }) { return .hostIsAlive(alive) }
        let required = self.requiredSurvivors(without: lost, configuration)
        let foreign = self.foreignVersions(at: self.now.clocks)
        if let alive = (lost + required).first(where: { foreign[$0] != nil }) {
            return .hostIsAlive(alive)
        }
        guard !self.membership.isSealing, !self.reconfiguration.isActivating else { return .busy }
        let unreachable = self.unreachableMembers.filter { !lost.contains($0) }
        if let refusal = self.refusalIfStateSurvives(without: lost, unreachable, configuration) {
            return refusal
        }
        let others = self.recoverySources.filter { $0.host != host }
        let eligible = others.filter(\.canRecover).map(\.host)
        if local.isAmnesic { return .amnesic(others: eligible) }
        if !local.isVoter {
            // A host without rows recovers only if other hosts have rows but cannot run the
            // recovery.
            if local.mark == nil, !self.canSalvageStore, !eligible.isEmpty || others.isEmpty {
                return .hasNoData(others: eligible)
            }
            if let voter = others.first(where: { $0.isVoter && $0.canRecover }) {
                return .recoverOn(voter.host)
            }
            // R3: members do not follow a removed host.
            if self.isRemoved(host), let member = eligible.first ?? required.first {
                return .recoverOn(member)
            }
        }
        guard unreachable.isEmpty else { return .unreachableMembers(unreachable) }
        // The other hosts have their leases from this one, which ends them (V12).
        guard !self.externalStore.hasTakenOver else { return nil }
        // The lost voters are alive if another host still reaches them.
        return self.hosts.first { $0 != host && self.report(of: $0)?.hasQuorum == true }
            .map { .reachesQuorum($0) }
    }

    /// Returns a rejection if the surviving voters can continue without a recovery.
    func refusalIfMajoritySurvives(
        without lost: [HostName], _ configuration: ClusterConfiguration
    ) -> MembershipRefusal? {
        func intact(_ voters: [ClusterConfiguration.Voter]) -> [HostName] {
            voters.map(\.host).filter {
                !lost.contains($0) && self.report(of: $0)?.isAmnesic != true
                    // M20: a recovery is the way out for a voter whose refuser is lost.
                    && ($0 != self.settings.host || !self.isExcluded)
            }
        }
        let voters = intact(configuration.voters)
        let sources = intact(configuration.previousVoters).count {
            self.report(of: $0)?.isSource == true
        }
        // M5: the voters need the rows of one activated voter, or of a majority of the previous
        // voters.
        let haveRows =
            voters.contains { self.report(of: $0)?.isVoter ?? true }
            || sources > configuration.previousVoters.count / 2
        guard voters.count >= configuration.majority, haveRows else { return nil }
        return .hasMajority(reachable: voters.count, of: configuration.voters.count)
    }

    // MARK: Rows

    /// Sends a page of the local rows to a host that is recovering the cluster.
    mutating func sendRows(_ attempt: UInt64, after last: RegisterID?, to host: HostName) {
        guard !self.membership.isSealing else { return }
        // R12: if two hosts recover concurrently, the host whose name sorts later aborts.
        // mutant r12OneAtATime: false
        if self.recovery.isCollecting {
            guard host < self.settings.host else { return }
            self.recovery.abort(.recoverOn(host), &self.outbox)
        }
        let page = self.page(of: self.acceptor, after: last)
        self.outbox.send(
            .replica(.rowsResponse(attempt: attempt, self.survivorReport, page)), to: host)
    }

    mutating func handleSurvivorRows(
        _ page: StateTransferPage, _ report: RecoverySurvivorReport, for attempt: UInt64,
        from host: HostName
    ) {
        guard self.recovery.isCollecting else { return }
        self.recovery.record(report, of: host, at: self.now.clocks)
        self.recovery.add(
            page, mark: report.mark, for: attempt, of: host, timeout: self.settings.requestTimeout,
            &self.outbox)
        self.commitRecoveryIfReady()
    }

    /// Replaces this host's rows with the newest ones of all survivors (R11).
    ///
    /// - Returns: The writes for the batch with the number `acceptor.newestWrite`.
    mutating func adopt(_ collected: SurvivorRowMerger) -> [DurableAcceptorWrite] {
        var all = collected
        let local = self.acceptor.rows(after: nil, since: 0, scanLimit: .max, byteLimit: .max).rows
        all.add(local, mark: self.survivorReport.mark)
        // A replica may have learned of a change that it has not stored yet.
        all.add(self.learner.page(after: nil, for: nil, count: .max, bytes: .max).rows, mark: nil)
        let merged = all.merged
        let rows = merged.filter { self.acceptor.acceptedBallot(of: $0.key) != $0.value.ballot }
        return self.markFormerVoterRows()
            + self.acceptor.mirror(
                rows.map { RegisterRow(register: $0.key, accepted: $0.value) },
                dropping: local.map(\.register).filter { merged[$0] == nil }, ceiling: all.ceiling)
    }
}
