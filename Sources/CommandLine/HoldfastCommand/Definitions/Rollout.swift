internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// Applies job definitions in the steps of a `RolloutPlan`, watches the jobs, and prints their outcomes.
///
/// The agent defers a job whose one-time dependency has yet to succeed (C17). The rollout waits for
/// that dependency, and then applies the job again.
struct Rollout {
    private typealias Statuses = [String: KeyDocument]

    /// The maximum number of messages about jobs that are slow to start.
    static let maxProgressLines = 20
    /// How often the states of the changed jobs are polled.
    private static let pollIntervalMicroseconds: useconds_t = 100_000

    private let jobs: [ApplyRequest.Job]
    private let keys: [Key]
    private let indices: [ByteEqualString: Int]
    private let options: ApplyOptions
    private let action: ApplyOptions.FailureAction
    private let client: HoldfastClient
    private let minHealthyTime: Duration
    private var table = Table(["JOB", "OUTCOME", "NOTE"])
    /// The outcome of each one-time job that a change has waited for.
    private var awaited: [ByteEqualString: RolloutTracker.Outcome] = [:]
    /// The token of the run with which each changed instance was found healthy, by index.
    private var healthyTokens: [Int: UInt64] = [:]

    /// The outcome of each job.
    private(set) var result: ApplyResult
    /// The hints for the jobs that failed, by name.
    private(set) var hints: [String: String] = [:]

    init(
        _ jobs: [ApplyRequest.Job], _ options: ApplyOptions,
        onFailure action: ApplyOptions.FailureAction, _ client: HoldfastClient
    ) throws {
        (self.jobs, self.options, self.action, self.client) = (jobs, options, action, client)
        self.keys = try jobs.map { try Key($0.key) }
        self.indices = Dictionary(jobs.enumerated().map { (ByteEqualString($1.key), $0) }) { $1 }
        self.minHealthyTime = try options.minHealthyTime ?? ApplyOptions.defaultMinHealthyTime()
        self.result = ApplyResult(results: jobs.map { .init(key: $0.key, outcome: .deferred) })
        // Size the columns for all jobs, including the rows that are added later.
        guard !options.noWait else { return }
        self.table.reserveWidths(
            for: jobs.map { [TerminalSanitizer.shellQuote($0.key), "unchanged"] })
    }

    /// Performs the rollout.
    ///
    /// - Throws: `APIFailure` if the first request fails.
    mutating func run(from source: String) throws {
        let sizes = Dictionary(
            self.keys.compactMap(\.template).map { ($0, 1) }, uniquingKeysWith: +)
        let pools = Set(sizes.filter { $0.value > 1 }.keys)
        // Record the current fencing tokens, so that an earlier failure is not mistaken for a new
        // one.
        var before = self.options.noWait ? [:] : try self.fetchAll(withJobs: !pools.isEmpty)
        var plan = RolloutPlan(
            zip(self.keys, self.jobs).map { key, job in
                RolloutPlan.Job(
                    key, dependencies: DependencyGraph.Vertex(job.job).dependencies,
                    isInterrupting: key.template.map(pools.contains) == true
                        && before[job.key]?.isInterrupted(by: job.job) == true)
            })
        var step = plan.nextStep()
        var rows = try self.submit(step, from: source)
        while true {
            for (index, row) in zip(step, rows) { self.result.results[index] = row }
            self.watch(step, since: before, &plan)
            self.checkEarlierInstances(&plan)
            // The rollback would undo any further step.
            guard self.action != .revert || !self.result.needsRollback else { break }
            step = plan.nextStep()
            guard !step.isEmpty else { break }
            CommandDeadline.restart()
            if !self.options.noWait {
                before = self.fetch(step.map { self.jobs[$0].key }) ?? before
            }
            do {
                rows = try self.submit(step, from: source)
            } catch {
                let isUnknown = [.temporary, .unavailable].contains(error.exitStatus)
                rows = step.map {
                    .init(
                        key: self.jobs[$0].key, outcome: isUnknown ? .unknown : .failed,
                        error: error.why)
                }
            }
        }
        for (index, cause) in plan.finish() {
            let wasAwaited = self.awaited[ByteEqualString(cause.text)]?.isSuccess == false
            self.abandon(
                index, because: cause.text, wasAwaited ? "has not succeeded" : "has failed")
        }
        self.printRows(isLast: true)
        for row in self.result.results where self.action == .report {
            guard row.error != nil, let cause = row.waitingFor,
                self.indices[ByteEqualString(cause)] == nil
            else { continue }
            self.hints[cause] =
                "roll back both with 'holdfast undo \(shell: cause) \(shell: row.key)'"
        }
        if self.action != .report, let row = self.result.results.first(where: { $0.runs == false }),
            row.outcome == .unchanged, self.awaited[ByteEqualString(row.key)] == nil,
            self.isUndoAdvisable(row.key)
        {
            let key = row.key
            self.hints[key] =
                "run 'holdfast show \(shell: key)' for the cause, or roll back with 'holdfast undo \(shell: key)'"
        }
    }

