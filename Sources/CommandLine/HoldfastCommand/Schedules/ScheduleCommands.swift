internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// The output options of the commands that change a schedule.
struct ScheduleOutputOptions: ParsableArguments {
    @Flag(help: "Print the new status as JSON.")
    var json = false

    func show(_ queue: QueueDocument) throws {
        guard !self.json else { return try Output.json(queue) }
        let state = queue.note.map { Formatting.localizingTimes($0) } ?? "resumed"
        Output.line(TerminalSanitizer.sanitize("queue '\(queue.queue)': \(state)"))
    }

    func show(_ timer: ScheduledJobDocument, _ text: String) throws {
        if self.json {
            try Output.json(timer)
        } else {
            let formatter = RelativeTimeFormatter.of(zone: timer.timeZone)
            if formatter.replacingTimestamps(in: text) != text { formatter.printZoneNotice() }
            Output.line(TerminalSanitizer.sanitize(formatter.replacingTimestamps(in: text)))
        }
    }
}

/// `holdfast pause`: pauses a job's schedule or a queue.
struct PauseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Pause a job's schedule or a queue.",
        discussion: """
            A run in progress continues. Queued ticks (scheduled runs) and retries wait until the \
            pause ends. 'holdfast run-now' still starts a run.

            Ticks that were due during the pause count as missed. They run afterwards only if the \
            schedule has 'missed: once' or 'missed: all'.

            A paused queue accepts tasks but starts none. Its running tasks continue.

            The pattern '*' opens the maintenance window for all schedules and queues, also for \
            those that are created in it. It leaves each job's own pause alone, and its ticks are \
            treated as after an outage. No other pattern shortens a pause.

            EXIT STATUS:
              0   The schedule or queue is paused.
              4   The job or queue does not exist.
              65  The job has no schedule.

            EXAMPLES:
              # Pause until 'holdfast resume'.
              holdfast pause nightly-invoice

              # Pause for two hours, and record the reason.
              holdfast pause nightly-invoice --for 2h --note 'database upgrade'

              # Open a maintenance window.
              holdfast pause '*' --for 2h

              # Start no task of a queue for 10 minutes.
              holdfast pause payments --for 10m
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Option(
        name: .customLong("for"),
        help: .init("How long to pause. (default: until 'holdfast resume')", valueName: "duration"),
        transform: Duration.argument)
    var duration: Duration?

    @Option(help: .init("The reason for the pause, shown by 'holdfast ps'.", valueName: "text"))
    var note = ""

    @OptionGroup var options: ScheduleOutputOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        if let duration, duration <= .zero { throw ValidationError("--for must be greater than 0") }
    }

    func run() throws {
        let client = try self.connection.client()
        let opening = EndpointRequest(.openWindow).with(.pauseDuration, self.duration)
            .with(.note, self.note.isEmpty ? nil : self.note)
        let jobs = try JobSelection.opening(
            opening, self.keys, to: "pause", client, where: \.canBePaused)
        try jobs.forEach {
            try self.pause(
                $0, inWindow: jobs.windowKeys.contains($0), isNamed: jobs.namedKeys.contains($0),
                client)
        }
    }

    private func pause(_ key: Key, inWindow: Bool, isNamed: Bool, _ client: HoldfastClient) throws {
        func request<Document>(_ endpoint: Endpoint<Void, Document>) -> EndpointRequest<Document> {
            EndpointRequest(endpoint, key.text).with(.pauseDuration, self.duration)
                .with(.note, self.note.isEmpty ? nil : self.note).with(.inWindow, inWindow)
                .with(.keepsLongerPause, !isNamed && !inWindow)
        }
        guard let timer = try client.unlessQueue(key, request(.pauseSchedule)) else {
            return try self.options.show(client.send(request(.pauseQueue)))
        }
        let note = timer.state == .paused ? timer.note : nil
        try self.options.show(
            timer, "'\(key)' is \(note ?? "paused; a run in progress continues")")
    }
}

/// `holdfast resume`: resumes a paused schedule or queue.
struct ResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume a paused schedule or queue.",
        discussion: """
            The pattern '*' closes the maintenance window, and also starts the jobs that it has \
            stopped. It lists the ticks that will not run, and the jobs that stay paused or stopped \
            by name. A job's name ends both its own pause and its pause in the window.

            A schedule that is not paused may be blocked, because the clocks were ahead and were \
            then set back. The command restarts such a schedule at the current time, so ticks that \
            ran early run again. Otherwise it has no effect.

            EXIT STATUS:
              0   The schedule or queue is not paused.
              4   The job or queue does not exist.
              65  The job has no schedule.
              75  The schedule is blocked, and a tick has not finished or the clocks differ.

            EXAMPLES:
              # Resume a schedule.
              holdfast resume nightly-invoice
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @OptionGroup var options: ScheduleOutputOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let jobs = try JobSelection(
            self.keys, to: "resume", client, changesWindow: true, where: \.canBePaused)
        try jobs.closeWindow(client)
        let list =
            jobs.windowKeys.isEmpty ? [] : try client.send(EndpointRequest(.listTimers)).timers
        let timers = Dictionary(list.map { (ByteEqualString($0.key), $0) }) { $1 }
        try jobs.forEach { key in
            guard jobs.windowKeys.contains(key) else { return try self.resume(key, client) }
            let before = jobs.statuses[key]
            if let timer = timers[ByteEqualString(key.text)] {
                let changesNothing = before?.pausedBy == nil && before?.stoppedBy != .window
                try self.show(timer, of: key, inWindow: true, changesNothing: changesNothing)
            } else if before?.tasks != nil {
                try self.options.show(client.send(EndpointRequest(.getQueue, key.text)))
            }
        }
    }

    private func resume(_ key: Key, _ client: HoldfastClient) throws {
        guard let timer = try client.unlessQueue(key, EndpointRequest(.resumeSchedule, key.text))
        else {
            return try self.options.show(client.send(EndpointRequest(.resumeQueue, key.text)))
        }
        try self.show(timer, of: key, inWindow: false, changesNothing: false)
        client.noteSkippedTicks(of: key, zone: timer.timeZone)
    }

    private func show(
        _ timer: ScheduledJobDocument, of key: Key, inWindow: Bool, changesNothing: Bool
    ) throws {
        if inWindow, timer.isPaused == true {
            return try self.options.show(
                timer,
                "'\(key)' is still \(timer.state == .paused ? timer.note ?? "paused" : "paused")")
        }
        let start = "holdfast start \(shell: key)"
        let next =
            timer.state == .stopped
            ? ", but the job is stopped; run '\(start)' to start it"
            : timer.next.map { "; next run: \($0)" } ?? ""
        let result = changesNothing ? "'\(key)' is not paused" : "resumed the schedule of '\(key)'"
        try self.options.show(timer, result + next)
    }
}

