internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastRecords
internal import HoldfastSpec
internal import Synchronization

/// Runs a job once in the cluster, streams its output and waits for it to exit.
///
/// `holdfast run --attach` and `holdfast each` use this type.
final class ForegroundRun: Sendable {
    private struct OutputState {
        /// The number of output bytes that have been delivered to the caller.
        var deliveredBytes = 0
        var isStreaming = false
        /// Whether the whole log was read.
        ///
        /// This requires a stream that reached the end, and that either was the first or started
        /// after the run had ended.
        var isComplete = false
        var hasStarted = false
        /// Whether some output was lost to log rotation before it was read.
        var hasGap = false
    }

    /// How long to keep retrying while the agent or the quorum is unavailable.
    private static let outageTimeout = Duration.seconds(60)

    private let key: Key
    private let client: HoldfastClient
    private let startTimeout: Duration
    private let outputState = Mutex(OutputState())
    /// Whether `run` has returned, after which no output is delivered.
    ///
    /// The mutex is held during each delivery, which a slow consumer can block indefinitely.
    private let isClosed = Mutex(false)

    init(_ key: Key, _ client: HoldfastClient, startsWithin startTimeout: Duration) {
        self.key = key
        self.client = client
        self.startTimeout = startTimeout
    }

    /// Whether the run's output was read to its end.
    var isOutputComplete: Bool { self.outputState.withLock(\.isComplete) }

    var hasGap: Bool { self.outputState.withLock(\.hasGap) }

    /// Starts the job, or attaches to a run of the same definition, and waits until the run ends.
    ///
    /// - Parameters:
    ///   - job: The job definition, whose restart policy must be `never`.
    ///   - output: Receives each byte of the run's output once. It is called on another thread, and
    ///     never after this method returns.
    /// - Returns: The outcome of the run.
    /// - Throws: `CommandFailure` with the status `notRunning` if the job is certain never to
    ///   start. Any other `CommandFailure` or `APIFailure` means that the job was rejected or that
    ///   its result is unknown.
    func run(_ job: JobDocument, output: @escaping @Sendable ([UInt8]) -> Void) throws
        -> RunDocument
    {
        defer { self.isClosed.withLock { $0 = true } }
        var isStartedHere =
            (try? self.client.wait { try await $0.describe(self.key.text) })?.token == nil
        var document = try self.client.send(EndpointRequest(.runJob, self.key.text, body: job))
        guard try document.job?.spec() == job.spec() else {
            throw CommandFailure(
                summary: "cannot run '\(self.key)'",
                why: "a job with this name already exists with a different command or options",
                next: "use another name, or wait until that job has finished", exitStatus: .badData)
        }
        // A run that is stopping is an earlier run, not the requested one.
        let isAlreadyRunning = document.state != .stopping && document.token != nil
        let baselineToken =
            isAlreadyRunning
            ? (document.token ?? 1) - 1 : document.token ?? document.last?.token ?? 0
        isStartedHere = isStartedHere || !isAlreadyRunning
        let start = ContinuousClock.now
        var observedToken: Token?
        while true {
            if let last = document.last, last.token > baselineToken,
                last.exitReason != .neverStarted,
                // A failed launch is repeated on other hosts before the job finishes.
                last.exitReason != .failedToStart || document.state == .finished
                    || document.desiredState != .running
            {
                // Another client may have run a different command under this name in the meantime.
                let isSame =
                    try observedToken.map { $0 == last.token }
                    ?? (document.job?.spec() == job.spec())
                let outcome =
                    isSame
                    ? last
                    : try self.findOutcome(
                        of: observedToken, after: baselineToken, latest: last.token)
                self.drainOutput(outcome, output)
                return outcome
            }
            if let token = document.token, token > baselineToken { observedToken = token }
            if document.state == .running || document.state == .starting && document.pid != nil,
                let token = document.token, token > baselineToken,
                let host = document.host
            {
                self.streamOutput(token, on: host, hasEnded: false, output)
            }
            let hasStarted = document.token != nil || self.outputState.withLock(\.hasStarted)
            if document.state == .stopped
                || TerminationSignalRecorder.exitStatus != nil && !isStartedHere
            {
                throw self.notAwaitedError(document)
            }
            let elapsed = start.duration(to: .now)
            if document.desiredState == .running,
                TerminationSignalRecorder.exitStatus != nil
                    || !hasStarted && elapsed > self.startTimeout
            {
                _ = try self.withRetries {
                    try self.client.send(EndpointRequest(.stopJob, self.key.text))
                }
            }
            usleep(UInt32(min(200_000, 2000 + elapsed.wholeNanoseconds / 10_000)))
            document = try self.withRetries {
                try self.client.wait { try await $0.describe(self.key.text) }
            }
        }
    }

    /// Looks up the outcome of a run that is no longer the job's last one.
    ///
    /// Selects the run with `token`, or the first run after `baseline` if `token` is `nil`.
    private func findOutcome(of token: Token?, after baseline: Token, latest: Token) throws
        -> RunDocument
    {
        // A run appears in the history shortly after it ends.
        for _ in 0..<50 {
            let runs =
                ((try? self.client.wait { try await $0.runs(of: self.key.text) })?.runs ?? [])
                .sorted {
                    $0.token < $1.token
                }
            let launches = runs.filter {
                $0.token >= token ?? baseline + 1 && $0.exitReason != .neverStarted
            }
            // A failed launch is the outcome only if no other host ran the job after it.
            let outcome =
                launches.first { $0.exitReason != .failedToStart }
                ?? launches.first { $0.token == latest }
            if let outcome { return outcome }
            usleep(100_000)
        }
        throw CommandFailure(
            summary: "cannot determine the result of job '\(self.key)'",
            why: "another client has started the job again",
            next: "see 'holdfast history \(TerminalSanitizer.shellQuote(self.key.text))'",
            exitStatus: .inputOutput)
    }

