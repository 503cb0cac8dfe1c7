import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// Delivers an action to a run on this host, through its guard.
///
/// An action is sent once and never repeated, because a job cannot recognize a duplicate. It names
/// a token, so it cannot reach a later run.
///
/// Confined to the API loop.
final class RunControlRelay {
    enum Action: Equatable {
        /// The signal or the command that the job's chosen record names.
        case reload
        case control(RunControl)
    }

    /// The maximum number of actions in flight.
    private static let maxRequests = 1024

    private let node: APILoopNodeClient
    private let sentToGuard: PendingRequests<RunControl.Result>

    init(_ node: APILoopNodeClient) {
        self.node = node
        self.sentToGuard = PendingRequests(on: node.loop)
    }

    /// Handles the guard's result of an action.
    func finish(_ request: UInt64, with result: RunControl.Result) {
        self.sentToGuard.finish(request, from: self.node.host, with: result)
    }

    /// Performs an action on the run that `record` shows.
    ///
    /// `completion` receives `nil` if there is no result within `timeout`. The action may then have
    /// been performed.
    func send(
        _ action: Action, to key: Key, _ record: KeyRecord, timeout: Duration,
        _ completion: @escaping (RunControl.Result?) -> Void
    ) {
        guard let holder = record.holder, self.node.cache.health.openSession == holder.session
        else { return completion(.refused(.notRunning)) }
        let control: RunControl
        switch action {
        case .control(let requested): control = requested
        case .reload:
            guard let reload = record.job?.spec.reload else {
                return completion(.failed("the job no longer has a 'reload' field"))
            }
            // The guard cannot tell a reload signal from other signals, which it would deliver.
            guard holder.isReady else { return completion(.refused(.starting)) }
            if case .command = reload, record.job?.mayCommand(run: record.token) != true {
                return completion(.refused(.unsupervised))
            }
            control = reload
        }
        guard self.sentToGuard.count < Self.maxRequests else { return completion(.refused(.busy)) }
        let id = self.sentToGuard.add(to: self.node.host, timeout: timeout, completion)
        self.node.control(RunID(key: key.text, token: record.token), request: id, control)
    }
}
