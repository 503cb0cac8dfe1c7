import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Serves the API requests that act on a job's current run, such as a reload or a signal.
///
/// A request for a run on another host is forwarded there. Confined to the API loop.
final class RunControlService {
    /// A client's request for an action.
    private struct Order<Response> {
        var action: RunControlRelay.Action
        /// The action in error messages, which completes "cannot … 'web'".
        var verb: String
        /// The same request for the host of the run.
        var forwarded: EndpointRequest<Response>
        /// Converts the guard's result and the status of the run to the response.
        var present: (RunControl.Result, KeyDocument) -> Response
    }

    /// The default time to wait for the result.
    ///
    /// Clients time out after 30 s.
    private static let defaultTimeout = Duration.seconds(20)
    /// How much longer than its own wait another host may take to respond.
    private static let forwardingMargin = Duration.seconds(2)
    /// The HTTP status for an action that was attempted and failed.
    private static let failedStatus = 424

    let relay: RunControlRelay
    let usage: RunUsageMeter
    private let context: APIServiceContext

    init(_ context: APIServiceContext) {
        self.context = context
        self.relay = RunControlRelay(context.node)
        self.usage = RunUsageMeter(context.node)
    }

    /// Registers the handlers, for clients or for other members.
    func register(with router: Router) {
        router.handle(.reloadJob) {
            let forwarded = EndpointRequest(.reloadJob, $0[.key].text)
            self.serve($0, .reload, "reload", auditedAs: "reload", forwarded)
        }
        router.handle(.signalJob) { request in
            let name = request[.signalName]
            guard let signal = SignalName.number(name.uppercased()) else {
                throw APIFailure.badRequest(
                    "cannot signal '\(request[.key])'", why: "'\(name)' is not a signal",
                    next: "use a name such as HUP or USR1, or a number from 1 to 64")
            }
            self.serve(
                request, .control(.signal(signal)), "signal",
                auditedAs: "signal \(SignalName.text(signal))",
                EndpointRequest(.signalJob, request[.key].text).with(.signalName, name))
        }
        router.handle(.freezeJob) {
            let duration = max($0[.freezeDuration], .milliseconds(1))
            let forwarded = EndpointRequest(.freezeJob, $0[.key].text)
            self.serve($0, .freeze(duration), "freeze", forwarded.with(.freezeDuration, duration))
        }
        router.handle(.thawJob) {
            self.serve($0, .thaw, "thaw", EndpointRequest(.thawJob, $0[.key].text))
        }
    }

    /// Starts or ends a trial freeze (G23).
    private func serve(
        _ request: APIRequest<Void, FreezeDocument>, _ control: RunControl, _ verb: String,
        _ forwarded: EndpointRequest<FreezeDocument>
    ) {
        let order = Order(action: .control(control), verb: verb, forwarded: forwarded) {
            result, _ in
            guard case .frozen(let time?) = result else { return FreezeDocument(cpuSeconds: nil) }
            return FreezeDocument(cpuSeconds: Double(time) / 1e6)
        }
        let reply = request.audited(verb, key: request[.key], isAtomic: false)
        self.perform(order, for: request, timeout: Self.defaultTimeout, reply)
    }

    private func serve(
        _ request: APIRequest<Void, KeyDocument>, _ action: RunControlRelay.Action,
        _ verb: String, auditedAs name: String, _ forwarded: EndpointRequest<KeyDocument>
    ) {
        let key = request[.key]
        let auditor = request.auditor
        let reply = request.audited(name, key: key)
        let timeout = request[.wait].flatMap { $0 > .zero ? $0 : nil } ?? Self.defaultTimeout
        let order = Order(action: action, verb: verb, forwarded: forwarded.with(.wait, timeout)) {
            $1
        }
        self.perform(order, for: request, timeout: timeout) {
            if case .failure(let failure) = $0, failure.status == Self.failedStatus {
                auditor.record(AuditRecord(name, key: key, .failed))
            }
            reply($0)
        }
    }

    /// Performs an action on a job's current run, wherever it runs.
    ///
    /// `completion` receives an error if the action was refused or failed, or if its result is unknown.
    private func perform<Response: Decodable>(
        _ order: Order<Response>, for request: APIRequest<Void, Response>, timeout: Duration,
        _ completion: @escaping ReplyHandler<Response>
    ) {
        let key = request[.key]
        let summary = "cannot \(order.verb) '\(key)'"
        self.context.read(key, summary, { completion(.failure($0)) }) { record in
            guard let record, record.isInUse else {
                return completion(.failure(self.context.unknownKey(key)))
            }
            let document = self.context.documentBuilder.describe(key, record, basis: .consistent)
            if let failure = self.refusal(
                order.action, key, record, document, request[.runToken], summary)
            {
                return completion(.failure(failure))
            }
            guard let host = record.holder?.session.host, host != self.context.node.host,
                !request.peer.isOtherHost
            else {
                return self.relay.send(order.action, to: key, record, timeout: timeout) { result in
                    completion(
                        Self.outcome(result, document, summary, timeout).map {
                            order.present($0, document)
                        })
                }
            }
            let forwarded = order.forwarded.with(.runToken, record.token)
            self.context.node.members.send(
                forwarded, to: host, within: timeout + Self.forwardingMargin
            ) {
                completion($0.mapError { Self.failure($0, document, summary) })
            }
        }
    }

