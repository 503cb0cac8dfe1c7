import HoldfastCore
import HoldfastNode
package import HoldfastPaxos
import HoldfastRecords

/// Disk faults: failed syncs, rollbacks, data loss and corruption (D2, D4).
///
/// Peers can detect a rollback only from their own watermarks, so random simulations obey two
/// limits. First, only a minority of the voters ever loses writes. Second, a disk is rolled back
/// only if enough peers have persisted a higher watermark, so that every quorum that lets it vote
/// includes one of them. D4 guarantees no more than that.
extension Simulation {
    // MARK: Fault selection

    mutating func drawDiskFaults(of host: Int) {
        if self.occurs(self.plan.failedSyncs) {
            self.hosts[host].diskFaults.failsNextSync = true
        }
        if self.occurs(self.plan.corruptRows) { self.inject(host, .corrupted) }
        if self.occurs(self.plan.diskRollbacks) { self.inject(host, .restored) }
        if self.occurs(self.plan.lostTails) { self.inject(host, .lostTail) }
        if self.occurs(self.plan.emptiedDisks) { self.inject(host, .emptied) }
    }

    /// Kills the agent or cuts the host's power, and arranges for `fault` to occur before the agent
    /// restarts.
    private mutating func inject(_ host: Int, _ fault: DiskFault) {
        guard fault == .corrupted || self.mayLoseWrites(host) else { return }
        self.hosts[host].diskFaults.pending = fault
        if self.random.chance(0.5) {
            self.cutPower(host)
            self.restartAll(host)
        } else {
            self.killAgent(host)
            self.restartAgent(host, after: self.restartDelay())
        }
    }

    /// The number of initial voters that can fail without a loss of quorum.
    private var toleratedFailures: Int { self.initialVoterCount / 2 }

    /// Returns whether a host belongs to the fixed minority of the initial voters whose disks may
    /// lose writes.
    private func mayLoseWrites(_ host: Int) -> Bool {
        let rank = (host + Int(self.settings.seed % 97)) % self.initialVoterCount
        return host < self.initialVoterCount && rank < self.toleratedFailures
    }

    /// Returns whether enough other voters have persisted a watermark that reveals a rollback to
    /// `state`.
    private func isRollbackDetectable(_ state: DurableAcceptorState, of host: Int) -> Bool {
        if self.hasExternalStore {
            // No vote depends on the local disk (V4), but a promise to a deposed voter would (V12).
            guard let stored = state.configuration.flatMap({ try? ClusterConfiguration(bytes: $0) })
            else { return false }
            return stored.version == self.store.head?.version
                || !self.hosts.contains {
                    $0.node?.value.isVoter == true
                        && $0.node?.value.configurationVersion != self.store.head?.version
                }
        }
        // A host asks the voters in its stored configuration, and earlier voters may have no
        // watermark for it.
        guard state.configuration == nil || state.configuration == self.chosenConfiguration?.bytes
        else { return false }
        let witnesses = self.hosts.prefix(self.initialVoterCount).filter { other in
            other.index != host && !self.mayLoseWrites(other.index)
                && other.disk.durable.peerWatermarks[state.acceptor] ?? 0
                    > state.publishedCommitNumber
        }
        return witnesses.count > self.toleratedFailures
    }

    // MARK: Fault injection

    /// Applies the pending disk fault, if any, just before an agent opens the disk.
    ///
    /// - Returns: Whether the agent can start.
    mutating func applyPendingDiskFault(_ host: Int) -> Bool {
        if let fault = self.hosts[host].diskFaults.pending {
            self.hosts[host].diskFaults.pending = nil
            switch fault {
            case .corrupted: self.corruptDisk(host)
            case .emptied: self.emptyDiskIfJoined(host)
            case .restored: self.drawRollback(host, among: self.hosts[host].disk.earlierStates)
            case .lostTail:
                self.drawRollback(host, among: self.hosts[host].disk.earlierStates.suffix(8))
            }
        }
        guard self.hosts[host].diskFaults.isCorrupt else { return true }
        self.log(host, "agent", "does not start: a row has a wrong checksum")
        return false
    }

    private mutating func emptyDiskIfJoined(_ host: Int) {
        guard self.hosts[host].disk.durable.configuration != nil else { return }
        self.emptyDisk(host)
    }

