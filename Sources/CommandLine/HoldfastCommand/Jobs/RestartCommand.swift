internal import ArgumentParser
internal import Holdfast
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
            job's name. The cluster restarts the instances of a pool as a deployment: each must stay \
            ready for 5s before the next one stops, even after Ctrl-C or with --no-wait. A pattern \
            or a template does not select a job that is stopped, has finished, or has 'restart: never'.

            A job that a deployment is changing is not restarted, and neither is a running migration.

            EXIT STATUS:
              0   The job is running, or is scheduled for its next tick.
              1   The job failed, or must not be restarted now.
              3   The job was not running when --timeout expired.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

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
        let pools = Dictionary(grouping: jobs.keys) { $0.template ?? $0 }
        try jobs.forEachUntilFailure(grouping: { $0.template ?? $0 }) { key in
            if let pool = key.template, let instances = pools[pool], instances.count > 1 {
                return try self.restart(instances, of: pool, client)
            }
            let document = try client.start(
                key, "restart", self.waitOptions, with: EndpointRequest(.restartJob, key.text))
            try self.show(document, isNamed: !jobs.isSingle)
        }
    }

    private func show(_ document: KeyDocument, isNamed: Bool) throws {
        if self.waitOptions.json { try Output.json(document) }
        guard !self.waitOptions.noWait else { return }
        try RunLocationPrinter.showOutcome(document, quiet: self.waitOptions.json, isNamed: isNamed)
    }

    private func restart(_ instances: [Key], of pool: Key, _ client: HoldfastClient) throws {
        let options = DeploymentOptions(
            timeoutSeconds: self.waitOptions.limit?.inSeconds,
            minHealthySeconds: try ApplyOptions.defaultMinHealthyTime().inSeconds)
        let request = RestartRequest(keys: instances.map(\.text), options: options)
        var watcher = try DeploymentWatcher(of: "the restart of \(pool)", client) {
            try await $0.call(EndpointRequest(.restartJobs, body: request))
        }
        try watcher.follow(waits: !self.waitOptions.noWait, remedy: nil) { rows, _ in
            for row in rows where row.runs == true || self.waitOptions.noWait {
                if let note = row.note {
                    Output.error("warning: \(TerminalSanitizer.shellQuote(row.key)) \(note)")
                }
                // The job has worked, whatever has happened since.
                if let status = row.status { try? self.show(status, isNamed: true) }
            }
        }
        try watcher.requireOwnOutcome()
        guard watcher.deployment.state == .failed else { return }
        let rest = watcher.rows.filter { $0.outcome == .deferred }.map(\.key)
        if !rest.isEmpty { Output.error("holdfast: did not restart \(Formatting.names(rest))") }
        let failed = watcher.rows.first { $0.runs == false }
        let key = failed?.key ?? watcher.deployment.failedJob ?? instances[0].text
        throw CommandFailure(
            summary: failed == nil ? "cannot restart '\(key)'" : "job '\(key)' failed",
            why: failed.map { "it " + DeploymentReport.failure($0) } ?? watcher.deployment.failure
                ?? "",
            next: failed?.failedRun?.hint(for: key)
                ?? "run 'holdfast show \(shell: key)' for the cause",
            exitStatus: .negative)
    }
}
