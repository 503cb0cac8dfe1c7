import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The operator who takes backups, and brings a cluster back after it has lost its majority.
struct RecoveryOperator: Sendable {
    /// A request to one agent process.
    struct Question: Sendable {
        let id: RequestID
        let host: Int
        let life: UInt64
    }

    /// A backup that is being read, or is complete.
    struct Backup: Sendable {
        let number: UInt64
        let requested: VirtualTime
        var rows: [Row] = []
        var options: RestoreOptions
    }

    enum Phase: Sendable {
        /// The cluster has its majority.
        case normal
        /// The hosts that are about to be lost still work, cut off from the survivors.
        case partitioned(doomed: [Int], until: VirtualTime)
        /// `recover` is tried on one survivor after another.
        case recovering(needsAbove: Bool)
        /// The requests of `init --from` that are still to be sent.
        case restoring([NodeRequest])
        /// A new configuration is written, and its voter waits for the old leases to end.
        case waiting
    }

    var phase = Phase.normal
    /// When the phase began.
    var since = VirtualTime.zero
    var question: Question?
    /// The cluster that was lost last.
    var lostCluster: ClusterID?
    var backups: [Backup] = []
    var reading: (backup: Backup, question: Question)?
    /// Tokens that processes had, for writers who show one with `--fence`.
    var tokens: [Token] = []
    var invitationCount = 0

    /// Whether the cluster is down, so that no host should try to join it.
    var isBusy: Bool { if case .normal = self.phase { false } else { true } }
}

/// Losses of a majority, `recover`, backups and `init --from` (R1 to R8).
///
/// The operator follows the guide: lost disks never return, and a backup is restored only when
/// nothing of the old cluster runs.
extension World {
    /// After this time without a successful `recover`, the operator restores a backup.
    private static let recoveryTimeout = Duration.seconds(12)
    /// How long a cluster works at least before the next loss.
    private static let restBetweenLosses = Duration.seconds(3)

    /// Runs once per tick.
    mutating func tendRecovery() {
        guard self.checker.recovery.isEnabled, !self.steward.isOver else { return }
        self.readBackup()
        if !self.isQuiet { self.useProtectedEntries() }
        switch self.recovery.phase {
        case .normal:
            self.rejoinHosts()
            if let voter = self.tendOnlyVoter() {
                self.recovery.lostCluster = self.chosenConfiguration?.cluster
                self.lose([voter])
                return self.enter(.recovering(needsAbove: false))
            }
            guard !self.isQuiet, !self.recovery.backups.isEmpty,
                self.now - self.recovery.since > Self.restBetweenLosses,
                self.happens(self.plan.majorityLosses)
            else { return }
            self.beginLoss()
        case .partitioned(let doomed, let until):
            guard self.now >= until || self.isQuiet else { return }
            self.lose(doomed)
            self.enter(.recovering(needsAbove: false))
        case .recovering(let needsAbove): self.tryRecover(needsAbove: needsAbove)
        case .restoring(let requests): self.continueRestore(requests)
        case .waiting:
            if self.checker.recovery.cluster == self.chosenConfiguration?.cluster {
                self.enter(.normal)
            }
        }
    }

    private mutating func enter(_ phase: RecoveryOperator.Phase) {
        (self.recovery.phase, self.recovery.since, self.recovery.question) = (phase, self.now, nil)
    }

    private mutating func ask(_ request: NodeRequest, on host: Int) -> RecoveryOperator.Question? {
        let life = self.hosts[host].agentLife
        return self.request(request, on: host).map { .init(id: $0, host: host, life: life) }
    }

    /// Whether the agent that was asked still runs and has not answered.
    private func isOpen(_ question: RecoveryOperator.Question) -> Bool {
        self.answers[question.id] == nil && self.hosts[question.host].agentLife == question.life
    }

    /// The configuration on the disk of a host.
    func configuration(of host: Int) -> ClusterConfiguration? {
        self.hosts[host].disk.durable.configuration.flatMap { try? ClusterConfiguration(bytes: $0) }
    }

    /// Whether some disk holds the first configuration of the next cluster.
    private var hasNextCluster: Bool {
        self.chosenConfiguration?.cluster != self.recovery.lostCluster
    }

    // MARK: Losses

