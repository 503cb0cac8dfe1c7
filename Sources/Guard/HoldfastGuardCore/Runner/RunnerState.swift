import HoldfastCore

/// The guard's knowledge of the runner of a launch with a plan (G19).
struct RunnerState: Hashable, Sendable {
    enum Stage: UInt8, Hashable, Sendable {
        case connected = 1
        /// The runner has announced that it executes the job's command in its own process.
        case executing = 2
        /// The runner has exited, or the job's command has replaced it.
        case closed = 3
    }

    /// An action that was passed to the runner and has no result yet.
    struct PendingControl: Hashable, Sendable {
        let request: UInt64
        /// The signal to send, or `nil` for a command.
        let signal: Int32?
    }

    /// The maximum number of actions that wait for one runner.
    static let pendingLimit = 16

    var stage = Stage.connected
    /// The latest status, or `nil` if the runner has reported none.
    var status: RunStatus?
    /// When the job's command was executed, which is after the `pre_start` hooks.
    var commandStartedAt: ClockReading?
    /// The exit status of the job's main process, if that process is not the runner's own.
    var jobExit: RunExit.Status?
    var pending: [PendingControl] = []
}

extension ByteWriter {
    mutating func runnerState(_ runner: RunnerState) throws(GuardFrameError) {
        self.write(runner.stage.rawValue)
        self.write(runner.status) { ByteCodec.runStatus.write(&$0, $1) }
        self.write(runner.commandStartedAt != nil)
        if let moment = runner.commandStartedAt { try self.clockReading(moment) }
        self.write(runner.jobExit) { $0.write($1) }
        self.write(list: runner.pending) {
            $0.write($1.request)
            $0.write($1.signal ?? 0)
        }
    }
}

extension ByteReader {
    mutating func runnerState() throws -> RunnerState {
        var runner = RunnerState(stage: try self.value(.state))
        if try self.bool() { runner.status = try ByteCodec.runStatus.read(&self) }
        if try self.bool() { runner.commandStartedAt = try self.clockReading() }
        if try self.bool() {
            guard let status = try self.exitStatus() else { throw GuardFrameError.invalid(.status) }
            runner.jobExit = status
        }
        for _ in 0..<(try self.count(limit: RunnerState.pendingLimit)) {
            let request: UInt64 = try self.integer()
            let signal: Int32 = try self.integer(in: 0...LaunchSpec.validSignals.upperBound)
            runner.pending.append(.init(request: request, signal: signal == 0 ? nil : signal))
        }
        return runner
    }
}
