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

    /// The errors of the jobs that do not say which of their dependencies they run beside.
    package var chainErrors: [LocatedHazard] {
        let chains = Dictionary(self.dependencyGraph.ambiguousChains.map { ($0.key, $0) }) { $1 }
        return self.jobs.compactMap { job in
            chains[job.key].map {
                LocatedHazard(
                    hazard: JobHazard(
                        key: job.key, field: .dependsOn, problem: $0.reason, remedy: $0.remedy),
                    file: job.file, position: job.sourcePosition(of: .dependsOn))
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
