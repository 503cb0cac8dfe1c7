/// The JSON body of an error response, with a message, a cause, a hint and an exit status for the
/// CLI.
public struct ErrorDocument: Codable, Hashable, Sendable {
    /// A description of what failed.
    public var message: String
    /// The reason for the failure.
    public var cause: String
    /// What to do next.
    public var hint: String
    /// The exit status with which the CLI reports this error.
    public var exit: Int32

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
