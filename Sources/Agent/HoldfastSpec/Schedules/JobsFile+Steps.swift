internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords

/// Expands `schedule: {after: JOB}`, which makes a job a step of that job's chain.
extension JobsFile {
    /// Copies the times of each chain's first job to its steps, and returns the errors.
    ///
    /// The dependencies must have no cycle.
    mutating func giveStepsTheirTimes(isOneSet: Bool) -> [Diagnostic] {
        guard self.jobs.contains(where: { $0.after != nil }) else { return [] }
        let indices = Dictionary(self.jobs.enumerated().map { ($1.key, $0) }) { $1 }
        let order = self.jobs.map { (key: $0.key, dependencies: $0.after.map { [$0] } ?? []) }
        var diagnostics = DiagnosticCollector(file: self.file)
        for index in order.dependencyLevels.joined() {
            let step = self.jobs[index]
            guard let key = step.after else { continue }
            do throws(StepProblem) {
                let times = try self.times(
                    of: indices[key].map { self.jobs[$0] }, named: key, for: step,
                    isOneSet: isOneSet)
                self.jobs[index].spec.schedule?.takeTimes(of: times)
            } catch {
                diagnostics.file = step.file
                diagnostics.report(
                    step.sourcePosition(of: .schedule),
                    "'after' names \(quoted(key.text)), \(error.text)")
            }
        }
        return diagnostics.sortedErrors()
    }

    private struct StepProblem: Error {
        let text: String
    }

    /// Returns the schedule of the job before a step, in a form that has the same ticks under any name.
    private func times(of job: Definition?, named key: Key, for step: Definition, isOneSet: Bool)
        throws(StepProblem) -> JobSchedule
    {
        guard let job else {
            throw StepProblem(
                text: "which is not among the given jobs; define both jobs in one file or one set")
        }
        let isNamedSet = self.sets[job.file].map { $0 == self.sets[step.file] } ?? false
        guard isOneSet || isNamedSet || job.file == step.file else {
            throw StepProblem(
                text:
                    "which \(job.file) defines, so applying only that file would leave this job at "
                    + "the old times; move both jobs to one file, or give both files the same 'set'"
            )
        }
        guard var schedule = job.spec.schedule else {
            throw StepProblem(
                text:
                    "which has no schedule; give it one, or write times here and list it in 'depends_on'"
            )
        }
        guard schedule.dailyWindow == nil else {
            throw StepProblem(
                text: "whose 'between' would cut off the last run of this job each day; write the "
                    + "hours of \(quoted(key.text)) in 'cron' instead, as in \"0 8-17 * * *\"")
        }
        guard case .cron(let texts) = schedule.rule else { return schedule }
        let fixed = texts.compactMap { CronParser.resolvingHashes(in: $0, key: key) }
        guard fixed.count == texts.count, fixed.allSatisfy({ $0.utf8.count <= Limits.ruleBytes })
        else {
            throw StepProblem(
                text: "whose use of 'H' no other job can share; write numbers or '*' there instead")
        }
        schedule.rule = .cron(fixed)
        return schedule
    }
}
