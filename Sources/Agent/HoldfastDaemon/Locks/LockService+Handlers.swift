import HoldfastAPI
import HoldfastCore
import HoldfastServer

extension LockService {
    /// Registers the handlers for locks.
    func register(with router: Router, _ admission: WriteAdmission) {
        router.handle(.acquireLock) { request in
            request.decode { body in
                let (key, peer) = (request[.key], request.peer)
                // A request with an ID resumes an existing grant, which a changed configuration
                // must not revoke.
                guard try body.id != nil || request.access.allowsLockName(key, for: peer) else {
                    return request.failWithoutGrant()
                }
                func lock() {
                    request.streamLines {
                        self.lock(
                            key, body, by: peer, seesAllNames: request.access.mayRead(peer), $0)
                    }
                }
                guard body.id == nil else { return lock() }
                let summary = "cannot lock '\(key)'"
                func admit() {
                    // The lock would keep the template from starting that key.
                    guard request.access.mayWrite(peer) || self.node.cache.template(of: key) == nil
                    else {
                        return request.fail(
                            APIFailure(
                                status: 403, summary: summary,
                                why: "the name belongs to a stored template",
                                next: "choose another name", exit: .notPermitted))
                    }
                    admission.admit(
                        .lock(self.node.cache.keys[key]?.record), for: request, else: summary, lock)
                }
                guard let template = key.storedTemplate, !self.node.cache.isComplete else {
                    return admit()
                }
                // Without a quorum, the request waits like any other.
                self.node.request(.read(template)) { _ in admit() }
            }
        }
        router.handle(.confirmLock) {
            self.takeLock($0[.key], id: $0[.lockID], by: $0.lockCaller, $0.reply)
        }
        router.handle(.releaseLock) {
            self.unlock(
                $0[.key], id: $0[.lockID], abandonsWork: $0[.workAbandoned], by: $0.lockCaller,
                $0.reply)
        }
        router.handle(.leaveLock) {
            self.leaveLock($0[.key], id: $0[.lockID], by: $0.lockCaller, $0.reply)
        }
        router.handle(.clearLockQueue) {
            $0.cancelOnDisconnect(
                self.clearLockQueue($0[.key], wait: $0[.wait], auditor: $0.auditor, $0.reply))
        }
        router.handle(.breakLock) {
            $0.cancelOnDisconnect(
                self.breakLock(
                    $0[.key], token: $0[.holderToken], wait: $0[.wait], auditor: $0.auditor,
                    $0.reply))
        }
    }
}

extension APIRequest {
    fileprivate var lockCaller: LockClientIdentity {
        LockClientIdentity(
            self.peer, isOperator: self.access.mayWrite(self.peer), auditor: self.auditor)
    }
}
