internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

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

            Several jobs are restarted in turn, until one fails, and each line begins with the \
            job's name. An instance must stay ready for 5s before the next one stops, except with \
            --no-wait. A pattern or a template does not select a job that is stopped, has finished, \
            or has 'restart: never'.

            EXIT STATUS:
              0   The job is running, or is scheduled for its next tick.
              1   The job failed.
              3   The job was not running when --timeout expired.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Restart a job and wait until it is running.
              holdfast restart web

              # Restart the instances of a template, one at a time.
              holdfast restart worker@
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @OptionGroup var waitOptions: WaitOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        var jobs = try JobSelection(self.keys, to: "restart", client) {
            ![.finished, .stopped].contains($0.phase) && !$0.neverRestarts
        }
        jobs.sortRunningJobsLast()
        let last = Dictionary(jobs.keys.map { ($0.template ?? $0, $0) }) { $1 }
        var restarted: [KeyDocument] = []
        try jobs.forEachUntilFailure { key in
            for earlier in restarted { try client.requireNoFailure(since: earlier) }
            let document = try client.start(
                key, "restart", self.waitOptions, with: EndpointRequest(.restartJob, key.text))
            if self.waitOptions.json { try Output.json(document) }
            guard !self.waitOptions.noWait else { return }
            try RunLocationPrinter.showOutcome(
                document, quiet: self.waitOptions.json, isNamed: !jobs.isSingle)
            guard last[key.template ?? key] != key else { return restarted.removeAll() }
            try client.requireStable(document)
            restarted.append(document)
        }
    }
}
