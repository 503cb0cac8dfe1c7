package import HoldfastCore
import HoldfastLinux

/// An error that prevents the guard from starting, with a hint for the operator and an exit status.
package struct GuardStartupError: UserFacingError, Equatable {
    package var summary: String
    package var why: String
    package var next: String
    package var exitStatus: ExitStatusCode

    package init(_ summary: String, why: String, next: String, _ exitStatus: ExitStatusCode) {
        self.summary = summary
        self.why = why
        self.next = next
        self.exitStatus = exitStatus
    }

    static func usage(_ summary: String, why: String) -> GuardStartupError {
        GuardStartupError(summary, why: why, next: "see holdfast-guard --help", .usage)
    }

    static func system(_ summary: String, _ failure: SystemCallFailure) -> GuardStartupError {
        GuardStartupError(
            summary, why: "\(failure.call): \(failure.why)",
            // EPERM and ENOSYS.
            next: [1, 38].contains(failure.errorNumber)
                ? MissingKernelFeature.advice : failure.next,
            failure.exitStatus)
    }
}
