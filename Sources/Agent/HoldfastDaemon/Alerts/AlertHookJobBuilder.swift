import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import NIOCore

/// Builds the job that sends an alert, with the last log lines of the failed runs.
///
/// Confined to the API loop.
struct AlertHookJobBuilder {
    /// The maximum number of jobs whose last log lines are included in one message.
    private static let maxExcerptJobs = 5
    static let excerptLines = 10
    static let excerptBytes = 4000
    private static let maxTextBytes = 24_000
    static let excerptTimeout = TimeAmount.seconds(3)

    let node: APILoopNodeClient

    /// Reads the logs, and calls `completion` with the job after at most `excerptTimeout`.
    func build(
        _ message: AlertPolicy.Message, as key: Key, _ completion: @escaping (JobSpec) -> Void
    ) {
        let failures = message.updates.prefix(Self.maxExcerptJobs).filter { !$0.state.isOver }
        guard !failures.isEmpty else { return completion(Self.job(message, id: key.text, [:])) }
        // The variables of a task are not among those of its queue's alert.
        let runs = failures.filter { update in
            self.variables(of: update)?.allSatisfy(message.updates[0].spec.environment.contains)
                == true
        }.compactMap(self.readableRun)
        // Only the runner of the alert knows the values of an `env_file`.
        guard message.updates[0].spec.plan.environmentFiles.isEmpty else {
            let output = failures.map { ($0.key, self.lastLine(of: $0)) }
            var job = Self.job(message, id: key.text, Dictionary(output) { $1 })
            let host = failures.compactMap(\.state.host).first
            let started = runs.compactMap { run in self.start(of: run).map { (run, $0) } }
            DeferredAlertOutput.request(started, on: host, for: &job)
            return completion(job)
        }
        var output: [Key: String] = [:]
        for update in failures {
            self.fetchExcerpt(update) {
                output[update.key] = $0 + self.lastLine(of: update)
                guard output.count == failures.count else { return }
                completion(Self.job(message, id: key.text, output))
            }
        }
    }

    /// Returns the failed run, if the alert may have its output.
    private func readableRun(_ update: AlertPolicy.Update) -> RunID? {
        let token = update.state.token
        let key = self.slot(of: update) ?? update.key
        // The hook runs as the job's user, who must not see the output of runs under another user.
        let host = update.state.host.flatMap { try? HostName($0) }
        guard host.map(self.node.cache.hosts.contains) != false,
            token > self.node.cache.keys[key]?.record.job?.visibleRunFloor ?? .max
        else { return nil }
        return RunID(key: key.text, token: token)
    }

    /// Returns the `env` of the failed run, or `nil` if its task is no longer stored.
    private func variables(of update: AlertPolicy.Update) -> [EnvironmentVariable]? {
        guard let batch = update.state.tasks else { return update.spec.environment }
        guard let id = batch.task.flatMap({ try? Key($0) }),
            let name = QueuedTaskID(id, in: update.key),
            let task = self.node.cache.entries[name.entry]?.record.task,
            task.attempts.contains(where: { $0.outcome.token == update.state.token })
        else { return nil }
        return update.spec.environment + task.environment
    }

    /// Returns when a run began, if it is the current or the last one.
    private func start(of run: RunID) -> WallTime? {
        guard let record = (try? Key(run.key)).flatMap({ self.node.cache.keys[$0]?.record }) else {
            return nil
        }
        if let last = record.lastOutcome, last.token == run.token {
            return last.endedAt.subtracting(last.duration)
        }
        return record.token == run.token ? record.holder?.since : nil
    }

    /// Returns the line that the runner has reported and masked, or an empty text.
    private func lastLine(of update: AlertPolicy.Update) -> String {
        let last = self.node.cache.keys[self.slot(of: update) ?? update.key]?.record.lastOutcome
        guard self.readableRun(update) != nil, last?.token == update.state.token,
            let line = last?.details.lastLine
        else { return "" }
        return "\nlast output of the probe or hook: " + TerminalSanitizer.sanitize(line)
    }

    /// Fetches the last log lines of the failed run, with the values of its `env` masked.
    private func fetchExcerpt(
        _ update: AlertPolicy.Update, _ completion: @escaping (String) -> Void
    ) {
        guard let run = self.readableRun(update), let variables = self.variables(of: update) else {
            return completion("")
        }
        let key = self.slot(of: update) ?? update.key
        var tail = OutputTail(limit: Self.excerptBytes)
        var formatter = LogTextFormatter()
        func append(_ event: LogStreamEvent) { tail.append(formatter.bytes(of: event)) }
        var isFinished = false
        var cancel = Cancellation?.none
        let end = {
            guard !isFinished else { return }
            isFinished = true
            cancel.take()?()
            completion(SecretMask(variables.map(\.value)).apply(to: tail.text))
        }
        self.node.loop.assumeIsolated().scheduleTask(in: Self.excerptTimeout, end)
        let query = LogQuery(
            lines: Self.excerptLines, host: update.state.host.flatMap { try? HostName($0) },
            filter: JobLogReadOptions(runs: run.token...run.token))
        cancel = self.node.mergeLogs(of: key, query, above: 0) { signal in
            switch signal {
            case .opened: break
            case .element(let event): append(event)
            case .backlog(let next): while let event = next() { append(event) }
            case .ended: end()
            }
        }
    }

    /// Returns the slot key under which a queue's failed task ran, or `nil` if the update is not
    /// about a task.
    private func slot(of update: AlertPolicy.Update) -> Key? {
        update.state.tasks.flatMap { TaskAttempt.key(of: $0.slot, in: update.key) }
    }

