internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast stop`: stops jobs and waits until they have exited.
struct StopCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop",
        abstract: "Stop jobs and wait until they have exited.",
        discussion: """
            The job keeps its definition. It does not run on any host until you start it again \
            with 'holdfast start'. With --keep-schedule, only the present run of a scheduled job \
            ends, and its next tick runs as usual.

            The pattern '*' opens the maintenance window, which also stops the jobs that are created \
            in it, except for migrations. "holdfast start '*'" closes it. Jobs that were stopped by \
            name then stay stopped, and ticks are treated as after an outage.

            Several jobs are stopped in the reverse order of 'depends_on': a job is stopped only \
            after the named jobs that depend on it have exited. --timeout applies to each job.

            EXIT STATUS:
              0   The job is stopped.
              4   The job does not exist.
              65  With --keep-schedule: the job has no schedule.
              69  There is no quorum, or the agent is unreachable.
              75  The job was still stopping when --timeout expired.

            EXAMPLES:
              # Stop a job.
              holdfast stop web

              # Stop an application, and then its database.
              holdfast stop db app

              # End a backup that hangs, and keep its schedule.
              holdfast stop backup --keep-schedule

              # Wait up to five minutes for a slow shutdown.
              holdfast stop web --timeout 5m
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Flag(help: "Stop only the present run, and keep the schedule.")
    var keepSchedule = false

    @OptionGroup var waitOptions: WaitOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        guard !self.keepSchedule else {
            let jobs = try JobSelection(self.keys, to: "stop", client) { $0.timeZone != nil }
            return try jobs.forEach { try self.stopRun(of: $0, client) }
        }
        let opening = EndpointRequest(.openWindow).with(.stopsJobs, true)
        let jobs = try JobSelection.opening(opening, self.keys, to: "stop", client) {
            $0.phase != .finished
        }
        let keys = jobs.keys
        func request(_ key: Key) -> EndpointRequest<KeyDocument> {
            EndpointRequest(.stopJob, key.text).with(.inWindow, jobs.windowKeys.contains(key))
        }
        let groups = keys.count == 1 ? [keys] : try self.stopOrder(of: keys, client)
        for (index, group) in groups.enumerated() {
            // The jobs of one group stop at the same time.
            for key in group.dropFirst() where !self.waitOptions.noWait {
                _ = try client.send(request(key))
            }
            for key in group {
                try self.stop(
                    key, request(key), client, before: Array(groups[(index + 1)...].joined()))
            }
        }
        client.warnOfDependents(of: keys.map(\.text))
    }

    private func stopRun(of key: Key, _ client: HoldfastClient) throws {
        let token = try client.send(EndpointRequest(.getKey, key.text)).token
        let document = try TerminalWaitNotice.during("the run of \(key) to stop") {
            try client.send(
                EndpointRequest(.stopJob, key.text).with(.stoppedRun, token ?? 0)
                    .with(.wait, self.waitOptions.timeout))
        }
        if self.waitOptions.json { try Output.json(document) }
        guard let token else { return Output.error("holdfast: '\(key)' has no run in progress") }
        guard document.token == token, !self.waitOptions.noWait else { return }
        throw CommandFailure(
            summary: "the run of '\(key)' has not stopped yet",
            why: "its state is \(document.stateText)",
            next: "the stop is still in progress; see 'holdfast why \(shell: key)'",
            exitStatus: .temporary)
    }

    /// Groups the named jobs so that each comes before the jobs that it depends on, even
    /// indirectly.
    ///
    /// - Throws: `APIFailure` if a named job does not exist.
    private func stopOrder(of keys: [Key], _ client: HoldfastClient) throws -> [[Key]] {
        let named = Set(keys)
        var (unread, seen) = (named.sorted(), named)
        var jobs: [(key: Key, dependencies: [Key])] = []
        while let key = unread.popLast() {
            let request = EndpointRequest(.getKey, key.text)
            let document =
                named.contains(key) ? try client.send(request) : try? client.send(request)
            let dependencies = (try? document?.job?.spec())?.dependencies ?? []
            jobs.append((key, dependencies))
            unread += dependencies.filter { seen.insert($0).inserted }
        }
        return jobs.dependencyLevels.reversed().map {
            $0.map { jobs[$0].key }.filter(named.contains).sorted()
        }
    }

    /// Stops a job, and throws if it has not exited in time.
    ///
    /// `later` are the jobs that are then not stopped.
    private func stop(
        _ key: Key, _ request: EndpointRequest<KeyDocument>, _ client: HoldfastClient,
        before later: [Key]
    ) throws {
        let document = try TerminalWaitNotice.during("\(key) to stop") {
            try client.send(request.with(.wait, self.waitOptions.timeout))
        }
        if self.waitOptions.json { try Output.json(document) }
        guard !self.waitOptions.noWait else { return }
        switch document.phase {
        case .stopped, .finished, .failed:
            return
        case _ where document.desiredState == .running:
            throw CommandFailure(
                summary: "job '\(key)' was started again during the stop",
                why: "another client has started it"
                    + (later.isEmpty
                        ? "" : "; not stopped: \(later.map(\.text).joined(separator: ", "))"),
                next: "see 'holdfast events', and stop that client first", exitStatus: .temporary)
        case .unknown, .scheduled, .pending, .backoff, .starting, .running, .locked, .frozen,
            .stopping:
            throw CommandFailure(
                summary: "job '\(key)' has not stopped yet",
                why: "its state is \(document.stateText)"
                    + (document.host.map { " on \($0)" } ?? "")
                    + (later.isEmpty
                        ? "" : "; not stopped: \(later.map(\.text).joined(separator: ", "))"),
                next: "the stop is still in progress; to wait for it, run the command "
                    + "again with a longer --timeout", exitStatus: .temporary)
        }
    }
}
