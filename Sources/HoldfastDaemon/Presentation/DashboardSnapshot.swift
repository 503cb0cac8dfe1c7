package import HoldfastAPI
import HoldfastCore
import HoldfastJSON

/// A snapshot of the cluster's state, from which the status page and the Prometheus metrics are
/// rendered.
///
/// The page needs no authentication, so the snapshot contains no job definitions or output.
package struct DashboardSnapshot: Sendable {
    /// The maximum number of keys that the server loads into a snapshot.
    package static let maxLoadedKeys = 10_000

    package var status: StatusDocument
    package var hosts: [HostDocument]
    /// The jobs and locks, sorted by key and without job definitions.
    package var keys: [KeyDocument]
    package var timers: [ScheduledJobDocument]
    package var hostMetrics: AgentMetrics

    package init(
        status: StatusDocument, hosts: [HostDocument] = [], keys: [KeyDocument] = [],
        timers: [ScheduledJobDocument] = [], hostMetrics: AgentMetrics = AgentMetrics()
    ) {
        self.status = status
        self.hosts = hosts
        self.keys = keys
        self.timers = timers
        self.hostMetrics = hostMetrics
    }
}

// MARK: Prometheus metrics

extension DashboardSnapshot {
    /// The metrics in the Prometheus text exposition format, version 0.0.4.
    package var prometheusText: String {
        var out = ""
        func metric(
            _ name: String, _ help: String, _ samples: [(labels: String, value: String)],
            type: String = "gauge"
        ) {
            guard !samples.isEmpty else { return }
            out += "# HELP holdfast_\(name) \(help)\n# TYPE holdfast_\(name) \(type)\n"
            let name = type == "histogram" ? name + "_bucket" : name
            for sample in samples {
                let labels = sample.labels.isEmpty ? "" : "{\(sample.labels)}"
                out += "holdfast_\(name)\(labels) \(sample.value)\n"
            }
        }
        func label(_ name: String, _ value: String) -> String {
            guard value.utf8.contains(where: { $0 == 0x5C || $0 == 0x22 || $0 == 0x0A }) else {
                return "\(name)=\"\(value)\""
            }
            let escaped = value.unicodeScalars.flatMap { character in
                switch character {
                case "\\": #"\\"#
                case "\"": #"\""#
                case "\n": #"\n"#
                default: String(character)
                }
            }
            return "\(name)=\"\(String(escaped))\""
        }
        let (quorum, jobs) = (self.status.quorum, self.status.jobs)
        metric(
            "info", "Version and host name of the agent.",
            [(label("version", self.status.version) + "," + label("host", self.status.host), "1")])
        metric(
            "quorum", "Whether this host can reach a majority of the voters.",
            [("", quorum.ok ? "1" : "0")])
        metric(
            "problem", "Whether 'holdfast status' reports this kind of problem on this host.",
            ClusterProblemDocument.Kind.allCases.filter { $0 != .unknown }.map { kind in
                let isPresent = self.status.problems.contains { $0.kind == kind }
                return (label("kind", kind.rawValue), isPresent ? "1" : "0")
            })
        metric("voters", "Number of voters.", [("", "\(quorum.of)")])
        metric(
            "voters_reachable", "Number of voters that this host can reach.",
            [("", "\(quorum.have)")])
        metric(
            "lease_active", "Whether this host has an active lease and can run jobs.",
            [("", self.status.session.state == "open" ? "1" : "0")])
        metric(
            "lease_remaining_seconds", "Time until this host's lease expires if it is not renewed.",
            self.status.session.leaseRemainingSeconds.map { [("", "\($0)")] } ?? [])
        metric(
            "jobs", "Number of jobs and locks in each state.",
            [
                ("running", jobs.running), ("frozen", jobs.frozen), ("pending", jobs.pending),
                ("starting", jobs.starting ?? 0), ("backoff", jobs.backoff),
                ("scheduled", jobs.scheduled),
                ("stopped", jobs.stopped), ("finished", jobs.finished ?? 0),
                ("failed", jobs.failed), ("locked", jobs.locked),
            ].map { (label("state", $0.0), "\($0.1)") })
        metric(
            "jobs_last_failed",
            "Number of jobs whose last run failed, excluding jobs in the failed state.",
            [("", "\(jobs.lastFailed ?? 0)")])
        metric(
            "host_up", "Whether the host has an active lease and is reachable.",
            self.hosts.filter { $0.state != .removed }
                .map { (label("host", $0.host), $0.state == .up ? "1" : "0") })
        metric(
            "host_jobs", "Number of jobs running on the host.",
            self.hosts.filter { $0.state != .removed }
                .map { (label("host", $0.host), "\($0.running)") })
        metric(
            "schedule_next_run_timestamp_seconds", "Unix time of the next run of a scheduled job.",
            self.timers.compactMap { timer in
                timer.next.flatMap(Timestamp.parse).map {
                    (label("key", timer.key), "\(Double($0.milliseconds) / 1000)")
                }
            })
        metric(
            "schedule_last_failed", "Whether the last run of a scheduled job failed or was lost.",
            self.timers.compactMap { timer in
                timer.outcome.map { (label("key", timer.key), $0.isFailure ? "1" : "0") }
            })
        metric(
            "loop_longest_wait_seconds",
            "Longest delay on the event loop that renews the lease, since the agent started.",
            [("", "\(self.status.loop.longestWaitSeconds)")])
        metric(
            "events_total", "Number of events since the agent started, by kind.",
            self.hostMetrics.events.sorted { $0.key < $1.key }.map {
                (label("kind", $0.key), "\($0.value)")
            },
            type: "counter")
        metric(
            "runs_total",
            "Number of completed runs in the cluster that this agent has seen, by result.",
            self.hostMetrics.runs.sorted { $0.key < $1.key }.map {
                (label("result", $0.key), "\($0.value)")
            },
            type: "counter")
        metric(
            "commits_total", "Number of durable disk commits by this agent.",
            [("", "\(self.hostMetrics.commits)")], type: "counter")
        metric(
            "queue_length",
            "Length of the agent's internal queues of writes, requests, lock waiters, "
                + "tasks and ticks.",
            self.hostMetrics.queueLengths.sorted { $0.key < $1.key }.map {
                (label("queue", $0.key), "\($0.value)")
            })
        metric(
            "host_lease_number",
            "Number of the host's current lease. It increases with each new lease.",
            self.hosts.compactMap { host in host.epoch.map { (label("host", host.host), "\($0)") } }
        )
        let bounds = AgentMetrics.latenessBounds.map { "\($0)" } + ["+Inf"]
        metric(
            "tick_lateness_seconds",
            "Delay between the scheduled time of a tick and the start of its run.",
            zip(bounds, self.hostMetrics.lateness).map { (label("le", $0), "\($1)") },
            type: "histogram"
        )
        out += "holdfast_tick_lateness_seconds_sum \(self.hostMetrics.latenessSumSeconds)\n"
        out += "holdfast_tick_lateness_seconds_count \(self.hostMetrics.lateness.last ?? 0)\n"
        return out
    }
}

