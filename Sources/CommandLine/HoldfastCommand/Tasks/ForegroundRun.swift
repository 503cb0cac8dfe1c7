internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec
internal import Synchronization

/// Runs a job once in the cluster, connects to its standard streams and waits for it to exit.
///
/// `holdfast run --attach` and `holdfast each` use this type.
final class ForegroundRun: Sendable {
    /// How long to keep retrying while the agent or the quorum is unavailable.
    private static let outageTimeout = Duration.seconds(60)

    private let key: Key
    private let client: HoldfastClient
    private let startTimeout: Duration
    /// The secret that makes this client the owner of a run that its request starts.
    private let clientID = UInt64.random(in: 0...UInt64(Int64.max))
    /// The streams of the latest run that this client has attached to.
    private let stream = Mutex<AttachedStream?>(nil)
    private let isCanceled = Atomic(false)
    private let hasAcceptedStop = Atomic(false)

    init(_ key: Key, _ client: HoldfastClient, startsWithin startTimeout: Duration) {
        self.key = key
        self.client = client
        self.startTimeout = startTimeout
    }

    private var status: AttachedStream.Status {
        self.stream.withLock { $0?.status } ?? AttachedStream.Status()
    }

    /// Whether all of the run's output was delivered.
    var isOutputComplete: Bool { self.status.hasOutputEnded && !self.status.hasGap }

    /// Whether any bytes were taken from the input, so that another run would miss them.
    var hasReadInput: Bool { self.status.hasReadInput }

    /// Whether the agent has accepted the request to stop the job.
    var isStopAccepted: Bool { self.hasAcceptedStop.load(ordering: .relaxed) }

    /// Stops the job as an interrupt would, without waiting for it.
    func cancel() { self.isCanceled.store(true, ordering: .relaxed) }

