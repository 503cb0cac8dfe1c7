internal import HoldfastAPI
internal import HoldfastCore

/// A run that has ended or is in progress, as tables and charts show it.
struct DisplayedRun {
    var token: UInt64
    var host: String
    var start: WallTime
    var seconds: Double
    var tone: StateTone
    var result: String
    /// The outcome, or `nil` if the run is in progress.
    var outcome: RunDocument?

    init?(_ run: RunDocument) {
        guard let end = Timestamp.parse(run.at) else { return nil }
        self.token = run.token
        self.host = run.host
        self.seconds = run.durationSeconds ?? 0
        self.start = WallTime(milliseconds: end.milliseconds - Int64(self.seconds * 1000))
        self.tone = StateTone(run)
        self.result = RunFormat.outcome(run)
        self.outcome = run
    }

    /// Describes the current run of a job, or returns `nil` if it has none.
    init?(currentOf job: KeyDocument, now: WallTime) {
        guard let token = job.token, let host = job.host,
            let start = job.since.flatMap(Timestamp.parse)
        else { return nil }
        self.token = token
        self.host = host
        self.start = start
        self.seconds = max(0, Double(now.milliseconds - start.milliseconds) / 1000)
        self.tone = .info
        self.result = "in progress"
    }
}

/// The geometry of the charts on a job's page.
///
/// Positions are percentages, so that the charts fit any width without scaling their text.
extension DashboardPage {
    /// The maximum number of runs in a chart.
    private static let chartedRunCount = 50
    /// The minimum width of a bar on the timeline, as a fraction of the timeline.
    private static let minBarWidth = 0.008

    /// Returns the timeline and the duration chart of `runs`, which are sorted oldest first.
    func charts(_ runs: [DisplayedRun]) -> TemplateFields? {
        let runs = runs.suffix(Self.chartedRunCount)
        guard let start = runs.map(\.start.milliseconds).min() else { return nil }
        let span = max(1, Double(self.now.milliseconds - start) / 1000)
        let lanes = Set(runs.map(\.host)).sorted().map { host -> TemplateFields in
            var (bars, marks) = ([TemplateFields](), [TemplateFields]())
            for run in runs where run.host == host {
                let width = min(1, max(run.seconds / span, Self.minBarWidth))
                let x = min(Double(run.start.milliseconds - start) / 1000 / span, 1 - width)
                // A run is healthy until it fails, and a mark shows how it ended.
                bars.append(self.bar(run, x: x, width: width) + ["tone": StateTone.good])
                guard run.tone != .good, run.outcome != nil else { continue }
                marks.append(
                    self.bar(run, x: x + width - Self.minBarWidth, width: Self.minBarWidth))
            }
            // The marks are drawn last, so that the next run does not cover them.
            bars += marks
            return ["host": host, "bars": bars]
        }
        let labels: [(tone: StateTone, label: String)] = [
            (.good, "running"), (.bad, "failed"), (.warn, "interrupted"), (.idle, "stopped"),
        ]
        let legend = labels.filter { entry in
            entry.tone == .good || runs.contains { $0.tone == entry.tone }
        }
        return [
            "lanes": lanes, "start": "\(Self.age(span)) ago", "middle": "\(Self.age(span / 2)) ago",
            "legend": legend.map { ["tone": $0.tone, "label": $0.label] as TemplateFields },
            "durations": self.durationChart(runs.filter { $0.outcome != nil }),
        ]
    }

    private func durationChart(_ runs: [DisplayedRun]) -> TemplateFields? {
        let sorted = runs.map(\.seconds).sorted()
        guard let longest = sorted.last, longest > 0 else { return nil }
        let top = Self.axisLimit(above: longest)
        let slot = 1 / Double(max(runs.count, 12))
        let bars = runs.enumerated().map { index, run in
            let height = min(1, max(run.seconds / top, 0.03))
            return self.bar(run, x: (Double(index) + 0.15) * slot, width: 0.7 * slot)
                + ["y": Self.percent(1 - height), "height": Self.percent(height)]
        }
        return [
            "bars": bars, "top": Self.duration(top), "half": Self.duration(top / 2),
            "median": Self.duration(sorted[sorted.count / 2]),
        ]
    }

    /// Returns a round number of seconds that is at least `seconds`, and whose half is round too.
    static func axisLimit(above seconds: Double) -> Double {
        let limits: [Double] = [
            0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 4, 6, 10, 20, 30, 60, 120, 240, 600, 1200, 1800,
            3600, 7200, 14_400, 28_800, 43_200, 86_400,
        ]
        return limits.first { $0 >= seconds } ?? (seconds / 172_800).rounded(.up) * 172_800
    }

    private func bar(_ run: DisplayedRun, x: Double, width: Double) -> TemplateFields {
        [
            "x": Self.percent(x), "width": Self.percent(width), "tone": run.tone,
            "link": self.url.with("run", "\(run.token)").description,
            "label": "\(self.text(run.start)), \(Self.duration(run.seconds)) on \(run.host): "
                + Self.shortened(run.result, to: 80),
        ]
    }

    /// Returns the rows of `run-table.html`, newest first.
    ///
    /// `isLinked` returns whether the page can show the output of a run.
    func rows(_ runs: [DisplayedRun], isLinked: (DisplayedRun) -> Bool) -> [TemplateFields] {
        runs.reversed().map { run in
            let token = "\(run.token)"
            return [
                "token": token, "isSelected": self.url["run"] == token, "tone": run.tone,
                "link": isLinked(run) ? self.url.with("run", token).description : "",
                "result": run.result, "started": self.absolute(run.start), "host": run.host,
                "duration": Self.duration(run.seconds),
                "cpu": run.outcome?.cpuSeconds.map(Self.duration),
                "memory": run.outcome?.peakMemoryBytes.map(RunFormat.size),
            ]
        }
    }
}
