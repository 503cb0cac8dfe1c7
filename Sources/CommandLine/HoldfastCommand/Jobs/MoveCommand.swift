internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast move`: stops a service and starts it on another host.
struct MoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Move a service to another host and print its host and process ID.",
        usage: "holdfast move KEY … [HOST] [options]",
        discussion: """
            The current run is stopped before the new run starts. The command waits until the new \
            run works or has failed. After a failure, a job that was ready returns. An instance of a \
            template waits for its turn among its siblings, and the last one that works does not move. A job that is waiting to restart, or has reached its \
            restart limit, starts on the new host immediately.

            The move does not pin the job. After a later failure or failover, the job is placed as \
            usual. Scheduled jobs and jobs with 'restart: never' cannot move. Several jobs move in \
            turn, until one fails.

            EXIT STATUS:
              0   The job works on the new host.
              1   The job failed there, could not be stopped safely, or started on another host.
              3   The job was not ready when --timeout expired.
              4   The job does not exist.
              65  The job cannot move, or the host cannot take it.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Move a job to the best other host.
              holdfast move web

              # Move it to h2.
              holdfast move web h2
            """)

    @Argument(
        help: .init(
            "Job names, patterns or templates, and then the new host. (default: the best other host)",
            valueName: "key"), completion: .keysOrHosts)
    var words: [String]

    @OptionGroup var waitOptions: WaitOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws { _ = try self.words.prefix(1).map(KeyPattern.argument) }

    func run() throws {
        let client = try self.connection.client()
        let host = try self.destination(client)
        let patterns = try self.words.dropLast(host == nil ? 0 : 1).map(KeyPattern.argument)
        let jobs = try JobSelection(patterns, to: "move", client) {
            $0.host != nil && $0.timeZone == nil
        }
        try jobs.forEachUntilFailure {
            try RequestedMove(key: $0, host: host, waitOptions: self.waitOptions).run(
                client, isNamed: !jobs.isSingle)
        }
    }

    /// Returns the last argument if it is not the only one, unless it selects a job and is no host.
    private func destination(_ client: HoldfastClient) throws -> String? {
        guard self.words.count > 1, let last = self.words.last else { return nil }
        if try client.send(.listHosts).hosts.contains(where: { $0.host == last }) {
            return last
        }
        return try client.jobs(matching: JobSelection.resolve([KeyPattern(last)], client)[0])
            .isEmpty ? last : nil
    }
}

/// The move of one job.
private struct RequestedMove {
    /// The longest time for which a run that is stopping or starting extends the default wait.
    private static let extensionLimit = Duration.seconds(3600)
    /// The longest time for which the extended wait continues while no host holds the key.
    private static let gapLimit = Duration.seconds(5)

    let key: Key
    /// The new host, or `nil` for the best other one.
    let host: String?
    let waitOptions: WaitOptions

    func run(_ client: HoldfastClient, isNamed: Bool) throws {
        let before = try client.send(EndpointRequest(.getKey, self.key.text))
        let token = before.token ?? before.last?.token ?? 0
        let document = try TerminalWaitNotice.during(
            "\(self.key) to move", progress: client.progress(of: self.key)
        ) {
            try self.move(client, from: token)
        }
        if self.waitOptions.json { try Output.json(document) }
        guard !self.waitOptions.noWait else { return }
        try self.check(document, from: before, token: token)
        if document.token != token { try self.requireStable(document, client) }
        try RunLocationPrinter.showOutcome(document, quiet: self.waitOptions.json, isNamed: isNamed)
    }

    /// Throws if a run that has just become ready fails within the minimum healthy time.
    private func requireStable(_ document: KeyDocument, _ client: HoldfastClient) throws {
        guard document.phase == .running, let token = document.token else { return }
        let time = try ApplyOptions.defaultMinHealthyTime()
        CommandDeadline.extend(toLeave: time)
        let end = ContinuousClock.now + time
        var status = document
        while ContinuousClock.now < end {
            // The job has moved, so a quorum that is away for a moment must not fail the command.
            if let next = try? client.nextState(after: status, within: end - .now) {
                status = next
            } else {
                CommandDeadline.extend(toLeave: .zero)
                status = try client.wait { try await $0.describe(document.key, stale: true) }
            }
            // A lost host or an operator's signal is no fault of the job.
            guard let run = status.last, run.token >= token, run.failed, run.interrupted != true,
                run.afterSignal != true
            else { continue }
            throw CommandFailure(
                summary: "job '\(self.key)' failed",
                why: "it did not stay running: \(Formatting.outcome(run))",
                next: run.hint(for: document.key)
                    ?? "run 'holdfast show \(shell: self.key)' for the cause",
                exitStatus: .negative)
        }
    }

    private func move(_ client: HoldfastClient, from token: Token) throws -> KeyDocument {
        var document = try client.send(
            EndpointRequest(.moveJob, self.key.text).with(.destination, text: self.host)
                .with(.wait, self.waitOptions.timeout))
        guard self.waitOptions.limit == nil, !self.waitOptions.noWait else { return document }
        // The job's own timeouts bound how long it stops and starts.
        let start = ContinuousClock.now
        // No host holds the key for a moment between the old run and the new one.
        var heldAt = start
        while heldAt.duration(to: .now) < Self.gapLimit,
            !document.hasSettled(afterMoveOf: token, to: self.host),
            start.duration(to: .now) < Self.extensionLimit
        {
            document = try client.nextState(after: document)
            if document.token != nil { heldAt = .now }
        }
        return document
    }

    /// Throws unless the job is on the requested host, or has not got that far.
    private func check(
        _ document: KeyDocument, from before: KeyDocument, token: Token
    ) throws(CommandFailure) {
        if let last = document.last, last.token > token, last.failed {
            throw CommandFailure(
                summary: "cannot move job '\(self.key)'", why: Formatting.outcome(last),
                next: document.phase == .failed
                    ? "fix the error, then run 'holdfast start \(shell: self.key)'"
                    : "the job is restarted automatically; see 'holdfast history \(shell: self.key)'",
                exitStatus: .negative)
        }
        guard document.phase == .running, let host = document.host,
            self.host.map({ $0 != host }) ?? (host == before.host)
        else { return }
        if document.token == token, document.move?.isInProgress != true {
            throw CommandFailure(
                summary: "cannot move job '\(self.key)'",
                why: document.move?.reason ?? "another request has canceled the move",
                next:
                    "the job keeps running on \(host); check 'holdfast ps', then run the command again",
                exitStatus: .negative)
        }
        guard document.token != token else {
            throw CommandFailure(
                summary: "job '\(self.key)' has not moved yet",
                why: "it runs on \(host) until the other instances work",
                next: "the move continues; check it with 'holdfast whereis \(shell: self.key)'",
                exitStatus: .notRunning)
        }
        throw CommandFailure(
            summary: "job '\(self.key)' started on \(host) instead",
            why: "\(self.host ?? "the other host") did not take it in time",
            next: "check 'holdfast hosts', then run the command again", exitStatus: .negative)
    }
}