    /// Cuts a minority off from hosts that will be lost, or loses all hosts at once.
    private mutating func beginLoss() {
        guard let configuration = self.chosenConfiguration else { return }
        self.recovery.lostCluster = configuration.cluster
        var voters = self.hosts.indices.filter {
            configuration.voter(self.names[$0])?.acceptor == self.hosts[$0].disk.durable.acceptor
        }
        guard self.random.chance(0.75) else { return self.beginRestore() }
        // Most clusters that can grow back to three voters get the time to do so.
        guard voters.count >= 3 || self.hosts.count < 3 || self.random.chance(0.3) else { return }
        let others = self.hosts.indices.filter { !voters.contains($0) }
        let survivorCount = voters.count < 3 ? 0 : 1 + self.random.below(voters.count / 2)
        var minority = (0..<survivorCount).map { _ in
            voters.remove(at: self.random.below(voters.count))
        }
        var doomed = voters
        // A host without a vote is lost, or survives on either side of the partition.
        for host in others {
            switch self.random.below(3) {
            case 0 where host != others.first || survivorCount > 0: doomed.append(host)
            case 1: minority.append(host)
            default: break
            }
        }
        let span = self.random.upTo(self.settings.lease.term * 3)
        self.note(
            nil, "world", "hosts \(minority) are cut off for \(span); then \(doomed) are lost")
        for host in minority {
            for other in self.hosts.indices where !minority.contains(other) {
                self.cut(host, other, for: span + Self.tickLength)
                self.cut(other, host, for: span + Self.tickLength)
            }
        }
        self.enter(.partitioned(doomed: doomed, until: self.now + span))
    }

    /// Destroys disks permanently; their machines start again with empty ones.
    private mutating func lose(_ hosts: some Sequence<Int>) {
        for host in hosts { self.loseDisk(host) }
        self.steward.lost = []
        self.steward.joiners = [:]
    }

    // MARK: recover

    private mutating func tryRecover(needsAbove: Bool) {
        guard !self.hasNextCluster else {
            self.figures.recoveries += 1
            return self.enter(.waiting)
        }
        guard self.now - self.recovery.since < Self.recoveryTimeout else {
            self.figures.failedRecoveries += 1
            return self.beginRestore()
        }
        if let question = self.recovery.question {
            guard !self.isOpen(question) else { return }
            self.recovery.question = nil
            switch self.answers[question.id] {
            case .membership(.done):
                return self.checker.fail(.defect, "recover reported success before it was durable")
            case .membership(.refused(.wrongClock)):
                self.figures.clockRefusals += 1
                self.recovery.phase = .recovering(needsAbove: true)
                return
            default: break
            }
        }
        let survivors = self.hosts.indices.filter {
            self.configuration(of: $0)?.cluster == self.recovery.lostCluster
        }
        guard !survivors.isEmpty else { return self.beginRestore() }
        let host = self.random.pick(survivors)
        // R12: a member that never completed its join cannot answer. The operator waits for others.
        let lost = (self.hosts[host].node?.members ?? []).filter { member in
            !self.hosts.contains {
                $0.disk.durable.acceptor == member.acceptor && $0.disk.durable.configuration != nil
            }
        }
        let above = needsAbove ? self.checker.recovery.highestCounter : nil
        self.recovery.question = self.ask(.recover(lost: lost.map(\.host), above: above), on: host)
    }

    /// Has empty hosts join, and empties hosts that the recovered cluster does not take back.
    ///
    /// Such a host is unknown to the surviving rows, or missed more than one recovery.
    private mutating func rejoinHosts() {
        guard let present = self.chosenConfiguration, let origin = present.origin else { return }
        for host in self.hosts.indices {
            guard let own = self.configuration(of: host) else {
                self.join(host)
                continue
            }
            let canFollow = own.cluster == present.cluster || own.cluster == origin.cluster
            guard self.now - self.recovery.since > self.settings.lease.term * 2,
                !canFollow || !self.isMember(self.hosts[host]), self.canLose(host)
            else { continue }
            self.loseDisk(host)
            self.steward.lost = []
        }
    }

    // MARK: Backups

    private mutating func readBackup() {
        guard var (backup, question) = self.recovery.reading else { return self.drawBackup() }
        guard !self.isOpen(question) else { return }
        self.recovery.reading = nil
        guard case .backup(let page, let longest) = self.answers[question.id] else { return }
        backup.rows += page.rows.filter(\.register.isBackedUp)
        backup.options.longest = longest
        guard let last = page.last else {
            self.checker.checkBackup(backup.rows, requested: backup.requested)
            self.figures.backups += 1
            return self.recovery.backups.append(backup)
        }
        guard let next = self.ask(.backup(backup.number, after: last), on: question.host) else {
            return
        }
        question = next
        self.recovery.reading = (backup, question)
    }

    private mutating func drawBackup() {
        guard !self.isQuiet, self.happens(self.plan.backups) else { return }
        let (host, number) = (self.random.below(self.hosts.count), self.random.next())
        let backup = RecoveryOperator.Backup(
            number: number, requested: self.now,
            options: RestoreOptions(longest: .zero, taken: self.clusterTime))
        self.recovery.reading = self.ask(.backup(number, after: nil), on: host).map { (backup, $0) }
    }

