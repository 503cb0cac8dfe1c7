internal import ArgumentParser
internal import HoldfastCore
internal import Synchronization

/// A command with a `--timeout` option that limits its duration.
protocol TimeLimitedCommand: ParsableCommand {
    /// The limit that the user has set, or `nil` if the defaults apply.
    var timeLimit: Duration? { get }
}

/// The deadline that all requests of the running command share.
///
/// The clock starts when the command first contacts the agent, so the time to read a file does not
/// count. Every blocking call of `HoldfastClient` fails at `cutoff`, whatever the agent does.
enum CommandDeadline {
    /// How long after the deadline a response is still accepted.
    ///
    /// The agent responds at the deadline, and describes the outcome better than a client can.
    static let gracePeriod = Duration.seconds(2)

    private struct State {
        var limit: Duration?
        var end: ContinuousClock.Instant?
    }

    private static let state = Mutex(State())

    /// Sets or removes the time limit, and resets the clock.
    static func set(_ limit: Duration?) {
        // A longer limit could overflow a clock reading.
        let limit = limit.map { min($0, .seconds(10 * 365 * 86_400)) }
        Self.state.withLock { $0 = State(limit: limit) }
    }

    /// Resets the clock, for example after a prompt or before a rollback.
    static func restart() { Self.state.withLock { $0.end = nil } }

    /// Postpones the deadline, if necessary, so that at least `duration` remains.
    static func extend(toLeave duration: Duration) {
        guard let end = Self.end(startingAt: .now) else { return }
        Self.state.withLock { $0.end = max(end, .now + duration) }
    }

    /// The time limit, or `nil` if there is none.
    static var limit: Duration? { Self.state.withLock { $0.limit } }

    /// The time until the deadline in whole milliseconds, or `nil` if there is no limit.
    static var remaining: Duration? {
        let now = ContinuousClock.now
        return Self.end(startingAt: now).map {
            .milliseconds(max(.zero, $0 - now).wholeNanoseconds / 1_000_000)
        }
    }

    /// The time at which requests fail, or `nil` if there is no limit.
    static var cutoff: ContinuousClock.Instant? {
        Self.end(startingAt: .now).map { $0 + Self.gracePeriod }
    }

    /// Whether the cutoff has passed, so that no more requests are sent.
    static var isOverdue: Bool { Self.cutoff.map { $0 <= .now } ?? false }

    private static func end(startingAt now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
        Self.state.withLock { state in
            state.end = state.end ?? state.limit.map { now + $0 }
            return state.end
        }
    }
}

// `TimeoutTests` fails for a command that has such an option and ignores it.

extension ApplyCommand: TimeLimitedCommand { var timeLimit: Duration? { self.options.timeout } }
extension UndoCommand: TimeLimitedCommand { var timeLimit: Duration? { self.options.timeout } }
extension StartCommand: TimeLimitedCommand { var timeLimit: Duration? { self.waitOptions.limit } }
extension StopCommand: TimeLimitedCommand { var timeLimit: Duration? { self.waitOptions.limit } }
extension RestartCommand: TimeLimitedCommand { var timeLimit: Duration? { self.waitOptions.limit } }
extension MoveCommand: TimeLimitedCommand { var timeLimit: Duration? { self.waitOptions.limit } }
extension ReloadCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension QueueWaitCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension AlertTestCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension WhereisCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension DrainCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension LockCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension DrillCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension ConnectCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension RunNowCommand: TimeLimitedCommand { var timeLimit: Duration? { self.timeout } }
extension KVPutCommand: TimeLimitedCommand { var timeLimit: Duration? { self.quorum.timeout } }
extension KVDeleteCommand: TimeLimitedCommand { var timeLimit: Duration? { self.quorum.timeout } }

extension KVGetCommand: TimeLimitedCommand {
    var timeLimit: Duration? { self.options.quorum.timeout }
}

extension KVOwnerCommand: TimeLimitedCommand {
    var timeLimit: Duration? { self.options.quorum.timeout }
}

extension RunCommand: TimeLimitedCommand { var timeLimit: Duration? { self.waitOptions.limit } }
