package import HoldfastAPI
package import HoldfastCore

extension DashboardPage {
    /// Everything that the page of a job shows.
    package struct JobDetails: Sendable {
        package var job: KeyDocument
        /// The runs that have ended, oldest first.
        package var runs: [RunDocument] = []
        package var events: [EventDocument] = []
        /// The silence of the job's alerts, if one is in effect.
        package var silence: SilenceDocument?
        package var timer: ScheduledJobDocument?
        package var nextTicks: [UpcomingTickList.Tick] = []
        /// The latest ticks that failed or did not run, newest first.
        package var openTicks: [ScheduleTickDocument] = []
        /// Whether the job can run for one of those ticks.
        package var readsTick = false
        /// The definition in the syntax of a jobs file, if the client may see it.
        package var definition: String?
        /// The revisions, newest first, each with the fields that differ from the one before.
        package var revisions: [(revision: JobRevisionDocument, changes: [String])] = []
        /// The processor time and memory that the current run uses.
        package var usage: (cores: Double, memoryBytes: UInt64)?
        package var output = OutputExcerpt.text("")
        /// The sentence that replaces a definition or tasks that the client may not see.
        package var denial = ""

        package init(job: KeyDocument) { self.job = job }
    }

    /// The number of runs in the table of a job's page, unless the client asks for all.
    private static let listedRunCount = 10

    /// Returns the list of jobs that match the parameters `q`, `state`, `type` and `host`.
    package func jobs(_ describe: (Key) -> KeyDocument?) -> Response {
        let matches = JobSummary.filter(self.cluster.jobs, by: self.url)
        let states = (self.url["state"] ?? "").split(separator: ",")
            .compactMap { KeyDocument.State(rawValue: String($0)) }
        let selected =
            self.url["state"] == nil ? matches : matches.filter { states.contains($0.state) }
        let window = ListWindow(total: selected.count, self.url)
        let rows = selected[window.range].compactMap { describe($0.key) }.map(self.jobRow)
        let types = [JobSummary.Kind.service, .schedule, .queue].map(\.rawValue)
        let hosts = self.cluster.hosts.hosts.filter { $0.state != .removed }.map(\.host)
        return self.render(
            "jobs", title: "Jobs", section: "jobs",
            [
                "rows": rows, "hasRows": !rows.isEmpty, "pager": window.pager(self.url),
                "isFiltered": !self.cluster.jobs.isEmpty, "stateFilter": self.url["state"],
                "chips": self.chips(matches, selected: states),
                "menus": [
                    self.menu("type", "All types", types), self.menu("host", "All hosts", hosts),
                ],
            ])
    }

    private func chips(_ jobs: [JobSummary], selected: [KeyDocument.State]) -> [TemplateFields] {
        func chip(_ state: KeyDocument.State?, _ count: Int) -> TemplateFields {
            [
                "label": state?.rawValue ?? "all", "count": count,
                "tone": state.map { StateTone($0) } ?? .idle,
                "link": self.url.with("page", nil).with("state", state?.rawValue).description,
                "isCurrent": state.map { selected.contains($0) } ?? (self.url["state"] == nil),
            ]
        }
        let first: [KeyDocument.State] = [.failed, .running, .scheduled]
        let order = first + KeyDocument.State.allCases.filter { !first.contains($0) }
        return [chip(nil, jobs.count)]
            + order.compactMap { state in
                let count = jobs.count { $0.state == state }
                return count > 0 || selected == [state] ? chip(state, count) : nil
            }
    }

    private func menu(_ name: String, _ all: String, _ values: [String]) -> TemplateFields {
        let options = values.map { value -> TemplateFields in
            ["value": value, "isSelected": self.url[name] == value]
        }
        return ["name": name, "all": all, "options": options]
    }

    private func jobRow(_ job: KeyDocument) -> TemplateFields {
        let last = job.last.map { run -> TemplateFields in
            [
                "tone": StateTone(run), "result": RunFormat.outcome(run),
                "time": self.relative(run.at),
            ]
        }
        let uptime = job.since.flatMap(self.seconds).map { "up \(Self.age($0))" }
        return Self.badge(job) + [
            "key": job.key, "link": Self.link(to: job), "description": job.description,
            "type": Self.kind(of: job).rawValue, "host": job.host, "last": last,
            "details": self.explanation(job) ?? job.statusText ?? uptime,
        ]
    }

