internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastSpec
internal import Synchronization

/// `holdfast show`: prints a job's state, definition, runs, events and recent output, for
/// troubleshooting.
struct ShowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a job's state, definition, runs, events and recent output.",
        discussion: """
            Start here when a job does not work. The first lines say why the job is in its state. \
            For a scheduled job, they also say what happened at the last tick and when the next \
            ones are. If the last run failed, its final lines of output are included.

            For more, see 'holdfast history', 'logs', 'events', 'next' and 'why --at TIME'.

            EXIT STATUS:
              0   The job is running, or is scheduled for its next tick.
              1   The job failed.
              3   The job is not running.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Show the details of a job.
              holdfast show web

              # Get the same information for a script.
              holdfast show web --json
            """)

    /// The output of `--json`, without the parts that the caller may not read.
    private struct Report: Encodable {
        struct Lines: Encodable {
            var host: String
            var run: UInt64?
            var text: String
        }

        var status: KeyDocument
        var silence: SilenceDocument?
        var runs: [RunDocument]?
        var ticks: [ScheduleTickDocument]?
        var next: [UpcomingTickList.Tick]?
        var events: [EventDocument]?
        var output: [Lines]?
    }

    private static let runCount = 5
    private static let eventCount = 10
    private static let lineCount = 10

    @Argument(help: "The name of a job, queue or lock.", completion: .keys, transform: Key.argument)
    var key: Key

    @Flag(help: "Print the status, runs, ticks, events and output as one JSON object.")
    var json = false

    @OptionGroup var environment: ShowEnvOption
    @OptionGroup var connection: ConnectionOptions

    private var eventRequest: EndpointRequest<EventList> {
        EndpointRequest(.listEvents).with(.eventKey, self.key).with(.eventCount, Self.eventCount)
    }

    func run() throws {
        let client = try self.connection.client()
        let document = try client.wait { try await $0.describe(self.key.text) }
        if self.json {
            try Output.json(self.report(document, client))
            return try Self.checkState(document)
        }
        let style = TerminalStyle.standardOutput
        func title(_ text: String) { Output.line("\n" + style.colorize(text, .dim)) }
        let ticks = try? client.tickHistoryIfScheduled(self.key)
        let runs = Result<RunList, any Error> {
            try client.wait { try await $0.runs(of: self.key.text) }
        }
        if case .failure(let failure as APIFailure) = runs, failure.exitStatus == .unavailable {
            Output.error(TerminalSanitizer.sanitize("warning: \(failure)"))
        }
        let history = RunHistoryTable(document, try? runs.get(), ticks)
        history.formatter.printZoneNotice()
        Self.printState(document, history.formatter)
        if document.timeZone != nil, let tick = ticks?.ticks.last {
            Output.line("last tick: " + tick.explanation(history.formatter))
        }
        let next = self.nextTicks(of: document, client).map { tick in
            history.formatter.replacingTimestamps(in: tick.runs ?? tick.tick)
                + (tick.note.map { " (\($0))" } ?? "")
        }
        if !next.isEmpty {
            Output.line("next ticks: " + TerminalSanitizer.sanitize(next.joined(separator: ", ")))
        }
        if let silence = self.silence(of: document, client) {
            Output.line("alerts: silenced \(silence.text)")
        }
        if let job = document.job, (try? JobRedactionNotice.requireUnredacted(document)) != nil {
            title("Definition")
            do {
                let spec = self.environment.redacting(
                    try job.storedSpec(of: self.key))
                Output.text(JobsFile.serialize([(self.key, spec)]))
            } catch {
                Output.line(TerminalSanitizer.sanitize("\(error.summary); \(error.next)"))
            }
        }
        for note in document.reviewNotes { Output.wrappedLine("note: \(note)") }
        if let definition = document.deployment?.definition {
            title("Staged definition")
            for line in definition.split(separator: "\n") {
                Output.line(TerminalSanitizer.sanitize(String(line)))
            }
        }
        if document.job != nil, !history.rows.isEmpty {
            title("Runs")
            for line in history.lines(last: Self.runCount, style) { Output.line(line) }
        }
        let list = try? client.send(self.eventRequest)
        let events = list?.events ?? []
        if !events.isEmpty { title("Events") }
        for event in events { Output.line(EventsCommand.line(event, history.formatter, style)) }
        if document.job != nil, document.tasks == nil, !document.isClusterAlerts,
            !document.isTemplate
        {
            title("Last output")
            guard self.canMask(document) else {
                Output.wrappedLine(
                    "not shown, because it could contain values of an env_file; run "
                        + "'holdfast logs \(shell: self.key)', or add --show-env")
                return try Self.checkState(document)
            }
            // A user without permission to read the log gets a message, after all the other
            // sections.
            do throws(APIFailure) {
                for logQuery in Self.logQueries(document) {
                    var printer = LogPrinter(self.key, logQuery, history, client)
                    printer.excerptBytes = LogPrinter.defaultExcerptBytes
                    printer.mask = self.mask(for: document)
                    _ = try printer.print()
                }
            } catch {
                Output.error("holdfast: \(error.why)")
            }
        }
        try Self.checkState(document)
    }

    private func nextTicks(of document: KeyDocument, _ client: HoldfastClient)
        -> [UpcomingTickList.Tick]
    {
        guard document.timeZone != nil else { return [] }
        let list = try? client.send(EndpointRequest(.nextTicks, self.key.text).with(.tickCount, 3))
        return list?.ticks ?? []
    }

    private func silence(of document: KeyDocument, _ client: HoldfastClient) -> SilenceDocument? {
        guard document.job != nil else { return nil }
        let silence = try? client.send(EndpointRequest(.getSilence, self.key.text))
        return silence?.until == nil ? nil : silence
    }

    private func report(_ document: KeyDocument, _ client: HoldfastClient) -> Report {
        var report = Report(status: document)
        if !self.environment.showEnv { report.status.job = document.job?.hidingEnvironment() }
        report.silence = self.silence(of: document, client)
        report.runs = try? client.wait { try await $0.runs(of: self.key.text) }.runs
        report.ticks = (try? client.tickHistoryIfScheduled(self.key))?.ticks
        if document.timeZone != nil { report.next = self.nextTicks(of: document, client) }
        report.events = try? client.send(self.eventRequest).events
        guard document.job != nil, document.tasks == nil, !document.isTemplate,
            self.canMask(document)
        else {
            return report
        }
        // A chunk can end inside a character, so the chunks of a run are joined first.
        let parts = Mutex<[(host: String, run: UInt64?, tail: OutputTail)]>([])
        for query in Self.logQueries(document) {
            let isRead: Void? = try? query.read(self.key, with: client) { chunk in
                guard chunk.missing == nil else { return }
                parts.withLock { parts in
                    if parts.last?.host != chunk.host || parts.last?.run != chunk.run {
                        parts.append(
                            (
                                chunk.host, chunk.run,
                                OutputTail(limit: LogPrinter.defaultExcerptBytes)
                            ))
                    }
                    parts[parts.count - 1].tail.append(chunk.bytes)
                }
            }
            if isRead == nil { return report }
        }
        report.output = parts.withLock { $0 }.map {
            .init(
                host: $0.host, run: $0.run, text: self.mask(for: document).apply(to: $0.tail.text))
        }
        return report
    }

    /// Returns whether this command knows all values that it must hide.
    private func canMask(_ document: KeyDocument) -> Bool {
        let spec = try? document.job?.storedSpec(of: self.key)
        return self.environment.showEnv || spec?.plan.environmentFiles.isEmpty != false
    }

    private func mask(for document: KeyDocument) -> SecretMask {
        let spec = self.environment.showEnv ? nil : try? document.job?.storedSpec(of: self.key)
        return SecretMask(spec?.environment.map(\.value) ?? [])
    }

    /// Returns the log queries for the "Last output" section.
    ///
    /// If the last run failed, its final lines are included, however much the current run has
    /// written since.
    private static func logQueries(_ document: KeyDocument) -> [LogSelection] {
        guard let last = document.last, last.failed, let token = document.token else {
            return [LogSelection(lines: Self.lineCount)]
        }
        return [last.token, token].map {
            LogSelection(lines: Self.lineCount, filter: JobLogReadOptions(runs: $0...$0))
        }
    }

    /// Prints a job's state with its reason, and optionally the outcome of its last run.
    static func printState(
        _ document: KeyDocument, _ clock: RelativeTimeFormatter, includesLastRun: Bool = true
    ) {
        Output.line(Self.stateLine(document, clock, .standardOutput))
        for (title, text) in [
            ("description", document.description), ("status", document.statusText),
        ] {
            if let text { Output.line("\(title): \(TerminalSanitizer.sanitize(text))") }
        }
        if document.failure?.kind == .overdue, document.timeZone != nil, document.pid != nil {
            Output.wrappedLine(
                "hint: end this run with 'holdfast stop \(shell: document.key) --keep-schedule'. A "
                    + "'timeout' in the schedule ends long runs by itself.")
        }
        guard let last = document.last else { return }
        if includesLastRun {
            Output.line(
                "last run: "
                    + Formatting.explainExecFailure(
                        Self.lastRunLine(last, clock, .standardOutput), last.launchFailure,
                        document.job))
        }
        if let hint = last.hint(for: document.key) { Output.wrappedLine("hint: \(hint)") }
    }

    private static func stateLine(
        _ document: KeyDocument, _ formatter: RelativeTimeFormatter, _ style: TerminalStyle
    )
        -> String
    {
        var text = TerminalSanitizer.shellQuote(document.key) + "  "
        text += style.colorize(document.stateText, document.state.color)
        if let host = document.host {
            text +=
                " on \(TerminalSanitizer.sanitize(host))"
                + (document.pid.map { " (pid \($0))" } ?? "")
        }
        if let since = document.since {
            text += " since \(formatter.replacingTimestamps(in: since))"
        }
        if let reason = document.reason {
            text += ": \(TerminalSanitizer.sanitize(formatter.replacingTimestamps(in: reason)))"
        }
        if let delay = document.nextAttemptSeconds {
            text += "; next attempt in \(Formatting.duration(delay))"
        }
        // The reason already has the next tick in these cases.
        if let delay = document.nextTickSeconds,
            ![.nextTick, .noMatchingHost].contains(document.waitCause)
        {
            text += delay > 0 ? "; next tick in \(Formatting.duration(delay))" : "; a tick is due"
        }
        return text
    }

    private static func lastRunLine(
        _ last: RunDocument, _ formatter: RelativeTimeFormatter, _ style: TerminalStyle
    )
        -> String
    {
        let ran = last.durationSeconds.map { " after \(Formatting.duration($0))" } ?? ""
        let text =
            "\(formatter.replacingTimestamps(in: last.at)), \(Formatting.outcome(last))\(ran), run \(last.token)"
        return style.colorize(TerminalSanitizer.sanitize(text), last.failed ? .failure : nil)
    }

    /// Throws the `ExitCode` that corresponds to a job's state, unless that code is 0.
    static func checkState(_ document: KeyDocument) throws {
        if document.isClusterAlerts, document.desiredState == .running { return }
        switch document.state {
        case .failed: throw ExitCode(ExitStatusCode.negative.rawValue)
        case .scheduled, .pending, .backoff, .finished:
            if document.nextTickSeconds == nil, document.tasks == nil, !document.isTemplate,
                document.phase.isWaiting
            {
                throw ExitCode(ExitStatusCode.notRunning.rawValue)
            }
        case .stopped, .unknown: throw ExitCode(ExitStatusCode.notRunning.rawValue)
        case .starting, .running, .locked, .frozen, .stopping: return
        }
    }
}
