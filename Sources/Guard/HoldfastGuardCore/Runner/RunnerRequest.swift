package import HoldfastCore

/// A message from the guard to the runner, which is one packet.
package enum RunnerRequest: Hashable, Sendable {
    /// Sends the job its stop signal, or runs its stop command.
    ///
    /// The guard still enforces the grace period. After a `fenced` stop, no command is run.
    case stop(isFenced: Bool)
    /// The response is `RunnerReport.controlled`.
    case control(request: UInt64, RunControl)

    /// The runner's descriptor of its `SOCK_SEQPACKET` connection to the guard.
    package static let channelDescriptor: Int32 = 4
    /// The runner's descriptor of a sealed memfd that contains the frame of its launch.
    package static let launchDescriptor: Int32 = 5
    /// The runner's descriptor of the run's cgroup directory, which is closed if there is none.
    package static let cgroupDescriptor: Int32 = 6

    package var bytes: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .stop(let isFenced):
            writer.write(UInt8(1))
            writer.write(isFenced)
        case .control(let request, let control):
            writer.write(UInt8(2))
            writer.write(request)
            ByteCodec.control.write(&writer, control)
        }
        return writer.bytes
    }

    /// Decodes a request.
    ///
    /// - Throws: `WireFormatError` unless `bytes` is exactly one request.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        switch try reader.byte() {
        case 1: self = .stop(isFenced: try reader.bool())
        case 2: self = .control(request: try reader.integer(), try ByteCodec.control.read(&reader))
        default: throw .unknown
        }
        try reader.finishWithUnknownFields()
    }
}
