import HoldfastServer

/// The identity and privileges of a client that confirms, releases or leaves an existing lock.
struct LockClientIdentity {
    var peer: APIClientIdentity
    /// Whether the client may act on the locks of other users.
    var isOperator: Bool
    /// The auditor that records the client's actions on the locks of other users.
    var auditor: Auditor

    init(_ peer: APIClientIdentity, isOperator: Bool, auditor: Auditor = .disabled) {
        self.auditor = auditor
        self.peer = peer
        self.isOperator = isOperator
    }
}
