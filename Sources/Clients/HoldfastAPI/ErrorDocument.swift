internal import HoldfastCore

/// The JSON body of an error response, with a code, a message, a cause, a hint and an exit status for the
/// CLI.
package struct ErrorDocument: Codable, Hashable, Sendable {
    /// The kind of the error, for programs.
    ///
    /// `Sources/Documentation/reference/api.md` lists the codes.
    package var code: String?
    /// A description of what failed.
    package var message: String
    /// The reason for the failure.
    package var cause: String
    /// What to do next.
    package var hint: String
    /// The exit status with which the CLI reports this error.
    package var exit: Int32
    /// The options of `holdfast apply` that the hint recommends.
    package var options: [String]?

    package init(code: ErrorCode? = nil, message: String, cause: String, hint: String, exit: Int32)
    {
        self.code = code?.rawValue
        self.message = message
        self.cause = cause
        self.hint = hint
        self.exit = exit
    }

    enum CodingKeys: String, CodingKey {
        case message = "error"
        case code, cause, hint, exit, options
    }
}

/// The stable kinds of errors.
package enum ErrorCode: String, CaseIterable, Sendable {
    case invalidRequest = "invalid_request"
    case permissionDenied = "permission_denied"
    case notFound = "not_found"
    case conflict, busy, unavailable, `internal`
    case notReady = "not_ready"
    case commandFailed = "command_failed"
    case lockLost = "lock_lost"
    case noQuorum = "no_quorum"
    case newerVersion = "newer_version"
    case outcomeUnknown = "outcome_unknown"
    case partlyDone = "partly_done"

    /// Returns the code of an error that has no more specific one.
    package init(status: Int, exit: Int32) {
        let exit = ExitStatusCode(rawValue: exit)
        self =
            switch status {
            case 403: .permissionDenied
            case 404: exit == .inputOutput ? .lockLost : .notFound
            case 409: exit == .temporary ? .busy : .conflict
            case 424: exit == .notRunning ? .notReady : .commandFailed
            case 503: exit == .inputOutput ? .lockLost : .unavailable
            case 504: .outcomeUnknown
            case 500...: .internal
            default: .invalidRequest
            }
    }
}
