internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// Prints the table of a deployment's jobs, and turns its outcome into an error.
struct DeploymentReport {
    typealias Row = ApplyResult.JobResult

    /// The number of pools and jobs up to which the advice names them all.
    private static let maxAdvisedNames = 12

    private let definitions: [ByteEqualString: JobDocument]
    /// The jobs that are to be deleted, which have no row.
    private let deletions: Set<ByteEqualString>
    /// How to take the deployment back, or `nil` if it changes nothing or is a rollback.
    let remedy: String?
    private let advisesUndo: Bool
    private let reverts: Bool
    private var table = Table(["JOB", "OUTCOME", "NOTE"])

    /// Creates the report for the planned effects in `rows`.
    ///
    /// `jobs` are the definitions of an `apply`, and `nil` for a rollback.
    init(_ rows: [Row], of jobs: [ApplyRequest.Job]?, reverts: Bool) {
        self.definitions = Dictionary((jobs ?? []).map { (ByteEqualString($0.key), $0.job) }) { $1 }
        self.deletions = Set(
            jobs.map { rows.dropFirst($0.count).map { ByteEqualString($0.key) } } ?? [])
        self.remedy = jobs == nil ? nil : Self.remedy(for: rows)
        self.reverts = reverts
        self.advisesUndo = !reverts && rows.contains { $0.outcome == .changed }
        // Size the columns for all jobs, including the rows that are added later.
        self.table.reserveWidths(
            for: rows.prefix(jobs?.count ?? .max).map {
                [TerminalSanitizer.shellQuote($0.key), "unchanged"]
            })
    }

    private static func remedy(for rows: [Row]) -> String? {
        func name(_ row: Row) -> String { (try? Key(row.key))?.template?.text ?? row.key }
        let existing = Set(rows.filter { $0.outcome != .created }.map { ByteEqualString(name($0)) })
        var seen = Set<ByteEqualString>()
        let changed = rows.filter(\.isModified).map(name).filter {
            seen.insert(ByteEqualString($0)).inserted
        }
        let replaced = changed.filter { existing.contains(ByteEqualString($0)) }
        let names = replaced.isEmpty ? rows.filter(\.isModified).map(\.key) : replaced
        guard !names.isEmpty else { return nil }
        // The deletion of a new job would not bring its predecessor back.
        let isReplacement =
            rows.contains { $0.outcome == .created }
            && rows.contains { $0.outcome == .deleted && name($0) == $0.key }
        guard names.count <= Self.maxAdvisedNames, !isReplacement else {
            return "take it back by applying the previous files"
        }
        return replaced.isEmpty
            ? "take it back with 'holdfast delete \(shell: names)'"
            : "roll back with 'holdfast undo \(shell: names)'"
    }

    mutating func print(_ rows: [Row], of deployment: DeploymentDocument) {
        for row in rows where !self.deletions.contains(ByteEqualString(row.key)) {
            let notes = [
                row.previousSet.map { "moved from set \($0)" }, self.note(row, deployment),
                self.advisesUndo && row.runs == false && row.outcome == .changed
                    ? self.remedy : nil,
            ]
            self.table.add([
                .init(TerminalSanitizer.shellQuote(row.key)),
                .init(row.outcome.rawValue, row.outcome.color),
                .init(
                    notes.compactMap(\.self).joined(separator: "; "),
                    row.runs == false ? .failure : nil),
            ])
        }
        Output.lines(of: &self.table)
    }

    /// Returns the words that follow the job's name.
    func note(_ row: Row, _ deployment: DeploymentDocument) -> String? {
        guard row.outcome != .deferred else {
            guard deployment.ended != nil || row.error != nil else { return "not applied yet" }
            let cause = deployment.failedJob.flatMap {
                deployment.state == .failed ? "\(TerminalSanitizer.shellQuote($0)) has failed" : nil
            }
            return "not applied" + ((row.error ?? cause).map { ", because \($0)" } ?? "")
        }
        guard row.runs == false else {
            let warning = row.failedRun.map {
                "; warning: an earlier run \(Formatting.outcome($0))"
            }
            return row.note
                ?? (row.runs == true ? row.status?.successText : nil).map { $0 + (warning ?? "") }
        }
        return Self.failure(row, self.definitions[ByteEqualString(row.key)])
    }

