import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import Logging
import NIOCore

/// Drives `ControllerManager` with the node client and one timer, and executes its effects.
///
/// Confined to the API loop.
final class ControllerDriver {
    static var defaultSettings: ControllerManager.Settings {
        var settings = ControllerManager.Settings(hookPrefix: ReservedKeyPrefixes.alerts)
        settings.explain = { alert, key, record, cache in cache.explain(alert, of: key, record) }
        settings.explainTask = { $0.withRetryHint(for: $1) }
        return settings
    }

    private let node: APILoopNodeClient
    private var manager: ControllerManager
    private lazy var reconciler = Reconciler(self.node) {
        self.manager.nextWakeUp(after: $0)
    } reconcile: {
        self.manager.reconcile(self.node.cache, at: $0).forEach(self.execute)
    }
    private var lastWorkID: ControllerOperationID = 0
    private var replyHandlers: [ControllerOperationID: (ControllerOperationResult) -> Void] = [:]

    init(
        node: APILoopNodeClient,
        settings: ControllerManager.Settings = ControllerDriver.defaultSettings
    ) {
        self.node = node
        self.manager = ControllerManager(settings, randomness: SystemRandomness.seed())
    }

    /// Handles a change that the cache has learned.
    func observe(_ update: Learner.Update) {
        if self.manager.observe(update) { self.reconciler.schedule() }
    }

    /// Submits a client's work.
    ///
    /// `completion` is called once, never before this method returns.
    func submit(
        _ work: ControllerOperation, _ completion: @escaping (ControllerOperationResult) -> Void
    ) {
        self.lastWorkID += 1
        self.replyHandlers[self.lastWorkID] = completion
        self.manager.submit(work, id: self.lastWorkID)
        self.reconciler.schedule()
    }

    /// Fetches the run outcomes of a key, oldest first.
    ///
    /// If `stale` is true and the cache is complete, the cache is used instead of a quorum read.
    func history(
        of key: Key, stale: Bool, _ completion: @escaping (NodeResponse, RunHistoryRecord) -> Void
    ) {
        let entry = EntryID(bucket: .runs, key: key)
        func found(_ response: NodeResponse) {
            guard case .entry(let record, _) = response else {
                return completion(response, RunHistoryRecord())
            }
            completion(response, self.manager.history(of: key, stored: record))
        }
        guard
            !stale || !self.node.isCacheComplete
                || self.node.cache.unreadable.contains(entry.register)
        else {
            return found(.entry(self.node.cache.entries[entry]?.record, nil))
        }
        self.node.request(.readEntry(entry, within: nil), found)
    }

    private func execute(_ effect: ControllerEffect) {
        switch effect {
        case .send(let id, let request): self.node.request(request) { self.receive($0, for: id) }
        case .runAlertHook(let id, let key, let message):
            AlertHookJobBuilder(node: self.node).build(message, as: key) { job in
                self.node.request(.change(key, .run(job))) { response in
                    if !response.confirmsRun { self.warnAboutUnsent(message) }
                    self.receive(response, for: id)
                }
            }
        case .reply(let id, let result): self.replyHandlers.removeValue(forKey: id)?(result)
        case .logEvent(let event): self.node.recordEvent(event, at: WallClock.read())
        case .setWarnings(let texts, let subject):
            self.node.setWarnings(.jobs, texts, about: subject)
        case .invariantViolated(let violation):
            self.node.logger.error("invariant violated", metadata: ["rule": "\(violation.rule)"])
        }
    }

    private func receive(_ response: NodeResponse, for id: RequestID) {
        self.manager.receive(response, for: id, at: NodeDriver.now())
        self.reconciler.schedule()
    }

    private func warnAboutUnsent(_ message: AlertPolicy.Message) {
        self.node.logger.warning(
            "cannot create the job that sends an alert; retrying",
            metadata: ["job_count": "\(message.updates.count)", "hint": "see 'holdfast status'"])
    }
}
