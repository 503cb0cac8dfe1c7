internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Writes everything that a cluster knows into a file.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Write everything that the cluster knows into a file.",
        discussion: """
            Every value, lock, job and schedule as a majority has them, while everything runs. \
            'holdfast init NAME --from FILE' makes a new cluster of it. It is of one instant: all that \
            was acknowledged before is in it, and nothing that was asked for afterwards.

            The file has the secrets of all jobs, and only its owner may read it. Not in it: who \
            belongs to the cluster, invitations, what jobs have written, and numbers of sequences that were \
            taken without --agreed.

            Exit status: 0 all is written; 69 no quorum, or no agent; 73 the file cannot be made; \
            74 it cannot be written; 77 not permitted.
            """)

    @Argument(
        help: "The file, which is replaced once the backup is whole; - for standard output.",
        completion: .file())
    var file: String

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        guard self.file != "-" else {
            guard !Output.isTerminal else {
                throw ValidationError("a backup is nothing to read; name a file, or a pipe after -")
            }
            Output.error(Self.summary(try client.backup { Output.write($0) }, "written"))
            return
        }
        let file = try WholeFile(self.file)
        let backup = try client.backup { try file.write($0) }
        try file.finish()
        Output.line(Self.summary(backup, "in \(Printable.shellWord(self.file))"))
    }

    /// `prod as of 2026-07-01 12:00:00 is in prod.backup: 1204 records, 2.1 MB`.
    private static func summary(_ backup: BackupReader, _ place: String) -> String {
        let (name, at) = (backup.head?.name ?? "", backup.head?.at ?? WallTime(milliseconds: 0))
        let tenths = (backup.byteCount + 50_000) / 100_000
        return "\(name) as of \(Words.spoken(Timestamp.text(at))) is \(place): "
            + "\(Words.count(backup.rowCount, "record")), \(tenths / 10).\(tenths % 10) MB"
    }
}
