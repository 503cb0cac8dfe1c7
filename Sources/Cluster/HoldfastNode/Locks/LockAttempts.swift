import HoldfastCore
import HoldfastRecords

/// The lock attempts of this host, indexed by nonce, key, ancestor process and client.
struct LockAttempts: Sendable {
    private var attempts: [Nonce: LockAttempt] = [:]
    private var byKey: [Key: [Nonce]] = [:]
    /// The nonces of the attempts that were requested from within each process's tree.
    private var byAncestor: [Int32: [Nonce]] = [:]
    private var byClient: [LockID: Nonce] = [:]
    private(set) var usage = LockAttemptCounts()

    /// The fields of an attempt that are indexed.
    private struct Indexed {
        let key: Key
        let ancestors: [Int32]
        let client: LockID?
        let owner: LockOwner?

        init(_ attempt: LockAttempt) {
            self.key = attempt.request.key
            self.ancestors = attempt.request.ancestors
            self.client = attempt.client
            self.owner = attempt.owner
        }
    }

    subscript(nonce: Nonce) -> LockAttempt? {
        get { self.attempts[nonce] }
        // An attempt is large and changes a dozen times, so it is moved out instead of copied.
        _modify {
            var attempt = self.attempts.removeValue(forKey: nonce)
            let before = attempt.map(Indexed.init)
            defer {
                self.reindex(nonce, from: before, to: attempt.map(Indexed.init))
                self.attempts[nonce] = attempt
            }
            yield &attempt
        }
    }

    var count: Int { self.attempts.count }

    /// The nonces of all attempts, sorted so that iteration is deterministic.
    var nonces: [Nonce] { self.attempts.keys.sorted() }
    /// The nonces of all attempts in arbitrary order.
    ///
    /// Use them only where order is irrelevant.
    var unorderedNonces: some Sequence<Nonce> { self.attempts.keys }

    func nonces(for key: Key) -> [Nonce] { self.byKey[key] ?? [] }

    /// Returns the nonces of the attempts that were requested from within the tree of `process`.
    func nonces(inside process: Int32) -> [Nonce] { self.byAncestor[process] ?? [] }

    func nonce(ofClient id: LockID) -> Nonce? { self.byClient[id] }

    func contains(where predicate: (LockAttempt) -> Bool) -> Bool {
        self.attempts.values.contains(where: predicate)
    }

    private mutating func reindex(_ nonce: Nonce, from before: Indexed?, to after: Indexed?) {
        if before == nil, let after { self.index(nonce, after) }
        if after == nil, let before { self.unindex(nonce, before) }
        if before?.client != after?.client {
            if let client = before?.client { self.byClient[client] = nil }
            if let client = after?.client { self.byClient[client] = nonce }
        }
        if before.map(\.owner) != after.map(\.owner) {
            if let before { self.usage.add(-1, of: before.owner) }
            if let after { self.usage.add(1, of: after.owner) }
        }
    }

    private mutating func index(_ nonce: Nonce, _ attempt: Indexed) {
        self.byKey[attempt.key, default: []].append(nonce)
        for process in attempt.ancestors {
            self.byAncestor[process, default: []].append(nonce)
        }
    }

    private mutating func unindex(_ nonce: Nonce, _ attempt: Indexed) {
        let key = attempt.key
        self.byKey[key]?.removeAll { $0 == nonce }
        if self.byKey[key]?.isEmpty == true { self.byKey[key] = nil }
        for process in attempt.ancestors {
            self.byAncestor[process]?.removeAll { $0 == nonce }
            if self.byAncestor[process]?.isEmpty == true { self.byAncestor[process] = nil }
        }
    }
}