extension ScheduleTickDocument.Outcome {
    fileprivate var isFailure: Bool {
        switch self {
        case .failed, .failedToStart, .lost, .held: true
        case .ran, .running, .missed, .skipped, .pending, .queued, .rescheduled, .undecided,
            .expired, .unknown, .none:
            false
        }
    }
}

// MARK: HTML page

extension DashboardSnapshot {
    /// The status page as a self-contained HTML document without scripts.
    package var html: String {
        let failed = self.keys.filter(\.hasFailed)
        let isPartial = self.keys.count >= Self.maxLoadedKeys
        let hasFailures = !failed.isEmpty || isPartial && self.status.jobs.failed > 0
        let summaryClass =
            self.status.quorum.ok && self.status.problems.isEmpty && !hasFailures ? "good" : "bad"
        var out = """
            <!doctype html>
            <html lang="en">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width">
            <meta http-equiv="refresh" content="5">
            <title>\(Self.escape(self.title(failed.count)))</title>
            <style>\(Self.style)</style>
            </head>
            <body>
            <h1>\(Self.escape(self.status.cluster.isEmpty ? "No cluster" : self.status.cluster))</h1>
            <p class="\(summaryClass)">\(Self.escape(self.status.summary))</p>

            """
        for problem in self.status.problems {
            out += "<p class=\"bad\">\(Self.escape(problem.text))</p>\n"
            out += "<p>Hint: \(Self.escape(problem.hint))</p>\n"
        }
        for warning in self.status.warnings + self.status.missing.map(\.text) {
            out += "<p class=\"doubtful\">\(Self.escape(warning))</p>\n"
        }
        if isPartial {
            out +=
                "<p class=\"doubtful\">This page covers only the first \(self.keys.count) keys. "
                + "Run 'holdfast ps --failed' to check all keys.</p>\n"
        }
        out += Self.table(
            "Failed", ["Key", "Reason"],
            failed.prefix(Self.maxFailedRows).map { [$0.key, Self.failureReason($0)] }, ["", "bad"])
        if failed.count > Self.maxFailedRows {
            out += "<p>… and \(failed.count - Self.maxFailedRows) more: holdfast ps --failed</p>\n"
        }
        out += Self.table(
            "Hosts", ["Host", "State", "Jobs", "Voter", "Version"],
            self.hosts.filter { $0.state != .removed }.map {
                [
                    $0.host, $0.state.rawValue, "\($0.running)", $0.isVoter ? "yes" : "",
                    $0.version ?? "",
                ]
            })
        out += Self.table(
            "Next runs", ["Key", "In", "Last"],
            self.timers.prefix(Self.maxTimerRows).map {
                [
                    $0.key, $0.remainingSeconds.map(Self.formatDuration) ?? $0.state.rawValue,
                    $0.result ?? "",
                ]
            })
        out += Self.table(
            "Jobs (\(self.keys.count))", ["Key", "State", "Host"],
            self.keys.prefix(Self.maxKeyRows).map {
                [$0.key, $0.hasFailed ? "failed" : $0.state.rawValue, $0.host ?? ""]
            })
        if self.keys.count > Self.maxKeyRows {
            out += "<p>… and \(self.keys.count - Self.maxKeyRows) more: holdfast ps</p>\n"
        }
        return out
            + "<footer>\(Self.escape(self.status.host)), Holdfast \(self.status.version)</footer>\n</body>\n</html>\n"
    }

