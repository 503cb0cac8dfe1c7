package import HoldfastAPI
package import HoldfastCore

extension DashboardPage {
    /// The tasks that the page of a queue shows.
    package struct QueueTasks: Sendable {
        /// The failed and held tasks in `failedWindow`, newest first.
        package var failed: [TaskDocument]
        package var failedWindow: ListWindow
        /// The tasks in the parameter `state` that follow the parameter `after`, sorted by ID.
        package var all: TaskList

        package init(failed: [TaskDocument], failedWindow: ListWindow, all: TaskList) {
            self.failed = failed
            self.failedWindow = failedWindow
            self.all = all
        }
    }

    /// The number of attempts that ended in each minute, which is counted from the Unix epoch.
    package typealias Throughput = [Int64: (succeeded: Int, failed: Int)]

    /// Returns the list of queues that match the parameter `q`.
    package func queues(_ describe: (Key) -> KeyDocument?) -> Response {
        let matches = JobSummary.filter(self.cluster.queues, by: self.url)
        let window = ListWindow(total: matches.count, self.url)
        let rows = matches[window.range].compactMap { describe($0.key) }.map(self.queueRow)
        return self.render(
            "queues", title: "Queues", section: "queues",
            ["rows": rows, "hasRows": !rows.isEmpty, "pager": window.pager(self.url)])
    }

    private static func counts(_ tasks: QueueDocument) -> [(String, Int, StateTone)] {
        [
            ("Pending", tasks.pending, .idle), ("Running", tasks.running, .info),
            ("Done", tasks.done, .good), ("Failed", tasks.failed, .bad),
            ("Held", tasks.held, .warn),
        ]
    }

    func queueRow(_ queue: KeyDocument) -> TemplateFields {
        let tasks = queue.tasks ?? QueueDocument(queue: queue.key)
        let counts = Self.counts(tasks)
        let total = Double(max(1, counts.map(\.1).reduce(0, +)))
        var x = 0.0
        let segments = counts.map { _, count, tone -> TemplateFields in
            let width = Double(count) / total
            defer { x += width }
            return ["tone": tone, "x": Self.percent(x), "width": Self.percent(width)]
        }
        // The state `scheduled` only means that the queue accepts tasks.
        let activity =
            tasks.paused == true
            ? StateTone.warn.badge("paused")
            : tasks.blocked == true
                ? StateTone.warn.badge("blocked")
                : tasks.isIdle ? StateTone.idle.badge("idle") : StateTone.good.badge("active")
        return (queue.state == .scheduled ? activity : Self.badge(queue)) + [
            "key": queue.key, "note": (tasks.note ?? tasks.rateLimitText).map(self.readable),
            "segments": segments, "pending": tasks.pending,
            "running": tasks.running, "done": tasks.done, "failed": tasks.failed,
            "held": tasks.held,
        ]
    }

    /// Returns the page of a queue.
    ///
    /// `tasks` is `nil` if the client may not see tasks.
    package func queue(_ details: JobDetails, _ throughput: Throughput, tasks: QueueTasks?)
        -> Response
    {
        let queue = details.job
        let counts = queue.tasks ?? QueueDocument(queue: queue.key)
        func filter(_ state: String?, _ count: Int, _ tone: StateTone) -> TemplateFields {
            let url = self.url.with("after", nil).with("page", nil).with("state", state)
            return [
                "label": state ?? "all", "count": count, "tone": count == 0 ? StateTone.idle : tone,
                "link": "\(url)#tasks", "isCurrent": self.url["state"] == state,
            ]
        }
        let tiles = Self.counts(counts).map { filter($0.lowercased(), $1, $2) + ["label": $0] }
        let chips =
            [filter(nil, Self.counts(counts).map(\.1).reduce(0, +), .idle)]
            + Self.counts(counts).map { filter($0.lowercased(), $1, $2) }
        let failed = "the \(counts.failed) failed tasks of \(queue.key)"
        // A held task may have run, so each one needs its own decision.
        let bulkButtons =
            self.button(
                "retry-failed", "Retry all failed", for: queue.key, question: "Retry \(failed)?")
            + self.button(
                "drop-failed", "Delete all failed", for: queue.key, question: "Delete \(failed)?")
        func table(_ tasks: [TaskDocument], pager: TemplateFields?) -> TemplateFields? {
            guard !tasks.isEmpty else { return nil }
            return ["rows": tasks.map { self.taskRow($0, in: queue.key) }, "pager": pager]
        }
        let (next, isFirst) = (tasks?.all.next, self.url["after"] == nil)
        let pager: TemplateFields = [
            "range": "", "previous": "",
            "next": next.map { "\(self.url.with("after", $0))#tasks" },
        ]
        let empty =
            "The queue has no \(isFirst ? "" : "more ")"
            + (self.url["state"].map { "\($0) tasks." } ?? "tasks.")
        let notes: [(tone: StateTone, text: String?)] = [
            (.bad, queue.failure?.message), (.warn, counts.note), (.idle, counts.dependencyText),
            (.idle, counts.rateLimitText),
        ]
        let messages = notes.compactMap { note in note.text.map { self.message(note.tone, $0) } }
        let fields: TemplateFields = [
            "messages": messages + self.messages(details.silence), "tiles": tiles,
            "description": queue.description, "chips": tasks == nil ? [] : chips,
            "throughput": self.chart(throughput),
            "bulk": ["buttons": counts.failed > 0 ? bulkButtons : []] as TemplateFields,
            "revisions": self.rows(details.revisions, of: queue),
            "buttons": self.buttons(forQueue: queue),
            "failedTasks": table(tasks?.failed ?? [], pager: tasks?.failedWindow.pager(self.url)),
            "tasks": table(tasks?.all.tasks ?? [], pager: next == nil ? nil : pager),
            "tasksNote": tasks == nil ? details.denial : empty,
            "events": self.rows(details.events, showsKeys: false),
            "definition": details.definition,
            "definitionNote": queue.desiredState == .absent ? "Deleted." : details.denial,
        ]
        return self.render(
            "queue", title: queue.key, section: "queues", self.queueRow(queue) + fields)
    }

