internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// Prints changes as they come.
struct KVWatchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print every change of a key, of keys with a prefix, or of all.",
        discussion: """
            The changes of one key come in their order. Each line begins with an index, from \
            which --since goes on at the same host. If changes are not kept any more, or this \
            host never saw them, that is said.

            Exit status: 69 the agent has ended, or cut off a reader that did not keep up.
            """)

    @Argument(
        help: "The key. (default: all of the bucket)", completion: .entries, transform: Key.argument
    )
    var key: Key?

    @Option(help: .init("Keys that begin so.", valueName: "text"))
    var prefix: String?

    @Flag(help: "All buckets.")
    var all = false

    @Option(help: .init("Go on after this index of an earlier watch.", valueName: "index"))
    var since: String?

    @Flag(help: "Print each change as JSON on a line of its own.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard [self.key != nil, self.prefix != nil, self.all].count(where: { $0 }) <= 1 else {
            throw ValidationError("give a key, --prefix or --all, and only one of them")
        }
        if self.all, self.bucket.bucket != .usual {
            throw ValidationError("--all watches every bucket: leave out --bucket")
        }
    }

    func run() throws {
        let selection: EntrySelection =
            if self.all { .all } else if let key {
                .one(EntryID(bucket: self.bucket.bucket, key: key))
            } else { .prefix(self.bucket.bucket, self.prefix ?? "") }
        let (json, isAll) = (self.json, self.all)
        try self.connection.client().watch(selection, since: self.since) { event in
            if json {
                // An event that came as JSON can be written as JSON.
                try? Output.json(event, isLine: true)
            } else {
                for line in Self.lines(event, withBucket: isAll) { Output.line(line) }
            }
        }
        throw CommandFailure(
            what: "cannot watch any longer",
            why: "the agent has ended, or this reader did not keep up",
            next: "go on with --since and the last index, or ask another host with --socket",
            exitStatus: .unavailable)
    }

    /// Cuts a long value; the JSON has the whole of it.
    private static func shortened(_ text: String) -> String {
        text.count <= 80 ? text : text.prefix(80) + "…"
    }

    /// `h1:17  put  billing/leader  #12  "h2"`.
    static func lines(_ event: EntryEventDocument, withBucket: Bool) -> [String] {
        guard let key = event.key else {
            return ["\(event.index)  skipped  \(Printable.text(event.why ?? ""))"]
        }
        var lines: [String] = []
        let bucket = withBucket ? "\(event.bucket ?? "")/" : ""
        let name = Printable.shellWord(bucket + key)
        if let missed = event.missed {
            lines.append("\(event.index)  skipped  \(name)  \(missed) changes never seen here")
        }
        let value =
            event.text.map { Printable.shellWord(Self.shortened($0)) }
            ?? event.base64.map { "base64:\(Self.shortened($0))" }
        let rest = [value, event.why].compactMap(\.self).joined(separator: "  ")
        let token = event.token.map { "#\($0)" } ?? ""
        lines.append(
            "\(event.index)  \(event.kind.rawValue)  \(name)  \(token)"
                + (rest.isEmpty ? "" : "  \(rest)"))
        return lines
    }
}
