import HoldfastCore

/// The frame types of the guard's reports.
///
/// The raw values are part of the wire format.
enum GuardReportOpcode: UInt8 {
    case hello = 1
    case adopted = 2
    case renewed = 3
    case launched = 4
    case refused = 5
    case launchFailed = 6
    case exited = 7
    case revoked = 8
    case retired = 9
    case fenced = 10
    case shuttingDown = 11
    /// A continuation frame with more runs, for a hello that does not fit in one frame.
    case helloRuns = 12
    case attachment = 13
    case stuck = 20
    case status = 21
    case controlled = 22
    case stopping = 23
    case rehearsed = 24
}

extension GuardFrame {
    /// Encodes a report as one frame, or as several for a hello with many runs.
    ///
    /// `GuardReportDecoder` reassembles the frames.
    package static func encode(_ report: GuardReport) throws(GuardFrameError) -> [[UInt8]] {
        switch report {
        case .hello(let hello): return try Self.encode(hello)
        case .adopted(let epoch): return [try Self.frame(.adopted, epoch)]
        case .renewed(let epoch, let sequence, let isFenced):
            var writer = Self.makeWriter(GuardReportOpcode.renewed.rawValue)
            writer.write(epoch)
            writer.write(sequence)
            writer.write(isFenced)
            return [try writer.finished()]
        case .launched(let name, let processID):
            return [try Self.frame(.launched, name) { writer in writer.write(processID) }]
        case .refused(let name, let reason):
            return [try Self.frame(.refused, name) { writer in writer.write(reason.rawValue) }]
        case .launchFailed(let name, let step, let errorNumber):
            return [
                try Self.frame(.launchFailed, name) { writer in
                    writer.write(step.rawValue)
                    writer.write(errorNumber)
                }
            ]
        case .exited(let name, let runExit):
            var writer = Self.makeWriter(GuardReportOpcode.exited.rawValue)
            try writer.runName(name)
            try writer.runExit(runExit)
            writer.write(trailing: RunExit.trailingFields, of: runExit)
            return [try writer.finished()]
        case .revoked(let name): return [try Self.frame(.revoked, name) { _ in }]
        case .retired(let epoch): return [try Self.frame(.retired, epoch)]
        case .fenced(let epoch): return [try Self.frame(.fenced, epoch)]
        case .shuttingDown:
            return [try Self.makeWriter(GuardReportOpcode.shuttingDown.rawValue).finished()]
        case .attachment(let report):
            var writer = Self.makeWriter(GuardReportOpcode.attachment.rawValue)
            try writer.attachment(report)
            return [try writer.finished()]
        case .stopping(let name): return [try Self.frame(.stopping, name) { _ in }]
        case .rehearsed(let report):
            var writer = Self.makeWriter(GuardReportOpcode.rehearsed.rawValue)
            writer.write(report)
            return [try writer.finished()]
        case .stuck(let names):
            guard names.count <= GuardReport.stuckLimit else { throw .tooLong(.runs) }
            var writer = Self.makeWriter(GuardReportOpcode.stuck.rawValue)
            writer.write(UInt8(names.count))
            for name in names { try writer.runName(name) }
            return [try writer.finished()]
        case .status(let name, let status):
            return [
                try Self.frame(.status, name) { writer in
                    ByteCodec.runStatus.write(&writer, status)
                    writer.write(trailing: RunStatus.trailingFields, of: status)
                }
            ]
        case .controlled(let name, let request, let result):
            return [
                try Self.frame(.controlled, name) { writer in
                    writer.write(request)
                    ByteCodec.controlResult.write(&writer, result)
                }
            ]
        }
    }

    private static func frame(
        _ opcode: GuardReportOpcode, _ epoch: Epoch
    ) throws(GuardFrameError) -> [UInt8] {
        var writer = Self.makeWriter(opcode.rawValue)
        writer.write(epoch)
        return try writer.finished()
    }

    private static func frame(
        _ opcode: GuardReportOpcode, _ name: RunID, _ writeFields: (inout ByteWriter) -> Void
    ) throws(GuardFrameError) -> [UInt8] {
        var writer = Self.makeWriter(opcode.rawValue)
        try writer.runName(name)
        writeFields(&writer)
        return try writer.finished()
    }

    private static func encode(_ hello: GuardHello) throws(GuardFrameError) -> [[UInt8]] {
        guard hello.runs.count <= Limits.runCount else { throw .tooLong(.runs) }
        var writer = Self.makeWriter(GuardReportOpcode.hello.rawValue)
        writer.write(hello.agentNumber)
        writer.write(hello.incarnation)
        writer.write(hello.containment.rawValue)
        writer.write(hello.session != nil)
        if let session = hello.session { try writer.guardSession(session) }
        writer.write(hello.isFenced)
        writer.write(hello.isShuttingDown)
        writer.write(hello.retiredThrough)
        writer.write(hello.highestLaunchField)
        writer.write(hello.requiresConsent)
        writer.write(UInt32(hello.runs.count))
        var frames: [[UInt8]] = []
        var trailing = ByteWriter()
        trailing.write(trailing: GuardHello.trailingFields, of: hello)
        for run in hello.runs {
            // An encoded run takes at most 4 + 255 + 8 + 4 + 1 bytes.
            if writer.bytes.count + Limits.keyBytes + 17 + trailing.bytes.count
                > Limits.guardFrameBytes
            {
                frames.append(try writer.finished())
                writer = Self.makeWriter(GuardReportOpcode.helloRuns.rawValue)
            }
            try writer.runName(run.name)
            writer.write(run.processID)
            writer.write(run.isReady)
        }
        writer.write(raw: trailing.bytes)
        return frames + [try writer.finished()]
    }
}

extension RunStatus {
    /// The fields that the guard adds to a runner's status.
    static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            128, .text(limit: Limits.runMessageBytes), get: { $0.failure }, set: { $0.failure = $1 }
        )
    ]
}

extension ByteWriter {
    mutating func write(_ status: RunExit.Status) {
        switch status {
        case .exited(let code):
            self.write(UInt8(1))
            self.write(code)
        case .signaled(let signal, let dumpedCore):
            self.write(UInt8(2))
            self.write(signal)
            self.write(dumpedCore)
        }
    }

    mutating func runExit(_ runExit: RunExit) throws(GuardFrameError) {
        self.write(runExit.status)
        self.write(runExit.cause.rawValue)
        try self.guardDuration(runExit.duration)
        self.write(runExit.details)
    }
}

extension ByteReader {
    /// Reads an exit status, and returns `nil` if its kind is unknown.
    mutating func exitStatus() throws(WireFormatError) -> RunExit.Status? {
        switch try self.byte() {
        case 1: .exited(code: try self.byte())
        case 2: .signaled(try self.byte(), dumpedCore: try self.bool())
        default: nil
        }
    }

    mutating func runExit() throws -> RunExit {
        guard let status = try self.exitStatus() else { throw GuardFrameError.invalid(.status) }
        return RunExit(
            status: status, cause: try self.value(.cause), duration: try self.guardDuration(),
            details: try self.runDetails())
    }
}
