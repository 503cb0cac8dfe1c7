internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// `holdfast timers`: lists scheduled jobs, ordered by their next run.
struct TimersCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timers",
        abstract: "List scheduled jobs with their next and last runs.",
        discussion: """
            The list comes from the queried host. If that has no quorum, the exit status is 69. Times are in this \
            machine's time zone. Some columns are omitted on a narrow terminal. --json has all \
            fields.

            With --verify, the command instead reads every schedule from a quorum, and checks the \
            ticks (scheduled runs) within its 'history_limit'. Each tick must have exactly one \
            outcome, and no runs may have overlapped. The totals cover all ticks that 'holdfast \
            history' lists.

            EXIT STATUS:
              0   Success.
              1   With --verify: a problem was found, or a schedule could not be checked.
              69  The agent is unreachable, or --verify has no quorum.

            EXAMPLES:
              # List all schedules, with the next to run first.
              holdfast timers

              # Check the last 24 hours for gaps and duplicates.
              holdfast timers --verify --since 24h
            """)

    @Flag(help: "Check the history of all schedules for gaps and duplicates.")
    var verify = false

    @Option(
        help: .init(
            "With --verify, check only ticks since this time: 2h, 'yesterday 18:00'.",
            valueName: "time"))
    var since: String?

    @Flag(help: "Print the result as JSON.")
    var json = false

    @OptionGroup var stale: StaleOption
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard self.verify || self.since == nil else {
            throw ValidationError("--since requires --verify")
        }
    }

    func run() throws {
        guard !self.verify else { return try self.verifyHistory() }
        let client = try self.connection.client()
        try self.stale.print {
            try self.print(client.send(EndpointRequest(.listTimers).with(.stale, $0)))
        }
    }

    private func print(_ list: ScheduledJobList) throws {
        guard !self.json else { return try Output.json(list) }
        guard !list.timers.isEmpty else {
            return Output.error(
                "no scheduled jobs; add 'schedule:' to a job and apply the jobs file")
        }
        let formatter = RelativeTimeFormatter.local
        if Set(list.timers.map(\.timeZone)).contains(where: {
            RelativeTimeFormatter.of(zone: $0).format(formatter.now)
                != formatter.format(formatter.now)
        }) {
            Output.error(
                "times are in this machine's time zone; 'holdfast next JOB' uses the job's "
                    + "time zone")
        }
        let optionalColumns = ["PASSED", "LEFT", "SCHEDULE", "HOST"]
        for line in Self.table(list).lines(.standardOutput, optionalColumns: optionalColumns) {
            Output.line(line)
        }
    }

    /// Checks the recorded history of all schedules for gaps and duplicates.
    private func verifyHistory() throws {
        // Pass a duration through unchanged, so that the agent resolves it against the cluster
        // time.
        let since = self.since.map { text in
            guard (try? DurationFormat.parse(text)) == nil else { return text }
            return RelativeTimeFormatter.local.parse(text).map(Timestamp.format) ?? text
        }
        let audit = try self.connection.client().send(
            EndpointRequest(.auditSchedules).with(.auditSince, since))
        if self.json {
            try Output.json(audit)
        } else {
            for finding in audit.findings {
                Output.error(
                    "\(TerminalSanitizer.sanitize(finding.key)): \(Formatting.localizingTimes(finding.text))"
                )
            }
            let unrun = [(audit.skipped ?? 0, "skipped"), (audit.missed ?? 0, "missed")]
                .filter { $0.0 > 0 }.map { ", \($0) \($1)" }.joined()
            Output.line(
                "\(Formatting.count(audit.schedules, "schedule")), \(Formatting.count(audit.ticks, "tick")), "
                    + "\(Formatting.count(audit.runs, "run"))\(unrun): "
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

    static func table(_ list: ScheduledJobList) -> Table {
        var table = Table(
            ["JOB", "SCHEDULE", "NEXT", "LEFT", "LAST", "PASSED", "HOST", "RESULT"],
            rightAligned: ["LEFT", "PASSED"])
        for timer in list.timers {
            let next =
                switch timer.state {
                case .scheduled: timer.next.map(Formatting.localizingTimes) ?? ""
                case .running: "running"
                case .paused, .held, .stopped, .finished, .unknown: timer.state.rawValue
                }
            let isWaiting = timer.state == .scheduled
            let result = timer.result.map { timer.outcome == .failed ? "failed: \($0)" : $0 }
            let notes = [result, timer.note.map(Formatting.localizingTimes)]
            table.add([
                .init(TerminalSanitizer.shellQuote(timer.key)), .init(timer.schedule),
                .init(next, timer.state.color),
                .init(isWaiting ? timer.remainingSeconds.map(Formatting.duration) ?? "" : ""),
                .init(timer.last.map(Formatting.localizingTimes) ?? ""),
                .init(timer.elapsedSeconds.map(Formatting.duration) ?? ""),
                .init(timer.host ?? ""),
                .init(notes.compactMap(\.self).joined(separator: "; "), timer.outcome?.color),
            ])
        }
        return table
    }
}

extension ScheduledJobDocument.State {
    var color: TerminalStyle.Color? {
        switch self {
        case .running: .success
        case .held, .unknown: .failure
        case .paused: .warning
        case .scheduled, .stopped, .finished: nil
        }
    }
}

/// `holdfast next`: lists a job's upcoming ticks.
struct NextCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "next",
        abstract: "List a job's upcoming scheduled runs.",
        discussion: """
            Times are in the job's time zone. A note marks each tick (scheduled run) that will \
            not run because the job is stopped, paused or held. Ticks that a daylight saving time \
            change moves or repeats are also marked.

            EXIT STATUS:
              0   Success.
              4   The job does not exist.
              65  The job has no schedule.

            EXAMPLES:
              # List the next five runs.
              holdfast next nightly-invoice -n 5
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        name: [.customShort("n"), .long],
        help: .init("The number of ticks to list.", valueName: "count"))
    var count = 10

    @Flag(help: "Print the list as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard (1...1000).contains(self.count) else {
            throw ValidationError("--count must be between 1 and 1000, not \(self.count)")
        }
    }

    func run() throws {
        let next = try self.connection.client().send(
            EndpointRequest(.nextTicks, self.key.text).with(.tickCount, self.count))
        guard !self.json else { return try Output.json(next) }
        guard !next.ticks.isEmpty else {
            return Output.error("'\(self.key)' has no more scheduled runs")
        }
        let formatter = RelativeTimeFormatter.of(zone: next.timeZone)
        formatter.printZoneNotice()
        var table = Table(["TICK", "LEFT", "RUNS", "NOTE"], rightAligned: ["LEFT"])
        for row in next.ticks {
            table.add([
                .init(formatter.replacingTimestamps(in: row.tick)),
                .init(Formatting.duration(row.remainingSeconds)),
                .init(formatter.replacingTimestamps(in: row.runs ?? "")),
                .init(row.note ?? ""),
            ])
        }
        for line in table.lines(.standardOutput) { Output.line(line) }
    }
}
