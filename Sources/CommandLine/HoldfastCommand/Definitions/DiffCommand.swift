internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

/// `holdfast diff`: previews the changes that applying a jobs file would make.
struct DiffCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff",
        abstract: "Preview the changes that 'apply' would make.",
        discussion: """
            Each changed field is shown with its current value (-) and its new value (+). Jobs \
            that would restart are marked. The values of 'env' are hidden unless you use \
            --show-env.

            The cluster plans the request as for 'apply'. The dropped jobs are listed, and so is the \
            reason why 'apply' would refuse. A job that would only move to another set is listed, \
            but does not count as a change. A change of rights counts, and so does a change that \
            an open deployment has staged.

            EXIT STATUS:
              0   Nothing would change.
              2   At least one job would change or be deleted, or 'apply' would refuse.
              65  The jobs file is invalid or unreadable.
              69  The agent is unreachable.

            EXAMPLES:
              # Compare a jobs file with the cluster.
              holdfast diff jobs.yaml

              # Compare a directory, and list the jobs that were removed from it.
              holdfast diff jobs/ --prune
            """)

    private static let hasChangesExitCode: Int32 = 2

    @OptionGroup var sources: JobSetOptions
    @OptionGroup var environment: ShowEnvOption

    @Flag(help: "Print the changes and the refusal as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let declaration = try self.sources.read()
        let client = try self.connection.client()
        let hazard = try declaration.hazardFailure(asking: client)
        try declaration.file.checkDependencies(client)
        Output.notes(declaration.file.warnings)
        var plan = try client.plan(declaration, showsEnvironment: self.environment.showEnv)
        let refusal =
            hazard
            ?? plan.refusal.map {
                self.sources.completing(APIFailure(status: 409, document: $0))
            }
        plan.refusal = refusal?.document
        if self.json { try Output.json(plan) } else { for job in plan.jobs { Self.print(job) } }
        let changed = plan.jobs.count { $0.outcome == .created || $0.outcome == .changed }
        let restarts = plan.jobs.count { $0.restarts == true }
        let deleted = plan.jobs.count { $0.outcome == .deleted }
        var summary: [String] = []
        if changed > 0 { summary.append("\(Formatting.count(changed, "job")) would change") }
        if restarts > 0 { summary.append("\(restarts) of them would restart") }
        if deleted > 0 { summary.append("\(Formatting.count(deleted, "job")) would be deleted") }
        if let refusal {
            Output.report(refusal)
        } else {
            guard !summary.isEmpty else { return Output.error("holdfast: nothing would change") }
            Output.error("holdfast: " + summary.joined(separator: ", "))
        }
        throw ExitCode(Self.hasChangesExitCode)
    }

    private static func print(_ job: PlanDocument.Job) {
        let style = TerminalStyle.standardOutput
        if let set = job.previousSet {
            Output.error(
                TerminalSanitizer.sanitize("holdfast: '\(job.key)' would move from set \(set)"))
        }
        if let warning = job.warning {
            Output.error(TerminalSanitizer.sanitize("warning: '\(job.key)' \(warning)"))
        }
        guard job.outcome != .unchanged else { return }
        let label =
            job.outcome == .created
            ? "  (new)"
            : job.outcome == .deleted ? "  (deleted)" : job.restarts == true ? "  (restarts)" : ""
        Output.line(style.colorize(TerminalSanitizer.shellQuote(job.key), .bold) + label)
        func lines(_ text: String?, _ sign: String, _ color: TerminalStyle.Color) {
            for line in text?.split(separator: "\n") ?? [] {
                Output.line(
                    style.colorize("\(sign) \(TerminalSanitizer.sanitize(String(line)))", color))
            }
        }
        for field in job.fields {
            lines(field.old, "-", .failure)
            lines(field.new, "+", .success)
        }
        for note in job.notes { Output.line("  (\(TerminalSanitizer.sanitize(note)))") }
    }
}

extension HoldfastClient {
    /// Asks the cluster what `apply` would do.
    func plan(_ declaration: JobSetOptions.Declaration, showsEnvironment: Bool = false)
        throws(APIFailure) -> PlanDocument
    {
        try self.wait { [jobs = declaration.jobs, sets = declaration.sets] in
            try await $0.plan(jobs, sets: sets, showsEnvironment: showsEnvironment)
        }
    }
}
