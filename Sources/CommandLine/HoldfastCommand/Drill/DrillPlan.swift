internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell
internal import HoldfastSpec

/// The steps that a drill will take for one job, and their side effects.
struct DrillPlan {
    /// The longest restart delay that a drill waits for.
    static let maxRestartDelay = Duration.seconds(10)

    let key: String
    let job: JobDocument
    let spec: JobSpec
    /// The host that runs the job before the drill.
    let origin: String
    /// The other eligible hosts, sorted by name.
    private(set) var destinations: [String] = []
    /// The hosts that would be eligible if they were not down or drained, with the reason.
    private(set) var skippedHosts: [(host: String, reason: String)] = []
    /// Whether the job can be moved back to `origin`.
    private(set) var canReturn = false
    /// How long to freeze the job, or `nil` if it is not to be frozen.
    let freezeTime: Duration?
    /// The time that the job itself may take to stop and to become ready.
    let transitionTime: Duration

    /// Checks that a key is a job that is running and could fail over.
    static func checkState(of document: KeyDocument) throws(CommandFailure) {
        let name = document.key
        func refusal(_ why: String, _ next: String, _ exit: ExitStatusCode) -> CommandFailure {
            CommandFailure(
                summary: "cannot rehearse the failover of '\(document.key)'", why: why, next: next,
                exitStatus: exit)
        }
        let check = "check its hosts with 'holdfast check FILE --cluster'"
        if document.lock != nil {
            throw refusal(
                "it is a lock, and Holdfast does not restart the holder of a lock",
                "to make the command fail over, run it as a job with 'holdfast run'", .badData)
        } else if document.tasks != nil {
            throw refusal("it is a queue, which has no process of its own", check, .badData)
        } else if document.timeZone != nil {
            throw refusal(
                "it is a scheduled job, and a drill would run it outside its schedule",
                "\(check), or try one run with 'holdfast run-now \(shell: name)'", .badData)
        } else if document.neverRestarts {
            throw refusal(
                "it has 'restart: never', so it runs at most once and does not fail over",
                "set 'restart: on-host-loss' if the job may run again, or \(check)", .badData)
        }
        guard document.phase != .running || document.job == nil else { return }
        throw refusal(
            "it is not running: its state is \(document.stateText)",
            [.stopped, .finished, .failed].contains(document.phase)
                ? "start it with 'holdfast start \(shell: name)', then try again"
                : "wait with 'holdfast whereis \(shell: name) --timeout 5m', or see 'holdfast why \(shell: name)'",
            .notRunning)
    }

    /// Plans the drill of a job that has passed `checkState`.
    ///
    /// - Throws: `CommandFailure` if this version cannot read the job's definition, or the job's
    ///   host can no longer have its address.
    init(_ document: KeyDocument, hosts: [HostDocument], freezeTime: Duration) throws {
        self.key = document.key
        self.job = document.job ?? JobDocument(fields: .null)
        self.spec = try self.job.storedSpec(of: Key(document.key))
        self.origin = document.host ?? ""
        let time = min(freezeTime, (self.spec.freezeLimit ?? freezeTime * 2) / 2)
        self.freezeTime = self.spec.onQuorumLoss == .freeze && time >= .seconds(0.5) ? time : nil
        self.transitionTime = self.spec.stop.grace + .seconds(document.readyTimeoutSeconds ?? 0)
        for host in hosts where host.state != .removed {
            // The labels of a host that is down may be unknown.
            let isUp = host.state == .up
            let placement = Placement(
                require: self.spec.placement.require.filter {
                    isUp || !host.labels.isEmpty || $0.name == "host"
                })
            let candidate = PlacementOrder.Candidate(
                host: try HostName(host.host), labels: host.labels.map(Label.init))
            guard host.isWitness != true, PlacementOrder.isEligible(candidate, placement) else {
                continue
            }
            if isUp, host.host != self.origin,
                let refusal = AddressOffer(candidate.labels).refusal(
                    of: self.spec.placement.addresses)
            {
                self.skippedHosts.append((host.host, "not eligible: \(refusal)"))
            } else if host.host == self.origin {
                if let refusal = AddressOffer(candidate.labels).refusal(
                    of: self.spec.placement.addresses)
                {
                    throw CommandFailure(
                        summary: "cannot rehearse the failover of '\(document.key)'",
                        why: "it could not start again on \(host.host): \(refusal)",
                        next:
                            "correct that, or move the job first with 'holdfast move \(shell: document.key)'",
                        exitStatus: .configuration)
                }
                self.canReturn = host.isDrained != true
            } else if !isUp || host.isDrained == true {
                self.skippedHosts.append((host.host, isUp ? "drained" : host.state.rawValue))
            } else {
                self.destinations.append(host.host)
            }
        }
    }

