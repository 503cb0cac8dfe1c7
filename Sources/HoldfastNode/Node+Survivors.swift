package import HoldfastCore
package import HoldfastPaxos
import HoldfastRecords

/// A surviving host that has rows.
package struct DataHolder: Hashable, Sendable {
    package var host: HostName
    package var mark: DataMark
    /// Whether it votes under the newest configuration.
    package var isVoter: Bool
    /// Whether it can run a recovery: it is a member, and its disk has not lost writes.
    package var canRecover: Bool

    package init(host: HostName, mark: DataMark, isVoter: Bool, canRecover: Bool) {
        self.host = host
        self.mark = mark
        self.isVoter = isVoter
        self.canRecover = canRecover
    }
}

/// Decides which host may recover the cluster, and collects the rows for it (R1, R11, R12).
extension Node {
    // MARK: Who has data

    var dataReport: DataReport {
        var report = DataReport(mark: nil)
        guard let configuration = self.configuration else { return report }
        let serving = self.acceptor.serving.version
        report.isVoter = self.hasVote && serving == configuration.version || self.isRecovering
        report.isSource = configuration.isSource(self.ownSeat, serving: serving)
        report.hasForgotten = self.diskMemory.hasForgotten
        report.hasQuorum = self.quorum.isThere
        if self.holdsVotes, !self.hasMarkedVotes {
            report.mark = self.markOfVotes
        } else if self.acceptor.count > 0 {
            report.mark = self.dataMark ?? DataMark(version: 0, floor: 0, time: self.wall)
        }
        return report
    }

    private func report(of host: HostName) -> DataReport? {
        guard host != self.settings.host else { return self.dataReport }
        return self.rescue.report(of: host, within: self.silence, at: self.now.moment)
    }

    /// This host and the hosts that it hears, if they have rows; the newest data comes first.
    ///
    /// Other hosts are known only while there is no quorum.
    var dataHolders: [DataHolder] {
        func age(_ holder: DataHolder) -> (UInt64, Int, WallTime) {
            (
                holder.mark.version, holder.isVoter ? 2 : holder.mark.isComplete ? 1 : 0,
                holder.mark.isComplete ? holder.mark.time : WallTime(milliseconds: 0)
            )
        }
        return self.hosts.compactMap { host -> DataHolder? in
            guard let report = self.report(of: host), let mark = report.mark else { return nil }
            return DataHolder(
                host: host, mark: mark, isVoter: report.isVoter,
                canRecover: !report.hasForgotten && (report.isVoter || !self.isRemoved(host)))
        }.sorted { age($0) == age($1) ? $0.host < $1.host : age($0) > age($1) }
    }

    private func isRemoved(_ host: HostName) -> Bool {
        self.membership.members.contains { $0.host == host && $0.isLeaving }
    }

    /// Exchanges reports with the other hosts while there is no quorum.
    ///
    /// A host without rows asks only the hosts that are likely to have some.
    mutating func surveyData() {
        guard let configuration = self.configuration, !self.quorum.isThere, !self.isRecovering
        else { return }
        let report = self.dataReport
        let likely = (configuration.voters + configuration.before).map(\.host)
        for host in self.hosts
        where host != self.settings.host
            && (report.mark != nil || likely.contains(host) || host == self.replicaHost)
        {
            self.outbox.send(.replica(.survey(report, wantsAnswer: true)), to: host)
        }
    }

    // MARK: Who may recover

    /// The other hosts that must answer for a recovery without `lost` (R12).
    ///
    /// Members without a vote are included: they may have become voters without this host's knowledge.
    private func requiredSurvivors(
        without lost: [HostName], _ configuration: ClusterConfiguration
    ) -> [HostName] {
        // mutant r12AllMembersAnswer: [HostName]()
        let members = self.currentMembers
        return Set(members + configuration.voters.map(\.host))
            .subtracting(lost + [self.settings.host]).sorted()
    }

    /// The members that were neither removed nor given up by a recovery.
    private var currentMembers: [HostName] {
        self.membership.members.filter {
            !$0.isLeaving && !self.membership.isGivenUp($0.host, $0.acceptor)
        }.map(\.host)
    }

    /// The hosts that a recovery must name as lost, because they do not answer (R12).
    ///
    /// A host without rows surveys only a few hosts. It notices silent non-voters when it collects.
    var silentMembers: [HostName] {
        guard let configuration = self.configuration else { return [] }
        let hasRows = self.dataReport.mark != nil
        return self.requiredSurvivors(without: [], configuration).filter {
            !self.isHeard($0) && (hasRows || configuration.voter($0) != nil)
        }
    }

    /// The hosts that recently sent messages of another cluster, with that cluster's version.
    func foreignVersions(at now: Moment) -> [HostName: UInt64] {
        self.otherHosts.foreignMessages.filter {
            now.voterElapsed(since: $0.value.received) < self.settings.lease.term * 2
        }.mapValues(\.version)
    }

    /// Whether members have continued in a cluster that this host cannot follow (R3).
    ///
    /// This happens to a host that missed two recoveries. One of them has removed it (R12).
    func isLeftBehind(at now: Moment) -> Bool {
        guard let own = self.configuration?.version else { return false }
        return self.foreignVersions(at: now).contains { host, version in
            version > own && !self.quorum.isThere && self.currentMembers.contains(host)
        }
    }

