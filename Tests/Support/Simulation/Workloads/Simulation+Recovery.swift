import HoldfastCore
import HoldfastEngine
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import MemoryStore

/// The state of a simulated operator that takes backups, and recovers or restores the cluster after
/// a loss of quorum.
struct SimulatedRecoveryOperator: Sendable {
    /// A request that was sent to one incarnation of an agent.
    struct PendingRequest: Sendable {
        let id: RequestID
        let host: Int
        let incarnation: UInt64
    }

    /// A backup that is being read or is complete.
    struct Backup: Sendable {
        let number: UInt64
        let requested: VirtualTime
        var rows: [RegisterRow] = []
        var options: RestoreOptions
    }

    enum Phase: Sendable {
        /// The cluster has a quorum.
        case normal
        /// The hosts that are about to be lost are still running, partitioned from the survivors.
        case partitioned(doomed: [Int], until: VirtualTime)
        /// The operator tries `recover` on one survivor after another.
        case recovering(needsTokenOverride: Bool)
        /// The operator runs `init --from`, of which these requests remain to be sent.
        case restoring([NodeRequest])
        /// The operator releases a restored cluster, on one host after another.
        case releasing(needsTokenOverride: Bool)
        /// The new configuration is durable, and its voter is waiting for the old leases to expire.
        case waiting
    }

    var phase = Phase.normal
    /// The time at which the current phase started.
    var since = VirtualTime.zero
    var request: PendingRequest?
    /// The ID of the most recently lost cluster.
    var lostCluster: ClusterID?
    var backups: [Backup] = []
    var backupInProgress: (backup: Backup, request: PendingRequest)?
    /// Recent fencing tokens of a job, which simulated writers present with `--fence`.
    var tokens: [Token] = []
    var invitationCount = 0

    /// Whether a loss or recovery is in progress, during which no host should try to join.
    var isBusy: Bool { if case .normal = self.phase { false } else { true } }
}

/// The recovery workload: majority losses, `recover`, backups and `init --from` (R1 to R8).
///
/// The operator follows the documented procedure. Lost disks never return, and a backup is restored
/// only when no host of the old cluster is running.
extension Simulation {
    /// The time after which the operator gives up on `recover` and restores a backup.
    private static let recoveryTimeout = Duration.seconds(12)
    /// The minimum time that a cluster operates before the next loss.
    private static let minimumTimeBetweenLosses = Duration.seconds(3)

    /// Advances the recovery workload by one tick.
    mutating func stepRecovery() {
        guard self.checker.recovery.isEnabled, !self.membershipOperator.isFinished else { return }
        self.readBackup()
        if !self.haveFaultsEnded { self.useProtectedEntries() }
        switch self.recovery.phase {
        case .normal:
            self.rejoinHosts()
            if self.isOnHold, self.haveFaultsEnded || self.random.chance(0.05) {
                self.recovery.lostCluster = self.chosenConfiguration?.cluster
                return self.enter(.releasing(needsTokenOverride: false))
            }
            if !self.hasExternalStore, let voter = self.stepSoleVoter() {
                self.recovery.lostCluster = self.chosenConfiguration?.cluster
                self.destroyDisks([voter])
                return self.enter(.recovering(needsTokenOverride: false))
            }
            guard !self.haveFaultsEnded, !self.recovery.backups.isEmpty,
                self.now - self.recovery.since > Self.minimumTimeBetweenLosses
            else { return }
            if self.occurs(self.plan.majorityLosses) { return self.beginLoss() }
            guard self.occurs(self.plan.laggingPromotions), self.promoteLaggingReplica() else {
                return
            }
            self.recovery.lostCluster = self.store.damagedCluster
            self.enter(.recovering(needsTokenOverride: false))
        case .partitioned(let doomed, let until):
            guard self.now >= until || self.haveFaultsEnded else { return }
            self.destroyDisks(doomed)
            self.enter(.recovering(needsTokenOverride: false))
        case .recovering(let needsTokenOverride):
            self.tryRecover(needsTokenOverride: needsTokenOverride)
        case .releasing(let needsTokenOverride):
            self.tryRelease(needsTokenOverride: needsTokenOverride)
        case .restoring(let requests): self.continueRestore(requests)
        case .waiting:
            if self.checker.recovery.cluster == self.chosenConfiguration?.cluster {
                self.enter(.normal)
            }
        }
    }

