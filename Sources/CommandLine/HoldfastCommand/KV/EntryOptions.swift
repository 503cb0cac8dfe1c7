internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

extension BucketName {
    static func argument(_ text: String) throws -> BucketName {
        do {
            return try BucketName(text)
        } catch {
            throw ValidationError(error.reason)
        }
    }
}

/// The `--bucket` option of the `kv` commands.
struct BucketOptions: ParsableArguments {
    @Option(
        help: .init("The bucket (namespace) of the key. (default: default)", valueName: "name"),
        transform: BucketName.argument)
    var bucket: BucketName = .defaultBucket
}

/// The options that control how a `kv` command behaves while the cluster has no quorum.
struct KVNoQuorumOptions: ParsableArguments {
    enum Policy: String, ExpressibleByArgument, CaseIterable {
        case retry, fail
        case returnOutcome = "return"
    }

    @Option(
        help: .init(
            "The behavior without a quorum: 'retry' waits for a quorum, 'fail' reports an "
                + "error, and 'return' prints the outcome instead of an error.",
            valueName: "retry|fail|return"))
    var noQuorum = Policy.fail

    @Option(
        help: .init(
            "The maximum time to try. (default: 5s, or unlimited with --no-quorum retry)",
            valueName: "duration"),
        transform: Duration.argument)
    var timeout: Duration?

    /// The maximum value of `--timeout`.
    private static let maxTimeout = Duration.seconds(3600)
    /// How long each request waits for a quorum with `--no-quorum retry`.
    ///
    /// This also bounds how long after Ctrl-C the change can still take effect.
    private static let attemptTimeout = Duration.seconds(10)
    /// The delay between two attempts.
    ///
    /// Some requests are rejected immediately, for example while the cluster is still being formed.
    private static let retryDelay = Duration.milliseconds(200)
    /// How long the command waits beyond the agent's timeout.
    ///
    /// The agent's response describes the outcome more precisely than a client-side timeout.
    private static let gracePeriod = Duration.milliseconds(500)

    func validate() throws {
        guard let timeout = self.timeout else { return }
        guard timeout > .zero, timeout <= Self.maxTimeout else {
            throw ValidationError("--timeout must be greater than 0 and at most 1h")
        }
    }

    /// Sends a request, and with `--no-quorum retry` repeats it after failures that are certain to
    /// have changed nothing.
    ///
    /// `makeRequest` is called for each attempt.
    func send<Document: Decodable & Sendable>(
        _ verb: String, _ entry: EntryID, with client: HoldfastClient,
        _ makeRequest: () throws -> EndpointRequest<Document>
    ) throws -> Document {
        func attempt(_ parameter: Parameter<Duration?>, _ limit: Duration?) throws -> Document {
            try client.send(
                makeRequest().with(parameter, limit), timeout: limit.map { $0 + Self.gracePeriod },
                checkWith: entry.inspectionCommand)
        }
        // The agent rejects a timeout of zero.
        let timeout = CommandDeadline.remaining.map { max($0, .milliseconds(1)) }
        guard self.noQuorum == .retry else { return try attempt(.timeout, timeout) }
        return try TerminalWaitNotice.during("a quorum to \(verb) \(entry)") {
            var wait = min(timeout ?? Self.attemptTimeout, Self.attemptTimeout)
            var hasWarned = false
            while true {
                do {
                    return try attempt(.quorumWait, wait)
                } catch let error as APIFailure {
                    let remaining = CommandDeadline.remaining
                    guard error.status == 503, remaining ?? Self.attemptTimeout > Self.retryDelay
                    else { throw error }
                    // A quorum does not help against a full disk, so the user must learn the cause.
                    if !hasWarned, !error.isOutage || error.exitStatus != .unavailable {
                        hasWarned = true
                        Output.error(TerminalSanitizer.sanitize("warning: \(error.why); retrying"))
                        Output.error(TerminalSanitizer.sanitize("hint: \(error.next)"))
                    }
                    usleep(UInt32(Self.retryDelay.wholeNanoseconds / 1000))
                    wait = min(
                        remaining.map { $0 - Self.retryDelay } ?? Self.attemptTimeout,
                        Self.attemptTimeout)
                }
            }
        }
    }