    private func submit(_ step: [Int], from source: String) throws(APIFailure)
        -> [ApplyResult.JobResult]
    {
        let (jobs, client) = (step.map { self.jobs[$0] }, self.client)
        return try TerminalWaitNotice.during("the cluster to apply \(source)") {
            Result { () throws(APIFailure) in
                try client.wait {
                    try await $0.apply(jobs) { count in
                        guard Output.errorIsTerminal else { return }
                        Output.error("holdfast: \(count) of \(jobs.count) jobs done")
                    }
                }
            }
        }.get().results
    }

    // MARK: Watching a step

    /// Waits for the jobs of a step that was just applied, and tells the plan how they ended.
    private mutating func watch(_ step: [Int], since before: Statuses, _ plan: inout RolloutPlan) {
        let deferred = step.filter { self.result.results[$0].outcome == .deferred }
        var gates = Set(
            deferred.compactMap { self.result.results[$0].waitingFor.map(ByteEqualString.init) }
        ).filter { self.awaited[$0] == nil }
        let (newGates, templates) = (gates, plan.pendingTemplates)
        let known = gates.isEmpty ? [:] : self.fetch(gates.map(\.text)) ?? [:]
        func gate(_ key: String) -> RolloutTracker.Job {
            var job = RolloutTracker.Job(key, above: (before[key] ?? known[key])?.last?.token ?? 0)
            job.mustFinish = true
            return job
        }
        var watched: [RolloutTracker.Job] = []
        for index in step where self.result.results[index].outcome != .deferred {
            let key = self.jobs[index].key
            if gates.remove(ByteEqualString(key)) != nil {
                watched.append(gate(key))
            } else if let job = self.watchedJob(index, since: before[key], unfinished: templates) {
                watched.append(job)
            } else {
                self.addRow(index)
            }
        }
        self.printRows()
        self.wait(for: watched + gates.sorted().map { gate($0.text) }, gates: newGates)
        var repeated: [Int] = []
        for index in step {
            let row = self.result.results[index]
            guard row.outcome == .deferred, let cause = row.waitingFor else {
                if row.error != nil || row.runs == false { plan.recordFailure(ofJob: index) }
                continue
            }
            let outcome = self.awaited[ByteEqualString(cause)]
            if outcome?.isSuccess == true, newGates.contains(ByteEqualString(cause)) {
                self.result.results[index] = .init(key: row.key, outcome: .deferred)
                repeated.append(index)
            } else {
                let isListed = self.indices[ByteEqualString(cause)] != nil
                let text = outcome?.isSuccess == false && !isListed ? outcome?.text : nil
                self.abandon(index, because: cause, text ?? "has not succeeded")
                plan.recordFailure(ofJob: index, cause: try? Key(cause))
            }
        }
        plan.repeatJobs(repeated)
    }

    /// Stops the rollout of a template if an instance has failed since it was found healthy.
    private mutating func checkEarlierInstances(_ plan: inout RolloutPlan) {
        let indices = self.healthyTokens.keys.sorted()
        let documents = self.fetch(indices.map { self.jobs[$0].key }) ?? [:]
        for index in indices {
            guard let token = self.healthyTokens[index],
                let run = documents[self.jobs[index].key]?.failure(since: token)
            else { continue }
            self.healthyTokens[index] = nil
            self.result.results[index].runs = false
            self.result.results[index].note = "did not stay running: \(Formatting.outcome(run))"
            self.addRow(index)
            plan.recordFailure(ofJob: index)
        }
    }

