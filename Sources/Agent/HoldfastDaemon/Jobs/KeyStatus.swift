import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// A key's record and this host's view of its holder, from which waits are decided.
struct KeyStatus {
    /// The record, or `nil` if this host does not have it.
    let record: KeyRecord?
    let phase: KeyDocument.State
    /// The token of the run that holds the key, unless its session is closed.
    let token: Token?
    /// Whether the holder's host may have failed, which can change without a new record.
    let isInDoubt: Bool

    init(_ key: Key, _ record: KeyRecord?, _ builder: KeyDocumentBuilder) {
        let session = (record?.holder?.session).flatMap { builder.cache.isClosed($0) ? nil : $0 }
        let phase = record.map { builder.phase(key, $0) } ?? .unknown
        self.record = record
        self.phase = phase
        self.token = session == nil ? nil : record?.token
        let hasDisconnected = session.map {
            builder.cache.wasRecentlyDisconnected($0.host, at: builder.now)
        }
        self.isInDoubt =
            hasDisconnected == true
            || ((session != nil || record?.lock != nil)
                && [.unknown, .frozen, .pending].contains(phase))
    }

    /// Whether the job has a process that is ready.
    var isReady: Bool { self.phase == .running && !self.isInDoubt }

    /// Whether a start has had its result, or needs no process.
    var hasSettled: Bool {
        switch self.phase {
        case .running, .locked, .failed, .finished: true
        case .scheduled, .pending, .backoff:
            self.record?.kind?.needsCommand == false
        case .unknown, .stopped, .starting, .frozen, .stopping: false
        }
    }

    /// Whether the job will have no process without a further request.
    var hasEnded: Bool {
        // A non-voter may only have evicted the record.
        guard let record = self.record else { return false }
        return record.job == nil || self.phase == .stopped
            || (self.phase != .running && self.hasSettled)
    }

    /// Returns whether the run with this token no longer holds the key.
    func hasOutlasted(_ token: Token) -> Bool { self.token ?? .max > token || self.token == nil }
}
