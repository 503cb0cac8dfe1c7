import CHoldfastLinux
import Glibc

/// Creates the pipe that carries a run's output.
///
/// The guard never reads from it, so all output reaches the agent.
package enum LogPipe {
    /// The requested capacity of the pipe.
    ///
    /// The kernel grants less once the user's quota is exhausted (pipe(7)).
    private static let requestedCapacityBytes: Int32 = 256 * 1024

    package static func make() throws(SystemCallFailure) -> (
        reading: OwnedDescriptor, writing: OwnedDescriptor
    ) {
        var ends: [Int32] = [-1, -1]
        try SystemCallFailure.check("pipe2", holdfast_pipe(&ends, Self.requestedCapacityBytes))
        return (OwnedDescriptor(ends[0]), OwnedDescriptor(ends[1]))
    }
}
