import Glibc

/// The results of a benchmark run, printed as tables.
struct BenchmarkReport {
    private struct Row {
        var cells: [String]
        var isMet: Bool?
    }

    private static let headers = [
        "measurement", "p50", "p99", "baseline", "p50/baseline", "target", "",
    ]
    private static let comparisonHeaders = [
        "workload", "Holdfast", "peer", "", "ratio", "worst to best round", "target", "",
    ]
    private var rows: [Row] = []
    private var comparisons: [Row] = []

    /// Whether every target was met.
    var meetsAllTargets: Bool { !(self.rows + self.comparisons).contains { $0.isMet == false } }

    /// Adds a latency row, with an optional baseline and an optional upper limit for the median.
    ///
    /// All values are in seconds.
    mutating func add(
        _ name: String, _ sample: LatencySample, baseline: Double? = nil, target: Double? = nil
    ) {
        let median = sample.median
        self.rows.append(
            Row(
                cells: [
                    name, Self.formatDuration(median), Self.formatDuration(sample.quantile(0.99)),
                    baseline.map(Self.formatDuration) ?? "",
                    baseline.map { Self.formatNumber(median / $0) } ?? "",
                    target.map { "≤ " + Self.formatDuration($0) } ?? "",
                ], isMet: target.map { median <= $0 }))
        self.printProgress()
    }

    /// Adds a row with a single value.
    ///
    /// `target` is an upper limit for the value, and `atLeast` is a lower limit.
    mutating func add(
        _ name: String, _ value: Double, _ unit: String, target: Double? = nil,
        atLeast: Double? = nil
    ) {
        let bound = target.map { "≤ \(Self.formatNumber($0)) \(unit)" }
        let goal = atLeast.map { "≥ \(Self.formatNumber($0)) \(unit)" }
        self.rows.append(
            Row(
                cells: [
                    name, "\(Self.formatNumber(value)) \(unit)", "", "", "", bound ?? goal ?? "",
                ], isMet: target.map { value <= $0 } ?? atLeast.map { value >= $0 }))
        self.printProgress()
    }

    /// Adds the comparison of Holdfast with a peer.
    ///
    /// - Parameters:
    ///   - name: The name of the workload.
    ///   - ours: Holdfast's result in each round.
    ///   - peer: The name of the peer.
    ///   - theirs: The peer's result in each round.
    ///   - isRate: Whether the results are operations per second, instead of seconds.
    ///   - target: The lower limit for the ratio of the medians.
    mutating func addComparison(
        _ name: String, _ ours: [Double], with peer: String, _ theirs: [Double], isRate: Bool,
        target: Double?
    ) {
        let ratio = { (ours: Double, theirs: Double) in isRate ? ours / theirs : theirs / ours }
        let format = { isRate ? Self.formatNumber($0) + "/s" : Self.formatDuration($0) }
        let medians = (ours: LatencySample(ours).median, theirs: LatencySample(theirs).median)
        let (median, rounds) = (ratio(medians.ours, medians.theirs), zip(ours, theirs).map(ratio))
        let spread = [rounds.min(), rounds.max()].map { Self.formatNumber($0 ?? 0) }
        self.comparisons.append(
            Row(
                cells: [
                    name, format(medians.ours), peer, format(medians.theirs),
                    Self.formatNumber(median), spread.joined(separator: " to "),
                    target.map { "≥ " + Self.formatNumber($0) } ?? "",
                ], isMet: target.map { median >= $0 }))
    }

    /// Adds a row that explains why a measurement was skipped.
    mutating func addNote(_ text: String) {
        self.rows.append(
            Row(cells: [text] + [String](repeating: "", count: Self.headers.count - 2), isMet: nil))
        self.printProgress()
    }

    /// Prints the latest row to standard error immediately, to show progress.
    private func printProgress() {
        guard let row = self.rows.last else { return }
        Self.log(row.cells.filter { !$0.isEmpty }.joined(separator: "  "))
    }

    static func log(_ text: String) {
        let line = "benchmark: \(text)\n"
        _ = write(STDERR_FILENO, line, line.utf8.count)
    }

    func printTables() {
        Self.printTable(self.rows, Self.headers)
        guard !self.comparisons.isEmpty else { return }
        print("\nA ratio above 1 means that Holdfast is faster.")
        Self.printTable(self.comparisons, Self.comparisonHeaders)
    }

    private static func printTable(_ rows: [Row], _ headers: [String]) {
        let rows = rows.map { row in
            row.cells + [row.isMet.map { $0 ? "met" : "MISSED" } ?? ""]
        }
        let widths = headers.indices.map { column in
            ([headers] + rows).map { $0[column].count }.max() ?? 0
        }
        for row in [headers] + rows {
            let cells = row.indices.map { column in
                let padding = String(repeating: " ", count: widths[column] - row[column].count)
                return column == 0 ? row[column] + padding : padding + row[column]
            }
            print(cells.joined(separator: "  "))
        }
    }

    private static func formatDuration(_ seconds: Double) -> String {
        switch seconds {
        case 1...: "\(Self.formatNumber(seconds)) s"
        case 1e-3...: "\(Self.formatNumber(seconds * 1e3)) ms"
        default: "\(Self.formatNumber(seconds * 1e6)) µs"
        }
    }

    /// Formats a number with three digits, or as an integer if it is 100 or more.
    private static func formatNumber(_ value: Double) -> String {
        let factor = value < 10 ? 100.0 : value < 100 ? 10 : 1
        let rounded = (value * factor).rounded() / factor
        return factor == 1 ? "\(Int(rounded))" : "\(rounded)"
    }
}
