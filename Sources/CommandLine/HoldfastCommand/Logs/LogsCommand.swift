internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import NIOCore
internal import NIOPosix

/// `holdfast logs`: prints the output of jobs from all hosts that ran them.
struct LogsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logs",
        abstract: "Show the output of jobs, from all hosts.",
        discussion: """
            Runs are printed in order. A header before each run shows its host, start time and \
            result. With several jobs, each line starts with the job's name. Unreachable hosts \
            are reported on standard error.

            Write times as 02:30, 'yesterday 02:30', '2026-07-01 02:30', or 1h for one hour ago. \
            For a single scheduled job, times are in the job's time zone. Otherwise they are in \
            this machine's time zone.

            With -f, the output starts on the job's current or last host, and follows the job \
            across failovers.

            EXIT STATUS:
              0   Success.
              3   No run matches --run or --at.
              4   The job does not exist.
              69  The agent, or a host with some of the logs, is unreachable.

            EXAMPLES:
              # Follow the output of a job.
              holdfast logs web -f

              # Show the output of the last failed run.
              holdfast logs web --run failed

              # Show the last hour of several jobs, with timestamps.
              holdfast logs 'invoice-*' --since 1h -t
            """)

    private static let defaultLineCount = 100

    @Argument(
        help: .init(
            "Job names or patterns. '*' matches any text, '?' one character.", valueName: "key"),
        completion: .keys, transform: KeyPattern.argument)
    var patterns: [KeyPattern]

    @Flag(name: .shortAndLong, help: "Keep printing new output.")
    var follow = false

    @Option(
        name: [.customShort("n"), .long],
        help: .init(
            """
            The number of recent lines to show. (default: \(Self.defaultLineCount); all with \
            --run, --at 
            """
                + "or --since)", valueName: "count"))
    var lines: Int?

    @Option(
        name: .customLong("run"),
        help: .init(
            """
            Show one run: a token from 'holdfast history', 'last', or 'failed' for the last \
            failed run.
            """,
            valueName: "token"), completion: .list(["last", "failed"]))
    var token: String?

    @Option(
        help: .init(
            "Show the runs that were active at this time, starting from that time.",
            valueName: "time"))
    var at: String?

    @Option(help: .init("Show only output written since this time.", valueName: "time"))
    var since: String?

    @Option(
        help: "Show only output written on this host.", completion: .hosts,
        transform: HostName.argument)
    var host: HostName?

    @Flag(name: .shortAndLong, help: "Start each line with a timestamp.")
    var times = false

    @Flag(name: .shortAndLong, help: "Do not print headers between runs.")
    var quiet = false

    @Flag(help: "Do not escape control characters on a terminal. Other output is never escaped.")
    var raw = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        let limit = APILimits().maxLogLines
        guard (0...limit).contains(self.lines ?? 0) else {
            throw ValidationError("-n must be between 0 and \(limit)")
        }
        if let token, Token(token) == nil, !["last", "failed"].contains(token) {
            throw ValidationError(
                "--run must be 'last', 'failed' or a token from 'holdfast history'")
        }
        guard [self.token != nil, self.at != nil, self.follow].count(where: \.self) <= 1 else {
            throw ValidationError("use only one of --run, --at and --follow")
        }
        _ = try self.at.map { try RelativeTimeFormatter.local.parse($0, forOption: "--at") }
        _ = try self.since.map { try RelativeTimeFormatter.local.parse($0, forOption: "--since") }
    }

    mutating func run() throws {
        let client = try self.connection.client()
        self.patterns = try JobSelection.resolve(self.patterns, client)
        let keys = try self.matchingKeys(client)
        let isSingleJob = self.patterns.count == 1 && self.patterns[0].isLiteral
        let width = keys.map(\.text.count).max() ?? 0
        let printers = try keys.compactMap { key -> LogPrinter? in
            var history = RunHistoryTable(nil, nil, nil)
            do throws(APIFailure) {
                history = try RunHistoryTable(of: key, client, withTicks: self.at != nil)
            } catch {
                // A log can outlive its job. If there is none, its request fails in the same way.
                guard error.status == 404, self.at == nil, Token(self.token ?? "0") != nil else {
                    throw error
                }
            }
            if !isSingleJob { history.formatter = .local }
            guard let query = try self.makeQuery(history) else { return nil }
            if self.times || query.filter.isRestrictive { history.formatter.printZoneNotice() }
            var printer = LogPrinter(key, query, history, client)
            printer.isQuiet = self.quiet
            printer.isRaw = self.raw || !Output.isTerminal
            let padding = String(repeating: " ", count: width - key.text.count)
            if !isSingleJob {
                printer.label = TerminalSanitizer.sanitize(key.text) + padding + " | "
            }
            return printer
        }
        guard !printers.isEmpty else {
            throw CommandFailure(
                summary: "no logs to show", why: "no matching run was found",
                next:
                    "run 'holdfast history \(shell: keys[0])' to list "
                    + "the runs, or use --since",
                exitStatus: .notRunning)
        }
        guard !self.follow else {
            if self.host == nil { LogHostChangeNotices.start(keys, client) }
            return try Self.follow(printers)
        }
        guard try printers.map({ try $0.print() }).allSatisfy(\.self) else {
            throw ExitCode(ExitStatusCode.unavailable.rawValue)
        }
    }

    /// Returns the jobs that the patterns match, without duplicates.
    ///
    /// Throws if a pattern matches no job.
    private func matchingKeys(_ client: HoldfastClient) throws -> [Key] {
        var (keys, seen) = ([Key](), Set<Key>())
        for pattern in self.patterns {
            var found = pattern.isLiteral ? [pattern.prefix] : []
            if found.isEmpty {
                try client.forEachPage(matching: pattern, includesTemplateKeys: true, stale: true) {
                    found += $0.filter { $0.lock == nil && !$0.isTemplate }.map(\.key)
                }
            }
            guard !found.isEmpty else {
                throw CommandFailure(
                    summary: "cannot show logs for '\(pattern)'", why: "no matching jobs",
                    next: "run 'holdfast ps' to list the jobs", exitStatus: .unknownKey)
            }
            keys += try found.map { try Key($0) }.filter { seen.insert($0).inserted }
        }
        let limit = APILimits().logStreams.perUser
        guard !self.follow || keys.count <= limit else {
            throw ValidationError(
                "--follow supports at most \(limit) jobs, but \(keys.count) match")
        }
        return keys
    }

    /// Builds the log query for one job, or returns `nil` if no run matches `--run` or `--at`.
    private func makeQuery(_ history: RunHistoryTable) throws -> LogSelection? {
        var filter = JobLogReadOptions(
            since: try self.since.map { try history.formatter.parse($0, forOption: "--since") },
            hasTimestamps: self.times)
        if let token {
            let row = history.rows.last { token == "last" || $0.color == .failure }
            guard let run = Token(token) ?? row?.token else { return nil }
            filter.runs = run...run
        }
        if let time = try self.at.map({ try history.formatter.parse($0, forOption: "--at") }) {
            let runs = history.runs(at: time)
            guard let first = runs.first?.token, let last = runs.last?.token else { return nil }
            filter.runs = first...last
            // Print a run from its beginning if it started within a minute of that time, so that
            // clock skew cannot hide its first lines.
            if runs[0].started.milliseconds < time.milliseconds - 60_000 {
                filter.since = filter.since ?? time
            }
        }
        return LogSelection(
            lines: self.lines ?? (filter.isRestrictive ? nil : Self.defaultLineCount),
            follow: self.follow, host: self.host, filter: filter)
    }

    /// Follows each log on its own thread until one of them fails.
    private static func follow(_ printers: [LogPrinter]) throws {
        let threads = NIOThreadPool(numberOfThreads: printers.count)
        threads.start()
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        let futures = printers.map { printer in
            threads.runIfActive(eventLoop: loop) { _ = try printer.print() }
        }
        try EventLoopFuture.andAllSucceed(futures, on: loop).wait()
    }
}
