import HoldfastCore
import HoldfastJSON
import HoldfastNode
import HoldfastRecords

/// Runs the `on_failure` and `on_recovery` hooks of jobs, as `AlertPolicy` decides.
///
/// The first live voter sends the alerts. Each message runs as a separate job, so it survives host
/// failures and its output is logged. Jobs with hooks are evaluated once a second, because an alert
/// can become due without any change of a record.
struct AlertController: Controller {
    enum Tag {
        case stateWrite
        case hook(AlertPolicy.Message)
    }

    static let maxInFlight = 32
    /// How long the alert state of a job is stored after its last update.
    private static let stateRetention = Duration.seconds(60 * 86_400)

    private let settings: ControllerManager.Settings
    private var policy = AlertPolicy()
    private var keysWithHooks = SortedKeySet<Key>()
    /// The jobs that were deleted since the last reconciliation.
    private var deletedKeys: [Key] = []
    /// The messages whose jobs were created since the last reconciliation.
    private var sentMessages: [AlertPolicy.Message] = []
    /// The stored alert state of each job, as read by the latest evaluation.
    private var storedStates: [Key: (entry: EntryRecord, state: AlertState?)] = [:]
    /// The number of requests without a response.
    private var outstandingCount = 0
    private var isRoundDue = false

    init(_ settings: ControllerManager.Settings) { self.settings = settings }

    var interval: Duration? {
        self.keysWithHooks.isEmpty && self.policy.isIdle && self.storedStates.isEmpty
            ? nil : .seconds(1)
    }

    mutating func observe(_ update: Learner.Update) -> Bool {
        guard case .key(let key, let before, let now) = update else { return false }
        if now.record.job?.spec.alertHooks.isEmpty == false {
            self.keysWithHooks.insert(key)
        } else if !self.keysWithHooks.isEmpty {
            self.keysWithHooks.remove(key)
        }
        guard before?.job != nil, now.record.job == nil else { return false }
        self.deletedKeys.append(key)
        return true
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
        var requests = exchange(&self.sentMessages, with: []).flatMap { self.markSent($0, at: now) }
        // A new job with the same name must not inherit the state. Every host that has the state
        // tries to delete it, because the first voter may fail before it succeeds.
        for entry in exchange(&self.deletedKeys, with: []).map(Self.entry) {
            guard let cached = cache.entries[entry]?.record, cached.hasValue else { continue }
            let request = NodeRequest.write(
                nil, to: entry, if: .unchanged(cached), keep: nil, at: now.wall)
            requests.append(.node(request, .stateWrite))
        }
        let isRoundDue = exchange(&self.isRoundDue, with: false)
        if isRoundDue { self.removeEvictedKeys(cache) }
        if isRoundDue, cache.isComplete {
            let isIdle = self.outstandingCount == 0 && requests.isEmpty
            requests += self.evaluate(
                cache, at: now, isFirst: isIdle && cache.isFirstVoter(at: now))
        }
        self.outstandingCount += requests.count
        return requests
    }

    /// Forgets the jobs that were evicted from the cache, which `observe` is not told about.
    private mutating func removeEvictedKeys(_ cache: ClusterCache) {
        for key in self.keysWithHooks.all where cache.keys[key] == nil {
            self.keysWithHooks.remove(key)
        }
        if self.keysWithHooks.isEmpty { self.storedStates = [:] }
    }

    private mutating func evaluate(_ cache: ClusterCache, at now: EventTime, isFirst: Bool)
        -> [ControllerRequest<Tag>]
    {
        let time = cache.clusterTime(at: now)
        let candidates = cache.candidates(at: now)
        let earlier = exchange(&self.storedStates, with: [:])
        var jobs: [AlertPolicy.JobStatus] = []
        for key in self.keysWithHooks.all {
            guard let record = cache.keys[key]?.record, let job = record.job else { continue }
            if let entry = cache.entries[Self.entry(key)]?.record {
                let isSame = earlier[key]?.entry.token == entry.token
                self.storedStates[key] =
                    isSame ? earlier[key] : (entry, entry.decodeValue(AlertState.self))
            }
            let recorded = cache.alert(of: key, record, at: time)
            let alert =
                recorded.map { self.settings.explain($0, key, record, cache) }
                ?? cache.derivedAlert(of: key, record, candidates, at: now)
            jobs.append(
                AlertPolicy.JobStatus(
                    key: key, spec: job.spec, alert: alert,
                    isHealthy: record.isHealthy(at: time),
                    isWanted: job.isWanted || alert?.kind == .overdue,
                    state: self.storedStates[key]?.state))
        }
        let updates = self.policy.updates(jobs, at: time, isFirst: isFirst)
        guard cache.health.status.quorum.isAvailable else { return [] }
        var requests = updates.map { self.store($0, at: now) }
        for message in isFirst ? AlertPolicy.unsentMessages(jobs) : [] {
            if let key = try? Key(self.settings.hookPrefix + message.id),
                !message.updates[0].command.isEmpty, cache.keys[key]?.record.job == nil
            {
                requests.append(.alertHook(key, message, .hook(message)))
            } else {
                requests += self.markSent(message, at: now)
            }
        }
        return requests
    }

    private static func entry(_ key: Key) -> EntryID { EntryID(bucket: .alerts, key: key) }

    /// Returns the compare-and-swap that replaces the state that the latest evaluation read.
    private func store(_ update: AlertPolicy.Update, at now: EventTime) -> ControllerRequest<Tag> {
        let request = NodeRequest.write(
            try? JSON.encode(update.state), to: Self.entry(update.key),
            if: .unchanged(self.storedStates[update.key]?.entry), keep: Self.stateRetention,
            at: now.wall)
        return .node(request, .stateWrite)
    }

    private func markSent(_ message: AlertPolicy.Message, at now: EventTime)
        -> [ControllerRequest<Tag>]
    {
        message.updates.filter { self.storedStates[$0.key]?.state == $0.state }.map {
            var update = $0
            update.state.unsent = nil
            return self.store(update, at: now)
        }
    }
}
