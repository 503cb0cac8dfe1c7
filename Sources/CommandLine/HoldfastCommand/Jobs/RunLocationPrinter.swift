internal import HoldfastAPI
internal import HoldfastCore

/// Prints where a job or lock holder is running, in the form `HOST PID`.
enum RunLocationPrinter {
    /// Prints the host and process ID of a running job or of each lock holder.
    ///
    /// With `quiet`, only checks the state, for callers that have already printed JSON. Without
    /// `mustBeReady`, a job that is starting counts as running once it has a process.
    ///
    /// - Throws: `CommandFailure` with the job's state and the matching exit status if the job is
    ///   not running.
    static func show(
        _ document: KeyDocument, quiet: Bool = false, mustBeReady: Bool = true,
        isNamed: Bool = false
    )
        throws(CommandFailure)
    {
        if document.phase == .locked, let lock = document.lock {
            guard !quiet else { return }
            for holder in lock.holders {
                Output.line("\(TerminalSanitizer.shellQuote(holder.host)) \(holder.pid)")
            }
            return
        }
        guard document.phase == .running || document.phase == .starting && !mustBeReady,
            document.pid != nil
        else { throw Self.notRunning(document) }
        if !quiet { Self.print(document, isNamed: isNamed) }
    }

    /// Prints the host and process ID of a job's run, whatever its state.
    ///
    /// With `isNamed`, the line begins with the job's name.
    static func print(_ document: KeyDocument, isNamed: Bool = false) {
        guard let host = document.host, let pid = document.pid else { return }
        let name = isNamed ? TerminalSanitizer.shellQuote(document.key) + " " : ""
        Output.line("\(name)\(TerminalSanitizer.shellQuote(host)) \(pid)")
    }

    /// Prints the result of starting a job: its location, that it has finished, or when its next
    /// tick is due.
    static func showOutcome(_ document: KeyDocument, quiet: Bool, isNamed: Bool = false)
        throws(CommandFailure)
    {
        let outcome: String
        if document.phase == .finished, let last = document.last {
            guard !last.failed else {
                throw CommandFailure(
                    summary: "job '\(document.key)' failed", why: Formatting.outcome(last),
                    next: last.exitReason == .failedToStart
                        ? "fix the error, then run the command again"
                        : last.hint(for: document.key)
                            ?? "run 'holdfast logs \(shell: document.key)' to see "
                            + "its output",
                    exitStatus: .negative)
            }
            outcome = "has finished: \(Formatting.outcome(last))"
        } else if document.phase.isWaiting, let tasks = document.tasks {
            let note = tasks.note.map { Formatting.localizingTimes($0) }
            let verb = tasks.paused == true ? "is " : ""
            outcome = "accepts tasks" + (note.map { ", but \(verb)\($0)" } ?? "")
        } else if document.isTemplate, document.phase == .scheduled {
            outcome = "starts its keys on demand"
        } else if document.isClusterAlerts, document.desiredState == .running {
            outcome = document.reason ?? "is started"
        } else if document.phase.isWaiting, let delay = document.nextTickSeconds {
            outcome = "is scheduled, next run in \(Formatting.duration(delay))"
        } else {
            return try Self.show(document, quiet: quiet, isNamed: isNamed)
        }
        if !quiet { Output.line("\(TerminalSanitizer.shellQuote(document.key)) \(outcome)") }
    }

    private static func notRunning(_ document: KeyDocument) -> CommandFailure {
        CommandFailure(
            summary: document.phase == .unknown
                ? "cannot determine whether '\(document.key)' is running"
                : "'\(document.key)' is not \(document.ready == false && document.phase == .starting ? "ready" : "running")",
            why: Self.cause(document),
            next: Self.hint(document),
            exitStatus: document.phase == .unknown ? .unavailable : .notRunning)
    }

    private static func cause(_ document: KeyDocument) -> String {
        var why = "its state is \(document.stateText)"
        if let host = document.host {
            why =
                document.phase == .unknown ? "its last known host is \(host)" : why + " on \(host)"
        }
        if let reason = document.reasonAfterFailure ?? document.reason { why += ": \(reason)" }
        if document.phase != .stopped, let last = document.last {
            why += "; last run: \(Formatting.outcome(last))"
        }
        if let delay = document.nextAttemptSeconds {
            why += "; next attempt in \(Formatting.duration(delay))"
        }
        return why
    }

    private static func hint(_ document: KeyDocument) -> String {
        let key = document.key
        if document.hasFailed, document.phase != .stopped,
            let hint = document.last?.hint(for: document.key)
        {
            return document.phase == .failed
                ? "\(hint); then run 'holdfast start \(shell: key)'" : hint
        }
        // A job that failed to start has no log to check.
        let hasRun = document.last?.exitReason != .failedToStart
        return switch document.phase {
        case .scheduled where document.isTemplate, .stopping where document.isTemplate:
            "run 'holdfast ps \(shell: key)' to list the template's keys"
        case .unknown: "try again in a few seconds, or run 'holdfast status'"
        case .stopped, .finished: "start it with 'holdfast start \(shell: key)'"
        case .failed where !hasRun: "fix the error, then run 'holdfast start \(shell: key)'"
        case .failed: "check 'holdfast logs \(shell: key)', then run 'holdfast start \(shell: key)'"
        case .scheduled where document.tasks != nil:
            "run 'holdfast queue list \(shell: key)' to list the queue's tasks"
        case .scheduled where document.isClusterAlerts:
            "run 'holdfast alert list' to list the cluster's problems"
        case _ where document.phase.isWaiting && !hasRun:
            "fix the error; the job is retried automatically"
        case .scheduled, .pending, .backoff:
            "wait with 'holdfast whereis \(shell: key) --timeout 1m', or check 'holdfast logs \(shell: key)'"
        case .starting, .running, .locked, .stopping:
            "wait with 'holdfast whereis \(shell: key) --timeout 1m'"
        case .frozen:
            "the job resumes or fails over automatically; check the quorum with "
                + "'holdfast status'"
        }
    }
}
