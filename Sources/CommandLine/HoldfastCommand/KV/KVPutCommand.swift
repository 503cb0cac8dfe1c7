internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast kv put`: stores a value, by default only if the key has none.
struct KVPutCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put",
        abstract: "Set a key if it has no value, and print the stored value.",
        discussion: """
            The first write wins. If the key already has a value, that value is kept and printed. \
            To overwrite it, use --replace or --if-token.

            The options --while-pid, --while-host, --while-key and --until bind the value to a \
            lifetime. They can be combined: the value is deleted when the first of them ends.

            Exit status: 0 written; 1 the key already has a value, or --if-token or --fence \
            rejected the change; 65 the value is too large or cannot be bound; 69 no quorum \
            (nothing was changed); 75 outcome unknown.

            EXAMPLES:
              # Set a key only if it has no value.
              holdfast kv put leader h1

              # Create or overwrite a value.
              holdfast kv put color blue --replace

              # Compare and swap: overwrite only the value with token 7.
              holdfast kv put leader h2 --if-token 7

              # Keep a value until this shell exits or 30 minutes have passed.
              holdfast kv put maintenance yes --while-pid $$ --until 30m
            """)

    @Argument(help: "The key.", completion: .entries, transform: Key.argument)
    var key: Key

    @Argument(help: "The value, or - to read it from standard input.")
    var value: String?

    @Option(help: .init("Read the value from this file.", valueName: "path"), completion: .file())
    var file: String?

    @Flag(help: "Overwrite an existing value.")
    var replace = false

    @Option(
        help: .init(
            "Write only if the current value has this token (compare and swap).", valueName: "token"
        ))
    var ifToken: UInt64?

    @Option(
        help: .init(
            "The writer's fencing token. The write is rejected if the key has seen a higher "
                + "one. Later writes with a lower one are rejected.", valueName: "token"))
    var fence: UInt64?

    @Flag(
        help: """
            Make --fence the highest token seen, even if it is lower. Needed once after a recovery \
            if your fencing tokens do not come from Holdfast.
            """)
    var resetFence = false

    @Option(
        help: .init(
            "Delete the value when this process on the agent's host exits, or that host's lease "
                + "ends.", valueName: "pid"))
    var whilePid: Int32?

    @Option(
        help: .init(
            "Delete the value when the current lease of this host ends.", valueName: "host"),
        transform: HostName.argument)
    var whileHost: HostName?

    @Option(
        help: .init(
            "Delete the value when this job or lock loses its current holder.", valueName: "key"),
        transform: Key.argument)
    var whileKey: Key?

    @Option(
        help: .init(
            "Delete the value after a duration (TTL) such as 30s, or at a time such as "
                + "2026-07-01T12:00:00Z. The value may last longer, because an agent restart "
                + "resets that host's timer.", valueName: "duration|time"))
    var until: String?

    @Flag(help: "Print the outcome as JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var quorum: KVNoQuorumOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard (self.value == nil) != (self.file == nil) else {
            throw ValidationError(
                self.value == nil
                    ? "missing value: pass a value, - for standard input, or --file"
                    : "a value and --file cannot be combined")
        }
        if self.replace, self.ifToken != nil {
            throw ValidationError("--if-token and --replace cannot be combined")
        }
        if self.resetFence, self.fence == nil {
            throw ValidationError("--reset-fence needs --fence")
        }
        if let processID = self.whilePid, processID <= 0 {
            throw ValidationError("--while-pid must be a process ID greater than 0")
        }
        if let until = self.until { _ = try Self.parseTTL(until) }
    }

    func run() throws {
        let bytes = try self.readValue()
        let client =
            try self.whilePid == nil
            ? self.connection.client()
            : self.connection.localClient(for: "bind a value to a process")
        let entry = EntryID(bucket: self.bucket.bucket, key: self.key)
        let binding = EntryPutRequest.Binding(
            pid: self.whilePid, host: self.whileHost?.text, key: self.whileKey?.text)
        let isBound =
            self.whilePid != nil || self.whileHost != nil || self.whileKey != nil
        var request = EntryPutRequest(
            base64: EntryValueEncoding.base64(bytes), replace: self.replace ? true : nil,
            ifToken: self.ifToken, fence: self.fence, binding: isBound ? binding : nil)
        request.resetFence = self.resetFence ? true : nil
        let outcome: EntryWriteOutcome
        do {
            outcome = try self.quorum.send("put", entry, with: client) {
                // Recompute the TTL for each attempt, because `--until` may be an absolute time.
                request.until = try self.remainingTTLSeconds()
                return try EndpointRequest(
                    .putEntry, entry.bucket.text, entry.key.text, body: request)
            }
        } catch let failure as APIFailure {
            try self.quorum.report(failure, json: self.json)
        }
        if self.json {
            try Output.json(outcome)
        } else if let document = outcome.entry {
            EntryValuePrinter.show(document)
        }
        try EntryConditionFailureMessage.check(outcome, entry, quiet: self.json)
    }

    /// Returns the value's time to live in seconds, or `nil` without `--until`.
    ///
    /// - Throws: `APIFailure` if the time given with `--until` has passed.
    private func remainingTTLSeconds() throws(APIFailure) -> Double? {
        guard let until = self.until else { return nil }
        do {
            return try Self.parseTTL(until).inSeconds
        } catch {
            throw APIFailure(
                status: 400, summary: "cannot put '\(self.key)'",
                why: "the --until time \(until) passed before a quorum was available",
                next: "use a later time; nothing was changed", exit: .unavailable)
        }
    }

    private func readValue() throws -> [UInt8] {
        let bytes =
            if let file { try InputFile.read(file) } else if self.value == "-" {
                try InputFile.read("-")
            } else { Array((self.value ?? "").utf8) }
        guard bytes.count <= Limits.entryBytes else {
            throw CommandFailure(
                summary: "cannot put '\(self.key)'",
                why: "the value is larger than \(Limits.entryBytes) bytes",
                next: "store the data elsewhere and put its location in the key; nothing was "
                    + "changed",
                exitStatus: .badData)
        }
        return bytes
    }

    private static func durationHint(_ text: String) -> String {
        do throws(InvalidDuration) {
            _ = try DurationFormat.parse(text)
            return ""
        } catch {
            return error.suggestion.map { "; did you mean \($0)?" } ?? ""
        }
    }

    /// Parses `--until`, which is a duration or an absolute time, and returns the time to live from
    /// now.
    private static func parseTTL(_ text: String) throws -> Duration {
        guard let duration = try? DurationFormat.parse(text) else {
            guard let time = Timestamp.parse(text) else {
                if text.count >= 19, text.contains("T") {
                    throw ValidationError(
                        "--until \(text) is not a valid time such as '2026-07-01T12:00:00Z'")
                }
                throw ValidationError(
                    "--until must be a duration of up to ten years, such as 30s, or a time such "
                        + "as '2026-07-01T12:00:00Z'\(Self.durationHint(text))")
            }
            let remaining = Duration.milliseconds(time.milliseconds - Formatting.now.milliseconds)
            guard remaining > .zero else { throw ValidationError("--until \(text) is in the past") }
            guard remaining <= DurationFormat.maximum else {
                throw ValidationError("--until must be at most ten years from now")
            }
            return remaining
        }
        guard duration > .zero else {
            throw ValidationError("--until must be greater than 0")
        }
        return duration
    }
}

/// Explains to the user why a conditional put or delete was rejected.
enum EntryConditionFailureMessage {
    /// Checks that a put or delete took effect.
    ///
    /// - Throws: `ExitCode` if the change was rejected. The reason is printed first, unless `quiet`
    ///   is set.
    static func check(_ outcome: EntryWriteOutcome, _ entry: EntryID, quiet: Bool) throws {
        guard !outcome.won else { return }
        let (why, next): (String, String) =
            switch outcome.refusal {
            case .exists:
                (
                    "the key already has a value, and the first value wins",
                    "to overwrite the value, use --replace"
                )
            case .absent, nil: ("the key does not exist", "")
            case .unknown: ("the agent refused the change", "upgrade this command to see why")
            case .tokenMismatch:
                (
                    "its token is \(outcome.entry?.token ?? 0), which does not match --if-token",
                    "read the value again with 'holdfast kv get --json', then retry"
                )
            case .staleFence:
                (
                    "the fencing token is stale, because a newer holder wrote the key or the "
                        + "cluster was recovered", ""
                )
            }
        if !quiet {
            Output.report(
                CommandFailure(
                    summary: "'\(entry)' was not changed", why: why, next: next,
                    exitStatus: .negative)
            )
        }
        throw ExitCode(ExitStatusCode.negative.rawValue)
    }
}
