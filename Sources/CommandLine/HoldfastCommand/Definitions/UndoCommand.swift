internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast undo`: rolls a job back to an earlier revision.
struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Roll back a job to the last revision that ran well.",
        discussion: """
            Revisions that failed are skipped. If no revision has run well yet, the last untested \
            one is restored. A deleted job is restored, even if all its revisions failed. Run \
            'holdfast revisions JOB' to see the choices.

            The restored definition gets a new revision number, and is awaited and watched as in \
            'holdfast apply'. Nothing is changed if another client changes the job at the same time.

            EXIT STATUS:
              0   The job was rolled back. It is running, or it stays stopped or scheduled.
              1   The job could not be rolled back or is not running.
              4   No suitable revision is available.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

            EXAMPLES:
              # Roll back to the last revision that ran well.
              holdfast undo web

              # Roll back to revision 3.
              holdfast undo web --to 3
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(help: .init("Restore this revision, however it ran.", valueName: "revision"))
    var to: UInt64?

    @OptionGroup var options: ApplyOptions

    func run() throws {
        let client = try self.options.connection.client()
        let list = try client.revisionList(of: self.key.text)
        guard let number = self.to ?? list.undoTarget?.revision else { throw self.noTarget(list) }
        let restored = try list.restoration(of: number, of: self.key)
        let target = try list.revision(number, of: self.key).revision
        Output.error(list.announcement(of: target, key: self.key.text))
        try self.options.apply([restored], from: "revision \(number)", onFailure: .report, client)
    }

    private func noTarget(_ list: JobRevisionList) -> CommandFailure {
        let hasEarlier = list.revisions.count > 1
        return CommandFailure(
            summary: "cannot roll back '\(self.key)'",
            why: hasEarlier ? "no earlier revision ran well" : "the job has no earlier revision",
            next: hasEarlier
                ? "choose one from 'holdfast revisions \(shell: self.key)', and run 'holdfast undo \(shell: self.key) "
                    + "--to REVISION'"
                : "apply a corrected jobs file, or run 'holdfast stop \(shell: self.key)'",
            exitStatus: .unknownKey)
    }
}
