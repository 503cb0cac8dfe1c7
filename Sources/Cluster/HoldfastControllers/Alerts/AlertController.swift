import HoldfastCore
import HoldfastJSON
import HoldfastNode
import HoldfastRecords

/// Runs the `on_failure` and `on_recovery` hooks of jobs, queues and the cluster, as `AlertPolicy`
/// decides.
///
/// The first live voter sends the alerts. Each message runs as a separate job, so it survives host
/// failures and its output is logged. Keys with hooks are evaluated once a second, because an alert
/// can become due without any change of a record.
struct AlertController: Controller {
    enum Tag {
        case stateWrite
        case hook(AlertPolicy.Message)
    }

    /// A key that was deleted or has lost its hooks, and may have an alert to resolve.
    private struct RetiredKey {
        var spec: JobSpec
        /// The fencing token of the last run before that change.
        var token: Token
    }

    static let maxInFlight = 32
    /// How long an alert state is stored after its last update.
    private static let stateRetention = Duration.seconds(60 * 86_400)
    private static let retiredStateRetention = Duration.seconds(86_400)

    private let settings: ControllerManager.Settings
    private var policy = AlertPolicy()
    private var taskFailures = TaskFailureTracker()
    private var keysWithHooks = SortedKeySet<Key>()
    private var retiredKeys: [Key: RetiredKey] = [:]
    /// The messages whose jobs were created since the last reconciliation.
    private var sentMessages: [AlertPolicy.Message] = []
    /// The number of requests without a response.
    private var outstandingCount = 0
    private var isRoundDue = false

    init(_ settings: ControllerManager.Settings) { self.settings = settings }

    var interval: Duration? {
        self.keysWithHooks.isEmpty && self.policy.isIdle && self.retiredKeys.isEmpty
            ? nil : .seconds(1)
    }

    mutating func observe(_ update: Learner.Update) -> Bool {
        switch update {
        case .key(let key, let before, let now):
            if now.record.job?.spec.alertHooks.isEmpty == false {
                self.keysWithHooks.insert(key)
            } else if !self.keysWithHooks.isEmpty, self.keysWithHooks.contains(key) {
                self.keysWithHooks.remove(key)
                self.taskFailures.remove(key)
                // A hook that was removed from the definition must not run again.
                self.retiredKeys[key] = (now.record.job ?? before?.job).map {
                    RetiredKey(spec: $0.spec, token: now.record.token)
                }
            }
        case .entry(let entry, _, let now) where !self.keysWithHooks.isEmpty:
            guard let name = QueuedTaskID(entry), self.keysWithHooks.contains(name.queue) else {
                break
            }
            self.taskFailures.observe(name, now.record)
        case .entry, .session, .host, .nextConfiguration, .unreadable: break
        }
        return false
    }