    /// Returns how to watch a job, or `nil` if its row is final.
    private mutating func watchedJob(
        _ index: Int, since before: KeyDocument?, unfinished templates: Set<Key>
    ) -> RolloutTracker.Job? {
        let (row, job) = (self.result.results[index], self.jobs[index].job)
        guard !self.options.noWait else { return nil }
        var token = before?.token ?? before?.last?.token ?? 0
        if row.outcome == .unchanged, let before, before.timeZone == nil {
            // Applying an unchanged definition again must not report a failed rollout as successful.
            if before.hasFailed, before.phase != .running, let last = before.last, last.failed {
                self.result.results[index].runs = false
                self.result.results[index].note =
                    "is still not running: \(Formatting.outcome(last))"
                return nil
            }
            // An instance that an earlier rollout has changed must work before the next one stops.
            guard self.keys[index].template.map(templates.contains) == true else { return nil }
            token =
                before.hasFailed || before.last?.failed == true ? before.last?.token ?? 0 : token
            guard before.phase != .running || token != before.token else { return nil }
        } else if !row.isModified {
            return nil
        } else if row.note != nil {
            // The agent has restored a one-time job without running it.
            self.result.results[index].runs = true
            return nil
        }
        // Parsing every job again would take as long as parsing the file.
        let mayHaveCheck = [JobField.port, .socket, .ready, .health].contains {
            job.fields[$0.rawValue] != nil
        }
        let spec = mayHaveCheck ? try? job.spec() : nil
        return RolloutTracker.Job(
            row.key, above: token,
            hasReadinessCheck: spec?.port != nil || spec?.plan.ready != nil
                || spec?.awaitedHealthCheck != nil)
    }

    /// Waits until each job is running, has finished or has failed, and prints each outcome at once.
    private mutating func wait(for jobs: [RolloutTracker.Job], gates: Set<ByteEqualString>) {
        guard !jobs.isEmpty else { return }
        let time = DurationFormat.format(self.minHealthyTime)
        let text =
            gates.min().map { "\(TerminalSanitizer.shellQuote($0.text)) to finish" }
            ?? "the changed jobs to start"
            + (self.minHealthyTime > .zero ? " and stay ready for \(time)" : "")
        var tracker = RolloutTracker(
            jobs, minHealthyTime: self.minHealthyTime, timeout: CommandDeadline.remaining)
        TerminalWaitNotice.during(text, after: 2) { self.poll(&tracker, gates: gates) }
    }

    private mutating func poll(_ tracker: inout RolloutTracker, gates: Set<ByteEqualString>) {
        let start = ContinuousClock.now
        var (reported, hasReportedSilence) = (Set<String>(), false)
        while !tracker.pendingKeys.isEmpty {
            let elapsed = start.duration(to: .now)
            let isLate = CommandDeadline.remaining == .zero
            let documents = self.fetch(tracker.pendingKeys) ?? [:]
            // A job that was ready in time is watched for the whole healthy time.
            defer {
                if isLate, !tracker.pendingKeys.isEmpty { CommandDeadline.extend(toLeave: .zero) }
            }
            if documents.isEmpty, CommandDeadline.isOverdue, !hasReportedSilence {
                hasReportedSilence = true
                Output.error("holdfast: the agent did not respond before the timeout")
            }
            for outcome in tracker.update(documents, at: elapsed) {
                let key = ByteEqualString(outcome.key)
                if gates.contains(key) { self.awaited[key] = outcome }
                self.hints[outcome.key] = outcome.hint
                guard let index = self.indices[key] else { continue }
                self.result.results[index].runs = outcome.isSuccess
                if outcome.isSuccess, self.keys[index].template != nil {
                    self.healthyTokens[index] = documents[outcome.key]?.token
                }
                self.result.results[index].note = Formatting.explainExecFailure(
                    outcome.text, outcome.launchFailure, self.jobs[index].job)
                self.addRow(index)
            }
            self.printRows()
            for key in tracker.pendingKeys.prefix(Self.maxProgressLines) {
                guard reported.count < Self.maxProgressLines, elapsed >= .seconds(3),
                    let text = documents[key].flatMap({
                        HoldfastClient.progress($0, after: elapsed)
                    }),
                    reported.insert(text).inserted
                else { continue }
                Output.error("holdfast: \(TerminalSanitizer.sanitize(text))")
            }
            if !tracker.pendingKeys.isEmpty { usleep(Self.pollIntervalMicroseconds) }
        }
    }

