/// A start order between two services, which becomes `depends_on` if one requires the other.
struct ImportedDependency {
    enum Strength {
        /// The job cannot work without the other one.
        case required
        /// Each start of the job also starts the other one.
        case wanted
        /// The job only starts after the other one.
        case ordered
    }

    /// The `id` of the other job.
    var other: String
    var line: InputLine
    /// Whether the other job waits for this one.
    var isReversed = false
    var strength: Strength
    /// Whether systemd started the other one along with this one, on the same machine.
    var isUnit = false

    /// Sets `depends_on` in all jobs, and comments on each dependency that it cannot express.
    static func resolve(in jobs: inout [ImportedJob]) {
        let enabled = jobs.indices.filter { !jobs[$0].isDisabled }
        let indices = Dictionary(enabled.map { (jobs[$0].id, $0) }, uniquingKeysWith: min)
        var edges: [Int: [Int]] = [:]
        // A required dependency also settles a mere order between the same jobs.
        for strength in [Strength.required, .wanted, .ordered] {
            for (index, dependency) in enabled.flatMap({ index in
                jobs[index].dependencies.filter { $0.strength == strength }.map { (index, $0) }
            }) {
                let line = dependency.line
                let other = indices[dependency.other]
                let (from, to) = dependency.isReversed ? (other, Optional(index)) : (index, other)
                guard strength != .wanted else {
                    // A service is already running whenever it is wanted.
                    let isService =
                        to.map { jobs[$0].isLongRunning && !jobs[$0].isScheduled } ?? false
                    if !isService {
                        jobs[index].warn(
                            line,
                            "Under systemd, this unit also starts another one, which a job cannot do. Import "
                                + "that unit too if it is a service. Otherwise put its command in 'pre_start'."
                        )
                    }
                    continue
                }
                guard let from, let to, !jobs[to].isScheduled, !jobs[to].isTemplate else {
                    let advice =
                        other == nil
                        ? "A job can wait only for another job. Import the units together, or "
                            + "check for the other one in 'pre_start'."
                        : "A job cannot wait for a scheduled job or a template. Check for its "
                            + "result in 'pre_start'."
                    if strength == .required {
                        jobs[index].warn(line, advice)
                    } else {
                        jobs[index].note(line, advice)
                    }
                    continue
                }
                guard !edges[from, default: []].contains(to) else { continue }
                if dependency.isUnit, !jobs[to].isLongRunning { jobs[to].ranAtBoot = true }
                guard strength == .required else {
                    jobs[index].warn(
                        line,
                        "The jobs now start in any order, because 'depends_on' would also keep one "
                            + "from starting if the other fails. Add it if that is acceptable.")
                    continue
                }
                guard !Self.hasPath(from: to, to: from, in: edges) else {
                    jobs[index].warn(
                        line, "This dependency would form a cycle. Choose an order in 'depends_on'."
                    )
                    continue
                }
                edges[from, default: []].append(to)
                let keys = (jobs[from].fields["depends_on"]?.value.texts ?? []) + [jobs[to].key]
                jobs[from].set("depends_on", .list(keys), line)
                Self.settleKind(of: &jobs[to])
            }
        }
    }

    /// Says whether the dependents of a job wait until it runs, or until it has succeeded.
    private static func settleKind(of job: inout ImportedJob) {
        let policy = (job.fields["restart"] ?? job.fields["restart.policy"])?.value.texts
        let isService =
            policy == ["always"]
            || ["ready.notify", "ready.after", "pid_file"].contains { job.fields[$0] != nil }
        let isOneTime = policy == ["never"] && !job.isLongRunning
        guard !isService, !isOneTime else { return }
        job.set(
            "type", job.isLongRunning ? "service" : "once", job.origin,
            remark: "other jobs wait for this")
    }

    private static func hasPath(from start: Int, to end: Int, in edges: [Int: [Int]]) -> Bool {
        var (pending, seen) = ([start], Set([start]))
        while let next = pending.popLast() {
            pending += edges[next, default: []].filter { seen.insert($0).inserted }
        }
        return seen.contains(end)
    }
}
