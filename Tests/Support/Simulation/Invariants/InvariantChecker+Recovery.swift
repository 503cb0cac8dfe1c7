import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords

/// The state that the invariant checker keeps across recoveries and restores.
struct RecoveryCheckerState: Sendable {
    /// A request that allows a job with `restart: never` to run once.
    struct Start: Hashable, Sendable {
        let key: String
        let request: Nonce?
        /// When a deployment has installed the definition, which it does without a request of its own.
        let appliedAt: WallTime?
        /// The deployment that has repeated the job after its failure, likewise without a request.
        let retry: UInt64?
    }

    /// Whether the simulation includes recoveries.
    ///
    /// Nothing is recorded otherwise.
    var isEnabled = false
    /// The cluster that the latest recovery created, or `nil` before the first recovery.
    var cluster: ClusterID?
    /// Whether a recovery has completed that the simulation has not handled yet.
    var hasUnhandledRecovery = false
    /// The highest ballot counter that any cluster has proposed.
    var highestCounter: UInt64 = 0
    /// The highest ballot counter that was proposed before the latest recovery.
    var oldCounter: UInt64 = 0

    /// The time at which each ballot of each register was first proposed.
    var proposedAt: [RegisterID: [Ballot: VirtualTime]] = [:]
    /// The time at which a host first announced each ballot as chosen.
    var announcedAt: [RegisterID: [Ballot: VirtualTime]] = [:]

    var starts: [RunID: Start] = [:]
    /// The start requests that led to a launch in any cluster.
    var usedStarts: Set<Start> = []
    /// The start requests that led to a launch before the latest recovery.
    var oldStarts: Set<Start> = []
    /// The ticks that earlier clusters launched, and that no operator has released in the current
    /// cluster.
    var oldTicks: [String: Set<InvariantChecker.TickClaim.TickID>] = [:]
    /// The ticks that any cluster has launched, by key.
    var launchedTicks: [String: Set<InvariantChecker.TickClaim.TickID>] = [:]
    /// The highest `level` that each entry has reached in any cluster.
    var levels: [RegisterID: UInt64] = [:]
    /// The highest `level` that each entry reached before the latest recovery.
    var oldLevels: [RegisterID: UInt64] = [:]
    /// The entries that survived the latest recovery, and that the current cluster can therefore
    /// protect.
    var inherited: Set<RegisterID> = []

    /// Returns a measure of an entry's progress that must never regress.
    ///
    /// It is the last number of an agreed sequence, 1 for an unused and 2 for a used invitation,
    /// and the fence of any other value.
    static func level(of record: EntryRecord, in bucket: BucketName) -> UInt64 {
        guard bucket == .sequences || bucket == .invitations else { return record.fence }
        return record.value.flatMap { UInt64(String(decoding: $0, as: UTF8.self)) } ?? 0
    }
}

/// Checks of recoveries, restores and backups (I2, I14 to I16).
///
/// A recovered cluster may lack records that its predecessor chose. The history of every register
/// therefore restarts from the surviving rows, and only `RecoveryCheckerState` spans clusters.
extension InvariantChecker {
    /// Starts the history of a recovered cluster, when its sole voter begins to serve.
    mutating func startRecoveredCluster(_ cluster: ClusterID) {
        if let run = self.executing.values.joined().map(\.name).min() {
            self.fail(
                .noRunSurvivesRecovery, "\(run) still executes when the recovered cluster starts")
        }
        self.recovery.cluster = cluster
        self.recovery.hasUnhandledRecovery = true
        self.recovery.oldCounter = self.recovery.highestCounter
        self.recovery.oldStarts = self.recovery.usedStarts
        self.recovery.oldLevels = self.recovery.levels
        self.recovery.inherited = []
        self.recovery.announcedAt = [:]
        self.recovery.oldTicks = self.recovery.launchedTicks
        for key in self.ticks.keys {
            self.ticks[key]?.decided = []
            self.ticks[key]?.finished = []
            self.ticks[key]?.launched = [:]
        }
        // Any task may be missing from the surviving rows.
        for index in self.tasks.all.indices { self.tasks.all[index].mayBeDeleted = true }
        self.resetRegisters()
    }

    /// Returns whether a ballot counter or fencing token belongs to a cluster before the latest
    /// recovery.
    func predatesRecovery(_ counter: UInt64) -> Bool { counter <= self.recovery.oldCounter }

    // MARK: Processes

    /// Checks that a launched or thawed process neither predates a recovery nor repeats earlier
    /// work (I14, I15).
    mutating func checkExecutionAcrossRecoveries(_ name: RunID, isLaunch: Bool) {
        guard self.recovery.isEnabled else { return }
        if self.predatesRecovery(name.token) {
            self.fail(.noRunSurvivesRecovery, "\(name) is from before the recovery, and executes")
        }
        guard isLaunch else { return }
        if let start = self.recovery.starts[name] {
            if self.recovery.oldStarts.contains(start) {
                self.fail(.noRepeatAfterRecovery, "\(name) repeats a job that runs at most once")
            }
            self.recovery.usedStarts.insert(start)
        }
        if let tick = self.ticks[name.key]?.claims[name.token]?.id {
            if self.recovery.oldTicks[name.key]?.contains(tick) == true {
                self.fail(.noRepeatAfterRecovery, "\(name) repeats tick \(tick.tick)")
            }
            self.recovery.launchedTicks[name.key, default: []].insert(tick)
        }
        if let launch = self.tasks.launches[name],
            let old = self.tasks.all[launch.task].runs.first(where: {
                self.predatesRecovery($0.token)
                    && self.tasks.launches[$0]?.retryCount == launch.retryCount
            })
        {
            self.fail(
                .noRepeatAfterRecovery, "\(name) repeats task \(launch.task), which ran as \(old)")
        }
    }

