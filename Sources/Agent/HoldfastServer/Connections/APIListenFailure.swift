internal import HoldfastAPI
package import HoldfastCore
internal import NIOCore
internal import SystemPackage

/// An error that indicates the API server cannot listen on its Unix socket.
package struct APIListenFailure: UserFacingError, Hashable {
    package var path: String
    package var why: String
    package var exitStatus: ExitStatusCode

    package var summary: String { "cannot listen on \(self.path)" }
    package var next: String {
        "set another 'socket' path in the host configuration, or stop the process that "
            + "uses this one"
    }

    init(path: String, why: String, exitStatus: ExitStatusCode = .cannotCreate) {
        self.path = path
        self.why = why
        self.exitStatus = exitStatus
    }

    init(path: String, errorNumber: CInt) {
        self.init(path: path, why: Errno(rawValue: errorNumber).description)
    }

    init(path: String, _ error: any Error) {
        switch error {
        case let failure as APIListenFailure: self = failure
        case let error as IOError: self.init(path: path, errorNumber: error.errnoCode)
        default: self.init(path: path, why: "\(error)")
        }
    }
}
