import Glibc
import HoldfastCore
import SystemPackage

/// Creates the directory for job logs and checks that it is writable.
enum LogDirectory {
    static func create(_ path: String) throws(LogDirectoryFailure) {
        // On a frozen file system, mkdir(2) would block even if the directory exists.
        if access(path, F_OK) == 0 || mkdir(path, 0o750) == 0 || errno == EEXIST {
            guard access(path, W_OK | X_OK) == 0 else {
                throw LogDirectoryFailure(path: path, errorNumber: errno)
            }
            return
        }
        throw LogDirectoryFailure(path: path, errorNumber: errno)
    }
}

/// The error for a log directory that cannot be created or written.
struct LogDirectoryFailure: UserFacingError, Hashable {
    let path: String
    let errorNumber: Int32

    var summary: String { "cannot use the log directory \(self.path)" }
    var why: String { Errno(rawValue: self.errorNumber).description }
    var next: String {
        let user = UserAccount.name(of: getuid()) ?? "\(getuid())"
        return "make the directory writable by user \(user), or set 'logs' in the host "
            + "configuration"
    }
    var exitStatus: ExitStatusCode { .cannotCreate }
}
