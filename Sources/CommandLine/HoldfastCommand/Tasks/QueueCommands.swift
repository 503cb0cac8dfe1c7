internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast queue`: the command group for durable task queues.
struct QueueCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "queue", abstract: "Manage durable task queues.",
        discussion: """
            A task is a command that the cluster stores until a host has run it. Set a queue's \
            concurrency, user, hosts and retries under 'queues' in a jobs file. 'holdfast pause \
            QUEUE' keeps new tasks from starting, and 'holdfast resume QUEUE' resumes the queue.

            Exit status: see the help of each subcommand.

            EXAMPLES:
              # Add a task, then list the tasks of the queue.
              holdfast queue add media -- /opt/app/resize a.jpg
              holdfast queue list media

              # Retry all failed tasks.
              holdfast queue retry media --failed
            """,
        subcommands: [
            QueueAddCommand.self, QueueListCommand.self, QueueShowCommand.self,
            QueueWaitCommand.self, QueueRetryCommand.self, QueueDeleteCommand.self,
        ])

    /// Returns the command that lists the tasks of a queue.
    static func list(_ queue: Key) -> String {
        "holdfast queue list \(shell: queue)"
    }
}

/// `holdfast queue add`: adds a task to a queue and prints its ID.
struct QueueAddCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Add a task to a queue and print its ID.",
        usage: "holdfast queue add QUEUE [options] -- COMMAND [ARGUMENT …]",
        discussion: """
            The command returns when a quorum has stored the task. The queue must be defined in a \
            jobs file, unless you pass --create.

            The task's environment contains HOLDFAST_QUEUE, HOLDFAST_TASK, HOLDFAST_ATTEMPT and \
            HOLDFAST_TOKEN, a fencing token that increases with each attempt.

            With --after, the task stays pending until the named tasks have succeeded. If one of \
            them fails, is held or is deleted, the task is blocked until you retry that task or \
            add it again.

            Exit status: 0 added, or the task with this --key is pending, running or done; 1 the \
            task with this --key has failed or is held; 4 unknown queue or --after task; 65 the \
            task is invalid or too large; 69 no quorum; 75 outcome unknown (safe to retry with \
            --key, but not with --again).

            EXAMPLES:
              # Add a task at most once, even if this command is repeated.
              holdfast queue add media --key a.jpg -- /opt/app/resize a.jpg

              # Rebuild an index, unless a rebuild is already waiting to start.
              holdfast queue add search --key reindex --again -- /opt/app/reindex

              # Run a task after two others have succeeded.
              holdfast queue add media --after a.jpg --after b.jpg -- /opt/app/publish

              # Run a task in 10 minutes, ahead of other tasks that are due.
              holdfast queue add mail --in 10m --priority 5 -- /opt/app/remind 42
            """)

    @Argument(help: "The name of the queue.", completion: .keys, transform: Key.argument)
    var queue: Key

    @Option(
        help:
            .init(
                "The task ID. Nothing is added if the queue still has a task with this ID, even a "
                    + "finished one. (default: a generated ID)"))
    var key: String?

    @Flag(
        help:
            "Replace the task with this --key if it is done or has failed. If it is running, run it once more afterward."
    )
    var again = false

    @Option(
        help: .init(
            "Run only after this task of the same queue has succeeded. Can be repeated.",
            valueName: "task"))
    var after: [String] = []

    @Flag(help: "Create the queue if it does not exist, with a concurrency of 1 and no retries.")
    var create = false

    @Option(
        name: .customLong("in"),
        help: .init("Delay the task by this duration. (default: no delay)", valueName: "duration"),
        transform: Duration.argument)
    var delay: Duration?

    @Option(

        help: .init(
            "The priority, from -100 to 100. Higher priorities run first.", valueName: "number"))
    var priority = 0

    @Option(
        name: .customLong("env"),
        help: .init("Set an environment variable. Can be repeated.", valueName: "name=value"),
        transform: JobOptions.parseVariable)
    var environment: [EnvironmentVariable] = []

    @Option(
        help: .init(
            "The working directory, unless the queue sets one. (default: /)",
            valueName: "path"), completion: .directory)
    var directory: String?

    @Flag(help: JobOptions.outsideWorkHelp)
    var outsideWork = false

    @Flag(help: "Print the task as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator,
        help: .init(
            "The command to run, after '--'. If the queue has a command, its arguments.",
            valueName: "command"))
    var command: [String] = []

    func validate() throws {
        guard !self.again || self.key != nil else {
            throw ValidationError("--again requires --key")
        }
    }

    func run() throws {
        var request = TaskRequest(arguments: self.command)
        request.env = Dictionary(self.environment.map { ($0.name, $0.value) }) { $1 }
        request.directory = try self.directory.map(JobOptions.absolutePath)
        (request.key, request.delay, request.priority) = (
            self.key, self.delay?.inSeconds, self.priority
        )
        (request.create, request.again) = (self.create ? true : nil, self.again ? true : nil)
        request.outsideWork = self.outsideWork ? true : nil
        request.after = self.after.isEmpty ? nil : self.after
        let task = try self.add(request)
        if task.didDefineQueue == true {
            Output.error(
                TerminalSanitizer.sanitize(
                    "holdfast: created queue '\(self.queue)' (one task at a time, no retries)"))
        }
        if task.created == false {
            Output.error(
                TerminalSanitizer.sanitize(
                    "holdfast: task '\(task.id)' already exists (\(task.state.rawValue)); "
                        + "nothing was added"
                        + (task.state == .done ? " (pass --again to run it again)" : "")
                ))
        }
        if self.json {
            try Output.json(task)
        } else {
            Output.line(TerminalSanitizer.sanitize(task.id))
        }
    }

    /// Sends the words as a command, or as arguments if the queue has its own command.
    private func add(_ request: TaskRequest) throws -> TaskDocument {
        let client = try self.connection.client()
        func send(_ body: TaskRequest) throws(APIFailure) -> TaskDocument {
            try client.wait(checkWith: QueueCommand.list(self.queue)) {
                try await $0.addTask(body, to: self.queue.text)
            }
        }
        if let program = self.command.first, !program.isEmpty {
            var whole = request
            (whole.command, whole.arguments) = (self.command, nil)
            if program.contains("/") { whole.command?[0] = try JobOptions.absolutePath(program) }
            do {
                let task = try send(whole)
                Output.noteLiteralVariables(in: self.command)
                return task
            } catch {
                guard error.status == TaskRequest.mismatchStatus else { throw error }
            }
        }
        do {
            return try send(request)
        } catch {
            guard self.command.isEmpty, error.status == TaskRequest.mismatchStatus else {
                throw error
            }
            throw CommandFailure.usage(
                "missing command after '--'", next: "run 'holdfast queue add --help'")
        }
    }
}

/// The `--state` and `--failed` options, which select the tasks of a queue by state.
struct TaskStateOptions: ParsableArguments {
    @Option(help: "Select tasks in this state. Can be repeated.")
    var state: [CaseArgument<TaskDocument.State>] = []

    @Flag(help: "Select failed tasks and, except for 'retry', held ones.")
    var failed = false

    func selected(includingHeld: Bool = true) -> Set<TaskDocument.State> {
        Set(
            self.state.map(\.value)
                + (!self.failed ? [] : includingHeld ? [.failed, .held] : [.failed]))
    }
}

/// `holdfast queue list`: lists the queues, or the tasks of one queue.
struct QueueListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the queues, or the tasks of one queue.",
        discussion: """
            Without a queue name, the command prints the number of tasks in each state for every \
            queue.

            Exit status: 0 success; 1 --failed found failed or held tasks; 4 unknown queue.

            EXAMPLES:
              # List all queues.
              holdfast queue list

              # List the failed and held tasks of a queue.
              holdfast queue list media --failed
            """,
        aliases: ["ls"])

    @Argument(help: "The queue whose tasks to list.", completion: .keys, transform: Key.argument)
    var queue: Key?

    @OptionGroup var states: TaskStateOptions

    @Flag(help: "Print the list as JSON.")
    var json = false

    @OptionGroup var stale: StaleOption
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard self.queue != nil || self.states.state.isEmpty else {
            throw ValidationError("--state requires a queue name")
        }
    }

    func run() throws {
        let client = try self.connection.client()
        try self.stale.print { try self.list(client, isStale: $0) }
    }

    private func list(_ client: HoldfastClient, isStale: Bool) throws {
        let count =
            try self.queue.map { try self.listTasks($0, client, isStale) }
            ?? self.listQueues(client, isStale)
        if count == 0, !self.json {
            let noun = self.queue == nil ? "queues" : "matching tasks"
            Output.error(self.states.failed ? "no failed or held tasks" : "no \(noun)")
        }
        if count > 0, self.states.failed { throw ExitCode(ExitStatusCode.negative.rawValue) }
    }

    private func listQueues(_ client: HoldfastClient, _ isStale: Bool) throws -> Int {
        let queues = try client.wait { try await $0.queues(stale: isStale) }.queues.filter {
            !self.states.failed || $0.failed + $0.held > 0
        }
        let titles = ["PENDING", "RUNNING", "DONE", "FAILED", "HELD"]
        var table = Table(["QUEUE"] + titles + ["NOTE"], rightAligned: Set(titles))
        for queue in queues {
            var row = [Table.Cell(TerminalSanitizer.shellQuote(queue.queue))]
            row += [queue.pending, queue.running, queue.done].map { Table.Cell(String($0)) }
            row += [queue.failed, queue.held].map {
                Table.Cell(String($0), $0 > 0 ? .failure : nil)
            }
            table.add(row + [Table.Cell(queue.remarks.joined(separator: "; "))])
        }
        if self.json {
            try Output.json(QueueList(queues: queues))
        } else if !queues.isEmpty {
            Output.lines(of: &table)
        }
        return queues.count
    }

    private func listTasks(_ queue: Key, _ client: HoldfastClient, _ isStale: Bool) throws -> Int {
        var (list, count, held) = (TaskList(), 0, TaskDocument?.none)
        var table = Table(["TASK", "STATE", "RUNS", "COMMAND"], rightAligned: ["RUNS"])
        let request = EndpointRequest(.listTasks, queue.text).with(
            .taskStates, self.states.selected()
        ).with(.stale, isStale)
        try client.forEachPage(of: request) { tasks in
            count += tasks.count
            guard !self.json, !tasks.isEmpty else { return list.tasks += tasks }
            held = held ?? tasks.first { $0.state == .held }
            for task in tasks {
                let line =
                    task.commandLine.count > 60
                    ? task.commandLine.prefix(59) + "…" : task.commandLine
                table.add([
                    .init(TerminalSanitizer.shellQuote(task.id)),
                    .init(task.state.rawValue, task.state.color), .init("\(task.attempts)"),
                    .init(line + (task.note.map { " (\($0))" } ?? "")),
                ])
            }
            Output.lines(of: &table)
        }
        if self.json { try Output.json(list) }
        if let held {
            let command = TaskDocument.retryCommand(held.id, in: queue.text)
            Output.error("hint: to run a held task again: \(command)")
        }
        return count
    }
}

/// `holdfast queue show`: prints the state, runs and latest output of a task.
struct QueueShowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show a queue, or the state, runs and output of a task.",
        discussion: """
            Without a task ID, the command prints the queue's task counts, pause and rate limit.

            Exit status: 0 the queue exists, or the task is done; 1 the task failed or is held; 3 \
            it has not finished; 4 unknown queue or task.

            EXAMPLES:
              # Show whether the queue is paused or has reached its rate limit.
              holdfast queue show media

              # Show the task a.jpg with its last 100 lines of output.
              holdfast queue show media a.jpg -n 100
            """
    )

    @Argument(help: "The name of the queue.", completion: .keys, transform: Key.argument)
    var queue: Key

    @Argument(help: "The task ID. (default: show the queue)")
    var task: String?

    @Option(
        name: [.customShort("n"), .long],
        help: .init("The number of output lines to show.", valueName: "count"))
    var lines: UInt16 = 20

    @Flag(help: "Print the queue or task as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        guard let id = self.task else {
            let queue = try client.wait { try await $0.queue(self.queue.text) }
            guard !self.json else { return try Output.json(queue) }
            for line in [queue.summary] + queue.remarks { Output.line(line) }
            return
        }
        let task = try client.wait { try await $0.task(id, in: self.queue.text) }
        if self.json { try Output.json(task) } else { self.printDetails(task, client) }
        guard task.state != .done else { return }
        throw ExitCode(
            (task.state.color == .failure ? ExitStatusCode.negative : .notRunning).rawValue)
    }

    private func printDetails(_ task: TaskDocument, _ client: HoldfastClient) {
        let (style, history) = (
            TerminalStyle.standardOutput, RunHistoryTable(nil, RunList(runs: task.runs), nil)
        )
        Output.line(task.summary)
        Output.line(
            "added \(Formatting.localizingTimes(task.added))\(task.priority == 0 ? "" : ", priority \(task.priority)"): "
                + TerminalSanitizer.commandText(task.command).split(
                    separator: "\n", omittingEmptySubsequences: false
                ).joined(separator: "\n  ")
        )
        if task.state == .held {
            Output.line(
                "to run it again: \(TaskDocument.retryCommand(task.id, in: self.queue.text))")
        }
        if !task.runs.isEmpty { for line in [""] + history.lines(style) { Output.line(line) } }
        guard let slot = task.slot.flatMap({ try? Key($0) }),
            let token = task.token ?? task.runs.last?.token
        else { return }
        Output.line("\n" + style.colorize("Last output", .dim))
        let host = (task.host ?? task.runs.last?.host).flatMap { try? HostName($0) }
        var printer = LogPrinter(
            slot,
            LogSelection(
                lines: Int(self.lines), host: host, filter: JobLogReadOptions(runs: token...token)),
            history, client)
        printer.isQuiet = true
        printer.excerptBytes = max(LogPrinter.defaultExcerptBytes, Int(self.lines) * 512)
        do throws(APIFailure) {
            _ = try printer.print()
        } catch {
            Output.error("holdfast: \(error.why)")
        }
    }
}

/// The arguments with which `queue retry` and `queue delete` select tasks, by ID or by state.
struct TaskSelection: ParsableArguments {
    @Argument(help: "The name of the queue.", completion: .keys, transform: Key.argument)
    var queue: Key

    @Argument(help: .init("The task IDs.", valueName: "task"))
    var tasks: [String] = []

    @OptionGroup var states: TaskStateOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard self.tasks.isEmpty != self.states.selected().isEmpty else {
            throw ValidationError("select tasks either by ID or with --failed or --state")
        }
    }

    func perform(_ endpoint: Endpoint<Void, TaskDocument>, _ pastTense: String, includingHeld: Bool)
        throws
    {
        let client = try self.connection.client()
        let states = self.states.selected(includingHeld: includingHeld)
        var (ids, count) = (self.tasks, 0)
        if ids.isEmpty {
            var heldCount = 0
            let request = EndpointRequest(.listTasks, self.queue.text)
            try client.forEachPage(of: request.with(.taskStates, self.states.selected())) { tasks in
                let selected = tasks.filter { states.contains($0.state) }
                ids += selected.map(\.id)
                heldCount += tasks.count - selected.count
            }
            if heldCount > 0 {
                Output.error(
                    "note: not repeating \(Formatting.count(heldCount, "held task")), which may have run; "
                        + "see 'holdfast queue list \(shell: self.queue) --state held'")
            }
        }
        defer {
            if count > 0 || self.tasks.isEmpty {
                Output.line("\(Formatting.count(count, "task")) \(pastTense)")
            }
        }
        for id in ids {
            do throws(APIFailure) {
                let task = try client.send(
                    EndpointRequest(endpoint, self.queue.text, id)
                        .with(.taskStates, states),
                    checkWith: QueueCommand.list(self.queue))
                count += 1
                if task.state == .pending, let text = task.dependencyText {
                    Output.error("note: task \(TerminalSanitizer.shellQuote(id)) is still \(text)")
                }
            } catch {
                // Skip a task that has changed state or disappeared since it was listed.
                guard self.tasks.isEmpty, [.negative, .unknownKey].contains(error.exitStatus) else {
                    throw error
                }
            }
        }
    }
}

/// `holdfast queue retry`: retries failed or held tasks, or runs delayed tasks now.
struct QueueRetryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retry",
        abstract: "Retry failed or held tasks, or run delayed tasks now.",
        discussion: """
            Select the tasks by ID, or with --failed or --state. A held task may already have run \
            in part or in full, so --failed does not select it. Check its effects, and then name it \
            or use '--state held'.

            Exit status: 0 success; 1 the task is running or done; 4 unknown queue or task; 69 \
            no quorum.

            EXAMPLES:
              # Retry one task.
              holdfast queue retry media a.jpg

              # Retry all failed tasks.
              holdfast queue retry media --failed
            """)

    @OptionGroup var selection: TaskSelection

    func run() throws { try self.selection.perform(.retryTask, "requeued", includingHeld: false) }
}

/// `holdfast queue delete`: deletes tasks from a queue.
struct QueueDeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete tasks from a queue.",
        discussion: """
            Select the tasks by ID, or with --failed or --state. A running task is stopped.

            Exit status: 0 success; 4 unknown queue or task; 69 no quorum.

            EXAMPLES:
              # Delete one task.
              holdfast queue delete media a.jpg

              # Delete all held tasks.
              holdfast queue delete media --state held
            """)

    @OptionGroup var selection: TaskSelection

    func run() throws { try self.selection.perform(.deleteTask, "deleted", includingHeld: true) }
}

extension QueueDocument {
    /// The queue's name and task counts.
    var summary: String {
        "\(TerminalSanitizer.shellQuote(self.queue)): \(self.pending) pending, \(self.running) "
            + "running, \(self.done) done, \(self.failed) failed, \(self.held) held"
    }

    /// The conditions that delay the queue's tasks, with local times.
    var remarks: [String] {
        [self.note, self.dependencyText, self.rateLimitText].compactMap {
            $0.map { Formatting.localizingTimes($0) }
        }
    }
}

extension TaskDocument {
    /// The task's ID, state and latest outcome.
    var summary: String {
        let state = TerminalStyle.standardOutput.colorize(self.state.rawValue, self.state.color)
        return "\(TerminalSanitizer.shellQuote(self.id))  \(state)"
            + (self.note.map { ": \($0)" } ?? "")
    }

    fileprivate var commandLine: String {
        TerminalSanitizer.sanitize(TerminalSanitizer.commandText(self.command))
    }

    fileprivate var note: String? {
        if let host {
            return "on \(TerminalSanitizer.sanitize(host))"
                + (self.again == true ? "; runs again afterward" : "")
        }
        var notes = self.runs.suffix(1).map(Formatting.outcome)
        if self.again == true { notes.append("runs again afterward") }
        if self.recovered == true { notes.append("may have run before the recovery") }
        if let text = self.dependencyText { notes.append(text) }
        if let due, let time = Timestamp.parse(due), time > Formatting.now {
            notes.append("due \(Formatting.localizingTimes(due))")
        }
        return notes.isEmpty ? nil : TerminalSanitizer.sanitize(notes.joined(separator: "; "))
    }
}

extension TaskDocument.State {
    fileprivate var color: TerminalStyle.Color? {
        switch self {
        case .running: .success
        case .failed, .held: .failure
        case .done, .deleted: .dim
        case .pending, .unknown: nil
        }
    }
}
