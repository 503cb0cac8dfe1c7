internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast kv list`: lists the keys in a bucket, or lists the buckets.
struct KVListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the keys in a bucket, or list the buckets.",
        discussion: """
            The list comes from this host's cache. Without a quorum, the exit status is 69.

            Exit status: 0 success; 4 the bucket does not exist.

            EXAMPLES:
              # List the keys that start with db/.
              holdfast kv list db/

              # List the buckets.
              holdfast kv list --buckets
            """,
        aliases: ["ls"])

    @Argument(help: "List only keys with this prefix.")
    var prefix = ""

    @Flag(help: "List the buckets instead of keys.")
    var buckets = false

    @Flag(help: "Print the list as JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var stale: StaleOption
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        if self.buckets, !self.prefix.isEmpty || self.bucket.bucket != .defaultBucket {
            throw ValidationError("--buckets cannot be combined with a prefix or --bucket")
        }
    }

    func run() throws {
        let client = try self.connection.client()
        try self.stale.print { try self.list(client, isStale: $0) }
    }

    private func list(_ client: HoldfastClient, isStale: Bool) throws {
        if self.buckets {
            let list = try client.send(EndpointRequest(.listBuckets).with(.stale, isStale))
            guard !self.json else { return try Output.json(list) }
            var table = Table(["BUCKET", "ENTRIES"], rightAligned: ["ENTRIES"])
            for row in list.buckets {
                table.add([
                    .init(TerminalSanitizer.shellQuote(row.bucket)), .init(String(row.entries)),
                ])
            }
            for line in table.lines(.standardOutput) { Output.line(line) }
            return
        }
        var all: [EntryDocument] = []
        var table = Table(
            ["KEY", "TOKEN", "BYTES", "AGE", "WHILE"], rightAligned: ["TOKEN", "BYTES", "AGE"])
        var isEmpty = true
        let request = EndpointRequest(.listEntries, self.bucket.bucket.text).with(.stale, isStale)
        try client.forEachPage(of: request, prefix: self.prefix) { entries in
            if self.json {
                all += entries
            } else if !entries.isEmpty {
                isEmpty = false
                Self.add(entries, to: &table, now: Formatting.now)
                Output.text(table.drainLines(.standardOutput).map { $0 + "\n" }.joined())
            }
        }
        guard !self.json else { return try Output.json(EntryList(entries: all)) }
        guard isEmpty else { return }
        Output.error(
            self.prefix.isEmpty
                ? "bucket '\(self.bucket.bucket.text)' is empty; see 'holdfast kv list "
                    + "--buckets'"
                : "no key in bucket '\(self.bucket.bucket.text)' starts with "
                    + "\(TerminalSanitizer.shellQuote(self.prefix))")
    }

    static func add(_ entries: [EntryDocument], to table: inout Table, now: WallTime) {
        for entry in entries {
            table.add([
                .init(TerminalSanitizer.shellQuote(entry.key)), .init(String(entry.token)),
                .init(String(entry.bytes)), .init(Formatting.age(of: entry.at, now: now)),
                .init(
                    entry.bindings.map { $0.lines.joined(separator: ", ") } ?? ""),
            ])
        }
    }
}

extension EntryLifetimeDocument {
    /// A description of each binding, such as `pid 4121 on h1`.
    var lines: [String] {
        var lines: [String] = []
        if let process { lines.append("pid \(process.pid) on \(process.host)") }
        if let host { lines.append("host \(host.host), lease \(host.session)") }
        if let key {
            lines.append("key \(TerminalSanitizer.shellQuote(key.key)), token \(key.token)")
        }
        if let until {
            let remaining = until.remainingSeconds.map { ", \(Formatting.duration($0)) left" } ?? ""
            lines.append(
                "expires \(Formatting.duration(until.seconds)) after the write\(remaining)")
        }
        return lines
    }
}