    private mutating func drawRollback(
        _ host: Int, among states: some Sequence<DurableAcceptorState>
    ) {
        let candidates = states.filter { self.isRollbackDetectable($0, of: host) }
        guard !candidates.isEmpty else { return }
        self.rollBackDisk(host, self.random.pick(candidates))
    }

    /// Rolls a host's data directory back to `state`.
    ///
    /// The host's agent must not be running.
    package mutating func rollBackDisk(_ host: Int, _ state: DurableAcceptorState) {
        let now = self.hosts[host].disk.durable.commitNumber
        self.log(host, "disk", "is rolled back from commit \(now) to \(state.commitNumber)")
        self.statistics.diskRollbacks += 1
        self.hosts[host].disk = SimulatedDisk(holding: state)
        self.hosts[host].diskFaults.wasRolledBack = true
        if self.hosts[host].diskFaults.announcedCommit > state.publishedCommitNumber,
            !self.hasExternalStore
        {
            self.hosts[host].diskFaults.hasAmnesia = true
        }
    }

    /// Discards the latest commits of a host's data directory.
    ///
    /// The host's agent must not be running.
    package mutating func loseTail(_ host: Int, batches: Int) {
        let past = self.hosts[host].disk.earlierStates
        guard batches > 0, batches <= past.count else { return }
        self.rollBackDisk(host, past[past.count - batches])
    }

    /// Replaces a host's data directory with an empty one.
    ///
    /// The host's agent must not be running.
    package mutating func emptyDisk(_ host: Int) {
        self.log(host, "disk", "is empty")
        if let configuration = self.chosenConfiguration,
            self.hosts.count(where: self.isServing) >= configuration.majority
        {
            self.checker.membership.servedBeforeLoss = configuration
        }
        self.statistics.emptiedDisks += 1
        self.hosts[host].disk = SimulatedDisk(acceptor: self.random.nextIdentifier())
        self.hosts[host].diskFaults = DiskFaultState(isEmptied: true)
    }

    /// Corrupts a host's data directory, so that no agent can start with it.
    package mutating func corruptDisk(_ host: Int) {
        self.statistics.corruptDisks += 1
        self.hosts[host].diskFaults.isCorrupt = true
    }

    /// Returns the durable state of a host's data directory.
    package func disk(of host: Int) -> DurableAcceptorState { self.hosts[host].disk.durable }

    /// Makes a host's next sync fail, which terminates its agent (D2).
    ///
    /// Some of the writes may survive.
    package mutating func failNextSync(_ host: Int, keeping batches: Int? = nil) {
        self.hosts[host].diskFaults.failsNextSync = true
        self.hosts[host].disk.batchesSurvivingCrash = batches
    }

    /// Fails the current sync if a failure is pending, and returns whether it did.
    mutating func injectSyncFailure(_ host: Int) -> Bool {
        guard self.hosts[host].diskFaults.failsNextSync else { return false }
        self.hosts[host].diskFaults.failsNextSync = false
        self.statistics.failedSyncs += 1
        self.log(host, "disk", "fails to sync; the agent exits")
        self.killAgent(host)
        self.restartAgent(host, after: self.restartDelay())
        return true
    }

    // MARK: Power cut points

    /// Counts one step of a disk write, and cuts the power if a scenario's `powerCutPoint` is at
    /// that step.
    ///
    /// - Returns: Whether the power was cut.
    mutating func passPowerCutPoint(_ host: Int) -> Bool {
        guard var point = self.powerCutPoint, point.host == host else { return false }
        point.stepsPassed += 1
        self.powerCutPoint = point
        guard point.stepsPassed == point.step else { return false }
        self.hosts[host].disk.batchesSurvivingCrash = point.survivingBatches
        self.cutPower(host)
        self.restartAll(host)
        return true
    }

    // MARK: Amnesia checks (I13)

    /// Records the commit number that a delivered message announces for the sender's data
    /// directory.
    mutating func recordAnnouncedCommit(_ envelope: Envelope, _ from: Int, _ to: Int) {
        guard self.hosts[to].node != nil, !self.hosts[to].isHung,
            envelope.acceptor == self.hosts[from].disk.durable.acceptor
        else { return }
        let announced = max(self.hosts[from].diskFaults.announcedCommit, envelope.commitNumber)
        self.hosts[from].diskFaults.announcedCommit = announced
    }

