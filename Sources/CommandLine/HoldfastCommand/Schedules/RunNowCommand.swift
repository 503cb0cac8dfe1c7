internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// `holdfast run-now`: runs a scheduled job once, outside of its schedule.
struct RunNowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run-now",
        abstract: "Run a scheduled job once, outside of its schedule.",
        discussion: """
            The request is refused if the job is already running. If a tick (scheduled run) is \
            due during the manual run, the schedule's 'overlap' setting applies.

            With --wait, the command waits for the run and its retries. The exit status is then \
            that of the last attempt, or 128 plus its signal number. It is 0 for every code in \
            'success_codes', 127 if the job could not start, and 74 if its host was lost. It is 1 \
            if the run was skipped, or was cut short and exited with 0. Ctrl-C and --timeout do \
            not stop the run. Several jobs then run in turn, until one fails.

            EXIT STATUS:
              0   The run was requested.
              1   The job is stopped.
              4   The job does not exist.
              65  The job has no schedule.
              75  The job is already running, or --timeout expired.

            EXAMPLES:
              # Run a nightly job now.
              holdfast run-now nightly-invoice

              # Deploy only if a backup succeeds within an hour.
              holdfast run-now backup --wait --timeout 1h && ./deploy.sh
            """)

    /// How long to keep asking while the agent or the quorum is unavailable.
    private static let outageTimeout = Duration.seconds(60)
    private static let pollInterval = Duration.milliseconds(200)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Flag(help: "Wait for the run to finish, and exit with its status.")
    var wait = false

    @Option(
        help: .init("Maximum time to wait. (default: no limit)", valueName: "duration"),
        transform: Duration.argument)
    var timeout: Duration?

    @Flag(help: "Print the schedule's status as JSON, or with --wait the outcome of the run.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard let option = self.keys.dropFirst().first(where: { $0.prefix.hasPrefix("-") }) else {
            return
        }
        throw ValidationError(
            "run-now cannot pass '\(option.prefix)' to the job, which always runs its own command; "
                + "for runs with arguments, use a queue and 'holdfast queue add'")
    }

    func run() throws {
        let client = try self.connection.client()
        let jobs = try JobSelection(self.keys, to: "run", client) { $0.timeZone != nil }
        client.warnOfHold()
        try jobs.forEachUntilFailure { try self.run($0, client) }
    }

    private func run(_ key: Key, _ client: HoldfastClient) throws {
        let timer = try client.wait { try await $0.runNow(key.text) }
        guard self.wait else {
            guard !self.json else { return try Output.json(timer) }
            return Output.line(
                "requested a run of '\(key)'; see 'holdfast history \(shell: key)' for "
                    + "the result")
        }
        let time = timer.manualTick ?? ""
        // The times are in the job's zone, like those of 'history'.
        let formatter = RelativeTimeFormatter.of(zone: timer.timeZone)
        let tick = try TerminalWaitNotice.during("\(key) to finish") {
            try self.waitForOutcome(of: key, at: time, formatter, client)
        }
        let status = Self.exitStatus(of: tick)
        if self.json { try Output.json(tick) }
        let text = "job '\(key)' " + formatter.replacingTimestamps(in: tick.text)
        guard status != 0 else {
            if !self.json { Output.line(TerminalSanitizer.sanitize(text)) }
            return
        }
        let hint =
            tick.token.map { "holdfast logs \(shell: key) --run \(shell: $0)" }
            ?? "holdfast history \(shell: key)"
        Output.report(
            CommandFailure(summary: text, why: "", next: "see '\(hint)'", exitStatus: .negative))
        throw ExitCode(status)
    }

    /// Waits until the manual run that was requested at `time` has an outcome.
    private func waitForOutcome(
        of key: Key, at time: String, _ formatter: RelativeTimeFormatter, _ client: HoldfastClient
    ) throws(APIFailure)
        -> ScheduleTickDocument
    {
        var (answeredAt, state) = (ContinuousClock.now, "")
        var leftovers = LeftoverNotice()
        while true {
            do {
                let tick = try client.send(
                    EndpointRequest(.explainTick, key.text).with(.tickTime, time))
                guard tick.isManual else {
                    state = "it is no longer in the history; raise 'history_limit'"
                    break
                }
                guard [.pending, .running].contains(tick.outcome) else { return tick }
                leftovers.check(client) { [key.text] }
                (answeredAt, state) = (
                    .now,
                    "it is "
                        + TerminalSanitizer.sanitize(formatter.replacingTimestamps(in: tick.text))
                )
            } catch {
                state = "\(error.summary): \(error.why)"
                // The run continues while the agent restarts.
                guard [.unavailable, .temporary].contains(error.exitStatus),
                    answeredAt.duration(to: .now) < Self.outageTimeout
                else { break }
            }
            guard CommandDeadline.remaining != .zero else { break }
            usleep(useconds_t(Self.pollInterval / .microseconds(1)))
        }
        throw APIFailure(
            status: 504, summary: "stopped waiting for the run of '\(key)'", why: state,
            next: "the run was not canceled; see 'holdfast history \(shell: key)' for its "
                + "result", exit: .temporary)
    }

    /// Returns the exit status for a run that has an outcome, which is 0 only after a success.
    static func exitStatus(of tick: ScheduleTickDocument) -> Int32 {
        switch tick.outcome {
        case .ran where tick.cause == nil: return 0
        case .failedToStart: return 127
        case .lost, .held, .unknown: return ExitStatusCode.inputOutput.rawValue
        default:
            let status = tick.code ?? tick.signal.map { 128 + $0 } ?? 0
            return status == 0 ? ExitStatusCode.negative.rawValue : status
        }
    }
}