extension KeyDocument {
    var canBePaused: Bool { self.timeZone != nil || self.tasks != nil }
}

extension HoldfastClient {
    /// Names the ticks that a pause or a stop has skipped, after the job was resumed or started.
    func noteSkippedTicks(of key: Key, zone: String?) {
        guard let zone,
            let skipped = try? self.send(EndpointRequest(.tickHistory, key.text)).skipped
        else { return }
        let ticks =
            skipped.through.map { "\(skipped.count) ticks from \(skipped.tick) to \($0)" }
            ?? "the tick at \(skipped.tick)"
        let text = RelativeTimeFormatter.of(zone: zone).replacingTimestamps(in: ticks)
        Output.error(TerminalSanitizer.sanitize("note: '\(key)' did not run for \(text)"))
    }

    /// Changes the schedule of `key`, or returns `nil` if `key` is a queue.
    ///
    /// A failed lookup is ignored, so that the user sees the error of the change itself.
    fileprivate func unlessQueue(
        _ key: Key, _ change: EndpointRequest<ScheduledJobDocument>
    ) throws(APIFailure) -> ScheduledJobDocument? {
        func isQueue(stale: Bool) -> Bool {
            (try? self.wait { try await $0.describe(key.text, stale: stale) })?.tasks != nil
        }
        if isQueue(stale: true) { return nil }
        do {
            return try self.send(change)
        } catch  where error.status == 409 && isQueue(stale: false) {
            // This host had not learned of the queue yet.
            return nil
        }
    }
}

/// `holdfast acknowledge`: releases a schedule that is on hold after a host failure.
///
/// The lost tick is recorded as lost or run again.
struct AcknowledgeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "acknowledge",
        abstract: "Release a schedule that is held after a host failure.",
        discussion: """
            With 'on_lost: hold', a schedule is held if the job's host is lost during a run. The \
            job does not run again until you acknowledge the loss.

            First check how much work the lost run completed. This command then records the tick \
            (scheduled run) as lost, or repeats it with --again. Once a later tick is due, --again \
            needs a job that reads its tick, like 'holdfast run-now --at'.

            EXIT STATUS:
              0   The loss was acknowledged.
              1   The job has no held tick.
              4   The job does not exist.
              65  The job has no schedule, or cannot run for a past tick.

            EXAMPLES:
              # Accept the loss and continue with the next scheduled run.
              holdfast acknowledge nightly-invoice

              # Repeat the lost run.
              holdfast acknowledge nightly-invoice --again
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Flag(help: "Run the lost tick again.")
    var again = false

    @OptionGroup var options: ScheduleOutputOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let jobs = try JobSelection(self.keys, to: "acknowledge", client) {
            $0.timeZone != nil && $0.waitCause == .held
        }
        try jobs.forEach { try self.acknowledge($0, client) }
    }

    private func acknowledge(_ key: Key, _ client: HoldfastClient) throws {
        let timer = try client.send(
            EndpointRequest(.acknowledgeTick, key.text).with(.again, self.again))
        try self.options.show(
            timer,
            self.again
                ? "the lost tick of '\(key)' will run again"
                : "recorded the tick of '\(key)' as lost; the schedule continues")
    }
}
