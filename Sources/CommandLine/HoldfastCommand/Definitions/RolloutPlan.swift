package import HoldfastCore
internal import HoldfastRecords

/// Divides a rollout into steps, so that the instances of a template are interrupted one at a time.
///
/// The other instances come first, because their failure costs nothing. A job never comes before its
/// dependencies. A failure holds back the rest of its template, and its dependents.
package struct RolloutPlan {
    package struct Job {
        var key: Key
        var dependencies: [Key]
        /// Whether the change stops a healthy instance of a template.
        var isInterrupting: Bool

        package init(_ key: Key, dependencies: [Key] = [], isInterrupting: Bool = false) {
            (self.key, self.dependencies, self.isInterrupting) = (key, dependencies, isInterrupting)
        }
    }

    private let jobs: [Job]
    /// The indices of the jobs that have yet to be applied, in ascending order.
    private var pending: [Int]
    /// The job whose failure holds back the dependents of each job, or the instances of each template.
    private var causes: [Key: Key] = [:]

    /// Creates the plan for jobs that are listed after their dependencies.
    package init(_ jobs: [Job]) { (self.jobs, self.pending) = (jobs, Array(jobs.indices)) }

    /// Removes and returns the indices of the jobs to apply next, or none at the end.
    package mutating func nextStep() -> [Int] {
        let harmless = self.applicableJobs(interrupting: { _ in false })
        var busy = Set(harmless.compactMap { self.jobs[$0].key.template })
        let step = self.applicableJobs { busy.insert($0).inserted }
        let taken = Set(step)
        self.pending.removeAll(where: taken.contains)
        return step
    }

    private func applicableJobs(interrupting mayInterrupt: (_ template: Key) -> Bool) -> [Int] {
        var (held, step) = (Set<Key>(), [Int]())
        for index in self.pending {
            let job = self.jobs[index]
            if self.cause(of: job) == nil, !job.dependencies.contains(where: held.contains),
                !job.isInterrupting || job.key.template.map(mayInterrupt) != false
            {
                step.append(index)
            } else {
                held.insert(job.key)
            }
        }
        return step
    }

    private func cause(of job: Job) -> Key? {
        job.key.template.flatMap { self.causes[$0] }
            ?? job.dependencies.lazy.compactMap { self.causes[$0] }.first
    }

    /// Returns the templates that have instances in later steps.
    var pendingTemplates: Set<Key> { Set(self.pending.compactMap { self.jobs[$0].key.template }) }

    /// Plans jobs of the last step again.
    package mutating func repeatJobs(_ indices: [Int]) {
        self.pending = (self.pending + indices).sorted()
    }

    /// Records that a job has failed, or was not applied because `cause` has failed.
    package mutating func recordFailure(ofJob index: Int, cause: Key? = nil) {
        let key = self.jobs[index].key
        for name in [key, key.template ?? key] where self.causes[name] == nil {
            self.causes[name] = cause ?? key
        }
    }

    /// Ends the rollout, and returns the jobs that were held back, each with the job that failed.
    package mutating func finish() -> [(index: Int, cause: Key)] {
        defer { self.pending = [] }
        let fallback = self.causes.values.min()
        return self.pending.compactMap { index in
            guard let cause = self.cause(of: self.jobs[index]) ?? fallback else { return nil }
            self.recordFailure(ofJob: index, cause: cause)
            return (index, cause)
        }
    }
}
