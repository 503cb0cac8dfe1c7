package import HoldfastCore
package import HoldfastNode
package import HoldfastRecords

/// Runs all controllers of one agent, and owns their timers, retries and request limits (C14).
///
/// Inputs only mark a controller as due, so one `reconcile` covers any number of them. After each
/// input, the driver asks `nextWakeUp` when to refresh the cache's health and call `reconcile`.
/// The agent and the simulator each have such a driver.
package struct ControllerManager: Sendable {
    /// The parameters of the controllers.
    package struct Settings: Sendable {
        /// The key prefix of the jobs that run alert hooks.
        var hookPrefix: String
        /// How long a failed key of a template is kept after its restart delay, if no caller comes.
        package var failedKeyRetention = Duration.seconds(600)
        /// Adds details for the operator to the text of a job's alert.
        package var explain: @Sendable (KeyAlert, Key, KeyRecord, ClusterCache) -> KeyAlert = {
            alert, _, _, _ in alert
        }
        /// Adds details for the operator to the text of a task's alert.
        package var explainTask: @Sendable (KeyAlert, QueuedTaskID) -> KeyAlert = { alert, _ in
            alert
        }
        /// The maximum number of jobs with outcomes that are not in their run history yet.
        package var maxPendingHistories = 20_000

        package init(hookPrefix: String) { self.hookPrefix = hookPrefix }
    }

    private var runners: [any AnyControllerRunner]
    private var lastRequest: RequestID = 0
    /// The index of the runner that has sent each outstanding request.
    private var senders: [RequestID: Int] = [:]

    package init(_ settings: Settings, randomness: SeededRandom) {
        self.runners = [
            ControllerRunner(QueueController()),
            ControllerRunner(AlertController(settings)),
            ControllerRunner(HostProblemController()),
            ControllerRunner(TemporaryJobCleanupController(settings)),
            ControllerRunner(RunHistoryController(maxPendingKeys: settings.maxPendingHistories)),
            ControllerRunner(JobRevisionController()),
            ControllerRunner(PoolController()),
            ControllerRunner(DeploymentStager()),
            ControllerRunner(DeploymentController()),
            ControllerRunner(AddressReservationController()),
            ControllerRunner(InvitationController()),
            ControllerRunner(AgreedSequenceController(randomness: randomness)),
            ControllerRunner(KeyDemandController()),
            ControllerRunner(TemplateKeyController(retention: settings.failedKeyRetention)),
            ControllerRunner(DepartureController()),
            ControllerRunner(WindowController()),
        ]
    }

    /// Creates a manager with only the controllers that finish drains, deployments, windows, launches and departures.
    package init() {
        self.runners = [
            ControllerRunner(PoolController()), ControllerRunner(DeploymentStager()),
            ControllerRunner(DeploymentController()),
            ControllerRunner(AddressReservationController()),
            ControllerRunner(DepartureController()),
            ControllerRunner(WindowController()),
        ]
    }

    /// Notes a change of the cache, and returns `false` if it cannot concern any controller.
    @discardableResult
    package mutating func observe(_ update: Learner.Update) -> Bool {
        if update.concernsOnlyClients { return false }
        for index in self.runners.indices { self.runners[index].observe(update) }
        return true
    }

    /// Queues a client's work, for which `reconcile` later returns exactly one reply.
    package mutating func submit(_ work: ControllerOperation, id: ControllerOperationID) {
        for index in self.runners.indices { self.runners[index].submit(work, id: id) }
    }

    /// Handles the node's response to a `send` or `runAlertHook` effect.
    package mutating func receive(_ response: NodeResponse, for id: RequestID, at now: EventTime) {
        guard let index = self.senders.removeValue(forKey: id) else { return }
        self.runners[index].receive(response, for: id, at: now)
    }

    /// Runs the controllers that are due, and returns their effects in order.
    package mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerEffect]
    {
        var effects: [ControllerEffect] = []
        for index in self.runners.indices {
            let previous = self.lastRequest
            effects += self.runners[index].reconcile(cache, at: now, &self.lastRequest)
            for id in previous..<self.lastRequest { self.senders[id + 1] = index }
        }
        // A revocation replaces any value, because it only has to differ from all earlier ones.
        for case .send(_, .changeEntry(let entry, let change, _)) in effects
        where entry != .revocation {
            let condition =
                switch change {
                case .put(let put): put.condition
                case .delete(let deletion): deletion.condition
                }
            let violation = InvariantViolation(
                unless: condition != .any && condition != .present,
                "C14: a controller's write names the value that it replaces")
            if let violation { effects.append(.invariantViolated(violation)) }
        }
        return effects
    }

    /// Returns the time until `reconcile` must be called, or `nil` if no controller is waiting.
    package mutating func nextWakeUp(after now: EventTime) -> Duration? {
        var dueNanoseconds = Int64.max
        for index in self.runners.indices {
            dueNanoseconds = min(dueNanoseconds, self.runners[index].schedule(at: now))
        }
        guard dueNanoseconds < .max else { return nil }
        return .nanoseconds(max(0, dueNanoseconds - now.clocks.monotonicNanoseconds))
    }

    /// Returns the outcomes in `entry` and those that are not written yet.
    package func history(of key: Key, stored entry: EntryRecord?) -> RunHistoryRecord {
        for case let runner as ControllerRunner<RunHistoryController> in self.runners {
            return runner.controller.history(of: key, stored: entry)
        }
        return RunHistoryRecord()
    }
}
