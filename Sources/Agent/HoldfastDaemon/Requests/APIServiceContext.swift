import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The state and helpers that all API services share: the node client, host information and common
/// error responses.
struct APIServiceContext {
    let node: APILoopNodeClient
    let hostInfo: HostInfo

    var documentBuilder: KeyDocumentBuilder {
        KeyDocumentBuilder(self.node.cache, self.hostInfo, at: NodeDriver.now())
    }

    /// Fetches all records from the voters if the cache is incomplete, and then calls `body`.
    ///
    /// The argument is `false` if the fetch failed.
    func refreshAll(_ body: @escaping (_ isComplete: Bool) -> Void) {
        self.node.refresh {
            guard !self.node.isCacheComplete else { return body(true) }
            self.node.request(.syncAll) { response in
                self.node.refresh { body(response == .synced) }
            }
        }
    }

    /// Calls `body` once the cache has all records, or `onFailure` if it cannot be completed.
    func requireCompleteCache(
        _ summary: String, _ onFailure: @escaping (APIFailure) -> Void, _ body: @escaping () -> Void
    ) {
        self.node.refresh {
            if let failure = self.removedHostError(summary) { return onFailure(failure) }
            guard !self.node.isCacheComplete else { return body() }
            self.refreshAll { isComplete in
                isComplete ? body() : onFailure(self.incompleteCacheError(summary))
            }
        }
    }

    /// Like `requireCompleteCache`, for an answer that would be false without any record under `prefixes`.
    func requireCompleteCache(
        _ summary: String, reading prefixes: RegisterID...,
        onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping () -> Void
    ) {
        self.requireCompleteCache(summary, onFailure) {
            guard let register = prefixes.compactMap(self.firstUnreadable).first else {
                return body()
            }
            onFailure(.unreadable(summary, register))
        }
    }

    private func firstUnreadable(under prefix: RegisterID) -> RegisterID? {
        guard prefix == .allKeys else { return self.node.cache.firstUnreadable(under: prefix) }
        // A slot is neither a schedule nor a queue, and has no alerts.
        return self.node.cache.unreadable.all.first {
            $0.jobKey != nil && !$0.key.hasPrefix(Key.queueSlotPrefix)
        }
    }

    /// Returns an error if the cache lacks a record only because it is unreadable (P20).
    func unreadableError(_ summary: @autoclosure () -> String, _ register: RegisterID)
        -> APIFailure?
    {
        self.node.cache.unreadable.contains(register) ? .unreadable(summary(), register) : nil
    }

    /// Like `requireCompleteCache`, for a response that must also help without a quorum.
    func requireCompleteCacheIfQuorum(
        _ summary: String, _ onFailure: @escaping (APIFailure) -> Void, _ body: @escaping () -> Void
    ) {
        self.refreshAll { isComplete in
            isComplete || !self.node.cache.health.status.quorum.isAvailable
                ? body() : onFailure(self.incompleteCacheError(summary))
        }
    }

    /// Returns an error if this host was removed from the cluster and its data is stale, or `nil`
    /// on a member.
    func removedHostError(_ summary: String) -> APIFailure? {
        let health = self.node.cache.health
        // A working host can also be rejected, by a lagging peer or after a split brain.
        guard health.isRemoved, health.foreignHosts.isEmpty,
            !health.status.quorum.isAvailable || health.openSession == nil
        else { return nil }
        return APIFailure(
            status: 503, summary: summary,
            why: "this host was removed from \(health.status.configuration?.name ?? "its cluster")",
            next: "run the command on a member, or see 'holdfast status' for how to rejoin",
            exit: .unavailable)
    }

    /// Returns the error for reading an unknown key, with a spelling suggestion.
    ///
    /// Only the 100 nearest keys in sort order are considered.
    func unknownKey(_ key: Key) -> APIFailure {
        if let failure = self.unreadableError("cannot read '\(key)'", .key(key)) { return failure }
        if let record = self.node.cache.keys[key]?.record, record.awaitsCreation {
            return APIFailure(
                status: 404, summary: "'\(key)' does not exist yet",
                why: "deployment \(record.fence) will create it",
                next: "run 'holdfast status' to see what it waits for", exit: .unknownKey)
        }
        if let template = key.template, self.node.cache.template(of: key) != nil {
            var failure = APIFailure.unknownKey(key)
            failure.restrictedDocument = failure.document
            failure.document.cause = "it has no process, and exists only while it has one"
            failure.document.hint = "'\(template)' starts it for the next caller that connects"
            return failure
        }
        let all = self.node.sortedKeys()
        let index = all.dropSortedPrefix { $0 < key }.startIndex
        let neighbors = (all[..<index].suffix(50) + all[index...].prefix(50)).filter {
            $0 != key && self.node.cache.keys[$0]?.record.isInUse == true
        }
        var failure = APIFailure.unknownKey(key)
        if let first = neighbors.first(where: { $0.template == key }) {
            failure.restrictedDocument = failure.document
            failure.document.hint =
                "'\(key)' is a template; name one of its instances, such as '\(first)', or list them with 'holdfast ps \(shell: key)'"
        } else if let suggestion = SpellingSuggestion.nearest(
            to: key.text, among: neighbors.map(\.text))
        {
            failure.restrictedDocument = failure.document
            failure.document.hint = "did you mean '\(suggestion)'?"
        }
        return failure
    }

