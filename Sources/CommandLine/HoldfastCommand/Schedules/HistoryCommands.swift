internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// `holdfast history`: lists a job's past runs and the outcomes of its ticks.
struct HistoryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "List a job's past runs and their outcomes, oldest first.",
        discussion: """
            Holdfast keeps at least the last 20 runs, and up to 300 runs from the last two days.

            For a scheduled job, every tick (scheduled run) has exactly one outcome, such as ran, \
            failed, skipped, missed or lost. Outcomes are kept as long as the runs, and the \
            last 'history_limit' of them in any case.

            EXIT STATUS:
              0   Success.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # List the runs of a job.
              holdfast history nightly-invoice
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Flag(help: "Print the history as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        var history = try client.tickHistoryIfScheduled(self.key)
        let list = try client.wait { try await $0.runs(of: self.key.text) }
        history?.runs = list.runs
        guard !self.json else {
            return try history.map { try Output.json($0) } ?? Output.json(list)
        }
        let document = try? client.wait { try await $0.describe(self.key.text, stale: true) }
        let runHistory = RunHistoryTable(document, list, history)
        guard !runHistory.rows.isEmpty else {
            guard document?.isTemplate != true else {
                return Output.error(
                    "a template keeps no history; 'holdfast events' has its keys' failures")
            }
            let noun = history == nil ? "run" : "tick"
            return Output.error("'\(self.key)' has had no \(noun)s yet")
        }
        runHistory.formatter.printZoneNotice()
        for line in runHistory.lines(.standardOutput) { Output.line(line) }
    }
}

extension HoldfastClient {
    /// Returns the outcomes of a job's ticks, or `nil` if the job has no schedule.
    func tickHistoryIfScheduled(_ key: Key) throws(APIFailure) -> TickHistory? {
        do {
            return try self.wait { try await $0.tickHistory(of: key.text) }
        } catch {
            guard error.exitStatus == .badData else { throw error }
            return nil
        }
    }
}

extension ScheduleTickDocument {
    /// Returns the time of the tick and what happened to it, for standard output.
    func explanation(_ formatter: RelativeTimeFormatter) -> String {
        let text =
            (self.outcome == .failed ? "failed: " : "")
            + formatter.replacingTimestamps(in: self.text)
        return "\(formatter.replacingTimestamps(in: self.tick)): "
            + TerminalStyle.standardOutput.colorize(
                TerminalSanitizer.sanitize(text), self.outcome.color)
    }
}

extension ScheduleTickDocument.Outcome {
    var color: TerminalStyle.Color? {
        switch self {
        case .ran, .running: .success
        case .failed, .failedToStart, .lost, .held: .failure
        case .missed, .skipped, .unknown: .warning
        case .pending, .queued, .rescheduled, .undecided, .expired, .none: nil
        }
    }
}

/// `holdfast why`: explains a job's state or the outcome of one tick.
struct WhyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "why",
        abstract: "Explain a job's state, or the outcome of one scheduled run.",
        discussion: """
            Without --at, the command explains the current state and the last tick (scheduled \
            run). Times are in the job's time zone. 'holdfast history' lists the recorded ticks.

            EXIT STATUS:
              0   The job or tick succeeded, is running, or is not due yet.
              1   The job or tick failed, or the tick did not run or was cut short.
              3   The job is not running, or no tick is known at that time.
              4   The job does not exist.
              65  With --at: the job has no schedule, or the time is invalid.

            EXAMPLES:
              # Find out why a job is not running.
              holdfast why web

              # Find out what happened to last night's run.
              holdfast why nightly-invoice --at 'yesterday 02:30'
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        help: .init(
            "The time of the tick: 02:30, 'yesterday 02:30', '2026-07-01 02:30'.", valueName: "time"
        ))
    var at: String?

    @Flag(help: "Print the result as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let requestedTick = try self.at.map { time in
            try client.wait { try await $0.tick(of: self.key.text, at: time) }
        }
        let document = try client.wait { try await $0.describe(self.key.text) }
        let formatter = RelativeTimeFormatter.of(zone: document.timeZone)
        // If the job has no schedule, any recorded ticks belong to an earlier definition.
        let selectedTick =
            try requestedTick
            ?? (document.timeZone == nil
                ? nil : client.tickHistoryIfScheduled(self.key)?.ticks.last)
        if !self.json { formatter.printZoneNotice() }
        if self.at == nil, !self.json {
            ShowCommand.printState(document, formatter, includesLastRun: selectedTick == nil)
        }
        guard let tick = selectedTick else {
            if self.json { try Output.json(document) }
            return try ShowCommand.checkState(document)
        }
        if self.json {
            try Output.json(tick)
        } else {
            Output.line(tick.explanation(formatter))
        }
        // A later tick may be unable to start, for example because a dependency has failed.
        if self.at == nil, document.hasFailed { throw ExitCode(ExitStatusCode.negative.rawValue) }
        switch tick.outcome {
        case .ran where RunNowCommand.exitStatus(of: tick) != 0:
            throw ExitCode(ExitStatusCode.negative.rawValue)
        case .ran, .running, .pending, .queued, .undecided: return
        case .failed, .failedToStart, .skipped, .missed, .lost, .held, .rescheduled:
            throw ExitCode(ExitStatusCode.negative.rawValue)
        case .expired, .unknown, .none: throw ExitCode(ExitStatusCode.notRunning.rawValue)
        }
    }
}
