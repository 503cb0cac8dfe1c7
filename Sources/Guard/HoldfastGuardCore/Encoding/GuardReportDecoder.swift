import HoldfastCore

/// Decodes the guard's reports on one connection, and reassembles a hello that spans several
/// frames.
package struct GuardReportDecoder: Equatable, Sendable {
    /// An incomplete hello and the number of runs that it still lacks, which is at least 1.
    private struct PartialHello: Equatable, Sendable {
        var hello: GuardHello
        var missingRunCount: Int
    }

    private var partial: PartialHello?

    package init() {}

    /// Decodes the next frame of the connection.
    ///
    /// - Returns: The report that the frame completes, or `nil` if more frames must follow.
    /// - Throws: `GuardFrameError` if the frame is invalid. The connection is then unusable.
    package mutating func receive(_ bytes: [UInt8]) throws(GuardFrameError) -> GuardReport? {
        try GuardFrame.decodeFrame(bytes) { opcode, reader in try self.read(opcode, &reader) }
    }

    private mutating func read(_ number: UInt8, _ reader: inout ByteReader) throws -> GuardReport? {
        guard let opcode = GuardReportOpcode(rawValue: number) else {
            throw GuardFrameError.unknownOpcode(number)
        }
        guard (self.partial != nil) == (opcode == .helloRuns) else {
            throw GuardFrameError.outOfOrder
        }
        let report: GuardReport?
        switch opcode {
        case .hello: report = try self.startHello(&reader)
        case .helloRuns: report = try self.continueHello(&reader)
        case .adopted: report = .adopted(epoch: try reader.integer())
        case .renewed:
            report = .renewed(
                epoch: try reader.integer(), sequence: try reader.integer(),
                isFenced: try reader.bool())
        case .launched:
            report = .launched(try reader.runName(), processID: try reader.integer())
        case .refused: report = .refused(try reader.runName(), try reader.value(.reason))
        case .launchFailed:
            report = .launchFailed(
                try reader.runName(), step: try reader.value(.step),
                errorNumber: try reader.integer())
        case .exited:
            let name = try reader.runName()
            let exit = try reader.runExit()
            report = .exited(name, try reader.read(trailing: RunExit.trailingFields, into: exit))
        case .revoked: report = .revoked(try reader.runName())
        case .retired: report = .retired(epoch: try reader.integer())
        case .fenced: report = .fenced(epoch: try reader.integer())
        case .shuttingDown: report = .shuttingDown
        case .attachment: report = .attachment(try reader.attachmentReport())
        case .stopping: report = .stopping(try reader.runName())
        case .rehearsed: report = .rehearsed(try reader.rehearsalReport())
        case .stuck:
            let count = try reader.byte()
            guard count <= GuardReport.stuckLimit else { throw GuardFrameError.tooLong(.runs) }
            var names: [RunID] = []
            for _ in 0..<count { names.append(try reader.runName()) }
            report = .stuck(names)
        case .status:
            let name = try reader.runName()
            let status = try ByteCodec.runStatus.read(&reader)
            report = .status(
                name, try reader.read(trailing: RunStatus.trailingFields, into: status))
        case .controlled:
            report = .controlled(
                try reader.runName(), request: try reader.integer(),
                try ByteCodec.controlResult.read(&reader))
        }
        return report
    }

    private mutating func startHello(
        _ reader: inout ByteReader
    ) throws -> GuardReport? {
        var hello = GuardHello(
            agentNumber: try reader.integer(), incarnation: try reader.integer(),
            containment: try reader.value(.containment),
            session: try reader.bool() ? try reader.guardSession() : nil,
            isFenced: try reader.bool(), isShuttingDown: try reader.bool(),
            retiredThrough: try reader.integer(), runs: [])
        hello.highestLaunchField = try reader.byte()
        hello.requiresConsent = try reader.bool()
        let count = Int(try reader.integer(UInt32.self))
        guard count <= Limits.runCount else { throw GuardFrameError.tooLong(.runs) }
        return try self.readRuns(PartialHello(hello: hello, missingRunCount: count), &reader)
    }

    private mutating func continueHello(
        _ reader: inout ByteReader
    ) throws -> GuardReport? {
        guard let partial = self.partial else { throw GuardFrameError.outOfOrder }
        return try self.readRuns(partial, &reader)
    }

    private mutating func readRuns(
        _ initial: PartialHello, _ reader: inout ByteReader
    ) throws -> GuardReport? {
        var partial = initial
        while partial.missingRunCount > 0, reader.remaining > 0 {
            let name = try reader.runName()
            partial.hello.runs.append(
                LiveRun(name: name, processID: try reader.integer(), isReady: try reader.bool()))
            partial.missingRunCount -= 1
        }
        guard partial.missingRunCount > 0 else {
            self.partial = nil
            partial.hello = try reader.read(
                trailing: GuardHello.trailingFields, into: partial.hello)
            return .hello(partial.hello)
        }
        self.partial = partial
        return nil
    }
}