    /// Describes why a job has not worked.
    static func failure(_ row: Row, _ definition: JobDocument? = nil) -> String {
        guard let run = row.failedRun else { return row.note ?? "has failed" }
        let text =
            row.note.map { "\($0): \(Formatting.outcome(run))" }
            ?? (run.failedBeforeReady
                ? "failed to start on \(run.host)\(RunFormat.details(run))"
                : row.status?.phase == .finished
                    ? "did not succeed: \(Formatting.outcome(run))"
                    : "did not stay running: \(Formatting.outcome(run))")
        return definition.map { Formatting.explainExecFailure(text, run.launchFailure, $0) } ?? text
    }

    /// Reports the deletions and the revert on standard error.
    func printSideEffects(_ rows: [Row], of deployment: DeploymentDocument) {
        func warn(_ row: Row, _ text: String) {
            Output.error(
                "warning: \(TerminalSanitizer.shellQuote(row.key)) \(TerminalSanitizer.sanitize(text))"
            )
        }
        let pruned = rows.filter { self.deletions.contains(ByteEqualString($0.key)) }
        for row in pruned where row.reverted == nil {
            if let reason = row.error { warn(row, "is not pruned: \(reason)") }
        }
        let count = pruned.count { $0.outcome == .deleted && $0.reverted != true }
        if count > 0, deployment.ended != nil {
            Output.error("holdfast: \(Formatting.count(count, "job")) deleted")
        }
        for row in rows {
            if let ticks = row.skippedTicks { warn(row, Formatting.localizingTimes(ticks.text)) }
        }
        for row in rows where deployment.state == .failed {
            let name = TerminalSanitizer.shellQuote(row.key)
            switch (row.reverted, row.error) {
            case (true?, nil):
                Output.error(
                    "holdfast: "
                        + (row.outcome == .created
                            ? "deleted the new job \(name)" : "\(name) was reverted"))
                let spec = try? self.definitions[ByteEqualString(row.key)]?.storedSpec(
                    of: Key(row.key))
                if row.runs == true, spec?.kind.isMigration == true {
                    warn(
                        row,
                        "has run, which no revert takes back; the next 'apply' skips it unless its work changes"
                    )
                }
            case (true?, let error?): warn(row, "was reverted, but does not work: \(error)")
            case (false?, let error):
                warn(row, "was not reverted: \(error ?? "the revert has stopped")")
            case (nil, _): break
            }
        }
    }

    /// Throws if the deployment has failed.
    ///
    /// With `showsTable`, the user already sees why a job is not running.
    func check(_ rows: [Row], of deployment: DeploymentDocument, showsTable: Bool)
        throws(CommandFailure)
    {
        guard deployment.state == .failed else { return }
        let failed = rows.filter { $0.runs == false }
        let count = rows.count {
            $0.outcome == .deferred && !self.deletions.contains(ByteEqualString($0.key))
        }
        let unapplied =
            Formatting.count(count, "job") + (count == 1 ? " was" : " were") + " not applied"
        let first = failed.first { $0.key == deployment.failedJob } ?? failed.first
        let why =
            first.map { "\($0.key) \(self.note($0, deployment) ?? "")" } ?? deployment.failure ?? ""
        let reverted = rows.count { $0.reverted == true }
        guard reverted == 0 else {
            throw CommandFailure(
                summary: "deployment \(deployment.number) has failed, and \(reverted) "
                    + "\(reverted == 1 ? "change was" : "changes were") reverted",
                why: why, next: "fix the jobs file or the program, and apply it again",
                exitStatus: .negative)
        }
        guard let first else {
            throw CommandFailure(
                summary: count > 0 ? unapplied : "deployment \(deployment.number) has failed",
                why: why,
                next: "see 'holdfast ps', remove the cause, and run this command again",
                exitStatus: .negative)
        }
        var hint = self.hint(first, blocksOthers: count > 0)
        if rows.contains(where: { $0.outcome == .deleted }), first.outcome == .created {
            hint += "; to get the deleted jobs back, apply the previous files with --prune"
        }
        if self.reverts, first.outcome == .unchanged {
            let name = (try? Key(first.key))?.template?.text ?? first.key
            hint +=
                "; this deployment did not change the job, so only 'holdfast undo \(shell: name)' rolls it back"
        }
        throw CommandFailure(
            summary: Formatting.count(failed.count, "job")
                + (failed.count == 1 ? " was applied but is" : " were applied but are")
                + " not running"
                + (count == 0 ? "" : ", and \(unapplied)"),
            why: showsTable ? "" : (failed.count == 1 ? "" : "for example, ") + why,
            next: hint,
            exitStatus: .negative)
    }

