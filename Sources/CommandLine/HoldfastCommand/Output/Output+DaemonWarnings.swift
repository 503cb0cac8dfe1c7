internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell
internal import HoldfastSpec

extension Output {
    /// The maximum number of jobs in one file that get an individual warning about delegating work
    /// to a daemon.
    private static let maxDaemonWarnings = 10

    /// Warns on standard error if `command` visibly hands work to a daemon.
    static func warnOfDaemon(in command: [String]) {
        guard let handoff = DaemonDelegatingCommand.find(in: command) else { return }
        Self.error(TerminalSanitizer.sanitize("warning: \(handoff.warning)"))
        Self.error("hint: \(handoff.destination.hint)")
    }

    /// Warns on standard error about the jobs in a file that visibly hand work to a daemon.
    ///
    /// - Parameters:
    ///   - file: The parsed jobs file.
    ///   - all: Whether to list every such job, even if there are many.
    static func warnOfDaemons(in file: JobsFile, all: Bool = false) {
        let found = file.jobs.compactMap { job in
            let hooks = job.spec.plan.preStart.map { (JobField.preStart, $0.command) }
            return ([(.command, job.spec.command)] + hooks).lazy.compactMap { field, command in
                DaemonDelegatingCommand.find(in: command).map {
                    (job: job, field: field, handoff: $0)
                }
            }.first
        }
        let shown = found.prefix(all ? .max : Self.maxDaemonWarnings)
        for (job, field, handoff) in shown {
            let position =
                job.fieldPositions[field] ?? job.fieldPositions[.shell] ?? job.position
            Self.error(
                TerminalSanitizer.sanitize(
                    "\(job.file):\(position.line):\(position.column): warning: "
                        + "job '\(job.key)': \(handoff.warning)"))
        }
        if found.count > shown.count {
            Self.error(
                "warning: this also applies to \(Formatting.count(found.count - shown.count, "more job")). "
                    + "Run 'holdfast check --all-notes' on the file to list them.")
        }
        for hint in Set(found.map(\.handoff.destination.hint)).sorted() {
            Self.error("hint: \(hint)")
        }
    }
}
