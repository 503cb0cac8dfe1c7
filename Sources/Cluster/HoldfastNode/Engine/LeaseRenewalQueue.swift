import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// The voter's replies to heartbeats and probes, which wait for a commit (V2) or for promises (V12).
///
/// Commits and requests for promises have IDs from the outbox. Each counts only for the replies that
/// were added before its ID was drawn.
struct LeaseRenewalQueue: Sendable {
    private struct Entry: Sendable {
        let reply: StoreCommitQueue.Reply
        /// The last ID that was drawn before the request arrived.
        let lastID: UInt64
        /// The monotonic time after which no lease can use the reply.
        let expiryNanoseconds: Int64
    }

    private var entries: [Entry] = []
    /// The latest request for promises.
    private var request: (id: UInt64, nanoseconds: Int64) = (0, .min / 2)
    /// The ID of the latest request to which each standby has responded.
    private var promises: [AcceptorID: UInt64] = [:]

    var isEmpty: Bool { self.entries.isEmpty }

    mutating func add(_ reply: StoreCommitQueue.Reply, _ lease: LeaseSettings, _ outbox: Outbox) {
        self.entries.removeFirst(
            self.entries.prefix { outbox.hasExpired($0.expiryNanoseconds) }.count)
        self.entries.append(
            Entry(
                reply: reply, lastID: outbox.lastID,
                expiryNanoseconds: outbox.deadline(after: lease.hardDeadline)))
    }

    mutating func discardReplies() { self.entries = [] }

    /// Removes and returns the replies that a successful commit with this ID covers.
    mutating func pop(before id: UInt64) -> [StoreCommitQueue.Reply] {
        let replies = self.entries.prefix { $0.lastID < id }.map(\.reply)
        self.entries.removeFirst(replies.count)
        return replies
    }

    /// Returns the earliest monotonic time of the next request, which is sooner for a new reply.
    func nextRequestNanoseconds(_ lease: LeaseSettings) -> Int64 {
        let hasNewReply = self.entries.last.map { $0.lastID >= self.request.id } ?? false
        return self.request.nanoseconds
            + lease.heartbeatInterval.wholeNanoseconds / (hasNewReply ? 10 : 4)
    }

    /// Returns the ID of a new request for promises.
    mutating func startRequest(_ outbox: inout Outbox) -> UInt64 {
        self.request = (outbox.nextID(), outbox.deadline(after: .zero))
        return self.request.id
    }

    mutating func recordPromise(_ id: UInt64, of standby: AcceptorID) {
        guard id <= self.request.id else { return }
        self.promises[standby] = max(id, self.promises[standby] ?? 0)
    }

    /// Removes and returns the replies that the promises of all `standbys` cover.
    mutating func pop(promisedBy standbys: Set<AcceptorID>) -> [StoreCommitQueue.Reply] {
        let promised = standbys.map { self.promises[$0] ?? 0 }
        // mutant v12EveryStandbyPromises: promised.max() ?? self.request.id
        let id = promised.min() ?? self.request.id
        // mutant v12PromiseFollowsHeartbeat: self.pop(before: id > 0 ? .max : 0)
        return self.pop(before: id)
    }
}
