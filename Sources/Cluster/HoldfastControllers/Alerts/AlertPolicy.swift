package import HoldfastCore
package import HoldfastRecords

/// Decides when to run the `on_failure` and `on_recovery` hooks.
///
/// It groups simultaneous failures and rate-limits repeated ones.
///
/// The policy reads no clock. The hosts agree on the ID of a message before it is sent, and a host
/// that takes over continues from that state. At worst, a message is sent twice with the same ID.
package struct AlertPolicy: Sendable {
    /// The current health and stored alert state of a job, queue or cluster problem.
    package struct JobStatus {
        package var key: Key
        package var spec: JobSpec
        package var alert: KeyAlert?
        package var isHealthy: Bool
        package var isWanted: Bool
        package var state: AlertState?
        package var isPaused = false
        /// The end of the latest silence, which may be in the past.
        package var silenceEnd: WallTime?
        /// The failures of a queue's tasks that `state` does not cover, oldest first.
        package var taskFailures: [TaskFailure] = []
        /// The number of a template's keys that have failed.
        package var failedKeyCount = 0
        /// The text with which an alert is resolved.
        package var recoveryReason = "recovered"
        /// The end of a past event that `alert` reports, which needs no delay.
        package var eventEnd: WallTime?
        /// Whether the key no longer exists.
        package var isDeleted = false

        package init(
            key: Key, spec: JobSpec, alert: KeyAlert?, isHealthy: Bool, isWanted: Bool = true,
            state: AlertState?
        ) {
            self.key = key
            self.spec = spec
            self.alert = alert
            self.isHealthy = isHealthy
            self.isWanted = isWanted
            self.state = state
        }

        /// Returns whether a pause or a silence suppresses the failure alerts.
        package func isMuted(at time: WallTime) -> Bool {
            self.isPaused || self.silenceEnd.map { $0 > time } == true
        }
    }

    /// A new alert state to store for one job.
    package struct Update: Sendable {
        package var key: Key
        package var spec: JobSpec
        package var state: AlertState

        /// The hook that reports this state: the job's `on_recovery` or `on_failure` command.
        package var command: [String] {
            self.state.isOver ? self.spec.alertHooks.onRecovery : self.spec.alertHooks.onFailure
        }
    }

    /// One invocation of an alert hook, which can cover several jobs.
    package struct Message: Sendable {
        package var id: String
        /// The updates to report, sorted by key and never empty.
        ///
        /// The hook runs with the settings of the first job.
        package var updates: [Update]
        /// Whether an operator requested the message in order to test the hook.
        package var isTest = false

        /// Returns the message that tests a hook of `key`.
        package static func test(of key: Key, _ spec: JobSpec, isRecovery: Bool) -> Self {
            let state = AlertState(
                kind: KeyAlert.Kind.failed.rawValue, token: 0,
                reason: "this is a test of the alert command", at: 0, count: 1, isOver: isRecovery)
            return Self(id: "", updates: [Update(key: key, spec: spec, state: state)], isTest: true)
        }
    }

    /// Everything that a hook can use to choose the destination of an alert.
    ///
    /// Only alerts with equal recipients are grouped.
    private struct Recipient: Hashable {
        var command: [ByteEqualString]
        var user: String?
        var group: String?
        var role: JobRole
        var environment: [EnvironmentVariable]
        var files: [RunPlan.EnvironmentFile]
        var directory: String?
        /// The hosts on which the hook prefers to run, where its files may differ from others.
        var hosts: [Label]
        var isContainer: Bool
        var isRecovery: Bool
        var isAboutCluster: Bool

        init(_ update: Update) {
            let spec = update.spec
            self.command = update.command.map(ByteEqualString.init)
            self.user = spec.user
            self.group = spec.group
            self.role = spec.role
            self.environment = spec.environment
            self.files = spec.plan.environmentFiles
            self.directory = spec.directory
            self.hosts = self.files.isEmpty ? [] : spec.placement.require
            self.isContainer = spec.container != nil
            self.isRecovery = update.state.isOver
            self.isAboutCluster = spec.kind == .clusterAlerts
        }
    }

    private struct PendingAlert {
        var sinceMilliseconds: Int64
        var alert: KeyAlert?
    }

    /// How long a new alert waits so that related failures can be grouped with it.
    private static let groupWaitMilliseconds: Int64 = 3000
    /// How long a job may wait to start before an alert is sent.
    private static let startGrace = ClusterCache.startGrace
    /// The minimum time between two alerts to one recipient.
    ///
    /// At most `maxRecipients` are notified in this interval. The others wait, oldest first.
    private static let groupIntervalMilliseconds: Int64 = 30_000
    private static let maxRecipients = 20
    /// The maximum number of queues whose task failures one recipient gets in that interval.
    private static let maxQueueMessages = 10
    /// The delay after which another voter reports a failure that has already cleared.
    ///
    /// A first voter that restarted may never have seen that failure.
    private static let fallbackDelayMilliseconds: Int64 = 60_000
    /// How long a flapping job must stay healthy before `on_recovery` runs.
    private static let probationMilliseconds: Int64 = 900_000
    private static let firstRepeatMilliseconds: Int64 = 3_600_000
    private static let laterRepeatMilliseconds: Int64 = 86_400_000

    private var pending: [Key: PendingAlert] = [:]
    private var lastSentMilliseconds: [Recipient: Int64] = [:]

    package init() {}

    var isIdle: Bool { self.pending.isEmpty }

    /// Evaluates the health of the jobs and returns the alert states that are due.
    ///
    /// Every voter calls this, because a failure may have cleared by the time the voter takes over
    /// from another.
    ///
    /// - Parameters:
    ///   - jobs: All jobs that have alert hooks.
    ///   - now: The cluster time.
    ///   - isFirst: Whether this host is the first live voter, which sends the alerts.
    /// - Returns: The alert states to store now.
    package mutating func updates(_ jobs: [JobStatus], at now: WallTime, isFirst: Bool) -> [Update]
    {
        let time = now
        let now = now.milliseconds
        var due: [(update: Update, since: Int64)] = []
        var silent: [Update] = []
        var taskFailures: [Key: [TaskFailure]] = [:]
        let previous = self.pending
        self.pending = [:]
        for job in jobs {
            let before = previous[job.key]
            let isMuted = job.isMuted(at: time)
            let alert = isMuted ? job.alert : Self.effectiveAlert(of: job, before)
            // A muted failure is forgotten if it clears, but a muted wait keeps its start time.
            if isMuted, let alert, alert.kind != .waiting { continue }
            guard let state = Self.nextState(job, alert, now) else { continue }
            let isStarting = alert?.kind == .waiting
            // The text of a cluster problem can change while the problem lasts.
            let isSameWait =
                job.spec.kind == .clusterAlerts ? before?.alert != nil : before?.alert == alert
            let isSame = isStarting ? isSameWait : before?.alert?.kind != .waiting
            let since = isSame ? min(now, before?.sinceMilliseconds ?? now) : now
            self.pending[job.key] = PendingAlert(sinceMilliseconds: since, alert: alert)
            // A recovery is sent even while muted, so that no reported failure stays unresolved.
            if isMuted, alert != nil { continue }
            let missedSince =
                job.taskFailures.first?.seenAt.milliseconds ?? (alert != job.alert ? since : now)
            let isMissedByFirstVoter = now - missedSince >= Self.fallbackDelayMilliseconds
            let grace =
                job.eventEnd == nil ? job.spec.alertHooks.clusterDelay ?? Self.startGrace : .zero
            if state.isOver, job.isWanted, state.relapses ?? 0 >= 2,
                now - since < Self.probationMilliseconds
            {
                continue
            }
            guard isFirst || isMissedByFirstVoter, job.state?.unsent == nil,
                !isStarting || .milliseconds(now - since) >= grace
            else { continue }
            let update = Update(key: job.key, spec: job.spec, state: state)
            if !job.taskFailures.isEmpty { taskFailures[job.key] = job.taskFailures }
            if update.command.isEmpty {
                silent.append(update)
            } else {
                due.append((update, since))
            }
        }
        self.lastSentMilliseconds = self.lastSentMilliseconds.filter {
            abs(now - $0.value) < Self.groupIntervalMilliseconds
        }
        let groups = Dictionary(grouping: due) { Recipient($0.update) }
            .map { (recipient: $0, updates: $1.map(\.update), since: $1.map(\.since).min() ?? now) }
            .filter {
                self.lastSentMilliseconds[$0.recipient] == nil
                    && now - $0.since >= Self.groupWaitMilliseconds
            }
            .sorted { ($0.since, $0.updates[0].key) < ($1.since, $1.updates[0].key) }.prefix(
                Self.maxRecipients - self.lastSentMilliseconds.count)
        for group in groups { self.lastSentMilliseconds[group.recipient] = now }
        var updates: [Update] = []
        for group in groups {
            // C24: the states of a shared message are written separately, so one can miss it.
            let queues = group.updates.filter { taskFailures[$0.key] != nil }
            let others = group.updates.filter { taskFailures[$0.key] == nil }
            let oldestFirst = queues.sorted {
                (taskFailures[$0.key]?[0].seenAt ?? time, $0.key)
                    < (taskFailures[$1.key]?[0].seenAt ?? time, $1.key)
            }
            for message in [others] + oldestFirst.prefix(Self.maxQueueMessages).map({ [$0] }) {
                updates += Self.assignMessageID(message, at: now)
            }
        }
        return (updates + silent).map { update in
            var update = update
            update.state.report(taskFailures[update.key] ?? [])
            return update
        }
    }

    /// Returns the job's current alert, or an earlier failure that cleared before it was reported.
    private static func effectiveAlert(of job: JobStatus, _ before: PendingAlert?) -> KeyAlert? {
        if let failure = job.taskFailures.first { return failure.alert }
        guard job.isWanted, job.alert == nil || job.alert?.kind == .waiting,
            let cleared = before?.alert, cleared.kind != .waiting, cleared.kind != .overdue,
            cleared.token > job.state?.token ?? 0, job.spec.kind != .queue
        else { return job.alert }
        return cleared
    }

    /// Assigns the updates the ID of the message that will carry them.
    private static func assignMessageID(_ updates: [Update], at now: Int64) -> [Update] {
        guard let first = updates.first else { return [] }
        let id = String(StableHash.of("\(now) \(first.key)"), radix: 16)
        return updates.map { update in
            var update = update
            update.state.unsent = id
            return update
        }
    }

    /// Returns the alert state to report for a job, or `nil` if no notification is due.
    private static func nextState(_ job: JobStatus, _ alert: KeyAlert?, _ now: Int64)
        -> AlertState?
    {
        let state = job.state.flatMap { $0.isOver ? nil : $0 }
        let taskCause = job.spec.kind == .queue ? job.state?.launchFailure : nil
        guard let alert else {
            // mutant c14RecoveryIsReported: if job.isWanted { return nil }
            guard job.isHealthy || !job.isWanted, let state else { return nil }
            // Without a successful run, the job's user or directory may still be unusable.
            let cause =
                job.spec.kind.hasOwnProcess && !job.isWanted ? state.launchFailure : taskCause
            return AlertState(
                kind: state.kind, token: state.token, reason: job.recoveryReason, at: now,
                count: state.count, isOver: true, relapses: job.isWanted ? state.relapses : nil,
                reportedTasks: state.reportedTasks, launchFailure: cause,
                isDeleted: job.isDeleted ? true : nil)
        }
        let hasJustStopped =
            [.gaveUp, .held].contains(alert.kind) && state?.kind != alert.kind.rawValue
            && job.spec.kind != .queue
        let isWorse = hasJustStopped || job.failedKeyCount >= max(1, 2 * (state?.failedKeys ?? 0))
        // mutant c24EachTaskIsReported: false
        let hasNewTasks = !job.taskFailures.isEmpty
        // An escalation, a new task failure or event, and the end of a silence bypass the repeat interval.
        let newest = max(job.silenceEnd?.milliseconds ?? .min, job.eventEnd?.milliseconds ?? .min)
        if let state, !isWorse, !hasNewTasks, newest <= state.at {
            let repeatMilliseconds =
                state.count > 1 ? Self.laterRepeatMilliseconds : Self.firstRepeatMilliseconds
            // mutant c14AlertIsNotRepeated: true
            guard abs(now - state.at) >= repeatMilliseconds else { return nil }
        }
        let isRelapse =
            job.state.map { $0.isOver && now - $0.at < Self.probationMilliseconds } ?? false
        return AlertState(
            kind: alert.kind.rawValue, token: alert.token, host: alert.host?.text,
            reason: alert.text, at: now, count: hasNewTasks ? 1 : (state?.count ?? 0) + 1,
            relapses: isRelapse ? (job.state?.relapses ?? 0) + 1 : state?.relapses,
            reportedTasks: job.state?.reportedTasks,
            launchFailure: job.spec.kind == .queue ? taskCause : alert.launchFailure,
            failedToStart: alert.failedToStart ? true : nil,
            failedKeys: job.failedKeyCount > 0 ? job.failedKeyCount : nil)
    }

    /// Returns the messages that the hosts agreed on but have not marked as sent.
    package static func unsentMessages(_ jobs: [JobStatus]) -> [Message] {
        var updates: [String: [Update]] = [:]
        for job in jobs {
            guard let state = job.state, let id = state.unsent else { continue }
            updates[id, default: []].append(Update(key: job.key, spec: job.spec, state: state))
        }
        // A job's definition can change after its alert was assigned to a shared message.
        var messages: [Message] = []
        for (id, shared) in updates {
            let sorted = shared.sorted { $0.key < $1.key }
            let groups: [Recipient: [Update]] = Dictionary(grouping: sorted) { Recipient($0) }
            for (index, group) in groups.values.sorted(by: { $0[0].key < $1[0].key }).enumerated() {
                messages.append(Message(id: index == 0 ? id : "\(id)-\(index)", updates: group))
            }
        }
        return messages.sorted { $0.id < $1.id }
    }
}
