internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast start`: starts an existing job and prints its host and process ID.
struct StartCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "start",
        abstract: "Start a job and print its host and process ID.",
        discussion: """
            The output has the form 'HOST PID'. A running job is not affected. A job that reached \
            its restart limit is tried again. Ticks (scheduled runs) that were due while the job \
            was stopped do not run, and the command names them.

            The command waits until the job is ready. Without --timeout, it keeps waiting after 30s \
            for a run that is still within its 'ready.timeout'.

            With several jobs, each line begins with the job's name. A pattern does not select \
            finished jobs. The pattern '*' closes the maintenance window like "holdfast resume '*'", \
            and then waits for the jobs. It starts no job that was stopped by name.

            EXIT STATUS:
              0   The job is running, or is scheduled for its next tick.
              1   The job failed.
              3   The job was not running when --timeout expired.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Start a stopped job and wait until it is running.
              holdfast start web
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @OptionGroup var waitOptions: WaitOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        var jobs = try JobSelection(self.keys, to: "start", client, changesWindow: true) {
            $0.phase != .finished || $0.stoppedBy == .window
        }
        let windowKeys = jobs.windowKeys
        func request(_ key: Key) -> EndpointRequest<KeyDocument> {
            EndpointRequest(windowKeys.contains(key) ? .getKey : .startJob, key.text)
        }
        try jobs.closeWindow(client)
        // A job may depend on a later one. Each start is sent once, because another could repeat the job.
        var results: [Key: Result<KeyDocument, APIFailure>] = [:]
        for key in jobs.keys.dropFirst(windowKeys.isEmpty ? 1 : 0)
        where !self.waitOptions.noWait || windowKeys.contains(key) {
            results[key] = Result { () throws(APIFailure) in
                try client.send(request(key))
            }
            if case .failure(let failure) = results[key], failure.exitStatus != .temporary {
                continue
            }
            jobs.requested.insert(key)
        }
        try jobs.forEach { key in
            var document =
                try results[key]?.get()
                ?? client.start(
                    key, "start", self.waitOptions, with: request(key))
            // A job that is paused, was idle, or had failed before the window, does not start.
            if windowKeys.contains(key),
                document.desiredState != .running || [.failed, .finished].contains(document.phase)
                    || document.pausedBy != nil
            {
                if self.waitOptions.json { try Output.json(document) }
                return
            }
            if results[key] != nil, !self.waitOptions.noWait, document.phase != .scheduled {
                document = try client.waitUntilReady(
                    key, above: 0, timeout: CommandDeadline.remaining)
            }
            if self.waitOptions.json { try Output.json(document) }
            if !windowKeys.contains(key) {
                client.noteSkippedTicks(of: key, zone: document.timeZone)
            }
            guard !self.waitOptions.noWait else { return }
            try RunLocationPrinter.showOutcome(
                document, quiet: self.waitOptions.json, isNamed: !jobs.isSingle)
        }
    }
}