    private mutating func enter(_ phase: SimulatedRecoveryOperator.Phase) {
        (self.recovery.phase, self.recovery.since, self.recovery.request) = (phase, self.now, nil)
    }

    private mutating func submit(_ request: NodeRequest, on host: Int) -> SimulatedRecoveryOperator
        .PendingRequest?
    {
        let incarnation = self.hosts[host].agentIncarnation
        return self.request(request, on: host).map {
            .init(id: $0, host: host, incarnation: incarnation)
        }
    }

    /// Returns whether the agent that received a request is still running and has not responded.
    private func isPending(_ pending: SimulatedRecoveryOperator.PendingRequest) -> Bool {
        self.responses[pending.id] == nil
            && self.hosts[pending.host].agentIncarnation == pending.incarnation
    }

    /// Returns the configuration that is stored on a host's disk.
    func configuration(of host: Int) -> ClusterConfiguration? {
        self.hosts[host].disk.durable.configuration.flatMap { try? ClusterConfiguration(bytes: $0) }
    }

    /// Whether any disk stores the first configuration of the recovered cluster.
    private var hasNextCluster: Bool {
        self.chosenConfiguration?.cluster != self.recovery.lostCluster
    }

    // MARK: Losses

    /// Partitions a minority from the hosts that will be lost, or loses all hosts at once.
    private mutating func beginLoss() {
        guard let configuration = self.chosenConfiguration else { return }
        self.recovery.lostCluster = configuration.cluster
        var voters = self.hosts.indices.filter {
            configuration.voter(self.names[$0])?.acceptor == self.hosts[$0].disk.durable.acceptor
        }
        guard self.random.chance(0.75) else { return self.beginRestore() }
        if self.hasExternalStore {
            self.destroyDisks(self.hosts.indices.filter { _ in self.random.chance(0.25) })
            self.loseStore()
            return self.enter(.recovering(needsTokenOverride: false))
        }
        // Most clusters that can grow back to three voters are given the time to do so.
        guard voters.count >= 3 || self.hosts.count < 3 || self.random.chance(0.3) else { return }
        let others = self.hosts.indices.filter { !voters.contains($0) }
        let survivorCount = voters.count < 3 ? 0 : 1 + self.random.below(voters.count / 2)
        var minority = (0..<survivorCount).map { _ in
            voters.remove(at: self.random.below(voters.count))
        }
        var doomed = voters
        // A non-voter is lost, or survives on either side of the partition.
        for host in others {
            switch self.random.below(3) {
            case 0 where host != others.first || survivorCount > 0: doomed.append(host)
            case 1: minority.append(host)
            default: break
            }
        }
        let duration = self.random.duration(upTo: self.settings.lease.leaseDuration * 3)
        self.log(
            nil, "sim", "hosts \(minority) are partitioned for \(duration); then \(doomed) are lost"
        )
        for host in minority {
            for other in self.hosts.indices where !minority.contains(other) {
                self.cut(host, other, for: duration + Self.tickInterval)
                self.cut(other, host, for: duration + Self.tickInterval)
            }
        }
        self.enter(.partitioned(doomed: doomed, until: self.now + duration))
    }

    /// Permanently destroys the disks of the given hosts, which restart with empty disks.
    private mutating func destroyDisks(_ hosts: some Sequence<Int>) {
        for host in hosts { self.loseDisk(host) }
        self.membershipOperator.lostDisks = []
        self.membershipOperator.pendingJoins = [:]
    }

    // MARK: recover

