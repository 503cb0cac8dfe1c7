internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// A job's runs, merged with the ticks that did not run, for display in `history`, `show` and
/// `logs`.
struct RunHistoryTable: Sendable {
    struct Row: Sendable {
        var started: WallTime
        /// When the run ended, or `nil` if it is still running or never started.
        var ended: WallTime?
        var tick: WallTime?
        var host = ""
        var token: Token?
        /// How many seconds after its scheduled time the run started.
        var latenessSeconds: Double?
        var outcome: String
        var color: TerminalStyle.Color?
        var cpuSeconds: Double?
        var peakMemoryBytes: UInt64?
    }

    /// The runs and ticks, oldest first.
    let rows: [Row]
    var formatter: RelativeTimeFormatter

    init(_ key: KeyDocument?, _ list: RunList?, _ history: TickHistory?) {
        let formatter = RelativeTimeFormatter.of(zone: key?.timeZone)
        var runs: [Token: Row] = [:]
        var ticksWithoutRun: [Row] = []
        if let key, let token = key.token, let since = key.since.flatMap(Timestamp.parse) {
            runs[token] = Row(
                started: since, host: key.host ?? "", token: token, outcome: key.phase.rawValue,
                color: key.phase.color)
        }
        var lastLines: [Token: String] = [:]
        for run in [key?.last].compactMap(\.self) + (list?.runs ?? []) {
            (runs[run.token], lastLines[run.token]) = (Row(run), RunFormat.lastLine(run))
        }
        // If the job has no schedule, any recorded ticks belong to an earlier definition.
        let ticks = key?.job != nil && key?.timeZone == nil ? nil : history?.ticks
        for tick in ticks ?? [] {
            let lastLine = tick.token.flatMap { lastLines[$0] } ?? ""
            guard let row = Row(tick, lastLine: lastLine, formatter) else { continue }
            if let token = row.token { runs[token] = row } else { ticksWithoutRun.append(row) }
        }
        // Order runs by fencing token, because the clocks of their hosts may disagree.
        var rows = runs.sorted { $0.key < $1.key }.map(\.value)
        for row in ticksWithoutRun {
            let next = rows.firstIndex { $0.tick ?? $0.started > row.started }
            rows.insert(row, at: next ?? rows.endIndex)
        }
        (self.rows, self.formatter) = (rows, formatter)
    }

    /// Loads a job's runs from the host's cache, so that logs can be read without a quorum.
    ///
    /// Ticks are loaded only if `withTicks` is set, and require a quorum.
    init(of key: Key, _ client: HoldfastClient, withTicks: Bool = false) throws(APIFailure) {
        let document = try client.wait { try await $0.describe(key.text, stale: true) }
        self.init(
            document, try? client.wait { try await $0.runs(of: key.text, stale: true) },
            withTicks ? try? client.tickHistoryIfScheduled(key) : nil)
    }

    /// Returns the runs that were active, or whose tick was due, during the minute that starts at
    /// `parse`.
    func runs(at time: WallTime) -> [Row] {
        let minute = time..<WallTime(milliseconds: time.milliseconds + 60_000)
        return self.rows.filter { row in
            guard row.token != nil else { return false }
            return row.tick.map(minute.contains) == true
                || row.started < minute.upperBound && row.ended ?? self.formatter.now >= time
        }
    }

    func lines(last count: Int = .max, _ style: TerminalStyle) -> [String] {
        let hasTicks = self.rows.contains { $0.latenessSeconds != nil }
        let shown = self.rows.suffix(count)
        let hasCPU = shown.contains { $0.cpuSeconds != nil }
        let hasMemory = shown.contains { $0.peakMemoryBytes != nil }
        let usageTitles = (hasCPU ? ["CPU"] : []) + (hasMemory ? ["MEM"] : [])
        var table = Table(
            ["STARTED"] + (hasTicks ? ["LATE"] : []) + ["HOST", "DURATION", "RUN"] + usageTitles
                + ["RESULT"],
            rightAligned: ["LATE", "DURATION", "RUN", "CPU", "MEM"])
        for row in shown {
            var usage = hasCPU ? [row.cpuSeconds.map(Formatting.preciseDuration) ?? ""] : []
            if hasMemory { usage.append(row.peakMemoryBytes.map(RunFormat.size) ?? "") }
            let late = hasTicks ? [row.latenessSeconds.map(Formatting.preciseDuration) ?? ""] : []
            let texts =
                [self.formatter.format(row.started, isAligned: true)] + late
                + [row.host, row.durationText ?? "", row.token.map(String.init) ?? ""]
            table.add((texts + usage).map { .init($0) } + [.init(row.outcome, row.color)])
        }
        return table.lines(style, optionalColumns: ["LATE", "MEM", "CPU"])
    }
}

extension RunHistoryTable.Row {
    /// The formatted duration of the run, or `nil` if the run has not ended.
    var durationText: String? {
        self.ended.map {
            Formatting.preciseDuration(
                Double(max(0, $0.milliseconds - self.started.milliseconds)) / 1000)
        }
    }

    fileprivate init?(_ run: RunDocument) {
        guard let ended = Timestamp.parse(run.at) else { return nil }
        let hasFailed = run.failed
        self.init(
            started: WallTime(
                milliseconds: ended.milliseconds - Int64((run.durationSeconds ?? 0) * 1000)),
            ended: ended, host: run.host, token: run.token,
            outcome: (hasFailed && run.exitReason != .failedToStart && !run.wasEndedBySupervisor
                ? "failed: " : "")
                + RunFormat.outcome(run),
            color: hasFailed || run.exitReason == .lost
                ? .failure : run.killedAfterGrace == true ? .warning : nil,
            cpuSeconds: run.cpuSeconds, peakMemoryBytes: run.peakMemoryBytes)
    }

    fileprivate init?(
        _ tick: ScheduleTickDocument, lastLine: String, _ formatter: RelativeTimeFormatter
    ) {
        guard let time = Timestamp.parse(tick.tick) else { return nil }
        let result = (tick.result ?? "") + lastLine
        var outcome =
            switch tick.outcome {
            case .ran: result
            case .failed: "failed: \(result)"
            case .failedToStart: "failed to start: \(result)"
            case .lost:
                tick.code == nil && tick.signal == nil ? "lost with its host" : "lost: \(result)"
            case .held: "lost with its host, held until acknowledged"
            case .running: "running"
            case .skipped, .missed, .pending, .queued, .rescheduled, .undecided, .expired,
                .unknown, .none:
                formatter.replacingTimestamps(in: tick.text)
            }
        let hasRun = tick.started != nil
        if tick.count > 1 { outcome = "\(tick.count) ticks \(outcome)" }
        if hasRun, let attempts = tick.attempts, attempts > 1 { outcome += ", attempt \(attempts)" }
        if tick.isManual {
            outcome +=
                " (\(tick.isBackfill == true ? "backfill" : "manual")"
                + (tick.forTick.map { " for \(formatter.replacingTimestamps(in: $0))" } ?? "")
                + (tick.hasArguments == true ? ", with arguments)" : ")")
        }
        self.init(
            started: tick.started.flatMap(Timestamp.parse) ?? time,
            ended: tick.ended.flatMap(Timestamp.parse), tick: time, host: tick.host ?? "",
            token: hasRun ? tick.token : nil,
            latenessSeconds: tick.isManual ? nil : tick.lateSeconds, outcome: outcome,
            color: tick.outcome == .ran ? nil : tick.outcome.color,
            cpuSeconds: tick.cpuSeconds, peakMemoryBytes: tick.peakMemoryBytes)
    }
}
