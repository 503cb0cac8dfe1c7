internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// Rolls back all changed jobs of a failed rollout, and deletes all new ones, for
/// `apply --auto-revert`.
///
/// Each change names the revision that the rollout created, so a newer one is never replaced (C25).
struct AutoRevert {
    private static let changedText = "another client has changed the job"
    private static let atMostOnceText =
        "a job with 'restart: never' is never run again automatically"

    let options: ApplyOptions
    let client: HoldfastClient

    /// Reverts every job that the command changed if one of them failed, and sets `reverted` for each.
    func run(_ result: inout ApplyResult, of jobs: [ApplyRequest.Job]) {
        let hasFailed = result.needsRollback
        // The rollback has its own timeout, unless the agent has stopped responding.
        if !CommandDeadline.isOverdue { CommandDeadline.restart() }
        var (restored, created) = ([ApplyRequest.Job](), [JobRemovalPlan.Job]())
        for (row, job) in zip(result.results, jobs)
        where row.runs == false || hasFailed && row.isModified {
            Self.attempt([row.key]) {
                guard row.isModified else { throw Obstacle("this command did not change the job") }
                guard let revision = row.revision else { throw Obstacle(Self.changedText) }
                if job.job.runsAtMostOnce {
                    guard row.outcome != .created else { throw Obstacle(Self.atMostOnceText) }
                    let status = try self.client.send(EndpointRequest(.getKey, row.key))
                    guard status.host == nil else { throw Obstacle("it is still running") }
                }
                if row.outcome == .created {
                    created.append(.init(key: row.key, revision: revision))
                } else {
                    restored.append(try self.restoration(of: row.key, from: revision))
                }
            }
        }
        var reverted: [String] = []
        // A new job is deleted last, because the revisions that failed may depend on it.
        Self.attempt(restored.map(\.key)) { reverted += try self.restore(restored) }
        Self.attempt(created.map(\.key)) { try self.delete(created, deleted: &reverted) }
        let keys = Set(reverted.map(ByteEqualString.init))
        for (index, row) in result.results.enumerated() where row.isModified && hasFailed {
            result.results[index].reverted = keys.contains(ByteEqualString(row.key))
        }
    }

    /// A reason why a job is not reverted.
    private struct Obstacle: Error {
        let text: String

        init(_ text: String) { self.text = text }
    }

    /// Runs a step for some jobs, and reports its failure for each of them.
    private static func attempt(_ keys: [String], _ step: () throws -> Void) {
        guard !keys.isEmpty else { return }
        do {
            try step()
        } catch {
            let why = (error as? Obstacle)?.text ?? (error as? any UserFacingError)?.why
            for key in keys { Self.warn(key, why ?? "\(error)") }
        }
    }

    private static func warn(_ key: String, _ reason: String) {
        Output.error(
            "warning: \(TerminalSanitizer.shellQuote(key)) was not reverted: "
                + TerminalSanitizer.sanitize(reason))
    }

    private func restoration(of key: String, from revision: UInt64) throws -> ApplyRequest.Job {
        let list = try self.client.revisionList(of: key)
        guard list.current?.revision == revision else { throw Obstacle(Self.changedText) }
        guard let target = list.revertTarget, let job = target.job else {
            throw Obstacle("its earlier definition was not kept")
        }
        guard target.isSafeToRestore else { throw Obstacle(Self.atMostOnceText) }
        Output.error(list.announcement(of: target, key: key))
        var restored = ApplyRequest.Job(key: key, job: job, ifRevision: revision)
        restored.asOperator = target.byOperator
        return restored
    }

    /// Applies the earlier definitions, and returns the keys of the jobs that now have them.
    private func restore(_ jobs: [ApplyRequest.Job]) throws -> [String] {
        let rows = try self.options.rollOut(
            jobs, from: "the earlier revisions", onFailure: .report, self.client
        ).result.results
        for row in rows {
            if let error = row.error { Self.warn(row.key, error) }
            guard row.runs == false else { continue }
            Output.error(
                "warning: \(TerminalSanitizer.shellQuote(row.key)) was reverted, but "
                    + TerminalSanitizer.sanitize(row.note ?? "is not running"))
        }
        return rows.filter { $0.error == nil }.map(\.key)
    }

    /// Deletes the new jobs that nothing needs, and adds their keys to `deleted`.
    private func delete(_ jobs: [JobRemovalPlan.Job], deleted: inout [String]) throws {
        let plan = JobRemovalPlan(jobs, among: try self.client.keysWithDefinitions())
        for (key, reason) in plan.kept { Self.warn(key, reason) }
        let earlierCount = deleted.count
        let result = try plan.execute(self.client, deleted: &deleted)
        for key in deleted.dropFirst(earlierCount) {
            Output.error("holdfast: deleted the new job \(TerminalSanitizer.shellQuote(key))")
        }
        for failure in result.failures { Self.warn(failure.key, failure.error.cause) }
        for key in result.unknownKeys { Self.warn(key, "another client has deleted the job") }
        guard result.notAttempted > 0 else { return }
        let count = Formatting.count(result.notAttempted, "new job")
        Output.error("warning: there is no quorum to delete \(count)")
    }
}

extension ApplyResult {
    /// Whether a change has failed, so that no job may keep the new release.
    var needsRollback: Bool {
        self.results.contains { $0.isModified && $0.runs == false || $0.error != nil }
    }
}

extension JobRevisionDocument {
    /// Whether restoring the revision does not run a job that must run at most once.
    var isSafeToRestore: Bool { self.complete == true || self.job?.runsAtMostOnce == false }
}

extension JobDocument {
    /// Whether the job runs once for each definition, as a migration does.
    ///
    /// A definition that this version cannot read may be such a job.
    var runsAtMostOnce: Bool {
        guard let spec = try? self.spec() else { return true }
        return spec.restart.condition == .never && spec.schedule == nil && spec.queue == nil
    }
}

extension KeyDocument {
    /// Whether the job has `restart: never`, which even a redacted definition shows.
    var neverRestarts: Bool {
        self.timeZone == nil && self.tasks == nil
            && self.job?.fields[JobField.restart.rawValue]?["policy"] == .string("never")
    }
}
