import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastServer
import HoldfastSpec
import HoldfastTransport

/// Decides who may connect by key to a job that has no listener on this host (C39).
///
/// That needs a role or a grant.
struct SharedSocketAccess: KeyAccessPolicy {
    let access: APIAuthorizationPolicy

    func rights(of socket: CInt, to key: Key) -> KeyRights {
        guard var peer = APIClientIdentity.of(socket: socket) else { return .nothing }
        guard !self.access.isGranted(.job, key.text, to: peer) else { return .connect }
        if self.access.mayWrite(peer), ClientConfinement.applies(to: peer) { peer.confine() }
        return self.access.mayWrite(peer) ? .connect : self.access.mayRead(peer) ? .see : .nothing
    }

    func user(of socket: CInt) -> UInt32? { APIClientIdentity.of(socket: socket)?.userID }

    private static func noGrant(_ key: Key, _ userID: UInt32) -> APIFailure {
        let item = YAMLWriter.inlineScalar(key.storedTemplate.map { "\($0)*" } ?? key.text)
        return APIFailure(
            status: 403, summary: "permission denied",
            why: "user \(userID) has no grant to connect to '\(key)'",
            next: "add {user: \(userID), jobs: [\(item)]} to the list 'access.grants' in the host "
                + "configuration, and restart the agent", exit: .notPermitted)
    }

    func explain(_ obstacle: KeyObstacle) -> ClientRefusal {
        let failure: APIFailure =
            switch obstacle {
            case .noGrant(let key, let userID): Self.noGrant(key, userID ?? .max)
            case .missingKeyField:
                .badRequest(
                    "cannot route the request",
                    why: "it must have exactly one header 'Holdfast-Key'",
                    next:
                        "make the web server set that header, and replace any that the browser has sent"
                )
            case .invalidKey:
                .badRequest(
                    "cannot connect", why: "the key is invalid",
                    next: "use 1 to \(Limits.keyBytes) bytes without control characters")
            case .deniedBySocket(let key):
                APIFailure(
                    status: 403, summary: KeyRefusal.summary(of: key),
                    why: "the permissions of the job's socket deny access to your user",
                    next: "connect as the job's user, or set 'group' or 'mode' under 'socket' in "
                        + "the jobs file", exit: .notPermitted)
            case .tooManyConnections(let limit):
                APIFailure(
                    status: 503, summary: "cannot connect",
                    why: "your user already has \(limit) connections to jobs on this host",
                    next: "close some, or raise the agent's limit of open files", exit: .temporary)
            case .timedOut(let key):
                APIFailure(
                    status: 424, summary: KeyRefusal.summary(of: key),
                    why: "the job has not accepted the connection in time",
                    next:
                        "check that the job listens on 127.0.0.1:$PORT, on $HOLDFAST_LISTEN, or on a socket that the "
                        + "agent's user can write to", exit: .notRunning)
            }
        return failure.clientRefusal
    }
}

extension APIFailure {
    /// This error for a client that has named a key.
    var clientRefusal: ClientRefusal {
        let webStatus =
            switch self.status {
            case 424: 502
            // A stopped job will return, unlike a template or a job without a port.
            case 409: self.exitStatus == .notRunning ? 503 : 404
            default: self.status
            }
        return ClientRefusal(
            webStatus: webStatus, line: ((try? JSON.encode(ConnectionRefusal(self))) ?? []) + [0x0A]
        )
    }
}
