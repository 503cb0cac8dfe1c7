internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast revisions`: lists the definitions that a job has had, and how each one ran.
struct RevisionsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revisions",
        abstract: "List the revisions of a job, and how each one ran.",
        discussion: """
            A revision is 'good' if it has run well at least once, 'failed' if it has only \
            failed, and 'untested' otherwise. CHANGES has the old and the new value of each field that \
            differs from the revision above. A definition that is applied again gets a new number.

            '(undo)' marks the rollback point, which 'undo' and 'apply --auto-revert' restore. It is always \
            among the ten earlier revisions that are kept. The revisions of a deleted job are kept for 30 days.

            EXIT STATUS:
              0   Success.
              4   The job does not exist, or has no revisions.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # List the revisions of a job.
              holdfast revisions web

              # Print the definition of one of them.
              holdfast get web --revision 3
            """)

    @Argument(help: "The name of a job or queue.", completion: .keys, transform: Key.argument)
    var key: Key

    @Flag(help: "Print the revisions with their definitions as JSON, newest first.")
    var json = false

    @OptionGroup var environment: ShowEnvOption
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        var list = try self.connection.client().revisionList(of: self.key.text)
        guard !self.json else {
            for index in list.revisions.indices where !self.environment.showEnv {
                list.revisions[index].job = list.revisions[index].job?.hidingEnvironment()
            }
            return try Output.json(list)
        }
        var table = Table(["REVISION", "STATUS", "DEPLOYMENT", "APPLIED", "CHANGES"])
        var previous: JobSpec?
        for revision in list.revisions.reversed() {
            let spec = try? revision.job?.spec(of: self.key)
            var changes = spec == nil ? ["(needs a newer version of Holdfast)"] : []
            if let previous, let spec {
                changes = JobDifference(
                    from: previous, to: spec, hidesEnvironment: !self.environment.showEnv
                )
                .fields.map(Self.describe)
            }
            table.add([
                .init(
                    "\(revision.revision)" + (revision.current ? " (current)" : "")
                        + (revision.undo == true ? " (undo)" : "")),
                .init(revision.status.rawValue, revision.status.color),
                .init(revision.deployment.map { "\($0)" } ?? ""),
                .init(Formatting.localizingTimes(revision.applied)), .init(changes.first ?? ""),
            ])
            for change in changes.dropFirst() {
                table.add([.init(""), .init(""), .init(""), .init(""), .init(change)])
            }
            previous = spec
        }
        Output.lines(of: &table)
        if let set = list.revisions.first?.set {
            Output.line("set: \(TerminalSanitizer.sanitize(set))")
        }
        if list.current == nil { Output.error("holdfast: the job was deleted") }
    }

    /// Returns a text such as `command: [a] → [b]`.
    private static func describe(_ field: JobDifference.Field) -> String {
        func text(_ yaml: String?) -> String {
            yaml?.dropFirst(field.name.count + 1).split(separator: "\n").map {
                $0.drop { $0 == " " }
            }
            .joined(separator: ", ") ?? "(unset)"
        }
        return TerminalSanitizer.sanitize("\(field.name): \(text(field.old)) → \(text(field.new))")
    }
}

extension JobRevisionDocument.Status {
    fileprivate var color: TerminalStyle.Color {
        switch self {
        case .good: .success
        case .failed: .failure
        case .untested: .dim
        }
    }
}
