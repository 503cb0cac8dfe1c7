internal import HoldfastCore
internal import HoldfastRecords

/// Defines how one field of a job definition is parsed from YAML, merged with templates and
/// defaults, and serialized.
struct JobFieldCodec {
    /// Parses the field's value into the job, or reports why the value is invalid.
    var read: (YAMLNode, inout JobParser, inout DiagnosticCollector) -> Void
    /// Serializes the field's value, or returns `nil` to omit the field.
    ///
    /// Default values are included only if `includeDefaults` is set.
    var write: (JobSpec, _ includeDefaults: Bool) -> YAMLNode?
    /// Whether `%i` in this field of a template expands to the instance name.
    var expandsInstance = false
    /// The inherited fields that this field overrides entirely.
    ///
    /// If the list is empty, mappings are merged key by key.
    var overrides: [JobField] = []
    /// The subfield that a scalar value is shorthand for.
    ///
    /// For example, `restart: never` means `restart: {policy: never}`.
    var shorthandKey: String?
    /// The subfields that replace each other.
    ///
    /// A job that sets one of them inherits none of them. The name of one as the field's value is
    /// shorthand for setting it to `true`, as in `ready: notify`.
    var alternatives: [String] = []
}

extension JobFieldCodec {
    static func string(
        _ field: JobField, _ path: WritableKeyPath<JobSpec, String?>,
        check: @escaping (inout DiagnosticCollector, Located<String>) -> Void
    ) -> Self {
        Self(
            read: { node, job, diagnostics in
                guard let text = diagnostics.parseString(node, of: field.rawValue) else { return }
                check(&diagnostics, text)
                job.spec[keyPath: path] = text.value
            },
            write: { spec, _ in spec[keyPath: path].map { .string($0) } }, expandsInstance: true)
    }

    /// Returns the codec for a field whose value is one of a fixed set of keywords.
    static func choice<Value: CaseIterable & Equatable>(
        _ field: JobField, _ path: WritableKeyPath<JobSpec, Value>,
        by word: KeyPath<Value, String>
    ) -> Self {
        Self(
            read: { node, job, diagnostics in
                let words = Value.allCases.map { ($0[keyPath: word], $0) }
                guard let value = diagnostics.parseChoice(node, of: field.rawValue, among: words)
                else {
                    return
                }
                job.spec[keyPath: path] = value
            },
            write: { spec, includeDefaults in
                let value = spec[keyPath: path]
                guard includeDefaults || value != JobSpec.allDefaults[keyPath: path] else {
                    return nil
                }
                return .plain(value[keyPath: word])
            })
    }

    /// The codec for `freeze_limit`, whose value is a duration or `never`.
    ///
    /// The default depends on the release that has stored the job, and is never written.
    static var freezeLimit: Self {
        Self(
            read: { node, job, diagnostics in
                guard let text = diagnostics.parseString(node, of: "freeze_limit") else { return }
                guard text.value != "never" else { return job.spec.freezesWithoutLimit = true }
                job.spec.freezeLimit = diagnostics.parseDuration(
                    text, of: "freeze_limit", in: .milliseconds(1)...Limits.jobDuration)
            },
            write: { spec, _ in
                spec.freezeLimit.map { .plain(DurationFormat.format($0)) }
                    ?? (spec.freezesWithoutLimit ? .plain("never") : nil)
            })
    }

    /// The codec for `leftovers`.
    ///
    /// The default depends on the kind of job, so `JobParser` applies it after all other fields.
    static var leftovers: Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.orphanPolicy = diagnostics.parseChoice(
                    node, of: "leftovers",
                    among: OrphanProcessPolicy.allCases.map { ($0.keyword, $0) })
            },
            write: { spec, includeDefaults in
                let policy = spec.effectiveOrphanPolicy
                guard includeDefaults || policy != spec.defaultOrphanPolicy else { return nil }
                return .plain(policy.keyword)
            })
    }

    /// The codec for `outside_work`, whose default is never written, because rc3 rejects the field.
    static var outsideWork: Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.allowsOutsideWork =
                    diagnostics.parseChoice(
                        node, of: "outside_work", among: [("refuse", false), ("allow", true)])
                    ?? false
            },
            write: { spec, _ in spec.allowsOutsideWork ? .plain("allow") : nil })
    }

    /// The codec for `literal`, whose default is never written, because rc3 rejects the field.
    static var literal: Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.isLiteral = diagnostics.parseBool(node, of: "literal") ?? false
            },
            write: { spec, _ in spec.isLiteral ? .plain("true") : nil })
    }

    /// The job fields that are not allowed in a stored template.
    static let disallowedInTemplates = Self.disallowedInQueues.filter {
        ![.port, .socket, .restart, .maxInstances].contains($0)
    }

    static var maxInstances: Self {
        Self(
            read: { node, job, diagnostics in
                let range = 1...Int64(Limits.instanceCount)
                let count = diagnostics.parseInteger(node, of: "max_instances", in: range)
                job.spec.maxInstances = count.map { UInt32($0) }
            },
            write: { spec, _ in spec.maxInstances.map { .plain("\($0)") } },
            overrides: Self.disallowedInTemplates)
    }

    static var schedule: Self {
        Self(
            read: { node, job, diagnostics in
                // Reuse an inherited schedule that is already parsed, because thousands of jobs may
                // share it.
                job.schedule =
                    job.layers.lazy.compactMap(\.schedule).first { $0.position == node.position }
                    ?? ScheduleParser.parse(node, &diagnostics)
                job.spec.schedule = job.schedule?.schedule
                job.fieldPositions[.schedule] = job.schedule?.rulePosition
            },
            write: { spec, _ in spec.schedule?.yaml }, overrides: [.schedule])
    }
}

extension JobSpec {
    /// A job spec with all default values and no command.
    static let allDefaults = JobSpec(command: [])
}