    private static func failure(
        _ failure: MemberClient.Failure, _ document: KeyDocument, _ summary: String
    ) -> APIFailure {
        switch failure {
        case .refused(let failure): failure
        case .unanswered: Self.outcomeUnknown(document, "has not responded")
        case .notSent(let why):
            APIFailure(
                status: 503, summary: summary, why: "its host \(why)",
                next: "check 'holdfast hosts', or run the command on that host; nothing was sent",
                exit: .unavailable)
        }
    }

    private static func outcomeUnknown(_ document: KeyDocument, _ event: String) -> APIFailure {
        .outcomeUnknown(
            "the outcome of the request is unknown", why: "\(document.host ?? "its host") \(event)",
            checkWith: "holdfast logs \(shell: document.key)")
    }

    /// Returns the reason not to send an action, as far as the job's record shows it.
    private func refusal(
        _ action: RunControlRelay.Action, _ key: Key, _ record: KeyRecord,
        _ document: KeyDocument, _ token: Token?, _ summary: String
    ) -> APIFailure? {
        if let lock = record.lock {
            return .isLock(
                summary, key, lock,
                next: "find the lock's holder with 'holdfast whereis \(shell: key)'")
        }
        if record.kind == .queue {
            return APIFailure(
                status: 409, summary: summary, why: "'\(key)' is a queue, not a job",
                next: "see 'holdfast queue --help'", exit: .badData)
        }
        if record.isTemplate { return .isTemplate(summary, key) }
        if record.kind == .clusterAlerts {
            return APIFailure(
                status: 409, summary: summary, why: "it has no process of its own",
                next: "see 'holdfast alert --help'", exit: .badData)
        }
        if action == .reload, record.job?.spec.reload == nil {
            return APIFailure(
                status: 409, summary: summary, why: "the job has no 'reload' field",
                next: "add one to the jobs file, such as 'reload: HUP', or run "
                    + "'holdfast restart \(shell: key)'", exit: .badData)
        }
        if let token, token != document.token {
            return APIFailure(
                status: 409, summary: summary, why: "run \(token) is not the job's current run",
                next: "see 'holdfast history \(shell: key)'; nothing was sent", exit: .notRunning)
        }
        guard let host = record.holder?.session.host, document.token != nil else {
            return APIFailure(
                status: 409, summary: summary,
                why: "the job is not running: its state is \(document.stateText)",
                next: document.phase.isWaiting
                    ? "see 'holdfast why \(shell: key)'"
                    : "start it with 'holdfast start \(shell: key)'",
                exit: .notRunning)
        }
        if document.phase == .frozen { return Self.failure(.frozen, document, summary) }
        if document.pid == nil { return Self.failure(.starting, document, summary) }
        if action == .reload, document.phase == .stopping {
            return Self.failure(.stopping, document, summary)
        }
        let node = self.context.node
        // Only a voter exchanges messages with every host, and so knows which are reachable.
        guard host != node.host, node.cache.configuration?.voter(node.host) != nil,
            node.cache.isUnreachable(host, at: NodeDriver.now())
        else { return nil }
        return APIFailure(
            status: 503, summary: summary, why: "its host \(host) is unreachable",
            next: "check 'holdfast hosts', then try again; nothing was sent", exit: .unavailable)
    }

    private static func outcome(
        _ result: RunControl.Result?, _ document: KeyDocument, _ summary: String,
        _ timeout: Duration
    ) -> Result<RunControl.Result, APIFailure> {
        let name = document.key
        let host = document.host ?? "its host"
        switch result {
        case nil:
            let wait = DurationFormat.format(timeout)
            return .failure(Self.outcomeUnknown(document, "reported no result within \(wait)"))
        case .refused(let refusal)?: return .failure(Self.failure(refusal, document, summary))
        case .failed(let reason)?:
            return .failure(
                APIFailure(
                    status: Self.failedStatus, summary: "\(summary) on \(host)", why: reason,
                    next: "see 'holdfast logs \(shell: name)'", exit: .negative))
        case let result?: return .success(result)
        }
    }

    static func failure(_ refusal: RunControl.Refusal, _ document: KeyDocument, _ summary: String)
        -> APIFailure
    {
        let name = document.key
        let host = document.host ?? "its host"
        let wait = "wait with 'holdfast whereis \(shell: name) --timeout 5m', then try again"
        let (why, next, exit): (String, String, ExitStatusCode) =
            switch refusal {
            case .notRunning:
                ("the run on \(host) has ended", "see 'holdfast show \(shell: name)'", .notRunning)
            case .starting: ("the job is still starting on \(host)", wait, .temporary)
            case .frozen:
                (
                    "the job is frozen on \(host)", "check 'holdfast status', then try again",
                    .temporary
                )
            case .stopping:
                (
                    "the job is stopping on \(host)", "see 'holdfast show \(shell: name)'",
                    .notRunning
                )
            case .busy:
                (
                    "an earlier request is still in progress on \(host)", "try again later",
                    .temporary
                )
            case .unsupervised:
                (
                    "the run on \(host) was started before the job had this reload command",
                    "run 'holdfast restart \(shell: name)' once", .badData
                )
            }
        return APIFailure(status: 409, summary: summary, why: why, next: next, exit: exit)
    }
}
