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

    subscript(nonce: Nonce) -> LockAttempt? {
        get { self.attempts[nonce] }
        set {
            let before = self.attempts[nonce]
            if before == nil, let newValue { self.index(nonce, newValue) }
            if newValue == nil, let before { self.unindex(nonce, before) }
            if before?.client != newValue?.client {
                if let client = before?.client { self.byClient[client] = nil }
                if let client = newValue?.client { self.byClient[client] = nonce }
            }
            if before.map(\.owner) != newValue.map(\.owner) {
                if let before { self.usage.add(-1, of: before.owner) }
                if let newValue { self.usage.add(1, of: newValue.owner) }
            }
            self.attempts[nonce] = newValue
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

    private mutating func index(_ nonce: Nonce, _ attempt: LockAttempt) {
        self.byKey[attempt.request.key, default: []].append(nonce)
        for process in attempt.request.ancestors {
            self.byAncestor[process, default: []].append(nonce)
        }
    }

    private mutating func unindex(_ nonce: Nonce, _ attempt: LockAttempt) {
        let key = attempt.request.key
        self.byKey[key]?.removeAll { $0 == nonce }
        if self.byKey[key]?.isEmpty == true { self.byKey[key] = nil }
        for process in attempt.request.ancestors {
            self.byAncestor[process]?.removeAll { $0 == nonce }
            if self.byAncestor[process]?.isEmpty == true { self.byAncestor[process] = nil }
        }
    }
}
