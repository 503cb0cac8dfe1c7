/// The JSON body of an error response, with a message, a cause, a hint and an exit status for the
/// CLI.
package struct ErrorDocument: Codable, Hashable, Sendable {
    /// A description of what failed.
    package var message: String
    /// The reason for the failure.
    package var cause: String
    /// What to do next.
    package var hint: String
    /// The exit status with which the CLI reports this error.
    package var exit: Int32

    package init(message: String, cause: String, hint: String, exit: Int32) {
        self.message = message
        self.cause = cause
        self.hint = hint
        self.exit = exit
    }

    enum CodingKeys: String, CodingKey {
        case message = "error"
        case cause = "cause"
        case hint = "hint"
        case exit
    }
}