    /// Throws if the deployment has given up a tick, which began to wait only after its start (C47).
    func checkTicks(_ rows: [Row], of deployment: DeploymentDocument) throws(CommandFailure) {
        guard let row = rows.first(where: { $0.skippedTicks != nil }) else { return }
        throw CommandFailure(
            summary:
                "deployment \(deployment.number) has made its changes, but has given up a tick",
            why: "'\(row.key)' \(Formatting.localizingTimes(row.skippedTicks?.text ?? ""))",
            next:
                "if that work is still needed, use 'holdfast run-now' on the job that does it now",
            exitStatus: .negative)
    }

    private func hint(_ row: Row, blocksOthers: Bool) -> String {
        let key = row.key
        let repetition =
            "to repeat it unchanged, run 'holdfast start \(shell: key)' and then this command"
        if let hint = row.failedRun?.hint(for: key) {
            let isLeft = row.status?.phase == .finished && row.failedRun?.cause != nil
            return isLeft ? "\(hint); \(repetition)" : hint
        }
        switch row.status?.phase {
        case .running? where row.failedRun == nil && row.status?.last?.hasSucceeded != true:
            return "run this command again to keep waiting"
        case .stopped?: return "run 'holdfast start \(shell: key)', then run this command again"
        case .finished?
        where blocksOthers && row.failedRun?.code != nil && row.failedRun?.cause == nil:
            return "see 'holdfast show \(shell: key)'; to repeat it, run this command again"
        case .finished?: return "see 'holdfast show \(shell: key)'; \(repetition)"
        default: return "run 'holdfast show \(shell: key)' for the cause and the job's last output"
        }
    }
}

extension KeyDocument {
    private var outdatedKeysText: String? {
        guard let count = self.instances?.outdated, count > 0 else { return nil }
        return "\(Formatting.count(count, "key")) still \(count == 1 ? "runs" : "run") an earlier "
            + "revision, until 'holdfast restart \(shell: self.key)'"
    }

    /// Describes a job that has worked, in words that follow its name.
    fileprivate var successText: String? {
        switch self.phase {
        case .running: "running on \(self.host ?? "?") (pid \(self.pid ?? 0))"
        case .starting: self.host.map { "starting on \($0)" }
        case .stopped where self.last?.cause == .idle:
            "ran on \(self.last?.host ?? "?") until its idle timeout"
        case .stopped where self.isTemplate: "stays stopped"
        case .stopped: self.reason.map { "not started: \($0)" } ?? "stays stopped"
        case .finished:
            self.last.map { "has finished: \(Formatting.outcome($0))" } ?? "has finished"
        case .scheduled where self.isTemplate:
            "not tested, because keys start on demand"
                + (self.outdatedKeysText.map { "; \($0)" } ?? "")
        case .scheduled where self.tasks != nil:
            Formatting.localizingTimes(self.tasks?.note ?? "accepts tasks")
        case .scheduled where self.nextTickSeconds != nil && self.waitCause != .paused:
            "scheduled, next run in \(Formatting.duration(self.nextTickSeconds ?? 0))"
        case .pending, .backoff:
            self.last.flatMap {
                $0.hasSucceeded ? "exited \($0.code ?? 0) on \($0.host) and will restart" : nil
            }
                ?? self.reason
        default: self.reason.map { Formatting.localizingTimes($0) }
        }
    }
}

extension ApplyResult.Outcome {
    fileprivate var color: TerminalStyle.Color? {
        switch self {
        case .created, .changed, .restarted, .deleted: .success
        case .unchanged: .dim
        case .deferred, .unknown: .warning
        }
    }
}
