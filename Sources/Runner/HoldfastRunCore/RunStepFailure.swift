package import HoldfastCore
package import HoldfastGuardCore

/// The reason that a step of a run has failed.
package struct RunStepFailure: Error, Hashable, Sendable {
    /// A clause such as "the command exited with status 1".
    ///
    /// Every user can read it, so it never quotes a command, a variable or the job's output.
    package var message: String
    /// The last line of output, or the name of a program that could not be executed.
    package var lastLine: String?
    /// The exit status of the command that failed, if there was one.
    package var status: RunExit.Status?
    package var cause: LaunchFailureCause?
    package var obstacle: LaunchObstacle

    package init(
        _ message: String, lastLine: String? = nil, status: RunExit.Status? = nil,
        cause: LaunchFailureCause? = nil, obstacle: LaunchObstacle = .invalid
    ) {
        self.obstacle = obstacle
        self.message = message
        self.lastLine = lastLine
        self.status = status
        self.cause = cause
    }

    /// Returns the failure with a text before its message.
    package func prefixed(_ prefix: String) -> Self {
        var failure = self
        failure.message = prefix + self.message
        return failure
    }

    package var details: RunDetails {
        RunDetails(message: self.message, lastLine: self.lastLine, launchFailure: self.cause)
    }

    /// The message and the last line, for those who may read the job's logs.
    package var fullText: String { self.message + (self.lastLine.map { ": " + $0 } ?? "") }

    /// Returns a predicate such as "exited with status 1".
    package static func describe(_ status: RunExit.Status) -> String {
        switch status {
        case .exited(let code): "exited with status \(code)"
        case .signaled(let number, _): "was killed by signal \(number)"
        }
    }
}