    /// Checks that a host that has lost announced writes sends no vote (I13).
    mutating func checkSilence(_ message: PeerMessage, of host: Int) {
        guard self.hosts[host].diskFaults.hasAmnesia, message.isVote else { return }
        self.checker.fail(
            .amnesiacIsSilent,
            "\(self.names[host]) sent commit \(self.hosts[host].diskFaults.announcedCommit), "
                + "lost it, and sends: \(message.summary)")
    }

    /// Checks that a host that has lost announced writes accepts no proposal (I13).
    mutating func checkWrite(_ write: DurableAcceptorWrite, of host: Int) {
        guard self.hosts[host].diskFaults.hasAmnesia, case .accepted(let register, _) = write
        else { return }
        self.checker.fail(
            .amnesiacIsSilent, "\(self.names[host]) lost writes, and accepts for \(register)")
    }

    /// Checks that a host reports amnesia only if its disk was actually rolled back.
    mutating func checkAmnesiaReport(_ event: ClusterEventLogEntry, of host: Int) {
        guard event.kind == .amnesic else { return }
        self.statistics.amnesias += 1
        guard !self.hosts[host].diskFaults.wasRolledBack else { return }
        self.checker.fail(.defect, "\(self.names[host]) reports amnesia for an intact disk")
    }

    // MARK: Liveness

    /// All hosts except the clones, which belong to no cluster.
    var originalHosts: [SimulatedHost] {
        self.statistics.clones == 0 ? self.hosts : self.hosts.filter { !$0.isClone }
    }

    /// Whether enough voters have intact disks for a record to be chosen.
    var hasQuorum: Bool {
        guard let configuration = self.chosenConfiguration else { return false }
        if self.hasExternalStore { return self.hasStandby(besides: nil) }
        // In simulations with membership changes, the operator never destroys a disk that is
        // needed.
        guard self.settings.initialMemberCount == nil else { return true }
        let healthy = self.originalHosts.filter(\.diskFaults.mayVote)
        func hasMajority(_ voters: [ClusterConfiguration.Voter]) -> Bool {
            healthy.count { host in voters.contains { $0.host == host.name } } > voters.count / 2
        }
        return hasMajority(configuration.voters)
            && (healthy.contains(where: self.isServing)
                || hasMajority(configuration.previousVoters))
    }

    /// Returns whether a host is still a member of the cluster, with a usable disk.
    func isInCluster(_ host: SimulatedHost) -> Bool {
        self.settings.initialMemberCount == nil ? host.diskFaults.isUsable : self.isMember(host)
    }

    /// Returns whether a remaining host that is not drained satisfies the placement of `key`.
    func hasEligibleHost(for key: Key) -> Bool {
        let placement = self.chosen(key)?.job?.spec.placement
        return self.originalHosts.contains {
            self.isInCluster($0) && $0.satisfies(placement)
                && self.chosenHost($0.name)?.drain == nil && !self.isWitness($0)
        }
    }

    /// Requires that every host that has lost announced writes has detected the loss.
    mutating func requireAmnesiaDetected() {
        for host in self.originalHosts where host.diskFaults.hasAmnesia && host.diskFaults.isUsable
        {
            let now = host.clock.read(at: self.now)
            if case .amnesic = host.node?.value.status(at: now).votingState { continue }
            self.checker.fail(.liveness, "\(host.name) has not detected its lost writes")
        }
    }
}

/// The step of a disk write at which a scenario cuts a host's power.
///
/// Each write has four steps: it is requested, its sync starts, it becomes durable, and the node is
/// notified.
package struct PowerCutPoint: Equatable, Sendable {
    package var host: Int
    /// The number of the step at which the power fails, counted from 1 across writes.
    package var step: Int
    /// The number of unsynced batches that survive the power failure.
    package var survivingBatches: Int
    package internal(set) var stepsPassed = 0

    package init(host: Int, step: Int, survivingBatches: Int) {
        self.host = host
        self.step = step
        self.survivingBatches = survivingBatches
    }
}

extension PeerMessage {
    /// Whether the message counts as a vote, which a voter that has lost writes must not send (D4).
    fileprivate var isVote: Bool {
        switch self {
        case .promise, .accepted, .readResponse, .heartbeatAcknowledged, .probeResponse: true
        case .preCloseResponse(_, let isYes): isYes
        default: false
        }
    }
}