    /// Returns the page of a service or a scheduled job.
    package func job(_ details: JobDetails) -> Response {
        let job = details.job
        var runs = details.runs.compactMap { DisplayedRun($0) }
        // The history is written shortly after a run has ended.
        for run in [
            job.last.flatMap { DisplayedRun($0) }, DisplayedRun(currentOf: job, now: self.now),
        ] {
            if let run, run.token > runs.last?.token ?? 0 { runs.append(run) }
        }
        let listed = self.url["runs"] == "all" ? runs : runs.suffix(Self.listedRunCount)
        let selected = self.url["run"].flatMap { UInt64($0) }
        let output = details.output.fields(
            title: selected.map { "Output of run \($0)" } ?? "Output",
            isLive: selected == nil || selected == job.token,
            source: DashboardURL("output", ["key": job.key]).with("run", self.url["run"]),
            latest: selected == nil ? nil : self.url.with("run", nil))
        let fields: TemplateFields = [
            "key": job.key, "type": Self.kind(of: job).rawValue, "description": job.description,
            "buttons": self.buttons(for: job, timer: details.timer),
            "messages": self.messages(details) + self.messages(details.silence),
            "facts": self.facts(details), "revisions": self.rows(details.revisions, of: job),
            "charts": self.charts(runs), "runs": self.rows(listed) { _ in true },
            "runCount": runs.count,
            "allRunsLink": listed.count < runs.count ? "\(self.url.with("runs", "all"))" : "",
            "events": self.rows(details.events, showsKeys: false),
            "definition": details.definition, "definitionNote": details.denial,
        ]
        return self.render(
            "job", title: job.key, section: "jobs", refreshSeconds: 2,
            Self.badge(job, timer: details.timer) + output + self.ticks(details) + fields)
    }

    private func messages(_ details: JobDetails) -> [TemplateFields] {
        let job = details.job
        let pause = details.timer.flatMap { $0.state == .paused ? $0.note ?? "paused" : nil }
        var messages = pause.map { [self.message(.warn, $0)] } ?? []
        var withoutPause = job
        if pause != nil, job.waitCause == .paused, job.warning == nil, !job.reasonHasFailure {
            withoutPause.reason = nil
        }
        // The facts already show the next tick of a healthy schedule.
        guard let text = self.explanation(withoutPause),
            job.hasFailed || job.waitCause != .nextTick || job.warning != nil
                || details.timer?.note != nil
        else { return messages }
        var link: DashboardURL?
        if case .text = details.output, job.hasFailed, let run = job.last, run.failed,
            run.exitReason != .failedToStart
        {
            link = self.url.with("run", "\(run.token)")
        }
        messages.insert(self.message(StateTone(job.state), text, output: link), at: 0)
        return messages
    }

    /// Returns the fields of a message below the heading, with an optional link to a run's output.
    func message(_ tone: StateTone, _ text: String, output: DashboardURL? = nil) -> TemplateFields {
        ["tone": tone, "text": self.readable(text), "link": output?.description]
    }

    func messages(_ silence: SilenceDocument?) -> [TemplateFields] {
        guard let end = silence?.until.flatMap(Timestamp.parse) else { return [] }
        let note = silence?.note.map { ": \($0)" } ?? "."
        return [self.message(.idle, "Alerts are silenced until \(self.text(end))\(note)")]
    }

    private func facts(_ details: JobDetails) -> [TemplateFields] {
        let job = details.job
        let last = job.last.map { run in
            RunFormat.kind(run)
                + (self.seconds(since: run.at).map { ", \(Self.age($0)) ago" } ?? "")
        }
        return Self.facts([
            ("Host", job.host), ("Process", job.pid.map { "\($0)" }),
            ("Up for", job.since.flatMap(self.seconds).map(Self.age)),
            ("CPU", details.usage.map { "\(Int(($0.cores * 100).rounded()))% of a core" }),
            ("Memory", details.usage.map { RunFormat.size($0.memoryBytes) }),
            ("Status", job.statusText), ("Schedule", details.timer?.schedule),
            ("Next run", details.timer?.remainingSeconds.map { "in \(Self.age($0))" }),
            ("Next attempt", job.nextAttemptSeconds.map { "in \(Self.age($0))" }),
            ("Last run", last ?? (job.host == nil ? "none" : nil)),
            ("Restarts", details.timer == nil ? "\(job.restarts)" : nil), ("Port", job.portsText),
            ("Address", job.address?.joined(separator: ", ")),
            ("Revision", job.revision.map { "\($0)" }), ("Set", job.set),
            ("Waiting for", job.waitingFor?.joined(separator: ", ")),
        ])
    }

    /// Returns the fields of `revisions.html`, or `nil` if there are no revisions to show.
    func rows(
        _ revisions: [(revision: JobRevisionDocument, changes: [String])], of job: KeyDocument
    )
        -> TemplateFields?
    {
        let rows = revisions.map { revision, changes -> TemplateFields in
            let number = "\(revision.revision)"
            let question =
                "Roll back \(job.key) to revision \(number)?"
                + (Self.kind(of: job) == .service ? " Its command can then run again." : "")
            return StateTone(revision.status).badge(revision.status.rawValue) + [
                "number": number, "isCurrent": revision.current, "isPoint": revision.undo == true,
                "applied": self.relative(revision.applied),
                "changes": changes.joined(separator: ", "),
                "buttons": revision.current || revision.job == nil
                    ? []
                    : self.button(
                        "roll-back", "Roll back", for: job.key, detail: number, question: question),
            ]
        }
        return rows.isEmpty ? nil : ["rows": rows]
    }

