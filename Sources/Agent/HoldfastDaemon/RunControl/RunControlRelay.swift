import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Delivers an action to the guard of a run, on this host or on another.
///
/// An action is sent once and never repeated, because a job cannot recognize a duplicate. It names
/// a token, so it cannot reach a later run.
///
/// Confined to the API loop.
final class RunControlRelay {
    private struct Pending {
        /// The host that must respond.
        var host: HostName
        var timer: Scheduled<Void>
        var completion: (RunControl.Result?) -> Void
    }

    /// The maximum number of actions in flight, and of remembered requests from other hosts.
    private static let maxRequests = 1024
    /// How long this host waits for its guard on behalf of another host.
    private static let peerTimeout = Duration.seconds(3600)

    private let node: APILoopNodeClient
    private var sentToPeers: [UInt64: Pending] = [:]
    private var sentToGuard: [UInt64: Pending] = [:]
    /// The IDs of the latest requests from other hosts, oldest first.
    private var received: [UInt64] = []

    /// Creates the relay, which the node client retains.
    init(_ node: APILoopNodeClient) {
        self.node = node
        node.onControlResult = { Self.finish(self.sentToGuard.removeValue(forKey: $0), $1) }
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
        guard let id = self.track(\.sentToPeers, host, timeout, completion) else { return }
        self.node.send(.control(.request(id: id, key, record.token, action)), to: host)
    }

    func receive(_ message: RunControlMessage, from host: HostName) {
        switch message {
        case .response(let id, let result):
            guard self.sentToPeers[id]?.host == host else { return }
            Self.finish(self.sentToPeers.removeValue(forKey: id), result)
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
        guard let id = self.track(\.sentToGuard, self.node.host, timeout, completion) else {
            return
        }
        self.node.control(RunID(key: key.text, token: record.token), request: id, control)
    }

    /// Registers a request and returns its ID, or refuses it if too many are in flight.
    ///
    /// IDs are random, so that a response to an earlier agent matches no request.
    private func track(
        _ table: ReferenceWritableKeyPath<RunControlRelay, [UInt64: Pending]>, _ host: HostName,
        _ timeout: Duration, _ completion: @escaping (RunControl.Result?) -> Void
    ) -> UInt64? {
        guard self[keyPath: table].count < Self.maxRequests else {
            completion(.refused(.busy))
            return nil
        }
        let id = UInt64.random(in: 1...UInt64.max)
        let timer = self.node.loop.assumeIsolated().scheduleTask(in: TimeAmount(timeout)) {
            Self.finish(self[keyPath: table].removeValue(forKey: id), nil)
        }
        self[keyPath: table][id] = Pending(host: host, timer: timer, completion: completion)
        return id
    }

    private static func finish(_ pending: Pending?, _ result: RunControl.Result?) {
        pending?.timer.cancel()
        pending?.completion(result)
    }
}