    /// Starts the job, or attaches to a run of the same definition, and waits until the run ends.
    ///
    /// - Parameters:
    ///   - job: The job definition, whose restart policy must be `never`.
    ///   - input: The descriptor that supplies the job's standard input, or `nil` for no input.
    ///   - output: Receives each byte of the run's output once. It is called on another thread, and
    ///     the job waits while it blocks. This method waits for it too, unless the process has been
    ///     interrupted.
    /// - Returns: The outcome of the run.
    /// - Throws: `CommandFailure` with the status `notRunning` if the job is certain never to
    ///   start. Any other `CommandFailure` or `APIFailure` means that the job was rejected or that
    ///   its result is unknown.
    func run(
        _ job: JobDocument, input: CInt? = nil,
        output: @escaping @Sendable (OutputChannel, [UInt8]) -> Void
    ) throws -> RunDocument {
        defer { self.finishStream() }
        var isStartedHere =
            (try? self.client.wait { try await $0.describe(self.key.text) })?.token == nil
        var document = try self.client.send(
            EndpointRequest(.runJob, self.key.text, body: job).with(.attach, self.clientID))
        try self.checkDefinition(document, job)
        // A run that is stopping is an earlier run, not the requested one.
        let isAlreadyRunning = document.phase != .stopping && document.token != nil
        let baselineToken =
            isAlreadyRunning
            ? (document.token ?? 1) - 1 : document.token ?? document.last?.token ?? 0
        isStartedHere = isStartedHere || !isAlreadyRunning
        let start = ContinuousClock.now
        var observedToken: Token?
        var leftovers = LeftoverNotice()
        while true {
            leftovers.report(document)
            // The command's deadline limits the wait for the start, not the run.
            if document.pid != nil, document.token ?? 0 > baselineToken { CommandDeadline.set(nil) }
            if let last = document.last, last.token > baselineToken,
                last.exitReason != .neverStarted,
                // A failed launch is repeated on other hosts before the job finishes.
                last.exitReason != .failedToStart || document.phase == .finished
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
                self.finishStream()
                if let failure = self.status.failure,
                    !self.isOutputComplete || self.status.isOwner == true
                {
                    throw failure
                }
                // Another client's run can end before this one has attached to it.
                if !(self.status.isOwner ?? !outcome.hasSucceeded) {
                    try self.requireNoInput(input)
                }
                self.warnIfOutputIsMissing(outcome)
                return outcome
            }
            if let token = document.token, token > baselineToken { observedToken = token }
            if let token = document.token, token > baselineToken, document.pid != nil,
                token != self.stream.withLock({ $0?.token })
            {
                try self.checkDefinition(document, job)
                // Only a run that failed to start has a successor here, and it used no stream.
                self.finishStream()
                let stream = try AttachedStream(
                    self.key, token, self.client, as: self.clientID, input: input, output: output)
                self.stream.withLock { $0 = stream }
            }
            let status = self.status
            let alarms = self.alarms(status)
            if let failure = status.failure, status.isOwner != true { throw failure }
            if status.isOwner == false { try self.requireNoInput(input) }
            let isInterrupted =
                TerminationSignalRecorder.exitStatus != nil || status.failure != nil
                || self.isCanceled.load(ordering: .relaxed)
            if document.phase == .stopped || isInterrupted && !(status.isOwner ?? isStartedHere) {
                throw self.notAwaitedError(document)
            }
            let hasStarted = document.token != nil || status.isOwner != nil
            let elapsed = start.duration(to: .now)
            // A host has claimed the job in time, and the agent still responds.
            if hasStarted { CommandDeadline.extend(toLeave: .zero) }
            // After the stop, that state belongs to the run of another client.
            if document.desiredState == .running, !self.hasAcceptedStop.load(ordering: .relaxed),
                isInterrupted
                    || !hasStarted
                        && (elapsed > self.startTimeout || CommandDeadline.remaining == .zero)
            {
                _ = try self.withRetries {
                    try self.client.send(EndpointRequest(.stopJob, self.key.text))
                }
                self.hasAcceptedStop.store(true, ordering: .relaxed)
            }
            document = try self.withRetries {
                try self.client.nextState(after: document) { self.alarms(self.status) != alarms }
            }
        }
    }

    /// Returns the local conditions whose change ends a wait for the agent.
    private func alarms(_ status: AttachedStream.Status) -> [Bool] {
        [
            TerminationSignalRecorder.exitStatus != nil, self.isCanceled.load(ordering: .relaxed),
            status.failure != nil, status.isOwner == false,
        ]
    }

    private func checkDefinition(_ document: KeyDocument, _ job: JobDocument) throws {
        guard try document.job?.spec() != job.spec() else { return }
        throw CommandFailure(
            summary: "cannot run '\(self.key)'",
            why: "a job with this name already exists with a different command or options",
            next: "use another name, or wait until that job has finished", exitStatus: .badData)
    }

    /// Fails unless the input of a client that does not own the run is a terminal or has ended.
    ///
    /// The status of the other client's run would otherwise report success for that input. An open
    /// pipe counts even if it is empty, because its writer may be slow.
    private func requireNoInput(_ input: CInt?) throws(CommandFailure) {
        guard let input, isatty(input) == 0 else { return }
        var request = pollfd(fd: input, events: Int16(POLLIN), revents: 0)
        var (waiting, byte) = (CInt(0), UInt8(0))
        _ = ioctl(input, UInt(FIONREAD), &waiting)
        if waiting == 0, poll(&request, 1, 0) > 0, case let count = read(input, &byte, 1),
            count == 0 || count < 0 && errno == EBADF
        {
            return
        }
        throw CommandFailure(
            summary: "cannot send standard input to '\(self.key)'",
            why: "the run takes its input from another client",
            next: "try again after that run, use another name, or add '< /dev/null' to wait for it",
            exitStatus: .temporary)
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
            next: "see 'holdfast history \(shell: self.key)'",
            exitStatus: .inputOutput)
    }

    private func notAwaitedError(_ document: KeyDocument) -> CommandFailure {
        guard document.phase == .stopped else {
            return CommandFailure(
                summary: "job '\(self.key)' was left running", why: "another client started it",
                next:
                    "to stop the job, run 'holdfast stop \(shell: self.key)'",
                exitStatus: .temporary)
        }
        return CommandFailure(
            summary: "job '\(self.key)' did not run", why: "no host started it before the timeout",
            next: "check 'holdfast hosts' for a matching host, or wait longer with --timeout",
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
                guard start.duration(to: .now) < Self.outageTimeout, !CommandDeadline.isOverdue
                else {
                    throw APIFailure.outcomeUnknown(
                        "the outcome of job '\(self.key)' is unknown", why: failure.why,
                        checkWith: "holdfast history \(shell: self.key)"
                    )
                }
                usleep(200_000)
            }
        }
    }

    // MARK: Output

    private func finishStream() { self.stream.withLock { $0 }?.finish() }

    private func warnIfOutputIsMissing(_ outcome: RunDocument) {
        guard !self.isOutputComplete, outcome.exitReason != .lost,
            outcome.exitReason != .failedToStart, TerminationSignalRecorder.exitStatus == nil,
            !self.isCanceled.load(ordering: .relaxed)
        else { return }
        let reason =
            self.status.hasGap
            ? "this read-only client attached too late or read too slowly"
            : "the run ended before it was delivered"
        Output.error("warning: some of the output is missing: \(reason)")
    }
}

extension RunDocument {
    var wasLost: Bool { self.interrupted == true }

    /// The run's exit status as a shell would report it, or 74 if its host was lost.
    ///
    /// It is 0 for every code in `success_codes`, and never 0 for a run that did not succeed.
    var shellExitStatus: Int32 {
        if self.wasLost { return ExitStatusCode.inputOutput.rawValue }
        if self.hasSucceeded { return 0 }
        // A run can exit with 0 after it was stopped halfway, or after a child ran out of memory.
        if self.code == 0 { return ExitStatusCode.negative.rawValue }
        return self.code ?? self.signal.map { 128 + $0 } ?? 127
    }
}