    private func ticks(_ details: JobDetails) -> TemplateFields {
        let next = details.nextTicks.map { tick -> TemplateFields in
            [
                "tick": Self.tickText(tick.runs ?? tick.tick), "note": tick.note,
                "remaining": "in \(Self.age(tick.remainingSeconds))",
            ]
        }
        let omitted = details.openTicks.map { tick -> TemplateFields in
            let time = Self.tickText(tick.tick)
            return [
                "tick": time, "text": self.readable(tick.text),
                "buttons": details.job.desiredState != .running || !details.readsTick
                    ? []
                    : self.button(
                        "run-tick", "Run", for: details.job.key, detail: tick.tick,
                        question: "Run \(details.job.key) for the tick of \(time)?"),
            ]
        }
        return [
            "ticks": next, "hasTicks": !next.isEmpty, "timeZone": details.timer?.timeZone,
            "omittedTicks": omitted, "hasOmittedTicks": !omitted.isEmpty,
        ]
    }

    /// Returns the actions that apply to a job in its state, most useful first.
    func buttons(for job: KeyDocument, timer: ScheduledJobDocument?) -> [TemplateFields] {
        guard job.desiredState != .absent else { return [] }
        guard job.desiredState == .running else {
            return self.button("start", "Start", for: job.key)
        }
        let stop = self.button("stop", "Stop", for: job.key, question: "Stop \(job.key)?")
        guard Self.kind(of: job) == .schedule else {
            let question = "Restart \(job.key)?"
            return self.button("restart", "Restart", for: job.key, question: question) + stop
        }
        let isPaused = timer?.state == .paused
        let run = self.button("run-now", "Run now", for: job.key, question: "Run \(job.key) now?")
        let end = job.token.map {
            self.button(
                "stop-run", "End run", for: job.key, detail: "\($0)",
                question: "End this run of \(job.key)? Its schedule continues.")
        }
        // A manual run would bypass the dependency for which a tick waits.
        return (end ?? (job.waitingFor == nil ? run : []))
            + self.button(
                isPaused ? "resume" : "pause", isPaused ? "Resume" : "Pause", for: job.key)
            + stop
    }

    /// Returns the list of scheduled jobs that match the parameter `q`.
    package func schedules(
        _ describe: (Key) -> KeyDocument?, timer: (KeyDocument) -> ScheduledJobDocument?
    ) -> Response {
        let matches = JobSummary.filter(self.cluster.jobs, by: self.url.with("type", "schedule"))
        let window = ListWindow(total: matches.count, self.url)
        let rows = matches[window.range].compactMap { summary -> TemplateFields? in
            guard let job = describe(summary.key), let timer = timer(job) else { return nil }
            let last = timer.outcome.map { outcome -> TemplateFields in
                [
                    "tone": StateTone(outcome), "result": timer.result,
                    "time": self.relative(timer.last),
                ]
            }
            let buttons = self.buttons(for: job, timer: timer)
            return Self.badge(job, timer: timer) + [
                "key": job.key, "note": timer.note.map(self.readable) ?? job.description,
                "schedule": timer.schedule,
                "next": self.relative(timer.next), "last": last,
                "typical": timer.typicalDurationSeconds.map(Self.duration),
                // A job is stopped from its own page.
                "buttons": buttons.count > 1 ? Array(buttons.dropLast()) : buttons,
            ]
        }
        return self.render(
            "schedules", title: "Schedules", section: "schedules",
            ["rows": rows, "hasRows": !rows.isEmpty, "pager": window.pager(self.url)])
    }

    static func badge(_ job: KeyDocument, timer: ScheduledJobDocument? = nil) -> TemplateFields {
        let isPaused = timer?.state == .paused || job.waitCause == .paused
        return job.state == .scheduled && isPaused
            ? StateTone.warn.badge("paused") : StateTone(job.state).badge(job.state.rawValue)
    }

    /// Returns why a job is in its state.
    func explanation(_ job: KeyDocument) -> String? {
        guard let failure = job.failure?.message, !job.reasonHasFailure else {
            return job.reason.map(self.readable)
        }
        let present = job.reason ?? (job.phase == .running ? "running now" : nil)
        return self.readable(failure + (present.map { "; " + $0 } ?? ""))
    }

    static func link(to job: KeyDocument) -> String {
        DashboardURL(job.tasks == nil ? "job" : "queue", ["key": job.key]).description
    }

    private static func kind(of job: KeyDocument) -> JobSummary.Kind {
        job.tasks != nil ? .queue : job.timeZone != nil ? .schedule : .service
    }
}
