internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast restart`: stops a job's current run and then starts a new one.
struct RestartCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restart",
        abstract: "Restart a job and print its host and process ID.",
        discussion: """
            The current run is stopped before the new run starts. The output has the form 'HOST \
            PID'.

            The command waits until the new run is ready. Without --timeout, it keeps waiting after \
            30s for a run that is still within its 'stop.grace' or 'ready.timeout'.

            EXIT STATUS:
              0   The job is running, or is scheduled for its next tick.
              1   The job failed.
              3   The job was not running when --timeout expired.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Restart a job and wait until it is running.
              holdfast restart web
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @OptionGroup var waitOptions: WaitOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let document = try client.start(
            self.key, "restart", self.waitOptions,
            with: EndpointRequest(.restartJob, self.key.text))
        if self.waitOptions.json { try Output.json(document) }
        guard !self.waitOptions.noWait else { return }
        try RunLocationPrinter.showOutcome(document, quiet: self.waitOptions.json)
    }
}