    // MARK: Records

    /// Checks a record that is chosen, or inherited by a recovered cluster, against earlier
    /// clusters (I2, I15).
    mutating func checkChosenAcrossRecoveries(
        _ register: RegisterID, _ accepted: Accepted, after before: [UInt8]?, isInherited: Bool
    ) {
        guard self.recovery.isEnabled else { return }
        let counter = accepted.ballot.counter
        self.recovery.highestCounter = max(self.recovery.highestCounter, counter)
        if !isInherited, self.predatesRecovery(counter) {
            self.fail(
                .tokensIncrease,
                "\(register) is chosen at \(counter), and an earlier cluster counted to "
                    + "\(self.recovery.oldCounter)")
        }
        if let entry = EntryID(register), let record = try? EntryRecord(bytes: accepted.value) {
            let old = before.flatMap { try? EntryRecord(bytes: $0) }
            self.check(entry, record, after: old, isInherited: isInherited)
        } else if register.bucket == RegisterID.keyBucket, !isInherited,
            let record = try? KeyRecord(bytes: accepted.value)
        {
            self.check(register.key, record, after: before.flatMap { try? KeyRecord(bytes: $0) })
        }
    }

    private mutating func check(_ key: String, _ record: KeyRecord, after before: KeyRecord?) {
        if record.holder != nil, record.token != before?.token, record.task == nil,
            !record.isScheduled, record.job?.spec.restart.condition == .never
        {
            self.recovery.starts[RunID(key: key, token: record.token)] =
                RecoveryCheckerState.Start(
                    key: key, request: record.lastRequest,
                    appliedAt: record.job?.revision?.appliedAt,
                    retry: record.mark?.attempt.change == .restart ? record.fence : nil)
        }
        guard let old = self.recovery.oldTicks[key] else { return }
        for outcome in record.schedule?.outcomes ?? []
        where outcome.kind == .missed(.noHost)
            && before?.schedule?.outcomes.contains(outcome) != true
        {
            let ran = old.filter { !$0.isManual && outcome.first...outcome.last ~= $0.tick }
            guard let tick = ran.map(\.tick).min() else { continue }
            self.fail(
                .noRepeatAfterRecovery, "tick \(tick) of \(key) ran, and is recorded as missed")
        }
    }

    private mutating func check(
        _ entry: EntryID, _ record: EntryRecord, after before: EntryRecord?, isInherited: Bool
    ) {
        if entry.bucket == .tasks {
            // An operator may have sent this retry before the recovery.
            if self.recovery.cluster != nil, let task = record.task, let old = before?.task,
                [.held, .failed].contains(old.phase), task.phase != old.phase
            {
                self.tasks.all[TaskCheckerState.number(task.command)].retryCount += 1
            }
            return
        }
        let (register, level) = (
            entry.register, RecoveryCheckerState.level(of: record, in: entry.bucket)
        )
        guard level > 0 else { return }
        guard !isInherited else {
            if before == nil { self.recovery.inherited.insert(register) }
            return
        }
        guard record.token != before?.token else { return }
        self.recovery.levels[register] = max(self.recovery.levels[register] ?? 0, level)
        // The operator chooses where a sequence resumes, and may have done so before this recovery.
        if entry.bucket == .sequences, before?.fence ?? 0 > 0, record.fence == 0 {
            self.recovery.inherited.remove(register)
        }
        guard self.recovery.inherited.contains(register),
            let old = self.recovery.oldLevels[register],
            // Several writes may present the same fencing token.
            entry.bucket.isInternal ? level <= old : level < old
        else { return }
        self.fail(.noRepeatAfterRecovery, "\(entry) is written at \(level), and had reached \(old)")
    }

    // MARK: Backups

    mutating func recordProposalTime(_ register: RegisterID, _ ballot: Ballot) {
        guard self.recovery.isEnabled else { return }
        self.recovery.proposedAt[register, default: [:]][ballot] = self.now
    }

    mutating func recordAnnouncement(_ register: RegisterID, _ ballot: Ballot) {
        guard self.recovery.isEnabled, self.recovery.announcedAt[register]?[ballot] == nil else {
            return
        }
        self.recovery.announcedAt[register, default: [:]][ballot] = self.now
    }

    /// Checks that a backup is a point-in-time snapshot (I16).
    ///
    /// That point is after the backup's request and after the proposal of each of its rows. It is
    /// before any host knew of a chosen record that the backup lacks.
    mutating func checkBackup(_ rows: [RegisterRow], requested: VirtualTime) {
        let ballots = Dictionary(rows.map { ($0.register, $0.accepted.ballot) }) { $1 }
        let proposals = rows.compactMap {
            self.recovery.proposedAt[$0.register]?[$0.accepted.ballot]
        }
        let earliest = proposals.reduce(requested, max)
        for register in self.recovery.announcedAt.keys.sorted() where register.isBackedUp {
            let missing = self.recovery.announcedAt[register]?.filter { ballot, time in
                time < earliest && ballots[register].map { $0 < ballot } ?? true
            }
            guard let ballot = missing?.keys.min() else { continue }
            // X1: the tombstone may have been collected.
            let wasEmpty = self.registers[register]?.wasTombstone(register, since: ballot) == true
            if wasEmpty, ballots[register] == nil { continue }
            self.fail(
                .backupIsPointInTime,
                "a backup is not from before \(earliest), and lacks \(register) at \(ballot)")
        }
    }
}