    /// Reports a failed request as an error, or as an outcome if `--json` or `--no-quorum return`
    /// was given.
    ///
    /// Always throws, with the failure's exit status.
    func report(_ failure: APIFailure, json: Bool) throws -> Never {
        let outcome: KVFailureDocument.Outcome? =
            switch failure.status {
            case 503: .notCommitted
            // The CLI itself gave up between two attempts.
            case 400 where failure.exitStatus == .unavailable: .notCommitted
            case 504: .unknown
            // The agent may have received the request and exited before it responded.
            case _ where failure.exitStatus == .temporary: .unknown
            default: nil
            }
        if json, let outcome {
            try Output.json(KVFailureDocument(outcome: outcome, failure))
        } else if self.noQuorum == .returnOutcome, let outcome {
            Output.line(outcome.rawValue)
        }
        guard self.noQuorum == .returnOutcome, outcome != nil else { throw failure }
        throw ExitCode(failure.exitStatus.rawValue)
    }
}

/// The arguments shared by the `kv` commands that read one entry.
struct EntryReadOptions: ParsableArguments {
    @Argument(help: "The key.", completion: .entries, transform: Key.argument)
    var key: Key

    @Flag(help: "Read this host's cached copy. Works without a quorum, but may be out of date.")
    var stale = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var quorum: KVNoQuorumOptions
    @OptionGroup var connection: ConnectionOptions

    /// Reads the entry from the agent.
    ///
    /// `json` selects whether a missing quorum or an unknown outcome is also reported as JSON.
    func read(json: Bool, withValue: Bool = true) throws -> EntryDocument {
        let client = try self.connection.client()
        let entry = EntryID(bucket: self.bucket.bucket, key: self.key)
        do {
            let document = try self.quorum.send("read", entry, with: client) {
                EndpointRequest(
                    withValue ? .getEntry : .describeEntry, entry.bucket.text, entry.key.text
                ).with(.stale, self.stale)
            }
            if self.stale {
                Output.error(
                    "holdfast: this answer is from the host's cache and may be out of date")
            }
            return document
        } catch let failure as APIFailure {
            try self.quorum.report(failure, json: json)
        }
    }
}

/// The JSON output of a `kv` request that was not committed or whose outcome is unknown.
struct KVFailureDocument: Encodable {
    enum Outcome: String, Encodable {
        /// The request changed nothing and can no longer take effect.
        case notCommitted = "not-committed"
        /// The change may have been committed, or may still be committed later.
        case unknown
    }

    var outcome: Outcome
    var code: String?
    var summary: String
    var why: String
    var next: String
    /// The command's exit status, as in every error document.
    var exit: Int32

    init(outcome: Outcome, _ failure: APIFailure) {
        self.outcome = outcome
        self.code = failure.document.code
        self.summary = failure.summary
        self.why = failure.why
        self.next = failure.next
        self.exit = failure.document.exit
    }

    enum CodingKeys: String, CodingKey {
        case outcome, code
        case summary = "error"
        case why = "cause"
        case next = "hint"
        case exit
    }
}

/// Prints the value of a key-value entry to standard output.
enum EntryValuePrinter {
    /// Prints the bytes of a value unchanged, unless standard output is a terminal.
    ///
    /// On a terminal, escapes control characters and ends the output with a line feed.
    static func show(_ document: EntryDocument) {
        let bytes = document.value ?? []
        guard Output.isTerminal, !bytes.isEmpty else { return Output.write(bytes) }
        Output.write(OutputEscaper.printable(bytes[...]) + (bytes.last == 0x0A ? [] : [0x0A]))
    }
}
