internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast kv watch`: prints changes to a key, a prefix or a bucket as they happen.
struct KVWatchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print changes to a key, a prefix or a bucket as they happen.",
        discussion: """
            Changes to the same key are printed in order. Each line starts with an index. To \
            resume a watch on the same host, pass the last index to --after-index. A 'skipped' line \
            reports changes that are no longer kept or that this host never saw.

            Exit status: 69 the agent exited, or disconnected a reader that was too slow.

            EXAMPLES:
              # Watch one key.
              holdfast kv watch leader

              # Watch all keys that start with db/, as JSON lines.
              holdfast kv watch --prefix db/ --json
            """)

    @Argument(
        help: "The key. (default: all keys in the bucket)", completion: .entries,
        transform: Key.argument
    )
    var key: Key?

    @Option(help: .init("Watch the keys with this prefix.", valueName: "text"))
    var prefix: String?

    @Flag(help: "Watch all buckets.")
    var all = false

    @Option(help: .init("Resume after this index from an earlier watch.", valueName: "index"))
    var afterIndex: String?

    @Flag(help: "Print each change as one line of JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard [self.key != nil, self.prefix != nil, self.all].count(where: { $0 }) <= 1 else {
            throw ValidationError("a key, --prefix and --all cannot be combined")
        }
        if self.all, self.bucket.bucket != .defaultBucket {
            throw ValidationError("--all and --bucket cannot be combined")
        }
    }

    func run() throws {
        let bucket = self.bucket.bucket.text
        let request =
            if self.all { EndpointRequest(.watchBuckets) } else if let key {
                EndpointRequest(.watchEntry, bucket, key.text)
            } else { EndpointRequest(.watchBucket, bucket).with(.prefix, self.prefix ?? "") }
        let (json, isAll) = (self.json, self.all)
        try self.connection.client().follow(request.with(.sinceID, self.afterIndex)) { event in
            if json {
                // Encoding cannot fail, because the event was decoded from JSON.
                try? Output.json(event, singleLine: true)
            } else {
                for line in Self.lines(event, withBucket: isAll) { Output.line(line) }
            }
        }
        throw CommandFailure(
            summary: "the watch was interrupted",
            why: "the agent exited, or the output was read too slowly",
            next:
                "resume with --after-index and the last index, or start a new watch on another host",
            exitStatus: .unavailable)
    }

    /// Truncates a value to 80 characters for display.
    ///
    /// JSON output is never truncated.
    private static func truncated(_ text: String) -> String {
        text.count <= 80 ? text : text.prefix(80) + "…"
    }

    /// Formats a watch event as lines such as `h1:17  put  billing/leader  #12  "h2"`.
    static func lines(_ event: EntryEventDocument, withBucket: Bool) -> [String] {
        guard ![.unknown, .current, .stale].contains(event.kind) else { return [] }
        guard let key = event.key else {
            return ["\(event.index)  skipped  \(TerminalSanitizer.sanitize(event.reason ?? ""))"]
        }
        var lines: [String] = []
        let bucket = withBucket ? "\(event.bucket ?? "")/" : ""
        let name = TerminalSanitizer.shellQuote(bucket + key)
        if let missed = event.missed {
            lines.append(
                "\(event.index)  skipped  \(name)  \(Formatting.count(missed, "change")) not seen by "
                    + "this host")
        }
        let value =
            event.text.map { TerminalSanitizer.shellQuote(Self.truncated($0)) }
            ?? event.base64.map { "base64:\(Self.truncated($0))" }
        let rest = [value, event.reason].compactMap(\.self).joined(separator: "  ")
        let token = event.token.map { "#\($0)" } ?? ""
        lines.append(
            "\(event.index)  \(event.kind.rawValue)  \(name)  \(token)"
                + (rest.isEmpty ? "" : "  \(rest)"))
        return lines
    }
}