    private func fetchAll(withJobs: Bool = false) throws -> Statuses {
        var documents: Statuses = [:]
        try self.client.forEachPage(matching: nil, withJobs: withJobs) { page in
            for key in page { documents[key.key] = key }
        }
        return documents
    }

    /// Returns the status of each existing key from the host's cache, or `nil` after an error.
    ///
    /// For more than 20 keys, lists all keys instead of querying each one.
    private func fetch(_ keys: [String]) -> Statuses? {
        guard keys.count <= 20 else { return try? self.fetchAll() }
        var documents: Statuses = [:]
        for key in keys {
            do throws(APIFailure) {
                documents[key] = try self.client.wait { try await $0.describe(key, stale: true) }
            } catch {
                guard error.exitStatus == .unknownKey else { return nil }
            }
        }
        return documents
    }

    // MARK: The table

    private mutating func abandon(_ index: Int, because key: String, _ text: String) {
        self.result.results[index].waitingFor = key
        self.result.results[index].error =
            "not applied, because \(TerminalSanitizer.shellQuote(key)) \(text)"
        self.addRow(index)
    }

    private mutating func addRow(_ index: Int) {
        let row = self.result.results[index]
        let advisesUndo =
            self.action == .adviseUndo && !self.options.json && row.runs == false
            && row.outcome == .changed
            && self.awaited[ByteEqualString(row.key)]?.isUnfinished != true
            && self.isUndoAdvisable(row.key)
        let notes = [
            row.error ?? row.note, row.previousSet.map { "moved from set \($0)" },
            advisesUndo ? "roll back with 'holdfast undo \(shell: row.key)'" : nil,
        ]
        self.table.add([
            .init(TerminalSanitizer.shellQuote(row.key)),
            .init(row.outcome.rawValue, row.outcome.color),
            .init(
                notes.compactMap(\.self).joined(separator: "; "), row.runs == false ? .failure : nil
            ),
        ])
    }

    private mutating func printRows(isLast: Bool = false) {
        // Without reserved widths, the table must be complete before it is printed.
        if !self.options.json, isLast || !self.options.noWait { Output.lines(of: &self.table) }
    }

    /// Returns whether `undo` has a revision that is safe to restore.
    private func isUndoAdvisable(_ key: String) -> Bool {
        (try? self.client.revisionList(of: key))?.undoTarget?.isSafeToRestore == true
    }
}

extension KeyDocument {
    /// Returns the last run of a service if it has failed by its own fault, under this token or a later one.
    func failure(since token: UInt64) -> RunDocument? {
        guard self.timeZone == nil, let last = self.last, last.token >= token, last.failed,
            last.interrupted != true, last.afterSignal != true
        else { return nil }
        return last
    }

    /// Returns whether replacing the definition `old` by `new` restarts this job's run.
    func isRestarted(from old: JobSpec?, to new: JobSpec) -> Bool {
        // A scheduled job finishes its current run under the old definition.
        old?.isRunEquivalent(to: new) == false && self.host != nil
            && (old?.schedule == nil || new.schedule == nil)
    }

    /// Returns whether `job` may stop a healthy run of this job.
    fileprivate func isInterrupted(by job: JobDocument) -> Bool {
        guard self.works == true || self.state == .running else { return false }
        guard let old = try? self.job?.spec(), let new = try? job.spec() else { return true }
        return self.isRestarted(from: old, to: new)
    }
}

extension ApplyResult.Outcome {
    fileprivate var color: TerminalStyle.Color? {
        switch self {
        case .created, .changed: .success
        case .unchanged: .dim
        case .failed: .failure
        case .deferred, .unknown: .warning
        }
    }
}