    private func notAwaitedError(_ document: KeyDocument) -> CommandFailure {
        guard document.state == .stopped else {
            return CommandFailure(
                summary: "job '\(self.key)' was left running", why: "another client started it",
                next:
                    "to stop the job, run 'holdfast stop \(TerminalSanitizer.shellQuote(self.key.text))'",
                exitStatus: .temporary)
        }
        return CommandFailure(
            summary: "job '\(self.key)' did not run", why: "no host started it before the timeout",
            next: "check 'holdfast hosts' for a matching host, or wait longer with --wait",
            exitStatus: .notRunning)
    }

    /// Sends a request, and retries it for up to `outageTimeout` while the agent or the quorum is
    /// unavailable.
    private func withRetries(_ request: () throws -> KeyDocument) throws -> KeyDocument {
        let start = ContinuousClock.now
        while true {
            do {
                return try request()
            } catch let failure as APIFailure where failure.exitStatus == .unknownKey {
                throw CommandFailure(
                    summary: "cannot determine the result of job '\(self.key)'",
                    why: "another client deleted the job",
                    next: "see 'holdfast events'; the job may have done part of its work",
                    exitStatus: .inputOutput)
            } catch let failure as APIFailure
                where [.unavailable, .temporary].contains(failure.exitStatus)
            {
                guard start.duration(to: .now) < Self.outageTimeout else {
                    throw APIFailure.outcomeUnknown(
                        "the outcome of job '\(self.key)' is unknown", why: failure.why,
                        checkWith: "holdfast history \(TerminalSanitizer.shellQuote(self.key.text))"
                    )
                }
                usleep(200_000)
            }
        }
    }

    // MARK: Output

    /// Starts streaming the run's log on another thread, unless a stream is active or the log is
    /// complete.
    ///
    /// An interrupted stream is restarted, and skips the bytes that were already delivered.
    private func streamOutput(
        _ token: Token, on host: String, hasEnded: Bool,
        _ output: @escaping @Sendable ([UInt8]) -> Void
    ) {
        let previous = self.outputState.withLock { current in
            defer { (current.isStreaming, current.hasStarted) = (!current.isComplete, true) }
            return current
        }
        guard !previous.isStreaming, !previous.isComplete else { return }
        var query = LogSelection(host: try? HostName(host))
        (query.filter.runs, query.filter.followsUntilExit) = (token...token, true)
        let work: @Sendable () -> Void = { [query] in
            let state = Mutex((known: previous.deliveredBytes, isMissing: false))
            let end: Void? = try? query.read(self.key, with: self.client) { chunk in
                let bytes = chunk.bytes
                // A chunk that belongs to no run is a notice from the agent.
                if chunk.run == nil && !bytes.isEmpty || bytes == LogDocument.truncationNotice {
                    return self.outputState.withLock { $0.hasGap = true }
                }
                let known = state.withLock { state in
                    defer {
                        state = (
                            max(0, state.known - bytes.count),
                            state.isMissing || chunk.missing != nil
                        )
                    }
                    return state.known
                }
                guard bytes.count > known else { return }
                self.outputState.withLock { $0.deliveredBytes += bytes.count - known }
                self.isClosed.withLock { if !$0 { output(Array(bytes[known...])) } }
            }
            // An agent that has just started may not have the run's pipe yet, and may wrongly treat
            // the log as complete.
            let isComplete =
                end != nil && !state.withLock(\.isMissing) && (hasEnded || !previous.hasStarted)
            if !isComplete { sleep(1) }
            self.outputState.withLock { ($0.isStreaming, $0.isComplete) = (false, isComplete) }
        }
        if !DetachedThread.start(work) { work() }
    }

    /// Waits for the remaining output of a run that has ended, and warns if some of it is
    /// unavailable.
    private func drainOutput(
        _ outcome: RunDocument, _ output: @escaping @Sendable ([UInt8]) -> Void
    ) {
        guard outcome.exitReason != .lost, outcome.exitReason != .failedToStart else { return }
        for _ in 0..<4 where !self.isOutputComplete {
            self.streamOutput(outcome.token, on: outcome.host, hasEnded: true, output)
            while self.outputState.withLock(\.isStreaming) { usleep(500) }
        }
        if self.hasGap {
            Output.error(
                "warning: some of the output is missing: the log was rotated before it was read"
            )
        }
        guard !self.isOutputComplete else { return }
        Output.error(
            "warning: the end of the output may be missing: \(TerminalSanitizer.sanitize(outcome.host)) is "
                + "unreachable"
        )
    }
}

extension RunDocument {
    var wasLost: Bool { self.interrupted == true }

    /// The run's exit status as a shell would report it, or 74 if its host was lost.
    ///
    /// It is 0 for every code in `success_codes`, and never 0 for a run that failed.
    var shellExitStatus: Int32 {
        if self.wasLost { return ExitStatusCode.inputOutput.rawValue }
        if self.hasSucceeded { return 0 }
        // A run can fail with status 0, for example if a child ran out of memory.
        if self.failed, self.code == 0 { return ExitStatusCode.negative.rawValue }
        return self.code ?? self.signal.map { 128 + $0 } ?? 127
    }
}