    /// The other hosts whose rows a recovery without `lost` collects.
    func survivors(without lost: [HostName], _ configuration: ClusterConfiguration) -> [HostName] {
        let holders = self.dataHolders.map(\.host).filter { $0 != self.settings.host }
        return Set(self.requiredSurvivors(without: lost, configuration) + holders).sorted()
    }

    /// Why this host must not recover the cluster without these hosts (R1, R12).
    func objection(
        toRecoveryWithout lost: [HostName], _ configuration: ClusterConfiguration
    ) -> MembershipRefusal? {
        let (own, host) = (self.dataReport, self.settings.host)
        if let unknown = lost.first(where: { !self.hosts.contains($0) }) {
            return .unknownHost(unknown)
        }
        guard !lost.contains(host) else { return .isAlive(host) }
        guard self.hasListened else { return .hasJustStarted }
        // mutant r1LostAreSilent: false
        if let alive = lost.first(where: self.isHeard) { return .isAlive(alive) }
        let required = self.requiredSurvivors(without: lost, configuration)
        let foreign = self.foreignVersions(at: self.now.moment)
        if let alive = (lost + required).first(where: { foreign[$0] != nil }) {
            return .isAlive(alive)
        }
        guard !self.membership.isSealing, !self.handover.isGoingOn else { return .busy }
        let silent = self.silentMembers.filter { !lost.contains($0) }
        if silent.allSatisfy({ configuration.voter($0) == nil }),
            let refusal = self.objectionOfMajority(without: lost, configuration)
        {
            return refusal
        }
        let others = self.dataHolders.filter { $0.host != host }
        let able = others.filter(\.canRecover).map(\.host)
        if own.hasForgotten { return .hasForgotten(others: able) }
        if !own.isVoter {
            // A host without rows recovers only for hosts that have some and cannot do it.
            if own.mark == nil, !able.isEmpty || others.isEmpty { return .hasNoData(others: able) }
            if let voter = others.first(where: { $0.isVoter && $0.canRecover }) {
                return .recoverOn(voter.host)
            }
            // R3: members do not follow a removed host.
            if self.isRemoved(host), let member = able.first ?? required.first {
                return .recoverOn(member)
            }
        }
        guard silent.isEmpty else { return .isSilent(silent) }
        // The lost voters are alive if another host still reaches them.
        return self.hosts.first { $0 != host && self.report(of: $0)?.hasQuorum == true }
            .map { .reachesQuorum($0) }
    }

    /// Refuses a recovery if the voters that are not lost can continue without one.
    private func objectionOfMajority(
        without lost: [HostName], _ configuration: ClusterConfiguration
    ) -> MembershipRefusal? {
        func sound(_ voters: [ClusterConfiguration.Voter]) -> [HostName] {
            voters.map(\.host).filter {
                !lost.contains($0) && self.report(of: $0)?.hasForgotten != true
            }
        }
        let voters = sound(configuration.voters)
        let sources = sound(configuration.before).count { self.report(of: $0)?.isSource == true }
        // M5: the voters need the rows of one that votes already, or of a majority of the last ones.
        let haveRows =
            voters.contains { self.report(of: $0)?.isVoter ?? true }
            || sources > configuration.before.count / 2
        guard voters.count >= configuration.majority, haveRows else { return nil }
        return .hasMajority(have: voters.count, of: configuration.voters.count)
    }

    // MARK: Rows

    /// Answers a host that recovers the cluster.
    mutating func sendRows(_ attempt: UInt64, after last: RegisterID?, to host: HostName) {
        guard !self.membership.isSealing else { return }
        // R12: of two hosts that recover at the same time, the second by name gives up.
        // mutant r12OneAtATime: false
        if self.rescue.isCollecting {
            guard host < self.settings.host else { return }
            self.rescue.giveUp(.recoverOn(host), &self.outbox)
        }
        let page = self.page(of: self.acceptor, after: last)
        self.outbox.send(.replica(.collected(attempt: attempt, self.dataReport, page)), to: host)
    }

    mutating func collect(
        _ page: RowsPage, _ report: DataReport, for attempt: UInt64, of host: HostName
    ) {
        guard self.rescue.isCollecting else { return }
        self.rescue.note(report, of: host, at: self.now.moment)
        self.rescue.add(
            page, mark: report.mark, for: attempt, of: host, timeout: self.settings.requestTimeout,
            &self.outbox)
        self.considerRecovery()
    }

    /// Replaces this host's rows with the newest ones of all survivors (R11).
    ///
    /// - Returns: The writes for the batch with the number `acceptor.newestWrite`.
    mutating func adopt(_ collected: SurvivingRows) -> [DurableWrite] {
        var all = collected
        let own = self.acceptor.rows(after: nil, since: 0, looks: .max, bytes: .max).rows
        all.add(own, mark: self.dataReport.mark)
        // A replica may have learned of a change that it has not stored yet.
        all.add(self.learner.page(after: nil, for: nil, count: .max, bytes: .max).rows, mark: nil)
        let merged = all.merged
        let rows = merged.filter { self.acceptor.acceptedBallot(of: $0.key) != $0.value.ballot }
        return self.markFormerVotes()
            + self.acceptor.mirror(
                rows.map { Row(register: $0.key, accepted: $0.value) },
                dropping: own.map(\.register).filter { merged[$0] == nil }, ceiling: all.ceiling)
    }
}
