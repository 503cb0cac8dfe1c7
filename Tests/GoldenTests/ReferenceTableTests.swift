import Foundation
import HoldfastAPI
import HoldfastCore
import HoldfastDaemon
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords
import HoldfastSequences
import HoldfastSpec
import Testing

@Suite("Golden files: tables in the manual")
struct ReferenceTableTests {
    @Test("metrics.md lists every metric")
    func metrics() throws {
        let text = Self.overview.prometheusText
        let pattern = /# HELP (\w+) (.*)\n# TYPE \w+ (\w+)\n\w+(.*)/
        let rows = text.matches(of: pattern).map { match in
            let labels = match.4.matches(of: /(\w+)="/).map { "`\($0.1)`" }.joined(separator: ", ")
            return "| `\(match.1)` | \(match.3) | \(labels) | \(match.2) |"
        }
        let source = try String(
            contentsOf: GoldenSet.repository.appending(
                path: "Sources/Agent/HoldfastDaemon/Metrics/MetricsSnapshot.swift"),
            encoding: .utf8)
        let calls = source.components(separatedBy: "  metric(").count - 1
        #expect(rows.count == calls, "'overview' needs a sample for every metric")
        try GoldenSet.check(
            referencePage: "metrics.md",
            ["| Metric | Type | Labels | Description |", "|---|---|---|---|"] + rows)
    }

    @Test("limits.md matches the limits in the code")
    func limits() throws {
        let (api, locks) = (APILimits(), LockQuota())
        let counts: KeyValuePairs<String, Int> = [
            "Hosts in a cluster": Limits.hostCount,
            "Jobs and lock holders on a host": Limits.runCount,
            "Jobs in a jobs file": Limits.jobsPerFile,
            "Job ports and sockets in a cluster": Limits.jobPortCount,
            "Words in `command`": Limits.argumentCount,
            "Words in `on_failure`, `on_recovery` or `renumbered`": Limits.hookArgumentCount,
            "Variables in `env`": Limits.jobEnvironmentCount,
            "Labels in one mapping": Limits.labelCount,
            "Groups of a job's user": Limits.groupCount,
            "Ticks in a schedule's history": Limits.keptTickCount,
            "Queued ticks of a schedule": Limits.queuedTickCount,
            "Retries of a tick": Limits.retryCount,
            "Running tasks of a queue": Int(QueuePolicy.slotLimit),
            "Holders of a lock": Limits.lockPermitCount,
            "Waiters for a lock": Limits.lockWaiterCount,
            "Locks held or awaited on a host, per user": locks.perUser,
            "Locks held or awaited on a host, for all users": locks.allUsers,
            "Free sequences": IDSequenceStateMachine.sequenceLimit,
            "Numbers in one `seq next`": Limits.numbersPerCall,
            "API connections to a host, per user": api.connections.perUser,
            "Waiting API requests on a host, per user": api.longRequests.perUser,
            "Log streams on a host, per user": api.logStreams.perUser,
        ]
        let sizes: KeyValuePairs<String, Int> = [
            "Name of a job, lock, key or bucket": Limits.keyBytes,
            "Name of a host or cluster": Limits.hostNameBytes,
            "Name of a queue": QueuePolicy.nameBytes,
            "Name of a sequence": Limits.sequenceNameBytes,
            "Name of a label": Limits.labelNameBytes,
            "Value of a label": Limits.labelValueBytes,
            "Jobs file": Limits.specFileBytes,
            "Commands and `env` of a job": Limits.jobCommandBytes,
            "`on_failure` or `on_recovery`, with `env`": Limits.alertCommandBytes,
            "All fields of a job, encoded": Limits.jobBytes,
            "Task": QueuedTask.byteLimit,
            "Value in the key-value store": Limits.entryBytes,
            "Body of an API request": api.maxBodyBytes,
            "API requests and unread responses on a host, per user": api.bufferedBytes.perUser,
        ]
        let limits =
            counts.map { ($0, $1.formatted(.number.locale(Locale(identifier: "en_US")))) }
            + sizes.map { ($0, Self.size($1)) }
        #expect(Set(Self.testedSizes.keys).isSubset(of: limits.map(\.0)))
        let rows = limits.map { "| \($0) | \($1) | \(Self.testedSizes[$0] ?? $1) |" }
        try GoldenSet.check(
            referencePage: "limits.md", ["| Subject | Limit | Tested |", "|---|---|---|"] + rows)
    }

    /// The largest tested size of each limit that has not been reached on real hosts.
    private static let testedSizes = [
        "Hosts in a cluster": "60 real, 1,000 simulated",
        "Jobs and lock holders on a host": "1,000",
        "Groups of a job's user": "Unit tests only",
        "Ticks in a schedule's history": "Unit tests only",
        "Queued ticks of a schedule": "Unit tests only",
        "Retries of a tick": "Unit tests only",
        "Labels in one mapping": "Unit tests only",
        "Waiters for a lock": "860",
        "Locks held or awaited on a host, per user": "600",
        "Locks held or awaited on a host, for all users": "860",
        "API connections to a host, per user": "1,000",
        "Waiting API requests on a host, per user": "Only a lower limit",
        "Log streams on a host, per user": "Unit tests only",
        "Name of a host or cluster": "Unit tests only",
        "Name of a label": "Unit tests only",
        "Value of a label": "Unit tests only",
        "Jobs file": "9 MiB",
        "All fields of a job, encoded": "130 KiB",
        "API requests and unread responses on a host, per user": "Only a lower limit",
    ]

    private static func size(_ bytes: Int) -> String {
        if bytes.isMultiple(of: 1 << 20) { return "\(bytes >> 20) MiB" }
        return bytes.isMultiple(of: 1 << 10) ? "\(bytes >> 10) KiB" : "\(bytes) bytes"
    }

    /// A dashboard snapshot with a sample for every metric.
    private static var overview: MetricsSnapshot {
        var timer = ScheduledJobDocument(key: "report", state: .scheduled, schedule: "@daily")
        (timer.next, timer.outcome) = ("2026-07-01T12:00:00.000Z", .ran)
        var hostMetrics = AgentMetrics()
        (hostMetrics.events, hostMetrics.queueLengths) = (["started": 1], ["disk": 0])
        var status = StatusDocument(
            cluster: "prod", clusterID: nil, host: "h1", version: "1",
            quorum: .init(have: 1, need: 1, of: 1, ok: true), voterState: "voting",
            session: .init(epoch: 1, state: "open", leaseRemainingSeconds: 1),
            containment: "cgroup",
            users: "any", jobs: .init(running: 1, failed: 0), summary: "")
        var engine = EngineDocument(name: "etcd", voter: "h1", standbys: [])
        (engine.ok, engine.latencySeconds) = (true, 1)
        status.engine = engine
        status.mixedPools = []
        status.deployments = [
            DeploymentDocument(
                number: 1, state: .rolling, started: "", jobs: 1, done: 0, summary: "")
        ]
        let host = HostDocument(
            host: "h1", state: .up, epoch: 1, address: "", isSelf: true, running: 1)
        var job = JobMetrics.Job(key: "report", hasFailed: false)
        (job.isUp, job.restartCount) = (true, 0)
        (job.lastDurationSeconds, job.lastSuccessUnixSeconds) = (1, 1)
        job.taskCounts = [.pending: 1]
        var snapshot = MetricsSnapshot(
            status: status, hosts: [host], timers: [timer], hostMetrics: hostMetrics)
        snapshot.jobMetrics = JobMetrics(jobs: [job])
        return snapshot
    }
}
