internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast signal`: sends a signal to the main process of a job.
struct SignalCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "signal",
        abstract: "Send a signal to the main process of a job.",
        usage: "holdfast signal KEY … SIGNAL [options]",
        discussion: """
            The job can run on any host, and need not be ready yet. The signal is never delivered \
            twice, and never to a later run. The output has the form 'HOST PID'.

            If the signal ends the job, its restart policy applies. To keep a job down, use \
            'holdfast stop'.

            EXIT STATUS:
              0   The signal was sent.
              3   The job is not running.
              4   The job does not exist.
              69  There is no quorum, or the agent or the job's host is unreachable.
              75  The job is frozen or has no process yet, or the outcome is unknown.

            EXAMPLES:
              # Make nginx reopen its log files.
              holdfast signal web USR1
            """)

    @Argument(
        help: .init(
            "Job names, patterns or templates, and then the signal, such as HUP, SIGUSR1 or 15.",
            valueName: "key"), completion: .keysOrSignals)
    var words: [String]

    @Flag(help: "Print the job's status as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    private var signal: String { self.words.last ?? "" }

    func validate() throws {
        guard self.words.count > 1 else { throw ValidationError("name a job, and then the signal") }
        _ = try self.words.dropLast().map(KeyPattern.argument)
        guard SignalName.number(self.signal.uppercased()) == nil else { return }
        throw ValidationError(
            "'\(self.signal)' is not a signal; use a name such as HUP or USR1, or a number")
    }

    func run() throws {
        let patterns = try self.words.dropLast().map(KeyPattern.argument)
        let client = try self.connection.client()
        let jobs = try JobSelection(patterns, to: "signal", client) { $0.host != nil }
        try jobs.forEach { key in
            let document = try client.send(
                EndpointRequest(.signalJob, key.text).with(.signalName, self.signal))
            guard !self.json else { return try Output.json(document) }
            RunLocationPrinter.print(document, isNamed: !jobs.isSingle)
        }
    }
}
