package import HoldfastAPI
import HoldfastCore
import HoldfastJSON

/// A snapshot of the cluster's state, from which the Prometheus metrics are rendered.
///
/// The metrics need no authentication, so the snapshot contains no job definitions or output.
package struct MetricsSnapshot: Sendable {
    package var status: StatusDocument
    package var hosts: [HostDocument]
    package var timers: [ScheduledJobDocument]
    package var hostMetrics: AgentMetrics
    package var jobMetrics = JobMetrics()

    package init(
        status: StatusDocument, hosts: [HostDocument] = [],
        timers: [ScheduledJobDocument] = [], hostMetrics: AgentMetrics = AgentMetrics()
    ) {
        self.status = status
        self.hosts = hosts
        self.timers = timers
        self.hostMetrics = hostMetrics
    }
}

// MARK: Prometheus metrics

extension MetricsSnapshot {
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
            FindingDocument.Kind.problems.map { kind in
                let isPresent = self.status.problems.contains { $0.kind == kind }
                return (label("kind", kind.rawValue), isPresent ? "1" : "0")
            })
        metric("voters", "Number of voters.", [("", "\(quorum.of)")])
        metric(
            "voters_reachable", "Number of voters that this host can reach.",
            [("", "\(quorum.have)")])
        if let engine = self.status.engine {
            func here(_ value: String?) -> [(labels: String, value: String)] {
                engine.ok == nil ? [] : value.map { [("", $0)] } ?? []
            }
            metric(
                "host_role", "The role of the host at the external store: voter or standby.",
                ([(engine.voter, "voter")] + engine.standbys.map { ($0, "standby") }).map {
                    (label("host", $0) + "," + label("role", $1), "1")
                })
            metric(
                "standbys", "Number of hosts that can take the voter's place.",
                [("", "\(engine.standbys.count)")])
            metric(
                "store_up", "Whether the external store responds and has the cluster's data.",
                here(engine.ok == true ? "1" : "0"))
            metric(
                "store_outage_seconds", "Time for which the voter has been unable to commit, or 0.",
                [("", "\(engine.outageSeconds ?? 0)")])
            metric(
                "store_outage_tolerated",
                "Whether running jobs continue without the external store.",
                [("", engine.toleratesOutage ? "1" : "0")])
            metric(
                "store_latency_seconds",
                "Duration of the last successful call to the external store.",
                here(engine.latencySeconds.map { "\($0)" }))
            metric(
                "store_commits_total", "Number of commits to the external store by this agent.",
                here("\(engine.commits)"), type: "counter")
            metric(
                "store_failures_total", "Number of calls to the external store that failed.",
                here("\(engine.failures)"), type: "counter")
        }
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
        let deployments = (self.status.deployments ?? []).map {
            (label("deployment", "\($0.number)"), $0)
        }
        metric(
            "deployments_open", "Number of deployments that have not ended.",
            self.status.deployments.map { [("", "\($0.count)")] } ?? [])
        metric(
            "deployment_info", "The state of an open deployment, and what it waits for.",
            deployments.map {
                let labels = [
                    $0, label("state", $1.state.rawValue),
                    label("waiting_for", $1.waitingFor ?? ""),
                ]
                return (labels.joined(separator: ","), "1")
            })
        metric(
            "deployment_jobs", "Number of jobs that an open deployment changes or watches.",
            deployments.map { ($0, "\($1.jobs)") })
        metric(
            "deployment_jobs_done", "Number of jobs of an open deployment whose outcome is known.",
            deployments.map { ($0, "\($1.done)") })
        metric(
            "pools_mixed", "Number of pools that a deployment has left on different releases.",
            self.status.mixedPools.map { [("", "\($0.count)")] } ?? [])
        let labeledJobs = self.jobMetrics.jobs.map { (label("key", $0.key), $0) }
        func perJob(_ value: (JobMetrics.Job) -> String?) -> [(labels: String, value: String)] {
            labeledJobs.compactMap { labels, job in value(job).map { (labels, $0) } }
        }
        metric(
            "job_failed", "Whether the job or queue is in the failed state.",
            perJob { $0.hasFailed ? "1" : "0" })
        metric(
            "job_up", "Whether the job has a run that is ready.",
            perJob { $0.isUp.map { $0 ? "1" : "0" } })
        metric(
            "job_restarts_total",
            "Number of automatic restarts, retries and failovers since the job was created.",
            perJob { $0.restartCount.map { "\($0)" } }, type: "counter")
        metric(
            "job_last_duration_seconds", "Duration of the job's last run that has ended.",
            perJob { $0.lastDurationSeconds.map { "\($0)" } })
        metric(
            "job_last_success_timestamp_seconds",
            "Unix time at which the job's last successful run ended.",
            perJob { $0.lastSuccessUnixSeconds.map { "\($0)" } })
        metric(
            "queue_tasks", "Number of tasks of the queue in each state.",
            labeledJobs.flatMap { labels, job in
                job.taskCounts.sorted { $0.key.rawValue < $1.key.rawValue }.map {
                    (labels + "," + label("state", $0.key.rawValue), "\($0.value)")
                }
            })
        metric(
            "job_metrics_omitted",
            "Number of jobs without metrics of their own, because there are more than "
                + "\(JobMetrics.maxJobs).",
            [("", "\(self.jobMetrics.omittedCount)")])
        let measuredKeys = Set(self.jobMetrics.jobs.map { ByteEqualString($0.key) })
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
            self.timers.filter { measuredKeys.contains(ByteEqualString($0.key)) }.compactMap {
                timer in
                timer.next.flatMap(Timestamp.parse).map {
                    (label("key", timer.key), "\(Double($0.milliseconds) / 1000)")
                }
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
