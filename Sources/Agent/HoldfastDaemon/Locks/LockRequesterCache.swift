import HoldfastLinux
import HoldfastRecords
import HoldfastServer

/// The clients that have recently passed the inspection of a lock request.
///
/// A client that locks repeatedly needs no thread and no read of `/proc` for its later requests.
/// The owner of the cache must clear it after `lifetime`, because ancestors and user names change.
struct LockRequesterCache {
    private struct Identity: Hashable {
        let clientID: Int32
        let clientUserID: UInt32
        /// The PID that the request names, in the client's PID namespace.
        let holderID: Int32?

        init(_ peer: APIClientIdentity, _ holderID: Int32?) {
            (self.clientID, self.clientUserID) = (peer.processID, peer.userID)
            self.holderID = holderID
        }
    }

    static let lifetime = Duration.seconds(1)
    private static let limit = 64

    private var requesters: [Identity: LockRequester] = [:]

    var isEmpty: Bool { self.requesters.isEmpty }

    /// Adds the result of an inspection, unless it has no pidfds or the cache is full.
    mutating func insert(_ requester: LockRequester, peer: APIClientIdentity, holderID: Int32?) {
        guard requester.pidfds != nil, self.requesters.count < Self.limit else { return }
        self.requesters[Identity(peer, holderID)] = requester
    }

    /// Returns the result of an earlier inspection of the same processes.
    ///
    /// Returns `nil` if one of them has exited, because its PID may have been reused, or if the
    /// holding process now runs as another user. It never blocks.
    func requester(_ peer: APIClientIdentity, holderID: Int32?) -> LockRequester? {
        guard let requester = self.requesters[Identity(peer, holderID)],
            ProcStat.effectiveUserID(of: requester.processID) == requester.owner.userID,
            requester.pidfds?.contains(where: ProcStat.hasExited) == false
        else { return nil }
        return requester
    }
}
