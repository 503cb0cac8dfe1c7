internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import Synchronization

/// Prints the log of one job, with a header line before each run.
struct LogPrinter: Sendable {
    private let key: Key
    private let query: LogSelection
    private let client: HoldfastClient
    private var history: RunHistoryTable
    /// Whether the header lines between runs are omitted.
    var isQuiet = false
    /// The prefix of each output line, which identifies the job when several jobs are printed.
    var label = ""
    /// Whether the output is printed unchanged, including its control characters.
    var isRaw = false
    /// The most bytes to print of each run, if the output is an excerpt in plain text.
    var excerptBytes: Int?
    /// The values to hide in an excerpt.
    var mask = SecretMask([])

    private var currentRun: Token?
    private var isAtLineStart = true
    /// An incomplete line, which is buffered so that the output of another job cannot interrupt it.
    private var partialLine: [UInt8] = []
    private var isComplete = true
    private var escaper = OutputEscaper()
    private var tail: OutputTail?

    /// The usual size of an excerpt.
    static let defaultExcerptBytes = 16 * 1024
    private static let maxPartialLineBytes = 64 * 1024
    /// The length of the RFC 3339 timestamp at the start of a log line.
    private static let timestampBytes = 24
    private static let outputLock = Mutex(())

    init(_ key: Key, _ query: LogSelection, _ history: RunHistoryTable, _ client: HoldfastClient) {
        self.key = key
        self.query = query
        self.history = history
        self.client = client
    }

    /// Prints the log, and returns whether every host that is known to have part of it responded.
    func print() throws(APIFailure) -> Bool {
        let printer = Mutex(self)
        defer {
            printer.withLock {
                $0.finishRun()
                if !$0.partialLine.isEmpty { $0.endLine() }
            }
        }
        try self.query.read(self.key, with: self.client) { chunk in
            printer.withLock { $0.handle(chunk) }
        }
        let (run, isComplete) = printer.withLock { ($0.currentRun, $0.isComplete) }
        if run == nil, isComplete, self.query.filter.isRestrictive, self.label.isEmpty,
            !self.isQuiet
        {
            self.printNotice(
                "has no matching output. The run may have failed to start or printed nothing, or "
                    + "its log was rotated. See 'holdfast history \(shell: self.key)'"
            )
        }
        return isComplete
    }

    private func printNotice(_ text: String) {
        Output.error(
            TerminalSanitizer.sanitize(
                "holdfast: \(TerminalSanitizer.shellQuote(self.key.text)) \(text)"))
    }

    private mutating func handle(_ chunk: LogDocument) {
        if let reason = chunk.missing {
            let (filter, now) = (self.query.filter, self.history.formatter.now)
            let hasRun = self.history.rows.contains {
                $0.host == chunk.host && filter.includes($0.token ?? 0, at: $0.ended ?? now)
            }
            self.isComplete = self.isComplete && !hasRun
            return self.printNotice(
                "\(hasRun ? "ran" : "may have run") on \(chunk.host), but the logs from "
                    + "that host are unavailable: \(reason)")
        }
        if let run = chunk.run, run != self.currentRun { self.startRun(run, on: chunk.host) }
        if let limit = self.excerptBytes {
            if self.tail == nil { self.tail = OutputTail(limit: limit) }
            self.tail?.append(chunk.bytes)
            return
        }
        let bytes = self.isRaw ? chunk.bytes : self.escaper.escape(chunk.bytes)
        self.write(bytes[...])
    }

    private mutating func finishRun() {
        let rest =
            self.tail.take().map { self.mask.apply(to: Array($0.text.utf8)) }
            ?? self.escaper.finish()
        if !rest.isEmpty { self.write(rest[...]) }
    }

    private mutating func startRun(_ run: Token, on host: String) {
        self.finishRun()
        // Omit the header if this may be the job's only run.
        let isOnlyRun = self.currentRun == nil && self.history.rows.allSatisfy { $0.token == run }
        self.currentRun = run
        guard !self.isQuiet, !isOnlyRun else {
            if self.query.filter.hasTimestamps || !self.label.isEmpty { self.endLine() }
            return
        }
        if run > self.history.rows.compactMap(\.token).max() ?? 0 {
            self.history = (try? RunHistoryTable(of: self.key, self.client)) ?? self.history
        }
        let row = self.history.rows.first { $0.token == run }
        var text = "==> run \(run) on \(host)"
        if let row {
            let duration = row.durationText.map { " for \($0)" } ?? ""
            text += " from \(self.formatter.format(row.started))\(duration), \(row.outcome)"
        }
        self.endLine()
        let color: TerminalStyle.Color = row?.color == .failure ? .failure : .dim
        let line =
            TerminalStyle.standardOutput.colorize(TerminalSanitizer.sanitize(text + " <=="), color)
            + "\n"
        self.write(ArraySlice(line.utf8))
    }

    /// A time formatter for the current time.
    ///
    /// It is created on each use, because a log can be followed past midnight.
    private var formatter: RelativeTimeFormatter {
        RelativeTimeFormatter(zone: self.history.formatter.zone, now: Formatting.now)
    }

    private func localize(timestamp: ArraySlice<UInt8>) -> [UInt8]? {
        Timestamp.parse(String(decoding: timestamp, as: UTF8.self)).map {
            Array((self.formatter.format($0, isAligned: true) + " ").utf8)
        }
    }

    private mutating func endLine() {
        if !self.isAtLineStart { self.write([0x0A]) }
    }

    private mutating func write(_ bytes: ArraySlice<UInt8>) {
        guard !self.label.isEmpty || self.query.filter.hasTimestamps else {
            self.isAtLineStart = bytes.last.map { $0 == 0x0A } ?? self.isAtLineStart
            return Self.outputLock.withLock { _ in Output.write(Array(bytes)) }
        }
        var (remaining, out) = (bytes, self.partialLine)
        // All lines of one second have the same timestamp.
        var stamp: (stored: ArraySlice<UInt8>, shown: [UInt8]?) = ([], nil)
        while !remaining.isEmpty {
            var line = remaining[
                ..<(remaining.firstIndex(of: 0x0A).map { $0 + 1 } ?? remaining.endIndex)]
            remaining = remaining.dropFirst(line.count)
            if self.isAtLineStart { out += self.label.utf8 }
            if self.isAtLineStart, self.query.filter.hasTimestamps {
                let stored = line.prefix(Self.timestampBytes)
                if stored != stamp.stored { stamp = (stored, self.localize(timestamp: stored)) }
                if let shown = stamp.shown {
                    out += shown
                    line = line.dropFirst(Self.timestampBytes)
                }
            }
            out += line
            self.isAtLineStart = line.last == 0x0A
        }
        let end = out.lastIndex(of: 0x0A).map { $0 + 1 } ?? 0
        let buffersPartialLine = !self.label.isEmpty && out.count - end < Self.maxPartialLineBytes
        self.partialLine = buffersPartialLine ? Array(out[end...]) : []
        out.removeLast(self.partialLine.count)
        Self.outputLock.withLock { _ in Output.write(out) }
    }
}