    /// Returns the bars of the attempts that ended in each of the last 60 minutes.
    private func chart(_ throughput: Throughput) -> TemplateFields {
        let last = self.now.milliseconds / 60_000
        let minutes = (last - 59...last).map { ($0, throughput[$0] ?? (succeeded: 0, failed: 0)) }
        let highest = minutes.map { $1.succeeded + $1.failed }.max() ?? 0
        // The middle of the scale is a whole number.
        let top = max(2, highest + highest % 2)
        var bars: [TemplateFields] = []
        for (index, (minute, counts)) in minutes.enumerated() {
            var y = 1.0
            for (count, tone) in [(counts.succeeded, StateTone.good), (counts.failed, .bad)]
            where count > 0 {
                let height = max(Double(count) / Double(top), 0.02)
                y -= height
                bars.append([
                    "x": Self.percent((Double(index) + 0.15) / 60), "width": Self.percent(0.7 / 60),
                    "y": Self.percent(y), "height": Self.percent(height), "tone": tone,
                    "label": "\(self.text(WallTime(milliseconds: minute * 60_000))): "
                        + "\(counts.succeeded) succeeded, \(counts.failed) failed",
                ])
            }
        }
        return [
            "bars": bars, "top": "\(top)", "half": "\(top / 2)",
            "succeededCount": "\(minutes.map(\.1.succeeded).reduce(0, +))",
            "failedCount": "\(minutes.map(\.1.failed).reduce(0, +))",
        ]
    }

    private func buttons(forQueue queue: KeyDocument) -> [TemplateFields] {
        let pause =
            queue.tasks?.paused == true
            ? self.button("resume-queue", "Resume", for: queue.key)
            : self.button("pause-queue", "Pause", for: queue.key)
        return switch queue.desiredState {
        case .absent, .unknown: []
        case .stopped: self.button("start", "Start", for: queue.key)
        case .running:
            pause + self.button("stop", "Stop", for: queue.key, question: "Stop \(queue.key)?")
        }
    }

    private func taskRow(_ task: TaskDocument, in queue: String) -> TemplateFields {
        let due = task.due.flatMap(self.seconds).flatMap {
            $0 < 0 ? "due in \(Self.age(-$0))" : nil
        }
        let last = task.runs.last.map { "\(RunFormat.kind($0)) on \($0.host)" }
        let isRetriable = task.state == .failed || task.state == .held
        // A held task may have run already.
        let question = task.state == .held ? "\(task.id) may have run. Run it again?" : nil
        let retry = self.button("retry", "Retry", for: queue, detail: task.id, question: question)
        let delete = self.button(
            "drop", "Delete", for: queue, detail: task.id,
            question: "Delete \(task.id)?" + (task.state == .running ? " This stops it." : ""))
        return StateTone(task.state).badge(task.state.rawValue) + [
            "key": queue, "id": task.id, "attempts": "\(task.attempts)",
            "command": Self.shortened(Self.command(of: task), to: 120),
            "details": task.host.map { "on \($0)" } ?? task.dependencyText ?? due ?? last,
            "added": self.relative(task.added),
            "buttons": (isRetriable ? retry : [])
                + (task.state.isFinal && !isRetriable ? [] : delete),
        ]
    }

    private static func command(of task: TaskDocument) -> String {
        TerminalSanitizer.commandText(task.command)
    }

    /// Returns the page of a task, with the output of its current or last attempt.
    package func task(_ task: TaskDocument, in queue: String, output: OutputExcerpt) -> Response {
        let runs = task.runs.compactMap { DisplayedRun($0) }
        let token = task.token ?? task.runs.last?.token
        let source = DashboardURL("output").with("key", task.slot).with(
            "run", token.map { "\($0)" })
        let title = task.token == nil ? "Output of the last attempt" : "Output"
        let fields: TemplateFields = [
            "fullCommand": Self.command(of: task), "runCount": runs.count,
            "runs": self.rows(runs) { _ in false },
            "facts": Self.facts([
                ("Added", Timestamp.parse(task.added).map(self.text)),
                ("Due", task.due.flatMap(Timestamp.parse).map(self.text)),
                ("Waiting for", task.waitingFor?.joined(separator: ", ")),
                ("Blocked because", task.blocked),
                ("Host", task.host), ("Attempts", "\(task.attempts)"),
                ("Priority", "\(task.priority)"), ("Last result", runs.last?.result),
            ]),
        ]
        return self.render(
            "task", title: task.id, section: "queues", refreshSeconds: 2,
            self.taskRow(task, in: queue) + fields
                + output.fields(
                    title: title, isLive: task.token != nil, source: source, latest: nil))
    }
}
