import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastTransport
import NIOCore
import NIOPosix

/// Connects API clients to the pipes of attached runs, on this host or on another.
///
/// The agents only carry bytes. The client and the run's `holdfast-run` process keep all state, so
/// an agent can restart at any time.
///
/// Confined to the API loop.
final class AttachService {
    private typealias Request = APIRequest<Void, StreamedResponse<[UInt8]>>

    /// The controller of the proxy that carries the streams.
    private let ports: JobPortProxyController
    private let context: APIServiceContext

    init(_ context: APIServiceContext, _ ports: JobPortProxyController) {
        (self.context, self.ports) = (context, ports)
    }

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
        -> PortProxy.AttachedRun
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
        return PortProxy.AttachedRun(
            host: holder.session.host, name: AttachSocketName(secret: secret, token: record.token),
            processID: processID)
    }

    private func connect(_ request: Request, to run: PortProxy.AttachedRun) {
        let connectionID = request[.attachConnection]
        self.openStream(to: run) { stream in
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
    private func reportHangUp(of connectionID: UInt64, to run: PortProxy.AttachedRun) {
        self.openStream(to: run) { stream in
            guard let stream else { return }
            let frame = AttachFrame.hangUp(connection: connectionID)
            stream.writeAndFlush(ByteBuffer(bytes: frame.bytes), promise: nil)
            stream.eventLoop.scheduleTask(in: .seconds(5)) { stream.close(promise: nil) }
        }
    }

    /// Passes a channel that is connected to the runner to `completion`, or `nil` if that fails.
    ///
    /// The proxy has its own event loop, so a socket pair leads to it.
    private func openStream(
        to run: PortProxy.AttachedRun, _ completion: @escaping ((any Channel)?) -> Void
    ) {
        var ends: [CInt] = [-1, -1]
        let type = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else {
            return completion(nil)
        }
        let (local, loop) = (ends[0], self.context.node.loop)
        self.ports.connect(ends[1], to: run) { isAccepted in
            guard isAccepted else {
                close(local)
                return completion(nil)
            }
            ClientBootstrap(group: loop).withConnectedSocket(local).assumeIsolated().whenComplete {
                completion(try? $0.get())
            }
        }
    }
}