    /// Checks that the dependencies of a job will not keep it from starting again.
    static func checkDependencies(of document: KeyDocument) throws(CommandFailure) {
        guard let dependency = document.blockedBy?.first else { return }
        throw CommandFailure(
            summary: "cannot rehearse the failover of '\(document.key)'",
            why: "it \(document.warning ?? "could not start again")",
            next: "see 'holdfast show \(shell: dependency)'",
            exitStatus: .notRunning)
    }

    /// Whether the drill kills the job, which it does only if the job then restarts.
    var isKilled: Bool { self.spec.restart.condition.coversExits }
    static let killSkipReason = "the job does not restart after an exit (restart: on-host-loss)"

    /// The description that the user confirms.
    var lines: [String] {
        var steps =
            self.isKilled ? ["Kill its main process with SIGKILL, and wait for the restart."] : []
        if let time = self.freezeTime {
            steps.append("Freeze it for \(DurationFormat.format(time)), as on a loss of quorum.")
        }
        if !self.destinations.isEmpty {
            steps.append(
                "Move it to \(self.destinations.joined(separator: ", then to "))"
                    + (self.canReturn ? ", then back to \(self.origin)." : "."))
        } else if self.spec.restart.limit != nil {
            steps.append("Restart it, so that the kill does not count toward its restart limit.")
        }
        return ["This drill will interrupt job '\(self.key)', which is running on \(self.origin):"]
            + steps.enumerated().map { "  \($0 + 1).  \($1)" } + self.notes
    }

    /// The reason why the job is not frozen, which says what a loss of quorum does instead.
    var freezeSkipReason: String {
        switch self.spec.onQuorumLoss {
        case .stop: "a loss of quorum stops the job instead (on_quorum_loss: stop)"
        case .kill: "a loss of quorum kills the job instead (on_quorum_loss: kill)"
        case .freeze: self.freezeLimitText ?? ""
        }
    }

    private var freezeLimitText: String? {
        self.spec.freezeLimit.map {
            "a loss of quorum kills the job once it has been frozen for "
                + "\(DurationFormat.format($0)) (freeze_limit)"
        }
    }

    private var notes: [String] {
        var notes = self.isKilled ? [] : ["note: nothing is killed, because \(Self.killSkipReason)"]
        if self.freezeTime == nil {
            notes.append("note: the job is not frozen, because \(self.freezeSkipReason)")
        } else if let text = self.freezeLimitText {
            notes.append("note: \(text)")
        }
        notes += self.skippedHosts.map { "note: \($0.host) is \($0.reason), and is skipped" }
        if self.destinations.isEmpty {
            notes.append("warning: no other host is eligible, so the job cannot fail over now")
        }
        if self.spec.restart.condition == .onFailure {
            notes.append(
                "warning: each step starts the job again. If it finishes, the drill ends early")
        }
        if self.isKilled, !self.spec.alertHooks.onFailure.isEmpty {
            notes.append("warning: the kill is a failure, so 'on_failure' may send an alert")
        }
        if let handoff = DaemonDelegatingCommand.find(inJob: self.spec.command) {
            notes.append("warning: \(handoff.problem)")
        }
        return notes
    }

    /// An empty table whose columns are wide enough for all steps.
    var table: Table {
        var table = Table(
            ["STEP", "HOST", "RESULT", "DOWNTIME", "TO READY", "NOTE"],
            rightAligned: ["DOWNTIME", "TO READY"])
        let hosts = [self.origin] + self.destinations + self.skippedHosts.map(\.host)
        table.reserveWidths(for: hosts.map { ["restart", $0, "skipped"] })
        return table
    }
}
