package import HoldfastCore
package import HoldfastRecords

/// A parsed and validated jobs file, with templates and defaults applied to every job.
///
/// The files in `examples/` describe the format. `merging` combines several files into one value.
package struct JobsFile: Sendable {
    /// One job in a jobs file, with source positions for later diagnostics.
    package struct Definition: Sendable {
        package var key: Key
        package var spec: JobSpec
        /// The name of the file that defines the job.
        package var file: String
        /// The source position of the job's key.
        package var position: SourcePosition
        /// The source position of each field that is set in the job, its template or the defaults.
        package var fieldPositions: [JobField: SourcePosition]
        /// Whether the job has a schedule that uses UTC only because it names no time zone.
        var hasDefaultTimeZone = false
        /// The hazards that only the parser can find, such as values that YAML has changed.
        var sourceHazards: [JobHazard] = []
        /// The job that the schedule's `after` names.
        var after: Key?
    }

    /// The name of the file, or a description of the merged files.
    package var file: String
    /// The jobs in source order.
    package var jobs: [Definition]
    /// Notes about what valid settings will do.
    package var warnings: [Diagnostic]
    /// The file of each template that has the field `instances`.
    package var countedTemplates: [Key: String] = [:]
    /// The value of `set` in each file that has one.
    package var sets: [String: String] = [:]

    /// Finds scheduled jobs whose next tick is due before a typical run would finish.
    ///
    /// - Parameter typicalDurations: The typical run duration of each job.
    /// - Returns: A warning for each such job, at the position of its schedule expression.
    package func overlapWarnings(_ typicalDurations: [Key: Duration]) -> [Diagnostic] {
        self.jobs.compactMap { job in
            guard let schedule = job.spec.schedule, let runDuration = typicalDurations[job.key],
                let gap = schedule.shortestGap(of: job.key), runDuration > gap
            else { return nil }
            let position = job.fieldPositions[.schedule] ?? job.position
            return Diagnostic(
                file: job.file, line: position.line, column: position.column,
                message: "\(quoted(job.key.text)) usually runs for "
                    + "\(DurationFormat.format(runDuration)), but its ticks are "
                    + "\(DurationFormat.format(gap)) apart, so the next tick "
                    + "\(schedule.overlap.consequence)",
                suggestion: "at least \(DurationFormat.format(runDuration)) between ticks")
        }
    }

    /// Parses the text of a jobs file.
    ///
    /// `file` is the name to use in diagnostics.
    ///
    /// - Throws: `InvalidConfigFileError` with all errors in the file. Invalid YAML produces only one error,
    ///   because parsing cannot continue after it.
    package static func parse(text: String, file: String) throws(InvalidConfigFileError) -> Self {
        try Self.parse(bytes: Array(text.utf8), file: file)
    }

    /// Parses a jobs file from bytes that may not be valid UTF-8.
    ///
    /// - Throws: `InvalidConfigFileError` with all errors in the file.
    package static func parse(bytes: [UInt8], file: String) throws(InvalidConfigFileError) -> Self {
        try Self.merging([(file, bytes)])
    }

    /// Parses one of several files, in which each step of a chain has yet to get its times.
    static func parsePart(bytes: [UInt8], file: String) throws(InvalidConfigFileError) -> Self {
        var diagnostics = DiagnosticCollector(file: file)
        var parser = JobsFileParser()
        parser.parse(bytes, &diagnostics)
        let result = Self(
            file: file, jobs: parser.jobs, warnings: parser.warnings,
            countedTemplates: parser.countedTemplates, sets: parser.set.map { [file: $0] } ?? [:])
        result.report(result.dependencyGraph.problems, to: &diagnostics)
        let errors = diagnostics.sortedErrors()
        guard errors.isEmpty else {
            throw InvalidConfigFileError(file: file, errors: errors, exitStatus: .badData)
        }
        return result
    }
}

extension JobsFile.Definition {
    /// Returns the position of a field, or that of the job if the file does not set the field.
    package func sourcePosition(of field: JobField) -> SourcePosition {
        self.fieldPositions[field] ?? (field == .command ? self.fieldPositions[.shell] : nil)
            ?? self.position
    }

    /// Returns a message at the position of a field.
    package func diagnostic(_ message: String, at field: JobField) -> Diagnostic {
        let position = self.sourcePosition(of: field)
        return Diagnostic(
            file: self.file, line: position.line, column: position.column, message: message)
    }
}
