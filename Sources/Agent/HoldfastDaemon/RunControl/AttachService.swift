import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastTransport
import NIOCore

/// Connects API clients to the pipes of attached runs, on this host or on another.
///
/// The agents only carry bytes. The client and the run's `holdfast-run` process keep all state, so
/// an agent can restart at any time.
///
/// Confined to the API loop.
final class AttachService {
    private typealias Request = APIRequest<Void, StreamedResponse<[UInt8]>>

    private let context: APIServiceContext

    init(_ context: APIServiceContext) { self.context = context }

    /// Registers the handler.
    func register(with router: Router) {
        router.handle(.attachToRun) { request in
            self.context.node.request(.read(request[.key])) { response in
                do throws(APIFailure) {
                    self.connect(request, to: try self.locateRun(for: request, response))
                } catch {
                    request.fail(error)
                }
            }
        }
    }

    private func locateRun(for request: Request, _ response: NodeResponse) throws(APIFailure)
        -> PortProxy.Destination
    {
        let key = request[.key]
        let summary = "cannot attach to '\(key)'"
        guard case .chosen(let record) = response else {
            throw self.context.readFailure(summary, response)
        }
        guard let record, let spec = record.job?.spec else { throw self.context.unknownKey(key) }
        guard let holder = record.holder, case .running(let processID) = holder.phase,
            request[.runToken] ?? record.token == record.token
        else {
            throw APIFailure(
                status: 409, summary: summary, why: "the run has not started or has ended",
                next: "see 'holdfast show \(shell: key)'", exit: .notRunning)
        }
        guard let secret = spec.plan.attachSecret else {
            throw APIFailure(
                status: 409, summary: summary, why: "the job was started without --attach",
                next: "follow its output with 'holdfast logs -f \(shell: key)'", exit: .badData)
        }
        guard spec.role <= request.role else {
            throw APIFailure(
                status: 403, summary: "an operator cannot attach to job '\(key)'",
                why: "an administrator started it",
                next: request.access.permissionHint(for: request.peer, needing: .administer),
                exit: .notPermitted)
        }
        return .attachedRun(
            on: holder.session.host, name: AttachSocketName(secret: secret, token: record.token),
            processID: processID)
    }

    private func connect(_ request: Request, to run: PortProxy.Destination) {
        let connectionID = request[.attachConnection]
        self.context.node.streams.open(run) { stream in
            guard let stream else {
                return request.fail(
                    APIFailure(
                        status: 503, summary: "cannot attach to '\(request[.key])'",
                        why: "the run on \(run.host) did not accept the connection",
                        next: "check 'holdfast hosts', then try again", exit: .unavailable))
            }
            request.auditor.record(
                AuditRecord("attach", key: request[.key], .done, category: .task))
            request.splice(with: stream) {
                if let connectionID { self.reportHangUp(of: connectionID, to: run) }
            }
        }
    }

    /// Tells the runner that a client has gone, which it cannot tell from a restart of an agent.
    private func reportHangUp(of connectionID: UInt64, to run: PortProxy.Destination) {
        self.context.node.streams.open(run) { stream in
            guard let stream else { return }
            let frame = AttachFrame.hangUp(connection: connectionID)
            stream.writeAndFlush(ByteBuffer(bytes: frame.bytes), promise: nil)
            stream.eventLoop.scheduleTask(in: .seconds(5)) { stream.close(promise: nil) }
        }
    }
}
