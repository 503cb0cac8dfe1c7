internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import Synchronization

/// `holdfast run-now`: runs a scheduled job once, outside of its schedule.
struct RunNowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run-now",
        abstract: "Run a scheduled job once, outside of its schedule.",
        usage: "holdfast run-now KEY … [options] [-- ARGUMENT …]",
        discussion: """
            The request is refused if the job is already running. If a tick (scheduled run) is \
            due during the manual run, the schedule's 'overlap' setting applies.

            With --at, the job gets that past tick in HOLDFAST_TICK. Its command must mention that \
            variable, or its schedule must have 'backfill: true'. Arguments after '--' are added \
            to its command. With either, the command waits for its turn, and then as with --wait.

            A run with arguments, or for a tick before the latest, is a backfill. It neither causes \
            nor clears an alert. The latest tick that falls due meanwhile runs after it.

            With --wait, the command waits for the run and its retries, and shows their output on \
            standard error. The exit status is then \
            that of the last attempt, or 128 plus its signal number. It is 0 for every code in \
            'success_codes', 127 if the job could not start, and 74 if its host was lost. It is 1 \
            if the run was skipped, or was cut short and exited with 0. Ctrl-C and --timeout do \
            not stop the run. Several jobs then run in turn, until one fails.

            EXIT STATUS:
              0   The run was requested.
              1   The job is stopped.
              4   The job does not exist.
              65  The job has no schedule, the time is no past tick, or the job would
                  ignore the time or the arguments.
              75  The job is already running, or --timeout expired.

            EXAMPLES:
              # Run a nightly job now.
              holdfast run-now nightly-invoice

              # Repeat last night's run, which has failed.
              holdfast run-now nightly-invoice --at 04:30

              # Run it with an option.
              holdfast run-now nightly-invoice -- --dry-run

              # Deploy only if a backup succeeds within an hour.
              holdfast run-now backup --wait --timeout 1h && ./deploy.sh
            """)

    @Argument(
        help: .init(
            "Job names, quoted patterns such as 'web*', or templates such as worker@. The words "
                + "after '--' are further arguments for the job's command.", valueName: "key"),
        completion: .keys)
    var words: [String]

    @Option(
        help: .init(
            "The past tick to run, such as 04:30, 'yesterday 04:30' or '2026-07-01 04:30', in the "
                + "job's time zone.", valueName: "time"))
    var at: String?

    @Flag(help: "Wait for the run to finish, and exit with its status.")
    var wait = false

    @Option(
        help: .init("Maximum time to wait. (default: no limit)", valueName: "duration"),
        transform: Duration.argument)
    var timeout: Duration?

    @Flag(help: "Print the schedule's status as JSON, or with --wait the outcome of the run.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    /// The words after `--`, which the parser cannot tell from a list that precedes them.
    ///
    /// If no name precedes `--`, those words are the names.
    private var arguments: [String] {
        let count = CommandLine.arguments.drop { $0 != "--" }.dropFirst().count
        return count < self.words.count ? self.words.suffix(count) : []
    }
    private var isByHand: Bool { self.at != nil || !self.arguments.isEmpty }

    private func patterns() throws -> [KeyPattern] {
        try self.words.dropLast(self.arguments.count).map(KeyPattern.argument)
    }

    func validate() throws { _ = try self.patterns() }

    func run() throws {
        let client = try self.connection.client()
        let jobs = try JobSelection(try self.patterns(), to: "run", client) { $0.timeZone != nil }
        client.warnOfHold()
        try jobs.forEachUntilFailure { try self.run($0, client) }
    }

    /// Requests the run.
    ///
    /// With --at or arguments, it waits while another run is in progress.
    private func request(_ key: Key, _ client: HoldfastClient) throws(APIFailure)
        -> ScheduledJobDocument
    {
        var isWaiting = false
        while true {
            do {
                return try client.wait {
                    try await $0.runNow(key.text, at: self.at, arguments: self.arguments)
                }
            } catch {
                // Any other error may have followed the start of the run.
                guard self.isByHand, error.status == 409, error.exitStatus == .temporary else {
                    throw error
                }
                if !exchange(&isWaiting, with: true) {
                    Output.error("holdfast: waiting for the present run of '\(key)' to end")
                }
                var job = try? client.send(EndpointRequest(.getKey, key.text))
                // A held tick refuses the run as well, although no run is in progress.
                if job?.isBusy != true { usleep(200_000) }
                repeat {
                    guard CommandDeadline.remaining != .zero else { throw error }
                    job = job.flatMap { $0.isBusy ? try? client.nextState(after: $0) : nil }
                } while job?.isBusy == true
            }
        }
    }

    private func run(_ key: Key, _ client: HoldfastClient) throws {
        let timer = try self.request(key, client)
        guard self.wait || self.isByHand else {
            guard !self.json else { return try Output.json(timer) }
            return Output.line(
                "requested a run of '\(key)'; see 'holdfast history \(shell: key)' for "
                    + "the result")
        }
        let time = timer.manualTick ?? ""
        // The times are in the job's zone, like those of 'history'.
        let formatter = RelativeTimeFormatter.of(zone: timer.timeZone)
        var watcher = ManualRunWatcher(key, formatter, client)
        let notice = Mutex(LeftoverNotice())
        let reportLeftovers: @Sendable () -> String? = {
            notice.withLock { $0.check(client) { [key.text] } }
            return nil
        }
        let tick = try TerminalWaitNotice.during("\(key) to finish", progress: reportLeftovers) {
            try watcher.outcome(ofRunAt: time)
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

extension KeyDocument {
    /// Whether a scheduled job has a run, or one is about to start.
    fileprivate var isBusy: Bool { self.token != nil || [.pending, .backoff].contains(self.phase) }
}
