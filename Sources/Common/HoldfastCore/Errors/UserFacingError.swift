/// An error that an operator can understand without the source code.
///
/// It states what failed, why it failed, and what to do next.
package protocol UserFacingError: Error, CustomStringConvertible {
    /// The operation that failed, without a final period, such as "cannot open the store at
    /// data/store.db".
    var summary: String { get }
    /// The cause of the failure as the system reported it, such as "the disk is full".
    var why: String { get }
    /// One action to take next, starting with a verb, such as "free some space, then start again".
    var next: String { get }
    var exitStatus: ExitStatusCode { get }
}

extension UserFacingError {
    package var description: String { "\(self.summary): \(self.why); \(self.next)" }
}

/// The exit status of a command.
///
/// The values follow sysexits.h where it has a matching status.
package enum ExitStatusCode: Int32, Sendable, CaseIterable {
    case success = 0
    /// The command succeeded, but its result is negative.
    case negative = 1
    /// The job that `whereis` looked up is defined but not running.
    case notRunning = 3
    /// The key that a command such as `whereis` looked up is not defined.
    case unknownKey = 4
    /// `EX_USAGE`: the command line is invalid.
    case usage = 64
    /// `EX_DATAERR`: an input file is invalid.
    case badData = 65
    /// `EX_NOUSER`: a user or group does not exist.
    case noUser = 67
    /// `EX_UNAVAILABLE`: the cluster has no quorum, or the agent is unreachable.
    case unavailable = 69
    /// `EX_SOFTWARE`: Holdfast has an internal error.
    case software = 70
    /// `EX_OSERR`: an operating system call failed.
    case system = 71
    /// `EX_CANTCREAT`: a file or directory cannot be created.
    case cannotCreate = 73
    /// `EX_IOERR`: a read or write failed, or a held lock or key was lost.
    case inputOutput = 74
    /// `EX_TEMPFAIL`: the resource is busy or the outcome is unknown, so the command can be
    /// retried.
    case temporary = 75
    /// `EX_NOPERM`: permission is denied.
    case notPermitted = 77
    /// `EX_CONFIG`: a configuration file is invalid.
    case configuration = 78
}
