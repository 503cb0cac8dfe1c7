package import HoldfastCore

extension JobsFile {
    /// The dependencies between the file's jobs.
    var dependencyGraph: DependencyGraph {
        DependencyGraph(self.jobs.map { ($0.key, $0.spec) })
    }

    /// A note for each dependency on a job that the file does not define.
    package var externalDependencyNotes: [Diagnostic] {
        let (external, keys) = (self.dependencyGraph.unresolvedKeys, self.jobs.map(\.key.text))
        let files = self.jobs.first?.file == self.jobs.last?.file ? "this file" : "these files"
        return self.jobs.flatMap { job in
            job.spec.dependencies.filter(external.contains).map { other in
                let nearest = SpellingSuggestion.nearest(
                    to: other.text, among: Array(keys.prefix(100)))
                return self.note(
                    on: .dependsOn, of: job,
                    "\(quoted(job.key.text)) depends on \(quoted(other.text)), which is not in "
                        + "\(files); 'apply' fails unless the cluster has that job",
                    suggestion: nearest.map { quoted($0) })
            }
        }
    }

    /// Checks the file's dependencies together with the jobs that they reach in the cluster.
    ///
    /// - Parameter lookUp: Returns the cluster's job with the given name.
    /// - Throws: `InvalidConfigFileError` if a dependency is missing, unsuitable or part of a
    ///   cycle, or any error of `lookUp`.
    package func checkDependencies(lookUp: (Key) throws -> DependencyGraph.Vertex) throws {
        var graph = self.dependencyGraph
        while let key = graph.unresolvedKeys.first { graph.resolve(key, as: try lookUp(key)) }
        var diagnostics = DiagnosticCollector(file: self.file)
        self.report(graph.problems, to: &diagnostics)
        guard diagnostics.count > 0 else { return }
        throw InvalidConfigFileError(
            file: self.file, errors: diagnostics.sortedErrors(), exitStatus: .badData)
    }

    /// Reports each problem at the `depends_on` field of its job.
    func report(_ problems: [DependencyGraph.Problem], to diagnostics: inout DiagnosticCollector) {
        guard !problems.isEmpty else { return }
        let byKey = Dictionary(grouping: problems, by: \.key)
        for job in self.jobs {
            for problem in byKey[job.key] ?? [] {
                diagnostics.file = job.file
                diagnostics.report(
                    job.fieldPositions[.dependsOn] ?? job.position,
                    "\(problem.reason); \(problem.remedy)")
            }
        }
    }

    func note(on field: JobField, of job: Definition, _ message: String, suggestion: String? = nil)
        -> Diagnostic
    {
        let position = job.fieldPositions[field] ?? job.position
        return Diagnostic(
            file: job.file, line: position.line, column: position.column, message: message,
            suggestion: suggestion)
    }
}
