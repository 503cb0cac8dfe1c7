package import HoldfastCore

/// A caller's question about the run of a key (C39).
package struct KeyQuestion: Equatable, Sendable {
    /// Whether a caller waits for the run.
    ///
    /// Otherwise the answer comes at once, and starts nothing.
    package var mayStart: Bool
    /// The token of the caller's last pending answer.
    package var after: Token?

    package init(mayStart: Bool, after: Token? = nil) {
        self.mayStart = mayStart
        self.after = after
    }
}

/// A voter's answer to a `KeyQuestion`.
package struct KeyAnswer: Equatable, Sendable {
    package enum State: Equatable, Sendable {
        case ready(Token, HostName)
        /// The caller may ask again, or give up with this error.
        case pending(after: Token?, KeyRefusal)
        case refused(KeyRefusal)
    }

    /// The port of the key's job or template, if that is known.
    package var port: PublishedPort?
    package var state: State

    package init(port: PublishedPort? = nil, state: State) {
        self.port = port
        self.state = state
    }
}

/// The error that a caller receives instead of a connection, with the fields of an API error.
package struct KeyRefusal: Equatable, Sendable {
    package var status: UInt16
    package var code: String
    package var summary: String
    package var why: String
    package var next: String
    package var exit: Int32

    package init(
        status: UInt16, code: String = "", summary: String, why: String, next: String, exit: Int32
    ) {
        self.status = status
        self.code = code
        self.summary = summary
        self.why = why
        self.next = next
        self.exit = exit
    }

    package static func summary(of key: Key) -> String { "cannot reach '\(key)'" }
}
