import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// Delivers an action to the guard of a run, on this host or on another.
///
/// An action is sent once and never repeated, because a job cannot recognize a duplicate. It names
/// a token, so it cannot reach a later run.
///
/// Confined to the API loop.
final class RunControlRelay {
    /// The maximum number of actions in flight, and of remembered requests from other hosts.
    private static let maxRequests = 1024
    /// How long this host waits for its guard on behalf of another host.
    private static let peerTimeout = Duration.seconds(3600)

    let usage: RunUsageMeter
    private let node: APILoopNodeClient
    private let sentToPeers: PendingRequests<RunControl.Result>
    private let sentToGuard: PendingRequests<RunControl.Result>
    /// The IDs of the latest requests from other hosts, oldest first.
    private var received: [UInt64] = []

    /// Creates the relay, which the node client retains.
    init(_ node: APILoopNodeClient) {
        self.node = node
        self.usage = RunUsageMeter(node)
        self.sentToPeers = PendingRequests(on: node.loop)
        self.sentToGuard = PendingRequests(on: node.loop)
    }

    /// Handles the local guard's result of an action.
    func finish(_ request: UInt64, with result: RunControl.Result) {
        self.sentToGuard.finish(request, from: self.node.host, with: result)
    }

    /// Performs an action on the run that `record` shows.
    ///
    /// `completion` receives `nil` if there is no result within `timeout`. The action may then have
    /// been performed.
    func send(
        _ action: RunControlMessage.Action, to key: Key, _ record: KeyRecord, timeout: Duration,
        _ completion: @escaping (RunControl.Result?) -> Void
    ) {
        guard let host = record.holder?.session.host else {
            return completion(.refused(.notRunning))
        }
        guard host != self.node.host else {
            return self.sendToGuard(action, key, record, timeout, completion)
        }
        guard self.sentToPeers.count < Self.maxRequests else { return completion(.refused(.busy)) }
        let id = self.sentToPeers.add(to: host, timeout: timeout, completion)
        self.node.send(.control(.request(id: id, key, record.token, action)), to: host)
    }

    func receive(_ message: RunControlMessage, from host: HostName) {
        switch message {
        case .usageRequest(let id, let key): self.usage.receiveRequest(id, for: key, from: host)
        case .usage(let id, let usage): self.usage.receive(usage, for: id, from: host)
        case .response(let id, let result):
            self.sentToPeers.finish(id, from: host, with: result)
        case .request(let id, let key, let token, let action):
            guard self.node.cache.hosts.contains(host), !self.received.contains(id) else { return }
            self.received = self.received.suffix(Self.maxRequests - 1) + [id]
            func respond(_ result: RunControl.Result?) {
                guard let result else { return }
                self.node.send(.control(.response(id: id, result)), to: host)
            }
            // The cache may not have the job's latest `reload` yet.
            self.node.request(.read(key)) { response in
                // Without a quorum, this host freezes its runs.
                guard case .chosen(let record) = response else { return respond(.refused(.frozen)) }
                guard let record, record.token == token,
                    record.holder?.session.host == self.node.host
                else { return respond(.refused(.notRunning)) }
                self.sendToGuard(action, key, record, Self.peerTimeout, respond)
            }
        }
    }

    private func sendToGuard(
        _ action: RunControlMessage.Action, _ key: Key, _ record: KeyRecord, _ timeout: Duration,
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
