internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

/// `holdfast ps`: lists jobs and locks with their state, host and process ID.
struct PsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ps",
        abstract: "List jobs and locks with their state, host and process ID.",
        discussion: """
            The list comes from the queried host. If that has no quorum, the exit status is 69. 'holdfast whereis' reads \
            the state of one job from a quorum.

            A job is failed while it has a condition that 'on_failure' reports, even if it runs \
            again. NOTE gives the reason, and the port of a job that has one. A stored template is \
            one row with the counts of its keys, unless you name it.

            EXIT STATUS:
              0   Success. With --failed, no job has failed.
              1   With --failed, at least one job has failed.
              69  The agent is unreachable.

            EXAMPLES:
              # List everything.
              holdfast ps

              # List the failed jobs.
              holdfast ps --failed

              # List the running jobs whose names start with 'web'.
              holdfast ps 'web*' --state running
            """)

    @Argument(
        help: .init(
            "List only matching names. '*' matches any text, '?' one character, and worker@ the instances of that template.",
            valueName: "pattern"),
        completion: .keys,
        transform: KeyPattern.argument)
    var patterns: [KeyPattern] = []

    @Option(help: "List only jobs in this state. Can be repeated.")
    var state: [CaseArgument<KeyDocument.State>] = []

    @Flag(help: "List only failed jobs, like --state failed, and exit with 1 if there are any.")
    var failed = false

    @Flag(help: "Print the list as JSON.")
    var json = false

    @OptionGroup var stale: StaleOption
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard !self.failed || self.state.allSatisfy({ $0.value == .failed }) else {
            throw ValidationError("--failed selects a state, so it cannot be used with --state")
        }
    }

    mutating func run() throws {
        let client = try self.connection.client()
        self.patterns = try JobSelection.resolve(self.patterns, client)
        try self.stale.print { try self.list(client, isStale: $0) }
    }

    private func list(_ client: HoldfastClient, isStale: Bool) throws {
        let states = Set(self.state.map(\.value) + (self.failed ? [.failed] : []))
        var all: [KeyDocument] = []
        var table = Self.table
        var isEmpty = true
        var hints: [String] = []
        var unknown: [KeyDocument] = []
        var hasDeployment = false
        let only = self.patterns.count == 1 ? self.patterns.first : nil
        try client.forEachPage(
            matching: only, in: states, withJobs: self.json, includesTemplateKeys: true,
            stale: isStale
        ) { page in
            let keys = page.filter { key in
                only != nil
                    || !key.isClusterAlerts
                        && (self.patterns.isEmpty || self.patterns.contains { $0.matches(key.key) })
            }
            unknown += keys.filter { $0.phase == .unknown }
            guard !self.json else {
                all += keys
                isEmpty = isEmpty && keys.isEmpty
                return
            }
            guard !keys.isEmpty else { return }
            isEmpty = false
            hasDeployment = hasDeployment || keys.contains { $0.deployment != nil }
            for key in keys where self.failed && hints.count < Self.maxHints {
                hints += key.last?.hint(for: key.key).map { ["hint: \(key.key): \($0)"] } ?? []
            }
            Self.add(keys, to: &table, now: Formatting.now)
            Output.text(table.drainLines(.standardOutput).map { $0 + "\n" }.joined())
        }
        if self.json {
            try Output.json(KeyList(keys: all))
            JobRedactionNotice.printNotice(all)
        }
        if hasDeployment, let status = try? client.send(EndpointRequest(.status)) {
            hints += (status.deployments ?? []).map { "holdfast: \($0.summary)" }
            hints += (status.mixedPools ?? []).prefix(Self.maxHints).map {
                "warning: the instances of \($0) are on different releases; see 'holdfast status'"
            }
        }
        for hint in hints { Output.error(TerminalSanitizer.sanitize(hint)) }
        for key in unknown { try key.requireReadable("the list is incomplete") }
        if self.failed, !isEmpty { throw ExitCode(ExitStatusCode.negative.rawValue) }
        guard isEmpty, !self.json else { return }
        if self.failed { return Output.error("no failed jobs") }
        Output.error(
            self.patterns.isEmpty && self.state.isEmpty
                ? "no jobs; create some with 'holdfast apply FILE'"
                : "no matching jobs; run 'holdfast ps' to list all jobs")
    }

    private static let maxHints = 5

    static let table = Table(
        ["JOB", "STATE", "HOST", "PID", "UPTIME", "RESTARTS", "NOTE"],
        rightAligned: ["PID", "UPTIME", "RESTARTS"])

    static func add(_ keys: [KeyDocument], to table: inout Table, now: WallTime) {
        for key in keys {
            table.add([
                .init(TerminalSanitizer.shellQuote(key.key)),
                .init(key.state.rawValue, key.state.color),
                .init(key.host ?? ""), .init(key.pid.map(String.init) ?? ""),
                .init(Formatting.age(of: key.since, now: now)), .init(String(key.restarts)),
                .init(Self.note(key), key.hasFailed ? .failure : nil),
            ])
        }
    }

    private static func note(_ key: KeyDocument) -> String {
        var notes = key.reason.map { [Formatting.localizingTimes($0)] } ?? []
        // The failure comes first, because a narrow terminal wraps the end of the note.
        switch key.phase {
        case .scheduled, .pending, .backoff, .failed, .finished:
            let isCause = [.runFailed, .restarting, .lost].contains(key.failure?.kind)
            if let last = key.last {
                notes.insert(Formatting.outcome(last), at: isCause ? 0 : notes.count)
            }
        case .starting, .running, .frozen, .stopping, .unknown:
            guard let failure = key.failure, !key.isTemplate else { break }
            if let last = key.last, last.failed || last.interrupted == true,
                failure.kind != .overdue
            {
                notes.insert("last run: \(Formatting.outcome(last))", at: 0)
            } else if !key.reasonHasFailure {
                notes.insert(failure.message, at: 0)
            }
            if key.phase == .running { notes.append("running now") }
        case .stopped, .locked: break
        }
        if let idleReason = key.reasonAfterFailure, let last = key.last {
            notes = [Formatting.outcome(last)] + (key.nextAttemptSeconds == nil ? [idleReason] : [])
        }
        if let token = key.token, key.lock != nil { notes.append("token \(token)") }
        if let user = key.lock?.holders.first?.user {
            notes.append("user \(TerminalSanitizer.sanitize(user))")
        }
        if let delay = key.nextAttemptSeconds {
            notes.append("next attempt in \(Formatting.duration(delay))")
        }
        if let address = key.address { notes.append("address " + address.joined(separator: " ")) }
        if let ports = key.portsText, !key.isTemplate, key.template == nil {
            notes.append("port \(ports)")
        }
        notes += [key.statusText, key.description, key.deployment?.text].compactMap(\.self)
        return notes.joined(separator: "; ")
    }
}
