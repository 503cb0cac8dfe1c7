internal import Holdfast
package import HoldfastAPI
internal import HoldfastCore

extension JobRevisionList {
    /// The revision that the job has now, or `nil` if the job was deleted.
    var current: JobRevisionDocument? { self.revisions.first(where: \.current) }

    /// The revision that `undo` restores, or `nil` if none is likely to run.
    ///
    /// It is the last good one. If no revision is good, it is the last one that has not failed.
    package var undoTarget: JobRevisionDocument? {
        guard let current = self.current else { return self.revertTarget }
        return self.last(.good) ?? (current.status == .good ? nil : self.last(.untested))
    }

    /// The revision that reverts the latest change or the deletion.
    ///
    /// It is the previous one. If that had failed too, the last good one is preferred.
    package var revertTarget: JobRevisionDocument? {
        let previous = self.revisions.first { !$0.current }
        return previous?.status == .failed ? self.last(.good) ?? previous : previous
    }

    private func last(_ status: JobRevisionDocument.Status) -> JobRevisionDocument? {
        self.revisions.first { !$0.current && $0.status == status }
    }

    /// Returns the message that precedes the rollback to `target`.
    func announcement(of target: JobRevisionDocument, key: String) -> String {
        "holdfast: restoring revision \(target.revision) of \(TerminalSanitizer.shellQuote(key)) "
            + "(\(target.status.rawValue))"
    }

    /// Returns the change that restores a revision, unless another client changes the job first.
    ///
    /// - Throws: `CommandFailure` if the revision or its definition was not kept.
    func restoration(of number: UInt64, of key: Key) throws(CommandFailure) -> ApplyRequest.Job {
        let (target, job) = try self.revision(number, of: key)
        // A deleted job returns to its last set. Any other job stays in its set.
        var restored = ApplyRequest.Job(
            key: key.text, job: job, set: self.current == nil ? self.revisions.first?.set : nil,
            ifRevision: self.current?.revision ?? 0)
        restored.asOperator = target.byOperator
        return restored
    }

    /// Returns the revision with a number, and its definition.
    ///
    /// - Throws: `CommandFailure` if the revision or its definition was not kept.
    func revision(_ number: UInt64, of key: Key) throws(CommandFailure) -> (
        revision: JobRevisionDocument, job: JobDocument
    ) {
        let revision = self.revisions.first { $0.revision == number }
        if let revision, let job = revision.job { return (revision, job) }
        throw CommandFailure(
            summary: "cannot find revision \(number) of '\(key)'",
            why: revision == nil
                ? "it does not exist, is too old, or was applied again under a higher number"
                : "its definition was too large to keep",
            next: "run 'holdfast revisions \(shell: key)' to list the "
                + "revisions", exitStatus: .unknownKey)
    }
}

extension HoldfastClient {
    /// Reads the revisions of a job from a quorum.
    ///
    /// - Throws: `CommandFailure` if the job has no revisions, or `APIFailure` if the read fails.
    func revisionList(of key: String) throws -> JobRevisionList {
        let list = try self.wait { try await $0.revisions(of: key) }
        guard list.revisions.isEmpty else { return list }
        throw CommandFailure(
            summary: "'\(key)' has no revisions",
            why:
                "it was created by 'holdfast run' or 'holdfast queue add', not by 'holdfast apply'",
            next: "run 'holdfast get \(shell: key)' to see its definition",
            exitStatus: .unknownKey)
    }
}
