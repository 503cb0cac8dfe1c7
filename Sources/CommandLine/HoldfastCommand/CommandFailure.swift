package import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// A user-facing error that originates in the CLI rather than in the agent.
package struct CommandFailure: UserFacingError, Hashable {
    package var summary: String
    package var why: String
    package var next: String
    package var exitStatus: ExitStatusCode

    /// Returns the error for an invalid command line.
    static func usage(_ why: String, next: String) -> CommandFailure {
        CommandFailure(summary: "invalid command line", why: why, next: next, exitStatus: .usage)
    }

    /// Returns the error for a failed system call, whose cause defaults to the current `errno`.
    static func system(
        _ summary: String, cause: Errno = .last, next: String, exitStatus: ExitStatusCode
    ) -> CommandFailure {
        CommandFailure(
            summary: summary, why: cause.fragment, next: next,
            exitStatus: exitStatus)
    }
}
