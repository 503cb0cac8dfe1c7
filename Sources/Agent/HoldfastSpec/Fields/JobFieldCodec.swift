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
    /// The only subfield in which `%i` expands, if it does not in the whole field.
    var instanceSubfield: String?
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
    /// The defaults of this field and the next three depend on the kind of job, so `JobParser`
    /// applies them after all other fields.
    static var freezeLimit: Self {
        Self(
            read: { node, job, diagnostics in
                guard let text = diagnostics.parseString(node, of: "freeze_limit"),
                    text.value != "never"
                else { return }
                job.spec.freezeLimit = diagnostics.parseDuration(
                    text, of: "freeze_limit", in: .milliseconds(1)...Limits.jobDuration)
            },
            write: { spec, includeDefaults in
                guard includeDefaults || spec.freezeLimit != spec.defaultFreezeLimit else {
                    return nil
                }
                return .plain(spec.freezeLimit.map(DurationFormat.format) ?? "never")
            })
    }

    static var leftovers: Self {
        Self(
            read: { node, job, diagnostics in
                let words = OrphanProcessPolicy.allCases.map { ($0.keyword, $0) }
                job.spec.leftovers =
                    diagnostics.parseChoice(node, of: "leftovers", among: words) ?? .stop
            },
            write: { spec, includeDefaults in
                guard includeDefaults || spec.leftovers != spec.defaultLeftovers else { return nil }
                return .plain(spec.leftovers.keyword)
            })
    }

    static var outsideWork: Self {
        Self(
            read: { node, job, diagnostics in
                let words = [("refuse", true), ("allow", false)]
                job.spec.refusesOutsideWork =
                    diagnostics.parseChoice(node, of: "outside_work", among: words) ?? true
            },
            write: { spec, includeDefaults in
                guard includeDefaults || !spec.refusesOutsideWork else { return nil }
                return .plain(spec.refusesOutsideWork ? "refuse" : "allow")
            })
    }

    static var unchecked: Self {
        let words: [(String, LaunchChecks)] = [
            ("state_directory", .stateDirectory), ("env_file", .environmentFile),
            ("volumes", .volumes),
        ]
        return Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                for word in diagnostics.parseList(node, of: "unchecked", atMost: 64) {
                    job.unchecked.formUnion(
                        diagnostics.parseChoice(word, of: "unchecked", among: words) ?? [])
                }
            },
            write: { spec, _ in
                let lifted = spec.liftedChecks
                return lifted.isEmpty
                    ? nil : .list(words.filter { lifted.contains($1) }.map { .plain($0.0) })
            })
    }

    static var literal: Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.isLiteral = diagnostics.parseBool(node, of: "literal") ?? false
            },
            write: { spec, includeDefaults in
                includeDefaults || spec.isLiteral ? .plain("\(spec.isLiteral)") : nil
            })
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
                    job.layers.lazy.compactMap(\.schedule).first {
                        $0.position == node.position && $0.after == nil
                    }
                    ?? ScheduleParser.parse(node, &diagnostics)
                job.spec.schedule = job.schedule?.schedule
                job.fieldPositions[.schedule] = job.schedule?.rulePosition
            },
            write: { spec, _ in spec.schedule?.yaml }, instanceSubfield: "after",
            overrides: [.schedule])
    }
}

extension JobSpec {
    /// A job spec with all default values and no command.
    static let allDefaults = JobSpec(command: [])
}
