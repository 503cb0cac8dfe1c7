package import HoldfastCore

/// A message from `holdfast-run`, called the runner, to the guard.
///
/// The guard starts the runner for a launch that has a plan. Each message is one packet.
package enum RunnerReport: Hashable, Sendable {
    /// The run's state has changed.
    case status(RunStatus)
    /// The run has failed.
    ///
    /// The guard records the first cause and starts the stop sequence.
    case failed(RunExit.Cause, RunDetails)
    /// The job's main process has exited.
    ///
    /// This status replaces that of the runner, which exits next.
    case exited(RunExit.Status)
    case controlled(request: UInt64, RunControl.Result)
    /// The runner is about to execute the job's command in its own process.
    ///
    /// The run is ready when the exec closes the connection, unless `failed` comes first.
    case executing
    /// The runner is about to start the job's command as its child.
    ///
    /// From now on the command may have run, even if the runner dies before its next report (C15).
    case forking
    /// The job needs this much more time to stop (`EXTEND_TIMEOUT_USEC=`).
    case extendGrace(Duration)

    /// The maximum size of an encoded report.
    package static let byteLimit = 1024

    package var bytes: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .status(let status):
            writer.write(UInt8(1))
            ByteCodec.runStatus.write(&writer, status)
        case .failed(let cause, let details):
            writer.write(UInt8(2))
            writer.write(cause.rawValue)
            writer.write(details)
        case .exited(let status):
            writer.write(UInt8(3))
            writer.write(status)
        case .controlled(let request, let result):
            writer.write(UInt8(4))
            writer.write(request)
            ByteCodec.controlResult.write(&writer, result)
        case .executing: writer.write(UInt8(5))
        case .forking: writer.write(UInt8(6))
        case .extendGrace(let extra):
            writer.write(UInt8(7))
            writer.write(extra)
        }
        return writer.bytes
    }

    /// Decodes a report.
    ///
    /// - Throws: `WireFormatError` unless `bytes` is exactly one report.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        switch try reader.byte() {
        case 1: self = .status(try ByteCodec.runStatus.read(&reader))
        case 2: self = .failed(try reader.tag(), try reader.runDetails())
        case 3:
            guard let status = try reader.exitStatus() else { throw .unknown }
            self = .exited(status)
        case 4:
            self = .controlled(
                request: try reader.integer(), try ByteCodec.controlResult.read(&reader))
        case 5: self = .executing
        case 6: self = .forking
        case 7: self = .extendGrace(try reader.configuredDuration())
        default: throw .unknown
        }
        try reader.finishWithUnknownFields()
    }
}
