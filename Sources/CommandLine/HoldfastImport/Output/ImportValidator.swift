internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell
internal import HoldfastSpec

/// Checks imported jobs with the parser of `holdfast check`, and turns its errors into comments.
enum ImportValidator {
    /// The fields without which a job would run another program, as another user or at other times.
    private static let essentialFields: Set = [
        "command", "shell", "user", "group", "directory", "restart", "restart.policy", "pid_file",
        "schedule.cron", "schedule.calendar", "schedule.every", "schedule.timezone",
    ]
    /// The number of attempts after which a job with an error is commented out as a whole.
    private static let attemptCount = 8

    /// Removes rejected fields, and comments out rejected jobs, until the jobs are valid.
    static func repair(_ jobs: inout [ImportedJob]) {
        for index in jobs.indices {
            for (path, field) in jobs[index].fields.sorted(by: { $0.value.order < $1.value.order })
            where !jobs[index].isDisabled
                && field.value.texts.contains(where: { $0.has("\u{FFFD}") })
            {
                Self.reject(path, of: &jobs[index], because: "the text is not valid UTF-8")
            }
        }
        // The loop ends, because each of the later attempts comments out at least one job.
        for attempt in 1... {
            let writer = ImportedJobsFormatter(validating: jobs)
            do {
                let file = try JobsFile.parse(text: writer.text, file: "")
                return Self.resolveHazards(in: file, writer, &jobs)
            } catch {
                for problem in error.errors {
                    let owner = writer.owners[problem.line]
                    let reason = problem.message + (problem.suggestion.map { " (try \($0))" } ?? "")
                    let path = attempt < Self.attemptCount ? owner?.path : nil
                    // The error that counts further errors belongs to no job.
                    guard
                        owner != nil || error.errors.count == 1 || attempt >= 2 * Self.attemptCount
                    else { continue }
                    for index in owner.map({ [$0.job] }) ?? Array(jobs.indices)
                    where !jobs[index].isDisabled {
                        Self.reject(path, of: &jobs[index], because: reason)
                    }
                }
            }
        }
    }

    private static func reject(_ path: String?, of job: inout ImportedJob, because reason: String) {
        let advice = "Holdfast rejects the result: \(reason). Correct it by hand."
        guard let path else { return job.disable(job.origin, advice) }
        guard let field = job.fields[path] else { return }
        if Self.essentialFields.contains(path) || path.hasPrefix("pre_start.") {
            job.disable(field.line, advice)
        } else {
            job.fields[path] = nil
            job.warn(field.line, "The setting was left out. " + advice)
        }
    }

    /// Lets a schedule hand its work to a daemon, and comments out every other job with a hazard.
    ///
    /// A tick of the original did not wait for such work either. A service would be doubled by its first restart.
    /// A line that starts a unit is never permitted, because that unit may become a job too.
    private static func resolveHazards(
        in file: JobsFile, _ writer: ImportedJobsFormatter, _ jobs: inout [ImportedJob]
    ) {
        var specs = [(Key, JobSpec)]()
        var owners = [Key: Int]()
        for definition in file.jobs {
            guard let index = writer.owners[definition.position.line]?.job else { continue }
            var spec = definition.spec
            if jobs[index].isScheduled, let advice = Self.adviceAgainstUnit(in: spec) {
                jobs[index].disable(jobs[index].command?.line ?? jobs[index].origin, advice)
                continue
            }
            if jobs[index].isScheduled, let hazard = JobHazard.outsideWork(of: definition.key, spec)
            {
                let line = jobs[index].command?.line ?? jobs[index].origin
                spec.refusesOutsideWork = false
                jobs[index].set(
                    "outside_work", "allow", line, remark: "The work can outlive its run.")
                jobs[index].warn(line, "\(hazard.problem).")
            }
            // The original ran the same text, with the same shell or none.
            let hazards = JobHazard.find(in: [(definition.key, spec)])
            spec.isLiteral = true
            let remaining = JobHazard.find(in: [(definition.key, spec)])
            if let hazard = hazards.first(where: { !remaining.contains($0) }) {
                let line = jobs[index].command?.line ?? jobs[index].origin
                jobs[index].set("literal", "true", line, remark: "as in the original")
                let advice = "As in the original, \(hazard.problem). Check that this is meant."
                if JobHazard.scripts(of: definition.key, definition.spec).contains(hazard) {
                    jobs[index].warn(line, advice)
                } else {
                    jobs[index].note(line, advice)
                }
            }
            specs.append((definition.key, spec))
            owners[definition.key] = index
        }
        for hazard in JobHazard.find(in: specs) {
            guard let index = owners[hazard.key], !jobs[index].isDisabled else { continue }
            let field =
                hazard.field == .command
                ? jobs[index].command : jobs[index].fields[hazard.field.rawValue]
            jobs[index].disable(
                field?.line ?? jobs[index].origin,
                "Holdfast refuses it: \(hazard.problem). To fix that, \(hazard.remedy).")
        }
    }

    /// Returns what to do instead, if a command of the job starts a unit of a service manager.
    private static func adviceAgainstUnit(in spec: JobSpec) -> String? {
        let handoffs = JobHazard.handoffs(of: spec).map(\.1).filter {
            $0.destination == .serviceManager || $0.destination == .processManager
        }
        // A client without a subcommand, such as `systemd-run`, creates a unit for its own command.
        if let handoff = handoffs.first, !handoff.client.has(" ") {
            return "\(handoff.problem). Run its command directly."
        }
        let script = InvokedCommand.all(in: spec.command).first(where: Self.startsInitScript)
        return (handoffs.first?.client ?? script?.words[0]).map {
            "'\($0)' would start a service outside Holdfast, beside the job that replaces it. "
                + "Import that service, and write 'holdfast restart JOB' here."
        }
    }

    /// Returns whether a command starts an init script, which calls `systemctl` on a host with systemd.
    private static func startsInitScript(_ command: InvokedCommand) -> Bool {
        let isScript = command.words[0].hasPrefix("/etc/init.d/") || command.name == "invoke-rc.d"
        return isScript && command.words.contains { $0 == "start" || $0 == "restart" }
    }
}
