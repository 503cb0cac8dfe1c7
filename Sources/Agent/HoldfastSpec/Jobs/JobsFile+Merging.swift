internal import HoldfastCore
internal import HoldfastRecords

extension JobsFile {
    /// Parses several jobs files, and combines their jobs in the order of the files.
    ///
    /// Defaults and templates apply only within their own file.
    ///
    /// - Parameters:
    ///   - files: The name to use in diagnostics, and the contents, of each file.
    ///   - isOneSet: Whether the command puts all files in one set, whatever they name.
    /// - Returns: The jobs of all files.
    /// - Throws: `InvalidConfigFileError` with the errors of all files. If each file is valid, it
    ///   has the conflicts between them instead.
    package static func merging(_ files: [(name: String, bytes: [UInt8])], isOneSet: Bool = false)
        throws(InvalidConfigFileError) -> Self
    {
        let name = files.count == 1 ? files[0].name : "\(files.count) files"
        var merged = Self(file: name, jobs: [], warnings: [])
        var errors: [Diagnostic] = []
        for file in files {
            do {
                let part = try Self.parsePart(bytes: file.bytes, file: file.name)
                merged.jobs += part.jobs
                merged.warnings += part.warnings
                merged.sets.merge(part.sets) { $1 }
                merged.countedTemplates.merge(part.countedTemplates) { $1 }
            } catch {
                errors += error.errors
            }
        }
        if errors.isEmpty, files.count > 1 { errors = merged.conflicts }
        if errors.isEmpty { errors = merged.giveStepsTheirTimes(isOneSet: isOneSet) }
        guard let first = errors.first else { return merged }
        throw InvalidConfigFileError(file: first.file, errors: errors, exitStatus: .badData)
    }

    /// The errors that involve jobs of different files.
    private var conflicts: [Diagnostic] {
        var diagnostics = DiagnosticCollector(file: self.file)
        var keys: [Key: Definition] = [:]
        var ports: [ByteEqualString: Definition] = [:]
        var sequences: [IDSequenceName: Definition] = [:]
        for job in self.jobs {
            diagnostics.file = job.file
            if let first = keys[job.key] {
                diagnostics.report(
                    job.position, "\(quoted(job.key.text)) is already defined at \(first.location)")
                continue
            }
            keys[job.key] = job
            for name in job.spec.port?.reservedNames ?? [] {
                guard let other = ports.updateValue(job, forKey: ByteEqualString(name)) else {
                    continue
                }
                diagnostics.report(
                    job.fieldPositions[job.spec.field(reserving: name)] ?? job.position,
                    "\(name) is already used by the job \(quoted(other.key.text)) at "
                        + other.location)
            }
            guard let number = job.spec.number, !number.hasDefaultKind else { continue }
            let first = sequences[number.sequence] ?? job
            sequences[number.sequence] = first
            guard first.spec.number?.isAgreed != number.isAgreed else { continue }
            diagnostics.report(
                job.fieldPositions[.number] ?? job.position,
                "the job \(quoted(first.key.text)) at \(first.location) uses the sequence "
                    + "'\(number.sequence)' with another 'agreed' setting")
        }
        if diagnostics.count == 0 { self.report(self.dependencyGraph.problems, to: &diagnostics) }
        return diagnostics.sortedErrors()
    }
}

extension JobsFile.Definition {
    fileprivate var location: String { "\(self.file):\(self.position.line)" }
}