    private mutating func tryRecover(needsTokenOverride: Bool) {
        guard !self.hasNextCluster else {
            self.statistics.recoveries += 1
            return self.enter(.waiting)
        }
        if self.store.isRepaired {
            let isComplete = self.hosts.allSatisfy { $0.disk.durable.configuration != nil }
            // Hosts with an empty disk only join a recovered cluster.
            return isComplete ? self.enter(.normal) : self.loseStore()
        }
        guard self.now - self.recovery.since < Self.recoveryTimeout else {
            self.statistics.failedRecoveries += 1
            return self.beginRestore()
        }
        if let pending = self.recovery.request {
            guard !self.isPending(pending) else { return }
            self.recovery.request = nil
            switch self.responses[pending.id] {
            case .membership(.done):
                return self.checker.fail(.defect, "recover reported success before it was durable")
            case .membership(.refused(.wrongClock)):
                self.statistics.clockRejections += 1
                self.recovery.phase = .recovering(needsTokenOverride: true)
                return
            default: break
            }
        }
        let survivors = self.hosts.indices.filter {
            self.configuration(of: $0)?.cluster == self.recovery.lostCluster
        }
        guard !survivors.isEmpty else { return self.beginRestore() }
        let host = self.random.pick(survivors)
        // R12: a member that never completed its join cannot respond. The operator waits for the
        // others.
        let lost = (self.hosts[host].node?.value.members ?? []).filter { member in
            !self.hosts.contains {
                $0.disk.durable.acceptor == member.acceptor && $0.disk.durable.configuration != nil
            }
        }
        let above = needsTokenOverride ? self.checker.recovery.highestCounter : nil
        self.recovery.request = self.submit(
            .recover(lost: lost.map(\.host), above: above), on: host)
    }

    /// Joins empty hosts to the recovered cluster, and empties the disks of hosts that it does not
    /// readmit.
    ///
    /// Such a host is missing from the surviving rows, or missed more than one recovery.
    private mutating func rejoinHosts() {
        guard let current = self.chosenConfiguration, let origin = current.origin else { return }
        for host in self.hosts.indices {
            guard let local = self.configuration(of: host) else {
                self.join(host)
                continue
            }
            let canFollow = local.cluster == current.cluster || local.cluster == origin.cluster
            guard self.now - self.recovery.since > self.settings.lease.leaseDuration * 2,
                !canFollow || !self.isMember(self.hosts[host]), self.canLose(host)
            else { continue }
            self.loseDisk(host)
            self.membershipOperator.lostDisks = []
        }
    }

    // MARK: Backups

    private mutating func readBackup() {
        guard var (backup, pending) = self.recovery.backupInProgress else {
            return self.drawBackup()
        }
        guard !self.isPending(pending) else { return }
        self.recovery.backupInProgress = nil
        guard case .backup(let page, let longest) = self.responses[pending.id] else { return }
        backup.rows += page.rows.filter(\.register.isBackedUp)
        backup.options.longestLease = longest
        guard let last = page.last else {
            self.checker.checkBackup(backup.rows, requested: backup.requested)
            self.statistics.backups += 1
            return self.recovery.backups.append(backup)
        }
        guard let next = self.submit(.backup(backup.number, after: last), on: pending.host) else {
            return
        }
        pending = next
        self.recovery.backupInProgress = (backup, pending)
    }

    private mutating func drawBackup() {
        guard !self.haveFaultsEnded, self.occurs(self.plan.backups) else { return }
        let (host, number) = (self.random.below(self.hosts.count), self.random.next())
        let backup = SimulatedRecoveryOperator.Backup(
            number: number, requested: self.now,
            options: RestoreOptions(longestLease: .zero, takenAt: self.clusterTime))
        self.recovery.backupInProgress = self.submit(.backup(number, after: nil), on: host).map {
            (backup, $0)
        }
    }

    // MARK: init --from

    var isOnHold: Bool { self.chosenEntry(RestoreHold.entry)?.value != nil }

    /// Returns the hold that `recover` would end on a host.
    func hold(on host: Int) -> RestoreHold? {
        guard let node = self.hosts[host].node,
            node.value.status(at: self.hosts[host].clock.read(at: self.now)).quorum.isAvailable,
            let record = node.value.cache.entries[RestoreHold.entry]?.record
                ?? self.chosenEntry(RestoreHold.entry),
            case .present(let hold) = Stored<RestoreHold>(record.value)
        else { return nil }
        return hold
    }

