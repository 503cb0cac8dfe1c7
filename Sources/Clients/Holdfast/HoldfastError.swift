package import HoldfastAPI
internal import HoldfastCore

/// An error that indicates a request failed or its outcome is unknown.
///
/// ``message``, ``cause`` and ``hint`` describe the error to a person. Use ``code`` to handle
/// specific errors, and ``outcome`` to decide whether a retry is safe:
///
///     do {
///         try await holdfast.put("leader", "h1")
///     } catch {
///         switch error.outcome {
///         case .notCommitted: break  // The write did not happen. It is safe to retry.
///         case .unknown: break       // The write may take effect. Check before you retry.
///         }
///     }
///
/// A change that returns without an error is committed: a majority of the voters has stored it on
/// disk.
public struct HoldfastError: Error, Hashable, Sendable {
    /// Whether a failed request may have taken effect.
    public enum Outcome: Hashable, Sendable {
        /// The request did not take effect and never will.
        case notCommitted
        /// The request may have taken effect, or may take effect later.
        case unknown
    }

    /// A machine-readable category of error.
    ///
    /// Later versions may add codes.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        /// The name of the code, such as `unavailable`.
        public let description: String

        private init(_ name: String) { self.description = name }

        /// No agent is listening on the socket, or the connection to the agent failed.
        public static let unreachable = Code("unreachable")
        /// There is no quorum, or the local host is shutting down or has reached a limit.
        public static let unavailable = Code("unavailable")
        /// The request failed after it was sent, so the change may or may not have been committed.
        public static let outcomeUnknown = Code("outcomeUnknown")
        /// A read request did not receive a response in time.
        public static let timedOut = Code("timedOut")
        /// The request cannot succeed yet, for example because another process holds the lock.
        public static let busy = Code("busy")
        /// The request conflicts with the current state, for example by using the key of a job as a
        /// lock.
        public static let conflict = Code("conflict")
        /// The job, queue, task, key, bucket or process does not exist.
        public static let notFound = Code("notFound")
        /// The current user does not have permission for the request or for the agent's socket.
        public static let notPermitted = Code("notPermitted")
        /// An argument is invalid, such as a key with a control character or a value that is too
        /// large.
        public static let invalidRequest = Code("invalidRequest")
        /// The lock was lost while it was held.
        public static let lockLost = Code("lockLost")
        /// The caller already holds the requested lock, so waiting for it would deadlock.
        public static let wouldDeadlock = Code("wouldDeadlock")
        /// A command of the job, such as its reload command, was run and failed.
        public static let commandFailed = Code("commandFailed")
        /// The job of a `run` has ended, or was not ready in time.
        ///
        /// It remains defined, and may still start.
        public static let notReady = Code("notReady")
        /// The calling task was canceled.
        public static let cancelled = Code("cancelled")
        /// The response could not be decoded.
        ///
        /// The socket may belong to another program or to an incompatible version of the agent.
        public static let invalidResponse = Code("invalidResponse")
    }

    /// The origin of an error, from which the command line derives its message and exit status.
    package enum Source: Hashable, Sendable {
        /// The library detected the error itself.
        case client
        /// The error has the form of an error response.
        case response(APIFailure)
        /// The request received no valid response.
        case transport(TransportFailure, isMutating: Bool, inspectionCommand: String)
    }

    package var source = Source.client
    /// The category of the error.
    public var code: Code
    /// Whether the request definitely failed or may have taken effect.
    public var outcome: Outcome
    /// The operation that failed, such as "cannot lock 'report'".
    public var message: String
    /// The cause of the failure, such as "no quorum: 1 of 3 voters reachable".
    public var cause: String
    /// A suggested next step for the user.
    public var hint: String

    package init(
        _ code: Code, outcome: Outcome = .notCommitted, message: String, cause: String, hint: String
    ) {
        self.code = code
        self.outcome = outcome
        self.message = message
        self.cause = cause
        self.hint = hint
    }
}

extension HoldfastError: CustomStringConvertible {
    /// The message, cause and hint on one line.
    public var description: String { "\(self.message); \(self.cause); \(self.hint)" }
}

extension HoldfastError {
    /// Creates an error from an error response, which answers `request` if one is given.
    init(_ failure: APIFailure, of request: Request? = nil) {
        let isMutating = request?.isMutating ?? false
        let code: Code =
            switch ErrorCode(status: failure.status, exit: failure.document.exit) {
            case .permissionDenied: .notPermitted
            case .notFound: .notFound
            case .lockLost: .lockLost
            case .busy: .busy
            case .conflict: .conflict
            case .notReady: .notReady
            case .commandFailed: .commandFailed
            case .unavailable, .noQuorum, .newerVersion: .unavailable
            case .outcomeUnknown, .partlyDone: isMutating ? .outcomeUnknown : .timedOut
            case .internal: isMutating ? .outcomeUnknown : .unavailable
            case .invalidRequest: .invalidRequest
            }
        self.init(code, failure)
    }

    /// Creates an error from an error document inside a lock's status stream, where no HTTP status
    /// is available.
    init(ofLock document: ErrorDocument) {
        let failure = APIFailure(status: 409, document: document)
        let code: Code =
            switch failure.exitStatus {
            case .unavailable: .unavailable
            case .inputOutput: .lockLost
            case .temporary: .busy
            case .notPermitted: .notPermitted
            default: .conflict
            }
        self.init(code, failure)
    }

    init(_ code: Code, _ failure: APIFailure) {
        self.init(
            code, outcome: code == .outcomeUnknown || code == .notReady ? .unknown : .notCommitted,
            message: failure.summary, cause: failure.why, hint: failure.next)
        self.source = .response(failure)
    }

    /// Creates an error for a request that received no valid response.
    init(_ failure: TransportFailure, of request: Request, at socket: String) {
        switch failure {
        case .connectFailed(let why, let isForbidden):
            self.init(
                isForbidden ? .notPermitted : .unreachable,
                message: "cannot reach the agent at \(socket)", cause: why,
                hint: "start Holdfast's service or 'holdfast dev', or specify the agent's socket")
        case .cancelled where request.isMutating:
            self.init(
                .cancelled, outcome: .unknown, message: "the outcome of the request is unknown",
                cause: "the task was canceled before the response arrived",
                hint: "check the current state before you retry; the request may have succeeded")
        case .cancelled:
            self.init(
                .cancelled, message: "the request did not complete", cause: "the task was canceled",
                hint: "retry from a task that is not canceled")
        case .malformed(let why):
            self.init(
                .invalidResponse, outcome: request.isMutating ? .unknown : .notCommitted,
                message: "invalid response from the agent at \(socket)", cause: why,
                hint: "check that the socket belongs to holdfastd, and that its version matches "
                    + "this client")
        case _ where request.isMutating:
            self.init(
                .outcomeUnknown, outcome: .unknown,
                message: "the outcome of the request is unknown", cause: failure.description,
                hint: "check the current state before you retry; the request may have succeeded")
        case .truncated, .timedOut, .responseTooLarge, .connectionLost:
            let code: Code = if case .timedOut = failure { .timedOut } else { .unreachable }
            self.init(
                code, message: "no response from the agent at \(socket)",
                cause: failure.description, hint: "check that holdfastd is running, then try again")
        }
        self.source = .transport(
            failure, isMutating: request.isMutating, inspectionCommand: request.inspectionCommand)
    }
}
