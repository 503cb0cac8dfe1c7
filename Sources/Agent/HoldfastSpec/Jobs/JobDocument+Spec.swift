package import HoldfastAPI
package import HoldfastCore
package import HoldfastRecords

extension JobDocument {
    /// Creates a document with the fields of `spec`.
    ///
    /// A document without the fields that have default values defines the same job, and is faster
    /// to send and to parse.
    package init(_ spec: JobSpec, includesDefaults: Bool = true) {
        self.init(fields: spec.yaml(includeDefaults: includesDefaults).json)
    }

    /// Validates the document and returns the job that it defines.
    ///
    /// Pass the job's `key` if it is known, because the values of `H` in a cron expression depend
    /// on it.
    ///
    /// - Throws: `JobDocumentError` with all errors. The rules are the same as for a jobs file.
    package func spec(of key: Key? = nil) throws(JobDocumentError) -> JobSpec {
        var paths = JSONPathTable()
        let root = YAMLNode(self.fields, path: paths.append(parent: 0), in: &paths)
        var diagnostics = DiagnosticCollector(file: "")
        let job = JobParser(root, of: "a job", &diagnostics)
        let spec = job.finish(at: root.position, &diagnostics)
        if let key { _ = job.schedule?.validator?.validate(for: key, &diagnostics) }
        if let schedule = job.schedule, schedule.after != nil {
            diagnostics.report(
                schedule.rulePosition,
                "only a jobs file can have 'after'; give the job the times of the other job, and "
                    + "list that job in 'depends_on'")
        }
        let errors = diagnostics.sortedErrors()
        guard errors.isEmpty, let spec else {
            throw JobDocumentError(
                messages: errors.map {
                    let path = self.isDecoded ? paths.path(of: $0.column) : ""
                    return (path.isEmpty ? "" : path + ": ") + $0.messageWithSuggestion
                })
        }
        return spec
    }
}

/// The validation errors of a job definition that was submitted as JSON.
package struct JobDocumentError: UserFacingError, Equatable {
    /// The error messages, each of which names its field.
    ///
    /// Never empty.
    package var messages: [String]

    package init(messages: [String]) {
        self.messages = messages
    }

    package var summary: String { "invalid job definition" }
    package var why: String { self.messages.joined(separator: "; ") }
    package var next: String { "fix the definition and try again" }
    package var exitStatus: ExitStatusCode { .badData }
}
