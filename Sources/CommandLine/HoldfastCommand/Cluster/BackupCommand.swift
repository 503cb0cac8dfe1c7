internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// `holdfast backup`: writes a consistent snapshot of the cluster's data to a file.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Back up the cluster's data to a file.",
        discussion: """
            The backup is a consistent snapshot of all jobs, schedules, locks and values. It \
            contains every write that was acknowledged before the backup began, and none that was \
            requested later. Jobs keep running. To restore a backup, run 'holdfast init NAME \
            --from FILE'.

            The file contains the secrets of all jobs, and is readable only by its owner. It does \
            not contain cluster membership, invitations, job logs, or sequence numbers that were \
            issued with --free.

            EXIT STATUS:
              0   The backup is complete.
              69  There is no quorum, or the agent is unreachable.
              73  The file cannot be created or safely replaced. A cluster that is on
                  hold, or has found a second cluster, replaces no file.
              74  The file cannot be written.
              77  Permission denied.

            EXAMPLES:
              # Write a backup.
              holdfast backup prod.backup
            """)

    @Argument(
        help: """
            The output file, or '-' for standard output. An earlier backup is replaced only \
            when the new one is complete. Another cluster's backup is kept under a new name, and any \
            other file is refused.
            """,
        completion: .file())
    var file: String

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        guard self.file != "-" else {
            guard !Output.isTerminal else {
                throw ValidationError(
                    "cannot write a backup to a terminal; specify a file, or redirect "
                        + "the output")
            }
            try Output.makePrivate()
            let backup = try client.run { try await $0.backup { Output.write($0) } }
            Output.error(Self.summary(backup, "standard output"))
            return Self.warn(of: (try? client.problems(checksJobs: true)) ?? [])
        }
        let file = try AtomicFileWriter(self.file)
        _ = try self.existingBackup(at: file.path)
        let backup = try client.run { try await $0.backup { try file.write($0) } }
        let problems = Result { try client.problems(checksJobs: true) }
        // A cluster whose state is unknown replaces no file either.
        if access(self.file, F_OK) == 0,
            let problem = try problems.get().first(where: Self.mayBeOutdated)
        {
            throw CommandFailure(
                summary: "will not replace \(self.file), which may have newer data",
                why: problem.text, next: "see 'holdfast status', or specify a new file",
                exitStatus: .cannotCreate)
        }
        try file.commit { try self.keepBackup(at: file.path, unlessFrom: backup.clusterID) }
        Output.line(Self.summary(backup, TerminalSanitizer.shellQuote(self.file)))
        Self.warn(of: (try? problems.get()) ?? [])
    }

    /// Renames the existing file if it is a backup that may be from another cluster than `cluster`.
    ///
    /// Otherwise the nightly backup of a cluster that was rebuilt empty would destroy the only copy
    /// of the old data. A refusal would instead end the nightly backups after every restore.
    private func keepBackup(at path: String, unlessFrom cluster: ClusterID?) throws(CommandFailure)
    {
        guard let old = try self.existingBackup(at: path), old.header?.cluster != cluster else {
            return
        }
        let kept = "\(path).old-\(String(UInt32.random(in: 1 << 28 ... .max), radix: 16))"
        do {
            try Errno.check(rename(path, kept))
        } catch {
            throw self.failure(because: error)
        }
        Output.error(
            TerminalSanitizer.sanitize(
                "warning: \(self.file) may be from an earlier or different cluster, so it is kept "
                    + "as \(kept)"))
    }

    /// Reads the start of the existing backup, or returns `nil` if the file is missing or empty.
    ///
    /// - Throws: `CommandFailure` if the file is no backup, or cannot be read.
    private func existingBackup(at path: String) throws(CommandFailure) -> BackupReader? {
        let start: [UInt8]
        do {
            start = try FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
                try $0.read(upTo: BackupInput.chunkBytes, at: 0)
            }
        } catch {
            guard error != .noSuchFileOrDirectory else { return nil }
            throw self.failure(because: error)
        }
        guard !start.isEmpty else { return nil }
        var reader = BackupReader()
        do throws(BackupReadError) {
            _ = try reader.append(start)
            try reader.finish()
        } catch {
            // A damaged backup, or one of another format, may still be the only copy.
            guard error.cause == .notABackup else { return reader }
            throw CommandFailure(
                summary: "will not replace \(self.file)", why: "it is not a backup",
                next: "specify another file; nothing was changed", exitStatus: .cannotCreate)
        }
        return reader
    }

    private func failure(because error: Errno) -> CommandFailure {
        .system(
            "cannot read or rename \(self.file), which may be the backup of another cluster",
            cause: error, next: "move that file elsewhere, or specify a new one",
            exitStatus: .cannotCreate)
    }

    private static func mayBeOutdated(_ problem: FindingDocument) -> Bool {
        [.onHold, .splitBrain].contains(problem.kind)
    }

    private static func warn(of problems: [FindingDocument]) {
        for problem in problems
        where problem.kind == .recordUnreadable || Self.mayBeOutdated(problem) {
            let effect =
                Self.mayBeOutdated(problem)
                ? "Another cluster may have newer data"
                : "The backup is complete, but restore it with that version"
            Output.error(TerminalSanitizer.sanitize("warning: \(problem.text). \(effect)"))
        }
    }

    /// Returns a summary such as `backed up prod to prod.backup as of 2026-07-01 12:00:00: 1204
    /// records, 2.1 MB`.
    private static func summary(_ backup: BackupSummary, _ destination: String) -> String {
        let tenths = (backup.byteCount + 50_000) / 100_000
        let size = tenths == 0 ? "less than 0.1" : "\(tenths / 10).\(tenths % 10)"
        return "backed up \(backup.cluster) to \(destination) as of "
            + "\(Formatting.localizingTimes(backup.time)): "
            + "\(Formatting.count(backup.recordCount, "record")), \(size) MB"
    }
}
