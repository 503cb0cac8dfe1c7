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

            The cluster restarts each job or pool as a deployment, which continues after Ctrl-C, and \
            judges it as 'apply' does. A new run must become ready and stay so for 5s, or for \
            HOLDFAST_MIN_HEALTHY_TIME. A migration must succeed. The instances of a pool restart one at a time, \
            and none follows one that has failed or has exceeded --timeout.

            Several jobs are restarted in turn, dependencies first, until one fails, and each line \
            begins with the job's name. A pattern or a template passes over scheduled jobs and queues, and over \
            a job that is stopped, has finished, or has 'restart: never'.

            A job that a deployment is changing is not restarted, and neither is a running migration.

            EXIT STATUS:
              0   The job is running.
              1   The job failed, or must not be restarted now.
              3   The job was not running when --timeout expired.
              4   The job does not exist.
              65  The job has a schedule, or could not start again.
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
            ![.finished, .stopped].contains($0.phase) && !$0.neverRestarts && $0.stoppedBy == nil
                && !$0.canBePaused
        }
        try jobs.sortForRestart(client)
        if let key = jobs.keys.first(where: { jobs.statuses[$0]?.timeZone != nil }) {
            throw APIFailure.restart(ofScheduledJob: key)
        }
        let dependencies = Set(jobs.keys.flatMap(jobs.dependencies))
        let pools = Dictionary(grouping: jobs.keys) { $0.template ?? $0 }
        try jobs.forEachUntilFailure(grouping: { $0.template ?? $0 }) { key in
            let members = pools[key.template ?? key] ?? [key]
            guard members.count == 1, !Self.hasRunToJudge(key, jobs.statuses[key], client) else {
                // Even with --no-wait, a dependent must not restart before its dependency has worked.
                let waits =
                    !self.waitOptions.noWait || members.contains(where: dependencies.contains)
                return try self.restart(members, waits: waits, isNamed: !jobs.isSingle, client)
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

    private func restart(_ instances: [Key], waits: Bool, isNamed: Bool, _ client: HoldfastClient)
        throws
    {
        let options = DeploymentOptions(
            timeoutSeconds: self.waitOptions.limit?.inSeconds,
            minHealthySeconds: try ApplyOptions.defaultMinHealthyTime().inSeconds)
        let request = RestartRequest(keys: instances.map(\.text), options: options)
        var watcher = try DeploymentWatcher(
            of: "the restart of \(instances[0].template ?? instances[0])", client
        ) {
            try await $0.call(EndpointRequest(.restartJobs, body: request))
        }
        try watcher.follow(waits: waits, remedy: nil) { rows, _ in
            for row in rows where row.runs == true || self.waitOptions.noWait {
                if let note = row.note {
                    Output.error("warning: \(TerminalSanitizer.shellQuote(row.key)) \(note)")
                }
                // The job has worked, whatever has happened since.
                guard var status = row.status else { continue }
                if self.waitOptions.json {
                    status.job = (try? client.send(EndpointRequest(.getKey, row.key)))?.job
                }
                try? self.show(status, isNamed: isNamed)
            }
        }
        try watcher.requireOwnOutcome()
        guard watcher.deployment.state == .failed else { return }
        let rest = watcher.rows.filter { $0.outcome == .deferred }.map(\.key)
        if !rest.isEmpty { Output.error("holdfast: did not restart \(Formatting.names(rest))") }
        let failed = watcher.rows.first { $0.runs == false }
        let key = failed?.key ?? watcher.deployment.failedJob ?? instances[0].text
        let isOnItsWay =
            failed?.failedRun == nil
            && failed?.status.map { ![.failed, .finished, .stopped].contains($0.phase) } == true
        throw CommandFailure(
            summary: failed == nil
                ? "cannot restart '\(key)'"
                : "job '\(key)' " + (isOnItsWay ? "is not running" : "failed"),
            why: failed.map { "it " + DeploymentReport.failure($0) } ?? watcher.deployment.failure
                ?? "",
            next: failed?.failedRun?.hint(for: key)
                ?? "run 'holdfast show \(shell: key)' for the cause",
            exitStatus: isOnItsWay ? .notRunning : .negative)
    }

    /// Returns whether a restart gives a key a run of its own, unlike a queue or a template and its keys.
    private static func hasRunToJudge(_ key: Key, _ job: KeyDocument?, _ client: HoldfastClient)
        -> Bool
    {
        guard let job, job.desiredState != .absent, job.tasks == nil,
            !job.isTemplate,
            !job.isClusterAlerts, !ReservedKeyPrefixes.contains(job.key)
        else { return false }
        guard job.revision == nil, let template = key.template else { return true }
        return (try? client.send(EndpointRequest(.getKey, template.text)))?.isTemplate != true
    }
}
