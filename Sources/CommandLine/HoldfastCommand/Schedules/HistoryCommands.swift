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
            failed, skipped, missed or lost. The schedule's 'history_limit' sets how many ticks \
            are kept.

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
              1   The job or tick failed, or the tick did not run or was lost.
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
            let text =
                (tick.outcome == .failed ? "failed: " : "")
                + formatter.replacingTimestamps(in: tick.text)
            Output.line(
                "\(formatter.replacingTimestamps(in: tick.tick)): "
                    + TerminalStyle.standardOutput.colorize(
                        TerminalSanitizer.sanitize(text), tick.outcome.color))
        }
        switch tick.outcome {
        case .ran, .running, .pending, .queued, .undecided: return
        case .failed, .failedToStart, .skipped, .missed, .lost, .held, .rescheduled:
            throw ExitCode(ExitStatusCode.negative.rawValue)
        case .expired, .unknown, .none: throw ExitCode(ExitStatusCode.notRunning.rawValue)
        }
    }
}

/// `holdfast audit`: checks the recorded history of all schedules for gaps and duplicates.
struct AuditCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Check the history of all schedules for gaps and duplicates.",
        discussion: """
            The command reads every schedule from a quorum. It verifies that each tick (scheduled \
            run) has exactly one outcome. It also verifies that fencing tokens increase in the \
            order in which runs ended, which shows that no runs overlapped.

            Only the ticks within each schedule's 'history_limit' can be checked. For the record \
            of changes made by users, see 'holdfast events --audit'.

            EXIT STATUS:
              0   No problems were found.
              1   A problem was found, or a schedule could not be checked for gaps.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Check the last 24 hours.
              holdfast audit --since 24h
            """)

    @Option(
        help: .init("Check only ticks since this time: 2h, 'yesterday 18:00'.", valueName: "time"))
    var since: String?

    @Flag(help: "Print the result as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        // Pass a duration through unchanged, so that the agent resolves it against the cluster
        // time.
        let since = self.since.map { text in
            guard (try? DurationFormat.parse(text)) == nil else { return text }
            return RelativeTimeFormatter.local.parse(text).map(Timestamp.format) ?? text
        }
        let audit = try self.connection.client().wait { try await $0.auditSchedules(since: since) }
        if self.json {
            try Output.json(audit)
        } else {
            for finding in audit.findings {
                Output.error(
                    "\(TerminalSanitizer.sanitize(finding.key)): \(Formatting.localizingTimes(finding.text))"
                )
            }
            Output.line(
                "\(Formatting.count(audit.schedules, "schedule")), \(Formatting.count(audit.ticks, "tick")), "
                    + "\(Formatting.count(audit.runs, "run")): "
                    + (audit.findings.isEmpty
                        ? "no gaps or duplicates found"
                        : Formatting.count(audit.findings.count, "problem")))
            if audit.uncomputed > 0 {
                Output.error(
                    "\(Formatting.count(audit.uncomputed, "schedule")) could not be checked for gaps: "
                        + "this host cannot compute the ticks; run 'holdfast status' for details")
            }
        }
        guard audit.findings.isEmpty, audit.uncomputed == 0 else {
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
    }
}
