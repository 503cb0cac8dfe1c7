internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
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

            Instances above a template's 'instances' are listed as deleted. With --prune, \
            so are the jobs that 'apply --prune' would delete. A job that \
            would only move to another set is listed, but does not count as a change. Neither does \
            an undeclared job without --prune. A change of rights counts, and so does a change that \
            an open deployment has staged.

            EXIT STATUS:
              0   Nothing would change.
              2   At least one job would change or be deleted.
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
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let inputs = try self.sources.read()
        let file = try inputs.parse()
        let client = try self.connection.client()
        let keys = try client.keysWithDefinitions()
        let role = JobRole(
            try client.send(EndpointRequest(.listKeys).with(.limit, 1).with(.omitDefinitions, true))
                .role)
        let current = Dictionary(
            keys.map { (ByteEqualString($0.key), $0) }, uniquingKeysWith: { $1 })
        for key in file.jobs.flatMap(\.spec.dependencies) {
            try current[ByteEqualString(key.text)]?.requireReadable("cannot check the dependencies")
        }
        try file.checkDependencies { key in
            current[ByteEqualString(key.text)]?.job.map { .init($0) } ?? .missing
        }
        Output.notes(file.localWarnings)
        let plan = try JobRemovalPlan(inputs, prunes: self.sources.prune, file, among: keys)
        let hosts = file.jobs.allSatisfy(\.spec.placement.isUnrestricted) ? [] : try self.servers()
        var (changed, restarts) = (0, 0)
        for var job in file.jobs {
            let document = current[ByteEqualString(job.key.text)]
            if let document { try JobRedactionNotice.requireUnredacted(document) }
            let old = try document.flatMap { try $0.job?.storedSpec(of: job.key, in: $0) }
            job.spec.settleSequenceKind(like: old)
            job.spec.keepDefaults(of: old)
            let difference = JobDifference(
                from: old, to: job.spec, hidesEnvironment: !self.environment.showEnv)
            if let from = document?.set, let to = inputs.sets[job.file], from != to {
                Output.error(
                    TerminalSanitizer.sanitize(
                        "holdfast: '\(job.key)' would move from set \(from) to set \(to)"))
            }
            let change = Self.decision(on: job.spec, as: role, old, document)
            let staged = document?.deployment.flatMap { $0.pending == true ? $0 : nil }
            guard change != .keep || staged != nil else { continue }
            changed += 1
            let isRestarted = document?.isRestarted(from: old, to: job.spec) == true
            restarts += isRestarted ? 1 : 0
            Self.printDifference(job.key, difference, isNew: document?.job == nil, isRestarted)
            if old != nil, change != .keep, role != JobRole(document?.role) {
                Output.line(
                    role == .operator
                        ? "  (the job keeps only the rights of an operator)"
                        : "  (an operator has written this job, and it gets the rights of an administrator)"
                )
            } else if change == .replace, difference.fields.isEmpty {
                Output.line("  (the file takes over this job from 'holdfast run')")
            }
            if let staged {
                Output.line(
                    "  (\(staged.text), unless 'apply' supersedes that; see 'holdfast show \(shell: job.key)')"
                )
            }
            if let obstacle = PlacementOrder.obstacle(to: job.spec.placement, among: hosts) {
                let effect =
                    isRestarted
                    ? "'apply' would refuse to stop '\(job.key)'" : "'\(job.key)' could not start"
                Output.error(TerminalSanitizer.sanitize("warning: \(effect), because \(obstacle)"))
            }
            if case .command = job.spec.reload, old?.needsRunner == false, !isRestarted,
                document?.host != nil
            {
                Output.line("  (the 'reload' command works after the job's next start)")
            }
        }
        let deleted = plan.deleted
        for job in deleted {
            let name = TerminalSanitizer.shellQuote(job.key)
            Output.line(TerminalStyle.standardOutput.colorize(name, .bold) + "  (deleted)")
        }
        plan.printKeptJobs()
        let comparison = JobsFileComparison(inputs, file, among: keys)
        comparison.printWarnings(plan, inputs)
        for text in comparison.takeoverTexts {
            Output.error("warning: \(text) only after a confirmation")
        }
        if let failure = comparison.renameFailure(plan, inputs) {
            Output.error(
                TerminalSanitizer.sanitize(
                    "warning: 'apply' would refuse, because \(failure.summary); \(failure.next)"))
        } else {
            for text in comparison.renameTexts { Output.error("holdfast: \(text)") }
        }
        var summary: [String] = []
        if changed > 0 { summary.append("\(Formatting.count(changed, "job")) would change") }
        if restarts > 0 { summary.append("\(restarts) of them would restart") }
        if !deleted.isEmpty {
            summary.append("\(Formatting.count(deleted.count, "job")) would be deleted")
        }
        guard !summary.isEmpty else { return Output.error("holdfast: nothing would change") }
        Output.error("holdfast: " + summary.joined(separator: ", "))
        throw ExitCode(Self.hasChangesExitCode)
    }

    /// Returns what a deployment would do with a definition that a client with `role` sends.
    private static func decision(
        on spec: JobSpec, as role: JobRole, _ old: JobSpec?, _ document: KeyDocument?
    ) -> DeploymentMark.Change {
        var (spec, old) = (spec, old)
        spec.role = role
        old?.role = JobRole(document?.role)
        let job = old.map {
            JobDefinition(
                spec: $0, generation: 1, isWanted: true, isTransient: document?.revision == nil)
        }
        return DeploymentTarget(spec).change(of: job)
    }

    /// Returns the hosts that are up and run jobs.
    private func servers() throws -> [PlacementOrder.Candidate] {
        try self.connection.client().send(EndpointRequest(.listHosts)).hosts
            .filter { $0.state != .down && $0.state != .removed && $0.isWitness != true }
            .map { .init(host: try HostName($0.host), labels: $0.labels.map(Label.init)) }
    }

    private static func printDifference(
        _ key: Key, _ difference: JobDifference, isNew: Bool, _ isRestarted: Bool
    ) {
        let style = TerminalStyle.standardOutput
        let note = isNew ? "  (new)" : isRestarted ? "  (restarts)" : ""
        Output.line(style.colorize(TerminalSanitizer.shellQuote(key.text), .bold) + note)
        func lines(_ text: String?, _ sign: String, _ color: TerminalStyle.Color) {
            for line in text?.split(separator: "\n") ?? [] {
                Output.line(
                    style.colorize("\(sign) \(TerminalSanitizer.sanitize(String(line)))", color))
            }
        }
        for field in difference.fields {
            lines(field.old, "-", .failure)
            lines(field.new, "+", .success)
        }
    }
}

extension KeyDocument {
    /// Returns whether replacing the definition `old` by `new` restarts this job's run.
    fileprivate func isRestarted(from old: JobSpec?, to new: JobSpec) -> Bool {
        self.host != nil && old?.isInterrupted(by: new) == true
    }
}

extension JobRole {
    fileprivate init(_ name: String?) { self = name == nil ? .administrator : .operator }
}
