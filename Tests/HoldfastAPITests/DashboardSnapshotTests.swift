import HoldfastAPI
import HoldfastDaemon
import Testing

@Suite("Status page and metrics")
struct DashboardSnapshotTests {
    private static func snapshot(hasQuorum: Bool = true, _ keys: [KeyDocument] = [])
        -> DashboardSnapshot
    {
        var metrics = AgentMetrics()
        metrics.events["ended"] = 7
        for seconds in [1.0, 2, 1000] { metrics.recordTickLateness(seconds: seconds) }
        return DashboardSnapshot(
            status: StatusDocument(
                cluster: "prod", clusterID: nil, host: "h1", version: "1.2",
                quorum: .init(have: 1, need: 2, of: 3, ok: hasQuorum), voterState: "voting",
                session: .init(epoch: 1, state: "open", leaseRemainingSeconds: 4.5),
                containment: "cgroup",
                users: "any", warnings: ["a < b"], jobs: .init(running: 2, failed: 1),
                summary: "it & they"), keys: keys, hostMetrics: metrics)
    }

    private static func key(_ name: String, failed: Bool) -> KeyDocument {
        var key = KeyDocument(key: name, state: .finished, basis: .cached, desiredState: .running)
        key.last = RunDocument(
            token: 1, host: "<i>", exitReason: .exited, code: 3, at: "2026-07-01T12:00:00.000Z")
        key.last?.failed = failed
        return key
    }

    @Test("User-controlled text is HTML-escaped on the status page")
    func htmlEscaping() {
        let malicious = "<script>alert('1')</script>\" onload=\"x"
        let page = Self.snapshot([Self.key(malicious, failed: true)]).html
        #expect(
            !page.contains("<script") && !page.contains("<i>") && !page.contains("\" onload=\""))
        #expect(
            page.contains("&lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;&quot; onload=&quot;x"))
        #expect(page.contains("a &lt; b") && page.contains("it &amp; they"))
        #expect(page.contains("exited with status 3 on &lt;i&gt;"))
    }

    @Test("A page that shows only some keys says so and still reports the other failures")
    func truncatedKeyList() {
        let keys = Array(
            repeating: Self.key("a", failed: false), count: DashboardSnapshot.maxLoadedKeys)
        let page = Self.snapshot(keys).html
        #expect(page.contains("only the first 10000 keys") && page.contains("<p class=\"bad\">"))
        #expect(!Self.snapshot(Array(keys.dropLast())).html.contains("only the first"))
    }

    @Test("The page title shows the most serious problem")
    func titleShowsProblem() {
        let failed = [Self.key("a", failed: true), Self.key("b", failed: false)]
        #expect(Self.snapshot(failed).html.contains("<title>1 failed: prod</title>"))
        #expect(
            Self.snapshot(hasQuorum: false, failed).html.contains("<title>no quorum: prod</title>"))
        #expect(Self.snapshot().html.contains("<title>prod</title>"))
    }

    @Test("Each metric has one HELP line, and label values are escaped")
    func metricsFormat() {
        var snapshot = Self.snapshot()
        var timer = ScheduledJobDocument(key: "a \"b\"\\c\n", state: .scheduled, schedule: "")
        timer.next = "2026-07-01T12:00:00.500Z"
        timer.outcome = .lost
        snapshot.timers = [timer]
        let lines = snapshot.prometheusText.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.last == "")
        let documentedNames = lines.filter { $0.hasPrefix("# HELP") }.map {
            $0.split(separator: " ")[2]
        }
        #expect(Set(documentedNames).count == documentedNames.count)
        #expect(lines.contains("holdfast_jobs{state=\"failed\"} 1"))
        #expect(lines.contains("holdfast_events_total{kind=\"ended\"} 7"))
        #expect(lines.contains(#"holdfast_schedule_last_failed{key="a \"b\"\\c\n"} 1"#))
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
