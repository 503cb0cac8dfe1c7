package import HoldfastAPI
package import HoldfastCore

extension DashboardPage {
    /// The maximum number of rows in each list of the overview.
    package static let overviewRowCount = 10

    /// Returns the page that shows what needs attention, and the `events`.
    ///
    /// Here and on the other pages, `describe` returns `nil` for a key that no longer exists.
    package func overview(
        events: [EventDocument], _ prerequisites: PrerequisiteReport?,
        _ describe: (Key) -> KeyDocument?
    ) -> Response {
        let (status, jobs) = (self.cluster.status, self.cluster.jobs)
        let failed = jobs.filter { $0.state == .failed }
        let stuck = jobs.filter { $0.state == .frozen || $0.state == .unknown }
        let shown = (failed + stuck).prefix(Self.overviewRowCount).compactMap { describe($0.key) }
        let missing = prerequisites?.missing ?? []
        var warnings = status.warnings.map { Self.finding(.warn, "warning", self.readable($0)) }
        warnings += missing.prefix(Self.overviewRowCount).map {
            Self.finding(.warn, "warning", $0.text, hint: $0.hint)
        }
        let more = "more prerequisites of jobs are missing; see 'holdfast status --json'"
        warnings += [
            missing.count > Self.overviewRowCount ? more : nil, prerequisites?.uncheckedNotice,
        ]
        .compactMap { $0.map { Self.finding(.warn, "warning", $0) } }
        let findings =
            status.problems.map { Self.finding(.bad, "problem", $0.text, hint: $0.hint) }
            + status.missing.map { Self.finding(.bad, "host", $0.text, subject: $0.host) }
            + shown.map(self.finding) + warnings
        let attention: TemplateFields = [
            "findings": findings
                + (status.deployments ?? []).prefix(Self.overviewRowCount).map {
                    Self.finding(
                        .info, "deployment", String($0.summary.trimmingPrefix("deployment ")))
                },
            "moreFailed": failed.count > Self.overviewRowCount ? failed.count : 0,
        ]
        let queues = JobSummary.filter(self.cluster.queues, by: DashboardURL(""))
            .prefix(Self.overviewRowCount).compactMap { describe($0.key) }
        let members = self.cluster.hosts.hosts.filter { $0.state != .removed }
        let hosts = members.filter { $0.state != .up } + members.filter { $0.state == .up }
        let troubles = self.troubles(failed: failed.count)
        let tone: StateTone = !troubles.isEmpty ? .bad : findings.isEmpty ? .good : .warn
        let verdict =
            troubles.isEmpty
            ? tone == .good ? "Everything is healthy" : "Nothing has failed, but there are warnings"
            : troubles.joined(separator: ", ")
        return self.render(
            "overview", title: troubles.first, section: "",
            [
                "tone": tone, "isHealthy": tone == .good, "quorum": self.quorumText,
                "verdict": verdict.prefix(1).uppercased() + verdict.dropFirst(),
                "tiles": self.tiles(members), "attention": findings.isEmpty ? nil : attention,
                "events": self.rows(events.suffix(Self.overviewRowCount), showsKeys: true),
                "hosts": hosts.prefix(Self.overviewRowCount).map(self.row),
                "hasQueues": !queues.isEmpty, "queues": queues.map(self.queueRow),
            ])
    }

    /// Returns short phrases for everything that is wrong, most serious first.
    private func troubles(failed: Int) -> [String] {
        let status = self.cluster.status
        guard !status.cluster.isEmpty else { return ["this host is not in a cluster"] }
        func count(_ number: Int, _ noun: String, _ suffix: String = "") -> [String] {
            number == 0 ? [] : ["\(number) \(noun)\(number == 1 ? "" : "s")\(suffix)"]
        }
        let isOutage = status.engine?.isInToleratedOutage == true
        return (status.quorum.ok ? [] : [isOutage ? "the store is unavailable" : "no quorum"])
            + count(
                status.problems.count { $0.kind != (isOutage ? .storeUnavailable : .noQuorum) },
                "cluster problem")
            + count(status.missing.count, "host", " missing") + count(failed, "job", " failed")
    }

    var quorumText: String {
        let (status, quorum) = (self.cluster.status, self.cluster.status.quorum)
        guard !status.cluster.isEmpty else { return status.summary }
        if let engine = status.engine { return engine.summary }
        return "Voters: \(quorum.have) of \(quorum.of) reachable, \(quorum.need) needed"
    }

    private func tiles(_ hosts: [HostDocument]) -> [TemplateFields] {
        let groups: [(label: String, states: [KeyDocument.State])] = [
            ("Failed", [.failed]), ("Running", [.running]), ("Scheduled", [.scheduled]),
            ("In transition", [.pending, .backoff, .starting, .stopping, .frozen, .unknown]),
            ("Not running", [.stopped, .finished]),
        ]
        let tiles = groups.map { label, states -> TemplateFields in
            let count = self.cluster.jobs.count { states.contains($0.state) }
            let filter = ["state": states.map(\.rawValue).joined(separator: ",")]
            return [
                "label": label, "count": count, "link": DashboardURL("jobs", filter).description,
                "tone": count == 0 ? StateTone.idle : StateTone(states[0]),
            ]
        }
        let up = hosts.count { $0.state == .up }
        let tile: TemplateFields = [
            "label": "Hosts up", "count": "\(up)/\(hosts.count)", "link": "hosts",
            "tone": up == hosts.count && up > 0 ? StateTone.good : StateTone.bad,
        ]
        return tiles + [tile]
    }

    private static func finding(
        _ tone: StateTone, _ label: String, _ text: String, hint: String? = nil,
        subject: String? = nil
    ) -> TemplateFields {
        tone.badge(label) + [
            "text": text, "hint": hint, "subject": subject, "link": subject == nil ? "" : "hosts",
            "time": false, "buttons": false,
        ]
    }

    private func finding(_ job: KeyDocument) -> TemplateFields {
        // A queue, or a schedule that is running again, has no action that retries the failure.
        let canRetry = job.tasks == nil && (job.timeZone == nil || job.host == nil)
        return Self.badge(job) + [
            "subject": job.key, "link": Self.link(to: job), "text": self.explanation(job),
            "hint": job.last?.lastLine, "time": self.relative(job.last?.at),
            "buttons": canRetry ? Array(self.buttons(for: job, timer: nil).prefix(1)) : [],
        ]
    }

    /// Returns the page of the event log.
    ///
    /// `older` is the index below which there may be more events.
    package func events(_ events: [EventDocument], older: UInt64?) -> Response {
        let isPast = self.url["before"] != nil
        return self.render(
            "events", title: "Events", section: "events", refreshSeconds: isPast ? 0 : 5,
            [
                "subject": self.url["key"], "events": self.rows(events, showsKeys: true),
                "newestLink": isPast ? self.url.with("before", nil).description : "",
                "olderLink": older.map { self.url.with("before", "\($0)").description },
            ])
    }
}