    private static let maxFailedRows = 50
    private static let maxTimerRows = 20
    private static let maxKeyRows = 5000

    private func title(_ failed: Int) -> String {
        let name = self.status.cluster.isEmpty ? "Holdfast" : self.status.cluster
        if !self.status.quorum.ok { return "no quorum: \(name)" }
        if let problem = self.status.problems.first { return "\(problem.kind.rawValue): \(name)" }
        return failed > 0 ? "\(failed) failed: \(name)" : name
    }

    private static func failureReason(_ key: KeyDocument) -> String {
        let lastRun = key.last.map { last in
            // The page needs no authentication, so it omits the details in the message.
            if let cause = last.cause, last.failed {
                return "\(cause.rawValue) on \(last.host)"
            }
            return switch last.exitReason {
            case .exited: "exited with status \(last.code ?? 0) on \(last.host)"
            case .signaled, .coreDumped: "killed by signal \(last.signal ?? 0) on \(last.host)"
            case .stopped, .failedToStart, .lost, .neverStarted, .unknown:
                "\(last.exitReason.rawValue) on \(last.host)"
            }
        }
        return [key.state.rawValue, key.problem ?? lastRun].compactMap(\.self).joined(
            separator: ": ")
    }

    private static func table(
        _ title: String, _ headings: [String], _ rows: [[String]], _ classes: [String] = []
    ) -> String {
        guard !rows.isEmpty else { return "" }
        var out = "<h2>\(Self.escape(title))</h2>\n<table>\n<tr>"
        for heading in headings { out += "<th>\(heading)" }
        out += "\n"
        for row in rows {
            out += "<tr>"
            for (column, cell) in row.enumerated() {
                let name =
                    classes.indices.contains(column) ? classes[column] : Self.classes[cell] ?? ""
                out += name.isEmpty ? "<td>" : "<td class=\"\(name)\">"
                out += Self.escape(cell)
            }
            out += "\n"
        }
        return out + "</table>\n"
    }

    private static let classes = [
        "running": "good", "up": "good", "locked": "good", "failed": "bad", "down": "bad",
        "paused": "doubtful", "frozen": "doubtful", "suspected": "doubtful", "pending": "doubtful",
        "backoff": "doubtful", "starting": "doubtful",
    ]

    /// Escapes text for HTML, because names and reasons come from untrusted users.
    private static func escape(_ text: String) -> String {
        let isPlain = text.utf8.allSatisfy {
            (0x28...0x3B).contains($0) || (0x40...0x7E).contains($0) || $0 == 0x20
        }
        guard !isPlain else { return text }
        var out = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": out += "&amp;"
            case "<": out += "&lt;"
            case ">": out += "&gt;"
            case "\"": out += "&quot;"
            case "'": out += "&#39;"
            default:
                out.unicodeScalars.append(
                    scalar.isTerminalControl ? " " : scalar)
            }
        }
        return out
    }

    private static func formatDuration(_ seconds: Double) -> String {
        let whole = Int(max(0, min(seconds, 1e9)))
        switch whole {
        case ..<60: return "\(whole) s"
        case ..<3600: return "\(whole / 60) min"
        case ..<172_800: return "\(whole / 3600) h \(whole % 3600 / 60) min"
        default: return "\(whole / 86_400) d"
        }
    }

    private static let style = """
        :root{color-scheme:light dark}body{font:16px/1.4 system-ui,sans-serif;margin:1rem auto;max-width:60rem;\
        padding:0 1rem}h1{margin:0}h2{font-size:1.1rem;margin:1.5rem 0 .3rem}table{border-collapse:collapse;\
        width:100%}th,td{text-align:left;padding:.25rem .5rem .25rem 0;border-bottom:1px solid #8884;\
        vertical-align:top}td:first-child,td:last-child{overflow-wrap:anywhere;min-width:4em}\
        th{font-weight:normal;opacity:.7}.good{color:#1a7f37}\
        .bad{color:#d1242f;font-weight:bold}.doubtful{color:#9a6700}footer{margin:2rem 0;opacity:.7}\
        @media(prefers-color-scheme:dark){.good{color:#3fb950}.bad{color:#ff7b72}.doubtful{color:#d29922}}
        """
}
