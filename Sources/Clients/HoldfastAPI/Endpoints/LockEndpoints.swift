/// The endpoints for locks.
extension AnyEndpoint {
    static let locks: [AnyEndpoint] = [
        acquireLock, confirmLock, releaseLock, leaveLock, clearLockQueue, breakLock,
    ]

    package static let acquireLock = Endpoint(
        .post, "/v1/locks/{key}", permission: .holdLocks, grant: .lock,
        summary: "Request a lock. The response has one line for each status update.",
        parameters: [.key], body: .json(AcquireLockRequest.self, maxBytes: 16 * 1024),
        response: .lines(LockDocument.self))

    package static let confirmLock = Endpoint(
        .put, "/v1/locks/{key}", permission: .holdLocks, grant: .lock,
        summary: "Accept a granted lock that has the scope `process`.",
        parameters: [.key, .lockID], response: .json(LockDocument.self))

    package static let releaseLock = Endpoint(
        .delete, "/v1/locks/{key}", permission: .holdLocks, grant: .lock,
        summary: "Release a lock, as its owner or as an operator.",
        parameters: [.key, .lockID, .workAbandoned],
        response: .json(LockDocument.self))

    package static let leaveLock = Endpoint(
        .post, "/v1/locks/{key}/leave", permission: .holdLocks, grant: .lock,
        summary: "Release a lock and let its remaining processes continue.",
        parameters: [.key, .lockID], response: .json(LockDocument.self))

    package static let clearLockQueue = Endpoint(
        .post, "/v1/locks/{key}/clear", permission: .write,
        summary: "Reject all requests that wait for a lock, on every host.",
        parameters: [.key, .wait], response: .json(KeyDocument.self))

    package static let breakLock = Endpoint(
        .post, "/v1/locks/{key}/break", permission: .write,
        summary: "Break a lock by killing its holder, on any host.",
        parameters: [.key, .holderToken, .wait], response: .json(KeyDocument.self))
}

extension AnyParameter {
    package static let lockID = text("id", "ID of the lock request.").required()
    package static let workAbandoned = flag(
        "lost", "The holder has abandoned its work, so its children must be killed first.")
    package static let holderToken = unsigned("token", "Fencing token of the holder.")
        .required(hint: "pass the holder's fencing token, which 'holdfast whereis --json' shows")
}