    /// Runs `recover` without lost hosts, which also finishes a release that has only marked the store.
    private mutating func tryRelease(needsTokenOverride: Bool) {
        guard !self.hasNextCluster else { return self.enter(.waiting) }
        if let pending = self.recovery.request {
            guard !self.isPending(pending) else { return }
            if case .membership(.refused(.wrongClock)) = self.responses[pending.id] {
                return self.enter(.releasing(needsTokenOverride: true))
            }
        }
        let host = self.random.below(self.hosts.count)
        // The operator knows of the restores that used a clock which was ahead.
        let knowsTokens = needsTokenOverride || !self.settings.hasSynchronizedClocks
        let above = knowsTokens ? self.checker.recovery.highestCounter : nil
        self.recovery.request = self.submit(
            .recover(lost: [], above: above, ending: self.hold(on: host)), on: host)
        guard self.random.chance(0.3) else { return }
        let rival = self.random.below(self.hosts.count)
        _ = self.submit(.recover(lost: [], above: above, ending: self.hold(on: rival)), on: rival)
    }

    /// Checks that no job starts during a hold (I81).
    mutating func checkHold(atLaunchOf name: RunID) {
        guard self.checker.recovery.isEnabled, self.isOnHold,
            !self.checker.predatesRecovery(name.token)
        else { return }
        self.checker.fail(.restoreStartsNothing, "\(name) is launched during the hold")
    }

    private mutating func beginRestore() {
        self.destroyDisks(self.hosts.indices)
        self.enter(.restoring([]))
    }

    /// Sends the next request of a restore, or starts the restore again if the agent has died.
    private mutating func continueRestore(_ requests: [NodeRequest]) {
        guard !self.hasNextCluster else {
            self.statistics.restores += 1
            return self.enter(.waiting)
        }
        var (requests, host) = (requests, self.random.below(self.hosts.count))
        if let pending = self.recovery.request, self.isPending(pending) { return }
        if let pending = self.recovery.request, !requests.isEmpty,
            self.hosts[pending.host].agentIncarnation == pending.incarnation
        {
            host = pending.host
        } else {
            // An interrupted attempt has formed no cluster, and the next one may get the same base.
            self.checker.forgetProposals(of: RestoreHold.entry.register)
            let stored = self.drawRestoreFromStore(on: host)
            requests = stored ?? self.drawRestore()
            if stored == nil { self.store.restore(.init()) }
        }
        self.recovery.request = self.submit(requests.removeFirst(), on: host)
        self.recovery.phase = .restoring(requests)
    }

    /// Sometimes marks the head of the external store, and returns the requests that restore its rows.
    private mutating func drawRestoreFromStore(on host: Int) -> [NodeRequest]? {
        guard var head = self.store.head, head.checksum == self.store.current.allRows.checksum,
            self.random.chance(0.5),
            let page = try? self.store.current.perform(.list(after: [], limit: .max))
        else { return nil }
        if !head.state.isMarked { head.state = .restored }
        head.nonce = 0
        head.voter = .init(host: self.names[host], acceptor: self.hosts[host].disk.durable.acceptor)
        _ = try? self.store.current.perform(
            .commit(StoreCommit(expected: page.head, head: head.bytes)))
        let rows = page.rows.compactMap { try? RegisterRow($0) }.filter(\.register.isBackedUp)
        var options = RestoreOptions(
            longestLease: self.settings.lease.leaseDuration, takenAt: WallTime(milliseconds: 0),
            above: self.settings.hasSynchronizedClocks ? nil : self.checker.recovery.highestCounter)
        (options.rowCount, options.isFromStore) = (rows.count, true)
        self.log(nil, "sim", "restores \(rows.count) rows from the store")
        return [
            .restore([], nil), .restore(rows, nil), .restore([], options),
            .createCluster(name: Self.clusterName),
        ]
    }

    /// Returns the requests that restore a random backup.
    ///
    /// It is often the oldest, which may have been restored before.
    private mutating func drawRestore() -> [NodeRequest] {
        var backup = self.recovery.backups[0]
        if self.random.chance(0.6) { backup = self.random.pick(self.recovery.backups) }
        // A restore cannot detect that an earlier recovery used a clock that was ahead.
        if !self.settings.hasSynchronizedClocks {
            backup.options.above = self.checker.recovery.highestCounter
        }
        return [
            .restore([], nil), .restore(backup.rows, nil), .restore([], backup.options),
            .createCluster(name: Self.clusterName),
        ]
    }