    /// Returns the error that explains why this host cannot load all records.
    private func incompleteCacheError(_ summary: String) -> APIFailure {
        if let failure = self.removedHostError(summary) { return failure }
        let (status, voters) = (
            self.node.cache.health.status, self.node.cache.configuration?.voters ?? []
        )
        guard status.session != .forming else { return .noQuorum(summary, status) }
        guard !status.quorum.isAvailable else {
            return APIFailure(
                status: 503, summary: summary,
                why: "this host is still loading the cluster's state",
                next: "try again in a few seconds, or run the command on another host",
                exit: .unavailable)
        }
        if let cause = EngineAdvice.cause(ofOutage: status), voters[0].host != self.hostInfo.host {
            return APIFailure(
                status: 503, summary: summary, why: cause,
                next: "run the command on the voter \(voters[0].host), which has all records",
                exit: .unavailable)
        }
        guard !voters.contains(where: { $0.host == self.hostInfo.host }) else {
            return .noQuorum(
                summary, status,
                next: "start or reconnect the other voters. This agent has just started and "
                    + "needs them to load the cluster's state")
        }
        return APIFailure(
            status: 503, summary: summary,
            why: "this host is a non-voter and cannot reach enough voters: "
                + voters.map(\.host.text).joined(separator: ", "),
            next: "check 'holdfast status', or run the command on a voter", exit: .unavailable)
    }

    /// Reads the record of a key from a quorum.
    func read(
        _ key: Key, _ summary: String, _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping (KeyRecord?) -> Void
    ) {
        self.node.request(.read(key)) {
            if case .chosen(let record) = $0 { return body(record) }
            onFailure(self.readFailure(summary, $0))
        }
    }

    /// Returns the error for a failed read, which has certainly changed nothing.
    func readFailure(_ summary: String, _ response: NodeResponse) -> APIFailure {
        self.failure(summary, response.asReadFailure)
    }

    func failure(
        _ summary: String, _ response: NodeResponse, next: String? = nil,
        checkWith command: String = "holdfast ps"
    ) -> APIFailure {
        switch response {
        case .noQuorum:
            if let failure = self.removedHostError(summary) { return failure }
            return .noQuorum(summary, self.node.cache.health.status, next: next)
        case .unreadable(let register): return .unreadable(summary, register)
        case .refused(.tooLarge, _), .entry(_, .tooLarge?):
            return APIFailure(
                status: 413, summary: summary, why: APIFailure.oversizedRecord,
                next: "reduce its size; nothing was changed", exit: .badData)
        case .unknown, .chosen, .changed, .refused, .entry, .keys, .synced, .membership, .backup:
            let cause = EngineAdvice.cause(ofOutage: self.node.cache.health.status)
            return .outcomeUnknown(
                summary,
                why: cause.map { "\($0); the change may still take effect" }
                    ?? "no quorum confirmed the change in time, but it may still take effect",
                checkWith: command)
        }
    }
}

extension NodeResponse {
    /// The cause of a failed step that precedes a change: an unreadable record, or else the lack of a quorum.
    var asReadFailure: Self { if case .unreadable = self { self } else { .noQuorum } }
}

extension RegisterID {
    /// The prefix of the registers of all jobs, queues and locks.
    static let allKeys = RegisterID(bucket: Self.keyBucket, key: "")

    /// Returns the prefix of the registers in a bucket whose keys start with `prefix`.
    static func all(in bucket: BucketName, prefix: String = "") -> Self {
        RegisterID(bucket: bucket.text, key: prefix)
    }

    /// Returns the prefix of the registers of a queue's tasks.
    static func tasks(of queue: Key) -> Self { .all(in: .tasks, prefix: queue.text + "/") }
}

extension APIFailure {
    /// Returns the error for a request that needs an unreadable record (P20).
    static func unreadable(_ summary: String, _ register: RegisterID, isNamed: Bool = true)
        -> APIFailure
    {
        let unnamed = Self.unreadable(summary, record: "a record")
        var failure = isNamed ? Self.unreadable(summary, record: register.recordName) : unnamed
        failure.restrictedDocument = unnamed.document
        return failure
    }

    static let oversizedRecord = "the record exceeds the size limit"

    /// Returns the error for a job operation on a key that is a lock.
    static func isLock(
        _ summary: String, _ key: Key, _ lock: LockState?, next: String? = nil
    ) -> APIFailure {
        APIFailure(
            status: 409, summary: summary,
            why: "'\(key)' is a lock: \(LockStateDocument.text(lock))",
            next: next
                ?? "nothing was changed. Choose another name, or wait until the lock is released; "
                + LockBreakHints.breakLock(key.text, all: true), exit: .badData)
    }
}
