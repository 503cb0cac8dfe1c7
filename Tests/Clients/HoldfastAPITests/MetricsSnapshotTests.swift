import HoldfastAPI
import HoldfastDaemon
import Testing

@Suite("Status page and metrics")
struct MetricsSnapshotTests {
    private static func snapshot(hasQuorum: Bool = true) -> MetricsSnapshot {
        var metrics = AgentMetrics()
        metrics.events["ended"] = 7
        for seconds in [1.0, 2, 1000] { metrics.recordTickLateness(seconds: seconds) }
        return MetricsSnapshot(
            status: StatusDocument(
                cluster: "prod", clusterID: nil, host: "h1", version: "1.2",
                quorum: .init(have: 1, need: 2, of: 3, ok: hasQuorum), voterState: "voting",
                session: .init(epoch: 1, state: "open", leaseRemainingSeconds: 4.5),
                containment: "cgroup",
                users: "any", jobs: .init(running: 2, failed: 1),
                summary: "it & they"), hostMetrics: metrics)
    }

    @Test("Each metric has one HELP line, and label values are escaped")
    func metricsFormat() {
        var snapshot = Self.snapshot()
        var timer = ScheduledJobDocument(key: "a \"b\"\\c\n", state: .scheduled, schedule: "")
        timer.next = "2026-07-01T12:00:00.500Z"
        var unmeasured = timer
        unmeasured.key = "beyond-the-limit"
        snapshot.timers = [timer, unmeasured]
        snapshot.jobMetrics = JobMetrics(jobs: [.init(key: timer.key, hasFailed: true)])
        #expect(!snapshot.prometheusText.contains(unmeasured.key))
        let lines = snapshot.prometheusText.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.last == "")
        let documentedNames = lines.filter { $0.hasPrefix("# HELP") }.map {
            $0.split(separator: " ")[2]
        }
        #expect(Set(documentedNames).count == documentedNames.count)
        #expect(lines.contains("holdfast_jobs{state=\"failed\"} 1"))
        #expect(lines.contains("holdfast_events_total{kind=\"ended\"} 7"))
        #expect(lines.contains(#"holdfast_job_failed{key="a \"b\"\\c\n"} 1"#))
        #expect(lines.contains("holdfast_runs_total{result=\"failed\"} 0"))
        let next = lines.first { $0.hasPrefix("holdfast_schedule_next_run_timestamp_seconds{") }
        #expect(next?.hasSuffix("} 1782907200.5") == true)
        let lateness = lines.filter { $0.hasPrefix("holdfast_tick_lateness") }
        #expect(
            lateness.map { $0.split(separator: " ")[1] }
                == ["0", "0", "0", "1", "2", "2", "2", "3", "1003.0", "3"])
        #expect(Self.snapshot(hasQuorum: false).prometheusText.contains("\nholdfast_quorum 0\n"))
    }
}
