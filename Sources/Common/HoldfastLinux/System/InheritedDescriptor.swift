import CHoldfastLinux
import Glibc

/// Validates and adopts file descriptors that this process kept open across an exec.
package enum InheritedDescriptor {
    /// Adopts a descriptor and marks it close-on-exec.
    ///
    /// - Returns: `fd`, which the caller now owns.
    /// - Throws: `SystemCallFailure` with `EBADF` if the descriptor is not open or is a standard
    ///   stream.
    @discardableResult
    package static func adopt(_ fd: Int32) throws(SystemCallFailure) -> Int32 {
        guard fd > 2 else { throw SystemCallFailure(call: "fcntl", errorNumber: EBADF) }
        try SystemCallFailure.check("fcntl", holdfast_set_inherited(fd, false))
        return fd
    }

    /// Adopts the read end of a run's log pipe.
    package static func adoptPipe(_ fd: Int32) throws(SystemCallFailure) -> OwnedDescriptor {
        guard holdfast_is_pipe(fd) else {
            throw SystemCallFailure(call: "fstat", errorNumber: EBADF)
        }
        return OwnedDescriptor(try Self.adopt(fd))
    }

    /// Adopts a pidfd.
    ///
    /// - Parameters:
    ///   - fd: The inherited descriptor.
    ///   - isChild: Whether the process is expected to be an unreaped child, or `nil` to accept
    ///     either.
    /// - Returns: The descriptor, which the caller now owns.
    /// - Throws: `SystemCallFailure` with `ECHILD` if `isChild` does not match, or with `EBADF` or
    ///   `EINVAL` if the descriptor is not a pidfd.
    package static func adoptPidFD(
        _ fd: Int32, isChild: Bool?
    ) throws(SystemCallFailure) -> OwnedDescriptor {
        let found = try SystemCallFailure.check("waitid", holdfast_is_child(fd)) == 1
        guard isChild == nil || isChild == found else {
            throw SystemCallFailure(call: "waitid", errorNumber: ECHILD)
        }
        return OwnedDescriptor(try Self.adopt(fd))
    }
}