    // MARK: History checks

    /// Checks the histories of the lost cluster, when a recovered cluster starts to serve.
    ///
    /// The black-box checks assume that no write is lost, so they end at the first recovery.
    /// `ResponseChecker` continues to check each response.
    mutating func handleCompletedRecovery() {
        guard self.checker.recovery.hasUnhandledRecovery else { return }
        self.checker.recovery.hasUnhandledRecovery = false
        self.responseChecker.exemptPendingRequests()
        self.recovery.backupInProgress = nil
        self.checkAllHistories()
    }

    mutating func checkAllHistories() {
        guard !self.hasCheckedHistories else { return }
        self.hasCheckedHistories = true
        self.checkJobHistories()
        self.checkEntryHistories()
        self.checkLockHistories()
    }

    // MARK: Agreed numbers, invitations and fenced values

    /// Allocates an agreed number, creates or uses an invitation, or writes a fenced value.
    ///
    /// The requests have the same conditions and fences as the agent's. The values are decimal
    /// numbers.
    private mutating func useProtectedEntries() {
        let host = self.random.below(self.hosts.count)
        guard let node = self.hosts[host].node else { return }
        func entry(_ bucket: BucketName, _ name: String) -> (EntryID, EntryRecord?, UInt64) {
            guard let key = try? Key(name) else { preconditionFailure("the name is a valid key") }
            let entry = EntryID(bucket: bucket, key: key)
            let record = node.value.cache.entries[entry]?.record
            return (
                entry, record, record.map { RecoveryCheckerState.level(of: $0, in: bucket) } ?? 0
            )
        }
        func put(_ level: UInt64, over record: EntryRecord?) -> EntryPut {
            EntryPut(
                value: Array("\(level)".utf8),
                condition: record.map { .token($0.token) } ?? .absent,
                at: WallTime(milliseconds: 0))
        }
        switch self.random.below(3) {
        case 0:
            let (id, record, last) = entry(.sequences, "orders")
            let resumes = record?.fence ?? 0 > 0 && self.random.chance(0.3)
            let highest = resumes ? self.checker.recovery.levels[id.register] ?? 0 : 0
            var write = put(max(last, highest) + 1, over: record)
            (write.fence, write.resetsFence) = (0, resumes)
            self.putUnrecorded(write, id, on: host)
        case 1:
            let old = self.random.below(self.recovery.invitationCount + 1)
            let (id, record, level) = entry(.invitations, "\(old)")
            if level == 1 { return self.putUnrecorded(put(2, over: record), id, on: host) }
            guard self.random.chance(0.3) else { return }
            self.recovery.invitationCount += 1
            let new = entry(.invitations, "\(self.recovery.invitationCount)").0
            self.putUnrecorded(put(1, over: nil), new, on: host)
        default:
            if let token = self.chosen(self.keys[0])?.token, token > 0 {
                self.recovery.tokens = self.recovery.tokens.suffix(7) + [token]
            }
            guard !self.recovery.tokens.isEmpty else { return }
            var write = put(0, over: nil)
            (write.condition, write.fence) = (.any, self.random.pick(self.recovery.tokens))
            self.putUnrecorded(write, entry(.defaultBucket, "fenced").0, on: host)
        }
    }

    /// Sends a put without recording it in `EntryHistory`, whose model has no fences.
    private mutating func putUnrecorded(_ put: EntryPut, _ entry: EntryID, on host: Int) {
        let request = NodeRequest.changeEntry(entry, .put(put), within: nil)
        let process = InvariantChecker.AgentProcess(
            host: host, incarnation: self.hosts[host].agentIncarnation)
        let id = self.responseChecker.recordRequest(request, to: process, self.checker)
        self.log(host, "client", "sends request \(id): put \(entry), fence \(put.fence ?? 0)")
        self.deliverToAgent(host, .requested(id, request))
    }
}