    // MARK: init --from

    private mutating func beginRestore() {
        self.lose(self.hosts.indices)
        self.enter(.restoring([]))
    }

    /// Sends the next request of a restore; starts again if the agent died in between.
    private mutating func continueRestore(_ requests: [NodeRequest]) {
        guard !self.hasNextCluster else {
            self.figures.restores += 1
            return self.enter(.waiting)
        }
        var (requests, host) = (requests, self.random.below(self.hosts.count))
        if let question = self.recovery.question, self.isOpen(question) { return }
        if let question = self.recovery.question, !requests.isEmpty,
            self.hosts[question.host].agentLife == question.life
        {
            host = question.host
        } else {
            requests = self.drawRestore()
        }
        self.recovery.question = self.ask(requests.removeFirst(), on: host)
        self.recovery.phase = .restoring(requests)
    }

    /// The requests that restore some backup: often the oldest, which may have been restored before.
    private mutating func drawRestore() -> [NodeRequest] {
        var backup = self.recovery.backups[0]
        if self.random.chance(0.6) { backup = self.random.pick(self.recovery.backups) }
        // A restore cannot detect that an earlier recovery used a clock that was ahead.
        if !self.settings.hasSynchronizedClocks {
            backup.options.above = self.checker.recovery.highestCounter
        }
        return [
            .restore([], nil), .restore(backup.rows, nil), .restore([], backup.options),
            .found(name: Self.clusterName),
        ]
    }

    // MARK: The switch of histories

    /// Judges what users were told by the lost cluster, once a recovered one begins to serve.
    ///
    /// The searches for one order assume that nothing is lost, so they end at the first recovery.
    /// `History` continues to check each answer.
    mutating func noteRecovery() {
        guard self.checker.recovery.isNew else { return }
        self.checker.recovery.isNew = false
        self.history.excuseOpenQuestions()
        self.recovery.reading = nil
        self.judgeAllHistories()
    }

    mutating func judgeAllHistories() {
        guard !self.hasJudgedHistories else { return }
        self.hasJudgedHistories = true
        self.judgeHistories()
        self.judgeEntries()
        self.judgeLocks()
    }

    // MARK: Agreed numbers, invitations and fenced values

    /// Takes an agreed number, makes or uses an invitation, or writes a fenced value.
    ///
    /// The requests have the conditions and fences of the agent's own. Values are decimal numbers.
    private mutating func useProtectedEntries() {
        let host = self.random.below(self.hosts.count)
        guard let node = self.hosts[host].node else { return }
        func entry(_ bucket: BucketName, _ name: String) -> (EntryID, EntryRecord?, UInt64) {
            guard let key = try? Key(name) else { preconditionFailure("the name is a valid key") }
            let entry = EntryID(bucket: bucket, key: key)
            let record = node.knowledge.entries[entry]?.record
            return (entry, record, record.map { RecoveryWatch.level(of: $0, in: bucket) } ?? 0)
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
            self.putUnjudged(write, id, on: host)
        case 1:
            let old = self.random.below(self.recovery.invitationCount + 1)
            let (id, record, level) = entry(.invitations, "\(old)")
            if level == 1 { return self.putUnjudged(put(2, over: record), id, on: host) }
            guard self.random.chance(0.3) else { return }
            self.recovery.invitationCount += 1
            let new = entry(.invitations, "\(self.recovery.invitationCount)").0
            self.putUnjudged(put(1, over: nil), new, on: host)
        default:
            if let token = self.chosen(self.keys[0])?.token, token > 0 {
                self.recovery.tokens = self.recovery.tokens.suffix(7) + [token]
            }
            guard !self.recovery.tokens.isEmpty else { return }
            var write = put(0, over: nil)
            (write.condition, write.fence) = (.any, self.random.pick(self.recovery.tokens))
            self.putUnjudged(write, entry(.usual, "fenced").0, on: host)
        }
    }

    /// Sends a put outside of `EntryHistory`, whose model has no fences.
    private mutating func putUnjudged(_ put: EntryPut, _ entry: EntryID, on host: Int) {
        let request = NodeRequest.changeEntry(entry, .put(put), within: nil)
        let process = Checker.Process(host: host, life: self.hosts[host].agentLife)
        let id = self.history.asked(request, of: process, self.checker)
        self.note(host, "user", "asks, question \(id): put \(entry), fence \(put.fence ?? 0)")
        self.tell(host, .requested(id, request))
    }
}