    /// Returns the job that runs an alert hook.
    ///
    /// The hook receives the text on standard input and the details in environment variables.
    static func job(
        _ message: AlertPolicy.Message, id: String, _ output: [Key: String]
    ) -> JobSpec {
        let updates = message.updates
        let first = message.updates[0]
        let isRecovery = first.state.isOver
        var alertVariables = [
            ("ALERT", isRecovery ? "recovery" : "failure"), ("ALERT_ID", id),
            ("ALERT_KEYS", updates.prefix(20).map(\.key.text).joined(separator: " ")),
            ("ALERT_REASON", first.state.reason), ("ALERT_HOST", first.state.host ?? ""),
            ("ALERT_TOKEN", "\(first.state.token)"),
            ("ALERT_SUBJECT", Self.subject(of: message)),
            ("ALERT_TEXT", Self.text(message, output)),
        ].map { EnvironmentVariable(name: "HOLDFAST_" + $0.0, value: $0.1) }
        if message.isTest {
            alertVariables.append(EnvironmentVariable(name: "HOLDFAST_ALERT_TEST", value: "1"))
        }
        let spec = first.spec
        let cause = first.state.launchFailure
        // `Limits.alertCommandBytes` leaves room for the added variables.
        var environment =
            spec.environment.filter { !$0.name.hasPrefix("HOLDFAST_ALERT") } + alertVariables
        // The job's user, directory or environment may itself be the cause of the failure.
        let hasAccount = ![.unknownAccount, .accountNotAllowed, .operatorNotAllowed].contains(cause)
        if cause == .environmentNotAllowed || (!hasAccount && spec.user != nil) {
            environment = alertVariables
        }
        var job = JobSpec(
            command: first.command,
            environment: environment.sorted { ByteEqualString($0.name) < ByteEqualString($1.name) },
            directory: cause == .directory ? nil : spec.directory,
            user: hasAccount ? spec.user : nil, group: hasAccount ? spec.group : nil,
            // The job's user and programs most likely exist on the hosts where the job may run.
            placement: Placement(prefer: spec.placement.require),
            restart: RestartPolicy(
                condition: .onFailure, delay: .seconds(10), maximumDelay: .seconds(600),
                limit: .init(count: 20, within: .seconds(86_400))))
        job.hook = .alert
        job.role = spec.role
        job.plan.hasContainerVariables = spec.container != nil
        job.needsListedAccount = spec.needsListedAccount && job.user != nil
        job.leftovers = .wait
        if message.isTest { job.restart = RestartPolicy(condition: .never) }
        // An environment file may be the reason why the job failed to start.
        if hasAccount, cause != .environmentFile {
            job.plan.environmentFiles = spec.plan.environmentFiles.map {
                RunPlan.EnvironmentFile(path: $0.path, isOptional: true)
            }
        }
        return job
    }

    /// Returns the subject of the alert that a job delivers.
    static func subject(ofJob job: JobSpec) -> String {
        job.environment.first { $0.name == "HOLDFAST_ALERT_SUBJECT" }?.value ?? ""
    }

    private static func subject(of message: AlertPolicy.Message) -> String {
        let updates = message.updates
        let first = message.updates[0]
        var subject = first.key.text
        if updates.count > 1 {
            subject =
                "\(updates.count) \(first.spec.kind == .clusterAlerts ? "cluster problems" : "jobs")"
        } else if let count = first.state.tasks?.count, count > 1 {
            subject += " (\(count) tasks)"
        }
        return (message.isTest ? "[TEST] " : "") + (first.state.isOver ? "RESOLVED: " : "FAILED: ")
            + subject
    }

    private static func text(_ message: AlertPolicy.Message, _ output: [Key: String]) -> String {
        let updates = message.updates
        var text = ""
        for (index, update) in updates.enumerated() {
            guard text.utf8.count < Self.maxTextBytes else {
                text += "… and \(updates.count - index) more\n"
                break
            }
            let location = update.state.host.map { " (run \(update.state.token) on \($0))" } ?? ""
            let isGivenUp =
                update.state.kind == KeyAlert.Kind.gaveUp.rawValue && !update.state.isOver
            text +=
                "\(update.key): "
                + "\(update.state.reason)\(location)\(isGivenUp ? "; restart limit reached" : "")\n"
            for line in (output[update.key] ?? "").split(separator: "\n") {
                text += "    \(line)\n"
            }
            // A batch of tasks has a message to itself, and its list has a size limit.
            guard let batch = update.state.tasks else { continue }
            for line in batch.others { text += "\(update.key): \(line)\n" }
            let rest = batch.count - 1 - batch.others.count
            if rest > 0 { text += "\(update.key): … and \(rest) more tasks\n" }
        }
        if message.isTest { return text }
        if updates[0].spec.kind == .clusterAlerts {
            return text + "\nFor details, run:\n    holdfast status\n    holdfast alert list\n"
        }
        let key = updates[0].key
        let state = updates[0].state
        if state.isDeleted == true { return text }
        if updates[0].spec.kind == .queue {
            return text + "\nFor details, run:\n    holdfast queue list \(shell: key) --failed\n"
        }
        text += "\nFor details, run:\n    holdfast show \(shell: key)\n"
        if state.host != nil, state.failedToStart != true {
            text += "    holdfast logs \(shell: key) --run \(shell: state.token)\n"
        }
        return text + (updates.count > 1 ? "    holdfast ps --failed\n" : "")
    }
}
