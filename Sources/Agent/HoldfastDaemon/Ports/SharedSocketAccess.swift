import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastServer
import HoldfastSpec
import HoldfastTransport
import NIOCore

/// Decides who may connect by key to a job that has no listener on this host (C39).
///
/// That needs a role or a grant. The checks run on the port loop, and the lookup on the API loop.
struct SharedSocketAccess: JobPortListeners.SharedSocketPolicy {
    let access: APIAuthorizationPolicy
    let controller: NIOLoopBound<JobPortProxyController>

    func admit(
        _ socket: CInt, to key: Key,
        _ completion: @escaping @Sendable (JobPortListeners.Admission) -> Void
    ) {
        guard var peer = APIClientIdentity.of(socket: socket) else {
            return completion(.refuse(reply: []))
        }
        let isGranted = self.access.isGranted(.job, key.text, to: peer)
        if !isGranted, self.access.mayWrite(peer), ClientConfinement.applies(to: peer) {
            peer.confine()
        }
        let isPermitted = isGranted || self.access.mayWrite(peer)
        let (maySee, userID) = (isPermitted || self.access.mayRead(peer), peer.userID)
        self.controller.eventLoop.execute {
            self.controller.value.lookUp(key) { result in
                switch result {
                case .success(nil): completion(.retry)
                case .success(let port?) where isPermitted: completion(.admit(port))
                case .failure(let failure) where maySee:
                    completion(.refuse(reply: failure.connectionRefusal))
                case .success, .failure:
                    completion(.refuse(reply: Self.noGrant(key, userID).connectionRefusal))
                }
            }
        }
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

    func reply(for refusal: JobPortListeners.Refusal) -> [UInt8] {
        let failure: APIFailure =
            switch refusal {
            case .invalidKey:
                .badRequest(
                    "cannot connect", why: "the key is invalid",
                    next: "use 1 to \(Limits.keyBytes) bytes without control characters")
            case .deniedBySocket(let key):
                APIFailure(
                    status: 403, summary: KeyLocator.summary(key),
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
                    status: 424, summary: KeyLocator.summary(key),
                    why: "the job has not accepted the connection in time",
                    next: "check that the job listens on 127.0.0.1:$PORT, or on a socket that the "
                        + "agent's user can write to", exit: .notRunning)
            }
        return failure.connectionRefusal
    }
}

extension APIFailure {
    /// The line that a client of the shared socket receives for this error.
    var connectionRefusal: [UInt8] { (try? JSON.encode(ConnectionRefusal(self)) + [0x0A]) ?? [] }
}
