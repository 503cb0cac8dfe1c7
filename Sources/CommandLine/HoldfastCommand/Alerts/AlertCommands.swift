internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast alert`: the command group for alerts.
struct AlertCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alert", abstract: "List, test and silence alerts.",
        discussion: """
            An alert runs the 'on_failure' or 'on_recovery' command of a job, a queue or the \
            'cluster_alerts' section of a jobs file.

            Exit status: see the help of each subcommand.

            EXAMPLES:
              # Send a test alert, then list the real ones.
              holdfast alert test billing
              holdfast alert list
            """,
        subcommands: [
            AlertListCommand.self, AlertTestCommand.self, SilenceCommand.self,
            UnsilenceCommand.self,
        ])
}

/// `holdfast alert list`: lists unresolved alerts, silences and failing alert commands.
struct AlertListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List unresolved alerts, silences and failing alert commands.",
        discussion: """
            An alert is 'pending' until it is reported, and then 'firing' until its recovery is. \
            An alert that is 'silenced' or 'paused' is not sent. Jobs without alert commands are \
            not listed; see 'holdfast ps --failed'.

            Exit status: 0 success; 1 an alert command is failing; 69 the agent is unreachable.

            EXAMPLES:
              # List the alerts.
              holdfast alert list
            """,
        aliases: ["ls"])

    @Flag(help: "Print the lists as JSON.")
    var json = false

    @OptionGroup var stale: StaleOption
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        try self.stale.print {
            try self.report(client.send(EndpointRequest(.listAlerts).with(.stale, $0)))
        }
    }

    private func report(_ list: AlertList) throws {
        if self.json { try Output.json(list) } else { Self.print(list) }
        guard let first = list.undelivered.first else { return }
        throw CommandFailure(
            summary: "cannot deliver \(Formatting.count(list.undelivered.count, "alert"))",
            why: "the alert command has failed",
            next: "see 'holdfast show \(shell: first.key)'. Try again with 'holdfast restart "
                + "\(shell: first.key)', or discard the alert with 'holdfast delete \(shell: first.key)'",
            exitStatus: .negative)
    }

    private static func print(_ list: AlertList) {
        var alerts = Table(["ALERT", "STATE", "REPORTED", "REASON"])
        for alert in list.alerts {
            alerts.add([
                .init(TerminalSanitizer.shellQuote(alert.key)),
                .init(alert.state.rawValue, alert.state == .firing ? .failure : .warning),
                .init(Formatting.localizingTimes(alert.reported ?? "")),
                .init(Formatting.localizingTimes(alert.reason)),
            ])
        }
        if list.alerts.isEmpty { Output.line("no alerts") } else { Output.lines(of: &alerts) }
        var silences = Table(["SILENCED", "UNTIL", "NOTE"])
        for silence in list.silences {
            silences.add([
                .init(TerminalSanitizer.shellQuote(silence.key)),
                .init(Formatting.localizingTimes(silence.until ?? "")), .init(silence.note ?? ""),
            ])
        }
        if !list.silences.isEmpty {
            Output.line("")
            Output.lines(of: &silences)
        }
        var deliveries = Table(["UNDELIVERED", "STATE", "SUBJECT", "LAST ATTEMPT"])
        for delivery in list.undelivered {
            deliveries.add([
                .init(delivery.key), .init(delivery.retrying ? "retrying" : "abandoned", .failure),
                .init(delivery.subject), .init(Formatting.outcome(delivery.last)),
            ])
        }
        if !list.undelivered.isEmpty {
            Output.line("")
            Output.lines(of: &deliveries)
        }
    }
}

/// `holdfast alert test`: runs an alert command once, and prints its output and outcome.
struct AlertTestCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "test", abstract: "Run an alert command as a test.",
        discussion: """
            The command runs as it would for a real alert, on one host and with the job's user, \
            directory and environment. The subject begins with '[TEST]', and HOLDFAST_ALERT_TEST \
            is 1. A test ignores silences, is not retried, and does not affect the job.

            EXIT STATUS:
              0   The alert command succeeded.
              1   The alert command failed.
              4   The job does not exist.
              65  The job has no such alert command.
              69  There is no quorum, or the agent is unreachable.
              75  The alert command had not finished when --timeout expired.

            EXAMPLES:
              # Test the 'on_failure' command of a job.
              holdfast alert test billing

              # Test the 'on_recovery' command of the cluster alerts.
              holdfast alert test .cluster --recovery
            """)

    private static let lineCount = 200

    @Argument(
        help: "The name of a job or queue, or '.cluster'.", completion: .keys,
        transform: Key.argument)
    var key: Key

    @Flag(help: "Run 'on_recovery' instead of 'on_failure'.")
    var recovery = false

    @Option(
        help: .init("Maximum time to wait for the command. (default: 1m)", valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let field = self.recovery ? "on_recovery" : "on_failure"
        let document = try TerminalWaitNotice.during("'\(field)' to finish") {
            try self.test(field, client)
        }
        if document.host != nil || document.last.map({ $0.exitReason != .failedToStart }) == true {
            try Self.printOutput(of: document, client)
        }
        guard document.phase == .finished, let last = document.last else {
            throw CommandFailure(
                summary: "'\(field)' of '\(self.key)' has not finished",
                why: document.reason ?? "its state is \(document.stateText)",
                next:
                    "follow it with 'holdfast logs \(shell: document.key) --follow', or stop it with "
                    + "'holdfast delete \(shell: document.key)'", exitStatus: .temporary)
        }
        guard last.hasSucceeded else {
            throw CommandFailure(
                summary: "'\(field)' of '\(self.key)' failed",
                why: Formatting.explainExecFailure(
                    Formatting.outcome(last), last.launchFailure, document.job),
                next: "fix the command. It needs its programs and the job's user and directory "
                    + "on every host",
                exitStatus: .negative)
        }
        Output.line("'\(field)' of '\(self.key)' succeeded on \(last.host)")
    }

    /// Starts the test, and returns its job when it has finished or the time is up.
    private func test(_ field: String, _ client: HoldfastClient) throws -> KeyDocument {
        let deadline = ContinuousClock.now + (CommandDeadline.remaining ?? .seconds(60))
        var document = try client.send(
            EndpointRequest(.testAlert, self.key.text).with(.testsRecovery, self.recovery)
                .with(.wait, min(.seconds(1), CommandDeadline.remaining ?? .seconds(1))))
        var leftovers = LeftoverNotice()
        while ![.finished, .failed, .stopped].contains(document.phase), .now < deadline {
            leftovers.report(document, as: "'\(field)'")
            document = try client.nextState(after: document, within: deadline - .now)
        }
        return document
    }

    private static func printOutput(of document: KeyDocument, _ client: HoldfastClient) throws {
        // A test runs once, so no other host has output.
        let host = (document.host ?? document.last?.host).flatMap { try? HostName($0) }
        var printer = LogPrinter(
            try Key(document.key), LogSelection(lines: Self.lineCount, host: host),
            RunHistoryTable(document, nil, nil), client)
        (printer.isQuiet, printer.excerptBytes) = (true, LogPrinter.defaultExcerptBytes)
        do throws(APIFailure) {
            _ = try printer.print()
        } catch {
            Output.error("holdfast: cannot show the output: \(error.why)")
        }
    }
}
