internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// Puts a value, unless there is one.
struct KVPutCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put",
        abstract: "Put a value, unless there is one, and print the value that won.",
        discussion: """
            The first write wins: all hosts then find the same value, for ever, or until it is \
            deleted or what it is bound to ends. Bindings can be given together: the value is \
            gone when any of them ends.

            Exit status: 0 this value won; 1 another is there, or the condition does not hold; \
            65 it cannot be bound or is too large; 69 no quorum, and nothing was changed; 75 the \
            outcome is not known.
            """)

    @Argument(help: "The key.", completion: .entries, transform: Key.argument)
    var key: Key

    @Argument(help: "The value; - reads it from standard input.")
    var value: String?

    @Option(help: .init("Take the value from a file.", valueName: "path"), completion: .file())
    var file: String?

    @Flag(help: "Whatever is there.")
    var replace = false

    @Option(
        help: .init(
            "Only over the value with this token: compare and swap.", valueName: "token"))
    var ifToken: UInt64?

    @Option(
        help: .init(
            """
            The fencing token of the writer; it is refused if a higher one was seen here, and \
            lower ones are refused from then on.
            """, valueName: "token"))
    var fence: UInt64?

    @Flag(
        help: """
            Make --fence the highest token seen, even if it is lower. Needed once after a recovery \
            if your fencing tokens do not come from Holdfast.
            """)
    var resetFence = false

    @Option(
        help: .init(
            "As long as this process lives, on the host that is asked.", valueName: "pid"))
    var whilePid: Int32?

    @Option(
        help: .init("As long as the present session of this host.", valueName: "host"),
        transform: HostName.argument)
    var whileHost: HostName?

    @Option(
        help: .init("As long as this key has its present holder.", valueName: "key"),
        transform: Key.argument)
    var whileKey: Key?

    @Option(
        help: .init(
            """
            For so long at least, such as 30s, or until an instant such as \
            2026-07-01T12:00:00Z; counted by each host from when it took the value in, anew \
            after a restart of its agent.
            """, valueName: "duration|time"))
    var until: String?

    @Flag(help: "Print the outcome as JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var quorum: QuorumOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard (self.value == nil) != (self.file == nil) else {
            throw ValidationError(
                self.value == nil
                    ? "there is no value: give it, or - for standard input, or --file"
                    : "there are two values: give one, or --file")
        }
        if self.replace, self.ifToken != nil {
            throw ValidationError("--if-token says more than --replace: give one of them")
        }
        if self.resetFence, self.fence == nil {
            throw ValidationError("--reset-fence needs --fence")
        }
        if let processID = self.whilePid, processID <= 0 {
            throw ValidationError("--while-pid is the number of a process, above 0")
        }
        if let until = self.until { _ = try Self.span(until) }
    }

    func run() throws {
        let bytes = try self.bytes()
        let client =
            try self.whilePid == nil
            ? self.connection.client()
            : self.connection.localClient(for: "bind a value to a process")
        let entry = EntryID(bucket: self.bucket.bucket, key: self.key)
        let lasting = EntryPutRequest.Binding(
            pid: self.whilePid, host: self.whileHost?.text, key: self.whileKey?.text)
        let isLasting =
            self.whilePid != nil || self.whileHost != nil || self.whileKey != nil
        var request = EntryPutRequest(
            base64: EntryText.base64(bytes), replace: self.replace ? true : nil,
            ifToken: self.ifToken, fence: self.fence, lasting: isLasting ? lasting : nil)
        request.resetFence = self.resetFence ? true : nil
        let outcome: EntryOutcome
        do {
            outcome = try self.quorum.attempt("put \(entry)") {
                timeouts throws(APIFailure) in
                var request = request
                // Less time is left until an instant with each attempt.
                request.until = try self.secondsLeft()
                return try client.put(entry, request, timeouts)
            }
        } catch let failure as APIFailure {
            try self.quorum.report(failure, json: self.json)
        }
        if self.json {
            try Output.json(outcome)
        } else if let document = outcome.entry {
            EntryValue.show(document)
        }
        try EntryRefusal.check(outcome, entry, quiet: self.json)
    }

    /// - Throws: That the instant until which the value was to last has come.
    private func secondsLeft() throws(APIFailure) -> Double? {
        guard let until = self.until else { return nil }
        do {
            return try Self.span(until).inSeconds
        } catch {
            throw APIFailure(
                status: 400, what: "cannot put '\(self.key)'",
                why: "\(until) came before there was a quorum",
                next: "give a later instant; nothing was changed", exit: .unavailable)
        }
    }

    private func bytes() throws -> [UInt8] {
        let bytes =
            if let file { try InputFile.read(file) } else if self.value == "-" {
                try InputFile.read("-")
            } else { Array((self.value ?? "").utf8) }
        guard bytes.count <= Limits.entryBytes else {
            throw CommandFailure(
                what: "cannot put '\(self.key)'",
                why: "its value has more than \(Limits.entryBytes) bytes",
                next: "keep it elsewhere, and put where it is; nothing was changed",
                exitStatus: .badData)
        }
        return bytes
    }

    private static func hint(_ text: String) -> String {
        do throws(InvalidDuration) {
            _ = try DurationText.parse(text)
            return ""
        } catch {
            return error.suggestion.map { "; did you mean \($0)?" } ?? ""
        }
    }

    /// Reads a span, or the time that is left until an instant.
    private static func span(_ text: String) throws -> Duration {
        guard let span = try? DurationText.parse(text) else {
            guard let time = Timestamp.time(text) else {
                if text.count >= 19, text.contains("T") {
                    throw ValidationError(
                        "--until \(text) is no instant such as 2026-07-01T12:00:00Z: there is no "
                            + "such day or time, or it is written in another way")
                }
                throw ValidationError(
                    "--until is a duration such as 30s, up to ten years, or an instant such as "
                        + "2026-07-01T12:00:00Z\(Self.hint(text))")
            }
            let left = Duration.milliseconds(time.milliseconds - Words.now.milliseconds)
            guard left > .zero else { throw ValidationError("--until \(text) is in the past") }
            guard left <= DurationText.longest else {
                throw ValidationError("--until is up to ten years from now")
            }
            return left
        }
        guard span > .zero else {
            throw ValidationError("--until 0 is over already: give a longer one")
        }
        return span
    }
}

/// Why a change did not win, for people.
enum EntryRefusal {
    /// - Throws: The exit status of a refused change, after its reason unless `quiet`.
    static func check(_ outcome: EntryOutcome, _ entry: EntryID, quiet: Bool) throws {
        guard !outcome.won else { return }
        let why: String? =
            switch outcome.refusal {
            // The value that won is on standard output, which is all that a script needs.
            case .exists:
                Output.errorIsTerminal ? "it has this value already; --replace overwrites it" : nil
            case .absent, nil: "there is no value"
            case .otherToken: "its token is \(outcome.entry?.token ?? 0)"
            case .staleFence:
                "its fence is above this token, because a newer holder wrote it or the cluster was recovered"
            }
        if !quiet, let why {
            Output.error("holdfast: '\(Printable.text("\(entry)"))' was not changed: \(why)")
        }
        throw ExitCode(ExitStatusCode.negative.rawValue)
    }
}
