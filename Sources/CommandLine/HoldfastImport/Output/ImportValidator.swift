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
                return Self.warnOfDaemons(in: file, writer, &jobs)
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

    private static func warnOfDaemons(
        in file: JobsFile, _ writer: ImportedJobsFormatter, _ jobs: inout [ImportedJob]
    ) {
        for definition in file.jobs {
            guard let client = DaemonDelegatingCommand.find(in: definition.spec.command),
                let index = writer.owners[definition.position.line]?.job,
                let field = jobs[index].command
            else { continue }
            jobs[index].warn(
                field.line, "\(client.warning) To fix that, \(client.destination.hint)")
        }
    }
}
