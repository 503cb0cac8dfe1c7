import Glibc

/// Measures Holdfast against its performance targets, using real hosts on this machine.
///
///     holdfast-benchmark DIRECTORY [PART…]
///
/// DIRECTORY must be empty, have a short path, and be on the disk to measure. PART is one of
/// the names in `parts`. By default all parts run.
///
/// The results are printed to standard output as a table. The exit status is 0 if every target was
/// met, 1 if a target was missed, and 70 if a measurement failed.
///
/// All child processes exit when the benchmark exits, even if it is killed.
@main
enum Benchmark {
    private static let parts = [
        "sizes", "guard", "runner", "peers", "etcd", "postgresql", "footprint", "changes", "child",
        "crowd", "host", "schedules", "sequences", "votes", "dashboard", "failures", "forgetting",
        "keys", "scale",
    ]
    private static let shortLeaseSeconds = 2.0
    private static let defaultLeaseSeconds = 6.0

    static func main() {
        let arguments = Array(CommandLine.arguments.dropFirst())
        let requestedParts = arguments.dropFirst()
        guard let directory = arguments.first, directory.hasPrefix("/"),
            requestedParts.allSatisfy(Self.parts.contains)
        else {
            BenchmarkReport.log(
                "usage: holdfast-benchmark DIRECTORY [\(Self.parts.joined(separator: "|"))]")
            exit(64)
        }
        do {
            let report = try Self.measure(
                directory, Set(requestedParts.isEmpty ? Self.parts[...] : requestedParts))
            report.printTables()
            print("load average at the end: \(try ProcessMetrics.read("/proc/loadavg"))")
            exit(report.meetsAllTargets ? 0 : 1)
        } catch {
            BenchmarkReport.log("\(error)")
            exit(70)
        }
    }

    private static func measure(_ directory: String, _ parts: Set<String>) throws -> BenchmarkReport
    {
        var report = BenchmarkReport()
        BenchmarkReport.log("load: \(try ProcessMetrics.read("/proc/loadavg"))")
        let baselines = try Baselines.measure(directory)
        report.add("baseline: fdatasync of a 4 KiB overwrite", baselines.sync)
        report.add("baseline: 200-byte loopback round trip", baselines.loopback)
        report.add("baseline: Unix socket round trip", baselines.unixSocket)
        report.add("baseline: posix_spawn → exec", baselines.spawn)
        report.add("baseline: posix_spawn → job's first line", baselines.firstLine)
        report.add("baseline: child killed → reaped", baselines.killAndReap)
        report.add("baseline: /bin/true, start → exit", baselines.emptyProgram)
        if parts.contains("sizes") {
            for name in ["holdfast", "holdfast-cli", "holdfastd", "holdfast-guard", "holdfast-run"]
            {
                let program = "\(BenchmarkExecutables.directory)/\(name)"
                report.add("size of \(name)", try BenchmarkExecutables.fileMegabytes(program), "MB")
            }
        }
        if parts.contains("guard") { try GuardBenchmark.measure(directory, baselines, &report) }
        if parts.contains("runner") { try RunnerBenchmark.measure(directory, baselines, &report) }
        if parts.contains("scale") {
            try ScaleBenchmark.measure(directory, leaseSeconds: Self.defaultLeaseSeconds, &report)
        }
        if !parts.isSubset(of: ["sizes", "guard", "runner", "scale"]) {
            try Self.measureHosts(directory, parts, baselines, &report)
        }
        return report
    }

    private static func measureHosts(
        _ directory: String, _ parts: Set<String>, _ baselines: Baselines,
        _ report: inout BenchmarkReport
    ) throws {
        var measured = report
        defer { report = measured }
        if !parts.isDisjoint(with: ["changes", "child", "host", "crowd"]) {
            try Self.measureOnDefaultCluster(directory, parts, baselines, &measured)
        }
        if parts.contains("schedules") {
            try BenchmarkCluster.run(directory + "/ticks", leaseSeconds: Self.defaultLeaseSeconds) {
                cluster in
                try ScheduleBenchmark.measure(cluster, for: 90, &measured)
            }
        }
        if parts.contains("sequences") {
            try BenchmarkCluster.run(directory + "/numbers", leaseSeconds: Self.defaultLeaseSeconds)
            { cluster in
                try SequenceBenchmark.measure(cluster, baselines, &measured)
            }
        }
        if parts.contains("votes") {
            try BenchmarkCluster.run(directory + "/votes", leaseSeconds: Self.defaultLeaseSeconds) {
                cluster in
                try ReconfigurationBenchmark.measure(
                    cluster, values: 10_000, target: 0.05, &measured)
                try ReconfigurationBenchmark.measure(
                    cluster, values: 200_000, target: Self.defaultLeaseSeconds / 3, &measured)
            }
        }
        let isolatedParts = [
            ("peers", PeerComparison.measure),
            ("etcd", EngineBenchmark.measureEtcd),
            ("postgresql", EngineBenchmark.measurePostgreSQL),
            ("footprint", FootprintBenchmark.measureValues),
            ("footprint", FootprintBenchmark.measureSchedules),
            ("footprint", FootprintBenchmark.measureIdleSchedules),
            ("dashboard", DashboardBenchmark.measure),
            ("failures", MassFailureBenchmark.measure),
            ("forgetting", TombstoneGCBenchmark.measure),
            ("keys", TemplateKeyBenchmark.measureStarts),
            ("keys", TemplateKeyBenchmark.measureChurn),
        ]
        for (index, (name, measure)) in isolatedParts.enumerated() where parts.contains(name) {
            try BenchmarkCluster.run(
                "\(directory)/\(name)\(index)", leaseSeconds: Self.defaultLeaseSeconds
            ) {
                try measure($0, &measured)
            }
        }
        guard parts.contains("host") else { return }
        try BenchmarkCluster.run(directory + "/fast", leaseSeconds: Self.shortLeaseSeconds) {
            cluster in
            try FailoverBenchmark.measureFailover(cluster, rounds: 5, &measured)
        }
    }

    private static func measureOnDefaultCluster(
        _ directory: String, _ parts: Set<String>, _ baselines: Baselines,
        _ report: inout BenchmarkReport
    ) throws {
        var measured = report
        defer { report = measured }
        try BenchmarkCluster.run(directory + "/usual", leaseSeconds: Self.defaultLeaseSeconds) {
            cluster in
            if parts.contains("changes") {
                try JobLatencyBenchmark.measure(cluster, baselines, &measured)
            }
            if parts.contains("child") {
                try FailoverBenchmark.measureRestart(cluster, baselines, &measured)
            }
            if parts.contains("host") {
                try FailoverBenchmark.measureFailover(cluster, rounds: 1, &measured)
            }
            if parts.contains("crowd") {
                try ManyJobsBenchmark.measure(cluster, idleSeconds: 30, &measured)
            }
        }
    }
}
