package import HoldfastAPI
package import HoldfastCore

extension DashboardPage {
    /// The tasks that the page of a queue shows.
    package struct QueueTasks: Sendable {
        /// The failed and held tasks in `failedWindow`, newest first.
        package var failed: [TaskDocument]
        package var failedWindow: ListWindow
        /// The tasks after the parameter `after`, sorted by ID.
        package var all: TaskList

        package init(failed: [TaskDocument], failedWindow: ListWindow, all: TaskList) {
            self.failed = failed
            self.failedWindow = failedWindow
            self.all = all
        }
    }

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
    package func queue(_ details: JobDetails, tasks: QueueTasks?) -> Response {
        let queue = details.job
        let counts = queue.tasks ?? QueueDocument(queue: queue.key)
        let tiles = Self.counts(counts).map { label, count, tone -> TemplateFields in
            ["label": label, "count": count, "tone": count == 0 ? StateTone.idle : tone]
        }
        func table(_ tasks: [TaskDocument], pager: TemplateFields?) -> TemplateFields? {
            guard !tasks.isEmpty else { return nil }
            return ["rows": tasks.map { self.taskRow($0, in: queue.key) }, "pager": pager]
        }
        let (next, isFirst) = (tasks?.all.next, self.url["after"] == nil)
        let pager: TemplateFields = [
            "range": "", "previous": "",
            "next": next.map { "\(self.url.with("after", $0))#tasks" },
        ]
        let empty = isFirst ? "The queue has no tasks." : "The queue has no more tasks."
        let notes: [(tone: StateTone, text: String?)] = [
            (.bad, queue.failure?.message), (.warn, counts.note), (.idle, counts.dependencyText),
            (.idle, counts.rateLimitText),
        ]
        let messages = notes.compactMap { note in note.text.map { self.message(note.tone, $0) } }
        let fields: TemplateFields = [
            "messages": messages + self.messages(details.silence), "tiles": tiles,
            "description": queue.description,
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

    private func buttons(forQueue queue: KeyDocument) -> [TemplateFields] {
        let pause =
            queue.tasks?.paused == true
            ? self.button("resume-queue", "Resume", for: queue.key)
            : self.button("pause-queue", "Pause", for: queue.key)
        return switch queue.desiredState {
        case .absent: []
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
        return StateTone(task.state).badge(task.state.rawValue) + [
            "key": queue, "id": task.id, "attempts": "\(task.attempts)",
            "command": Self.shortened(Self.command(of: task), to: 120),
            "details": task.host.map { "on \($0)" } ?? task.dependencyText ?? due ?? last,
            "added": self.relative(task.added),
            "buttons": isRetriable
                ? self.button("retry", "Retry", for: queue, task: task.id, question: question) : [],
        ]
    }

    private static func command(of task: TaskDocument) -> String {
        task.command.map(TerminalSanitizer.shellQuote).joined(separator: " ")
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
                ("Added (UTC)", Timestamp.parse(task.added).map(self.text)),
                ("Due (UTC)", task.due.flatMap(Timestamp.parse).map(self.text)),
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