    mutating func startRound() { self.isRoundDue = true }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        self.outstandingCount -= 1
        // A later round repeats a state write or a message that has failed.
        guard case .hook(let message) = tag, response.confirmsRun else { return false }
        self.sentMessages.append(message)
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        var requests = exchange(&self.sentMessages, with: []).flatMap {
            self.markSent($0, cache, at: now)
        }
        // R13: alerts about the hold would be sent only after it.
        if exchange(&self.isRoundDue, with: false), !cache.health.isOnHold {
            // `observe` is not told about the keys that were evicted from the cache.
            for key in self.keysWithHooks.all where cache.keys[key] == nil {
                self.keysWithHooks.remove(key)
            }
            if cache.isComplete {
                let isIdle = self.outstandingCount == 0 && requests.isEmpty
                requests += self.evaluate(
                    cache, at: now, isFirst: isIdle && cache.isFirstVoter(at: now))
            } else {
                // A voter that fills its cache again must still resolve the alerts of deleted jobs.
                if cache.configuration?.voter(cache.host) == nil { self.retiredKeys = [:] }
                self.taskFailures.retain([])
            }
        }
        self.outstandingCount += requests.count
        return requests
    }

    private mutating func evaluate(_ cache: ClusterCache, at now: EventTime, isFirst: Bool)
        -> [ControllerRequest<Tag>]
    {
        let jobs = self.retiredStatuses(cache) + self.statuses(cache, at: now)
        let updates = self.policy.updates(jobs, at: cache.clusterTime(at: now), isFirst: isFirst)
        guard cache.health.status.quorum.isAvailable else { return [] }
        var requests = updates.map { self.store($0, cache, at: now) }
        for message in isFirst ? AlertPolicy.unsentMessages(jobs) : [] {
            if let key = try? Key(self.settings.hookPrefix + message.id),
                !message.updates[0].command.isEmpty, cache.keys[key]?.record.job == nil
            {
                requests.append(.alertHook(key, message, .hook(message)))
            } else {
                requests += self.markSent(message, cache, at: now)
            }
        }
        return requests
    }

    /// Returns the statuses of the keys that have hooks, with the unreported failures of tasks.
    private mutating func statuses(_ cache: ClusterCache, at now: EventTime)
        -> [AlertPolicy.JobStatus]
    {
        let time = cache.clusterTime(at: now)
        let candidates = cache.candidates(at: now)
        var jobs = [AlertPolicy.JobStatus]()
        var queues = Set<Key>()
        for key in self.keysWithHooks.all where self.retiredKeys[key] == nil {
            guard let record = cache.keys[key]?.record else { continue }
            for var job in cache.alertStatuses(of: key, record, candidates, self.settings, at: now)
            {
                if job.spec.kind == .queue, job.isWanted, !job.isMuted(at: time) {
                    queues.insert(key)
                    job.taskFailures = self.taskFailures.failures(
                        of: key, cache, self.settings, at: time)
                }
                jobs.append(job)
            }
        }
        self.taskFailures.retain(queues)
        return jobs
    }

    /// Returns the statuses of the retired keys whose alerts are not resolved yet, and forgets the
    /// other retired keys.
    ///
    /// A new job with the same name is evaluated only afterwards, so that its failure counts as new.
    private mutating func retiredStatuses(_ cache: ClusterCache) -> [AlertPolicy.JobStatus] {
        var jobs: [AlertPolicy.JobStatus] = []
        for (key, retired) in self.retiredKeys.sorted(by: { $0.key < $1.key }) {
            let isRedefined = self.keysWithHooks.contains(key)
            let open = cache.closingStatuses(of: key, retired.spec, isDeleted: true).filter {
                guard let state = $0.state, !state.isOver || state.unsent != nil else {
                    return false
                }
                // The alert may already be about the new job, or about tasks that a queue has kept.
                return !isRedefined || (state.token <= retired.token && retired.spec.kind != .queue)
            }
            if open.isEmpty { self.retiredKeys[key] = nil }
            jobs += open
        }
        return jobs
    }

    /// Returns the compare-and-swap that replaces the cached state.
    private func store(_ update: AlertPolicy.Update, _ cache: ClusterCache, at now: EventTime)
        -> ControllerRequest<Tag>
    {
        let entry = EntryID(bucket: .alerts, key: update.key)
        let isRetired = self.retiredKeys[update.key] != nil
        let record = cache.entries[entry]?.record
        let request = NodeRequest.write(
            EntryRecord.encode(update.state, replacing: record), to: entry, if: .unchanged(record),
            keep: isRetired ? Self.retiredStateRetention : Self.stateRetention, at: now.wall)
        return .node(request, .stateWrite)
    }

    private func markSent(_ message: AlertPolicy.Message, _ cache: ClusterCache, at now: EventTime)
        -> [ControllerRequest<Tag>]
    {
        message.updates.filter { cache.alerts.states[$0.key] == $0.state }.map {
            var update = $0
            update.state.unsent = nil
            return self.store(update, cache, at: now)
        }
    }
}
