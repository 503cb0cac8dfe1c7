import CHoldfastLinux
import Glibc
package import HoldfastLinux

/// A short-lived child process whose standard output is collected in memory.
///
/// No method blocks on the child.
package final class OutputCapturingChild {
    /// The child's pidfd, which becomes readable when the child exits.
    package let pidfd: OwnedDescriptor
    private let output: OwnedDescriptor

    /// Starts the child.
    ///
    /// - Parameters:
    ///   - arguments: The absolute path of the program, followed by its arguments.
    ///   - timeoutSeconds: The time after which SIGALRM terminates the child, or 0 for none.
    ///   - input: The standard input, or `nil` for that of this process.
    ///   - isRunner: Whether the program is `holdfast-run`, whose owner and mode are then checked (G19).
    /// - Throws: `SystemCallFailure` if the child cannot be forked. A child that cannot execute the
    ///   program exits with status 127 instead.
    package init(
        _ arguments: [String], timeoutSeconds: UInt32, input: OwnedDescriptor? = nil,
        isRunner: Bool = false
    ) throws(SystemCallFailure) {
        let arguments = CStringArray(arguments)
        defer { withExtendedLifetime((arguments, input)) {} }
        var output: Int32 = -1
        let pidfd = try SystemCallFailure.check(
            "clone",
            holdfast_start_command(
                arguments.base, timeoutSeconds, input?.rawValue ?? -1, isRunner, &output))
        self.pidfd = OwnedDescriptor(pidfd)
        self.output = OwnedDescriptor(output)
    }

    /// Reaps the child, which must have exited, and returns at most `limit` bytes of its output.
    package func finish(upTo limit: Int) -> [UInt8] {
        _ = ChildReaper.reap(self.pidfd)
        return [UInt8](unsafeUninitializedCapacity: limit) { buffer, count in
            count = max(0, pread(self.output.rawValue ?? -1, buffer.baseAddress, limit, 0))
        }
    }

    deinit { ChildReaper.signal(self.pidfd, SIGKILL) }
}
