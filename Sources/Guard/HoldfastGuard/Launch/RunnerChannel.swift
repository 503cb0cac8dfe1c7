import CHoldfastLinux
import Glibc
package import HoldfastGuardCore
package import HoldfastLinux

/// The guard's end of the connection to a runner, which never blocks (G12).
///
/// The runner can leave a descriptor in the socket, so another process must do the last close.
package struct RunnerChannel {
    package enum Incoming {
        case report(RunnerReport)
        /// A packet that this release cannot decode, possibly from a newer runner.
        case unknown
        case wouldBlock
        /// The runner has closed its end, or has sent a descriptor.
        case closed
    }

    package let socket: OwnedDescriptor

    package init(_ socket: OwnedDescriptor) {
        self.socket = socket
    }

    /// Creates a connection, and returns the guard's end and the runner's end.
    package static func make() throws(SystemCallFailure) -> (RunnerChannel, OwnedDescriptor) {
        var ends: [Int32] = [-1, -1]
        try SystemCallFailure.check("socketpair", holdfast_seqpacket_pair(&ends))
        return (RunnerChannel(OwnedDescriptor(ends[0])), OwnedDescriptor(ends[1]))
    }

    /// Sends an encoded `RunnerRequest` without allocating.
    ///
    /// - Returns: `false` if the runner is connected and the packet was not sent.
    @discardableResult
    package func send(_ bytes: [UInt8]) -> Bool {
        let result = holdfast_seqpacket_send(self.socket.rawValue ?? -1, bytes, bytes.count, -1)
        return result == 0 || result == -EPIPE || result == -ECONNRESET
    }

    package func receive() -> Incoming {
        var size = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: RunnerReport.byteLimit) { buffer, count in
            size = holdfast_seqpacket_receive_plain(
                self.socket.rawValue ?? -1, buffer.baseAddress, buffer.count)
            count = max(0, size)
        }
        guard size > 0 else { return size == -Int(EAGAIN) ? .wouldBlock : .closed }
        return (try? RunnerReport(bytes: bytes)).map(Incoming.report) ?? .unknown
    }
}
