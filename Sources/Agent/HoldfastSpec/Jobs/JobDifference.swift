package import HoldfastRecords

/// The field-by-field difference between two definitions of a job.
package struct JobDifference: Equatable, Sendable {
    package struct Field: Equatable, Sendable {
        /// The name of the field in a jobs file.
        package var name: String
        /// The old field in jobs file syntax, or `nil` if it had its default value.
        package var old: String?
        package var new: String?

        package init(name: String, old: String?, new: String?) {
            self.name = name
            self.old = old
            self.new = new
        }
    }

    /// The changed fields, in the order in which a jobs file is written.
    ///
    /// Empty if the definitions are equal.
    package var fields: [Field]

    /// Compares two definitions of a job.
    ///
    /// - Parameters:
    ///   - old: The current definition, or `nil` if the job does not exist yet.
    ///   - new: The proposed definition.
    ///   - hidesEnvironment: Whether `env` lists only the variables that differ, without their
    ///     values.
    package init(from old: JobSpec?, to new: JobSpec, hidesEnvironment: Bool = false) {
        let (before, after) = (Self.serializedFields(old), Self.serializedFields(new))
        self.fields = JobField.allCases.map(\.rawValue).compactMap { name in
            before[name] == after[name]
                ? nil : Field(name: name, old: before[name], new: after[name])
        }
        let env = JobField.env.rawValue
        guard hidesEnvironment, let index = self.fields.firstIndex(where: { $0.name == env })
        else { return }
        let common = Set(old?.environment ?? []).intersection(new.environment)
        func text(_ spec: JobSpec?) -> String? {
            var spec = spec
            spec?.environment.removeAll(where: common.contains)
            return Self.serializedFields(spec?.hidingEnvironment())[env]
        }
        self.fields[index] = Field(name: env, old: text(old), new: text(new))
    }

    private static func serializedFields(_ spec: JobSpec?) -> [String: String] {
        guard case .mapping(let pairs)? = spec?.yaml(includeDefaults: false).content else {
            return [:]
        }
        var texts: [String: String] = [:]
        for pair in pairs {
            guard case .scalar(let name, _) = pair.key.content else { continue }
            texts[name] = String(
                YAMLWriter.write(.mapping([(name, pair.value)])).trimmingSuffix { $0 == "\n" })
        }
        return texts
    }
}

extension String {
    fileprivate func trimmingSuffix(while predicate: (Character) -> Bool) -> Substring {
        var rest = self[...]
        while let last = rest.last, predicate(last) { rest.removeLast() }
        return rest
    }
}
