internal import HoldfastCore
internal import HoldfastRecords

extension JobsFile {
    /// A hazard, and its place in a file.
    package struct LocatedHazard: Sendable {
        package var hazard: JobHazard
        package var file: String
        package var position: SourcePosition
        /// Whether YAML has misread the file, so that the hazard is not part of the job's definition.
        package var isMisreading = false

        /// The problem after its place, for an error that has the remedy apart.
        package var why: String {
            "\(self.file):\(self.position.line):\(self.position.column): \(self.hazard.problem)"
        }

        package var diagnostic: Diagnostic {
            Diagnostic(
                file: self.file, line: self.position.line, column: self.position.column,
                message:
                    "job \(quoted(self.hazard.key.text)): \(self.hazard.problem); \(self.hazard.remedy)"
            )
        }
    }

    /// Returns the hazards of all jobs, including those that only the file's text shows.
    ///
    /// `local` is a machine whose time is not UTC, if there is one.
    package func hazards(beside local: LocalTime? = nil) -> [LocatedHazard] {
        let found =
            JobHazard.find(in: self.jobs.map { ($0.key, $0.spec) })
            + (local.map(self.missingTimeZones) ?? [])
        let byKey = Dictionary(grouping: found, by: \.key)
        return self.jobs.flatMap { job in
            // What YAML has done to a value explains what else is wrong with it.
            let misread = Set(job.sourceHazards.map(\.field))
            let others = (byKey[job.key] ?? []).filter {
                !misread.contains($0.field) && !($0.field == .command && misread.contains(.shell))
            }
            return (job.sourceHazards + others).map {
                LocatedHazard(
                    hazard: $0, file: job.file,
                    position: $0.position ?? job.sourcePosition(of: $0.field),
                    isMisreading: $0.field != .schedule && job.sourceHazards.contains($0))
            }
        }
    }

    /// The errors of the dependencies that could mean two things.
    ///
    /// The cluster reports the same errors for the jobs that change.
    package var dependencyErrors: [LocatedHazard] {
        let dependents = self.jobs.filter { !$0.spec.dependencies.isEmpty }
        guard !dependents.isEmpty else { return [] }
        let jobs = Dictionary(self.jobs.map { ($0.key, $0) }) { $1 }
        let chains = self.dependencyGraph.ambiguousChains.map {
            JobHazard(key: $0.key, field: .dependsOn, problem: $0.reason, remedy: $0.remedy)
        }
        let kinds = dependents.flatMap { job in
            job.spec.dependencies.compactMap { jobs[$0] }.compactMap {
                JobHazard.openKind(of: (job.key, job.spec), dependingOn: ($0.key, $0.spec))
            }
        }
        var seen: Set<Key> = []
        return (chains + kinds.filter { seen.insert($0.key).inserted }).compactMap { hazard in
            jobs[hazard.key].map {
                LocatedHazard(
                    hazard: hazard, file: $0.file, position: $0.sourcePosition(of: hazard.field))
            }
        }
    }
}

extension [JobsFile.LocatedHazard] {
    /// The errors, with one for all jobs that inherit the same error.
    package var diagnostics: [Diagnostic] {
        var seen: Set<String> = []
        return self.filter { seen.insert($0.why).inserted }.map(\.diagnostic)
    }
}
