internal import HoldfastCore

/// The fields of a YAML mapping by name, checked for unknown and duplicate fields.
struct YAMLFieldTable {
    private var values: [String: YAMLNode] = [:]
    /// Whether the mapping and its field names are valid.
    ///
    /// The values are not checked.
    private(set) var isValid = true

    /// Collects the fields of the mapping `node`, and reports invalid ones.
    ///
    /// A null node counts as an empty mapping.
    ///
    /// `subject` names the mapping in error messages, such as "a job". `rejected` lists common
    /// wrong field names, each with an explanation.
    init(
        _ node: YAMLNode, of subject: String, known: [String],
        rejected: [String: YAMLFieldRejection] = [:],
        _ diagnostics: inout DiagnosticCollector
    ) {
        guard !node.isNull else { return }
        guard case .mapping(let pairs) = node.content else {
            diagnostics.report(node.position, "\(subject) must be a mapping, not \(node.kind)")
            self.isValid = false
            return
        }
        for pair in pairs {
            let initialErrorCount = diagnostics.count
            self.add(pair, of: subject, known: known, rejected: rejected, &diagnostics)
            if diagnostics.count > initialErrorCount { self.isValid = false }
        }
    }

    subscript(name: String) -> YAMLNode? { self.values[name] }

    private mutating func add(
        _ pair: YAMLNode.Pair, of subject: String, known: [String],
        rejected: [String: YAMLFieldRejection], _ diagnostics: inout DiagnosticCollector
    ) {
        let position = pair.key.position
        guard let name = diagnostics.parseFieldName(pair.key) else { return }
        if known.contains(name) {
            if self.values.updateValue(pair.value, forKey: name) != nil {
                diagnostics.report(position, "\(quoted(name)) is given twice")
            }
            return
        }
        // Names from systemd and Kubernetes are in mixed case.
        switch rejected[name.lowercased()] {
        case .belongs(under: let parent)?:
            diagnostics.report(position, "\(quoted(name)) belongs under '\(parent)'")
        case .notApplicable(let advice)?:
            diagnostics.report(position, "\(quoted(name)) is not a field: \(advice)")
        case .synonymFor(let other)?:
            diagnostics.report(
                position, "unknown field \(quoted(name)) in \(subject)", didYouMean: "'\(other)'")
        case nil:
            diagnostics.report(
                position, "unknown field \(quoted(name)) in \(subject)",
                didYouMean: Self.suggestion(for: name, known: known, rejected: rejected))
        }
    }
}

extension YAMLFieldTable {
    /// Returns a suggestion for a misspelled field, using the correct name and parent of the
    /// closest known field.
    private static func suggestion(
        for name: String, known: [String], rejected: [String: YAMLFieldRejection]
    ) -> String? {
        let others = rejected.filter { $0.value.hasReplacement }.keys.sorted()
        guard let nearest = SpellingSuggestion.nearest(to: name, among: known + others) else {
            return nil
        }
        switch rejected[nearest] {
        case .synonymFor(let other)?: return "'\(other)'"
        case .belongs(under: let parent)?: return "'\(nearest)' under '\(parent)'"
        case .notApplicable?, nil: return "'\(nearest)'"
        }
    }
}

extension [String: YAMLFieldRejection] {
    /// Creates a table from groups of lowercase names, separated by spaces, that share a reason.
    init(groups: KeyValuePairs<String, YAMLFieldRejection>) {
        self = [:]
        for (names, rejection) in groups {
            for name in names.split(separator: " ") { self[String(name)] = rejection }
        }
    }
}

/// The reason why a recognized field name is not valid in a particular mapping.
enum YAMLFieldRejection: Equatable {
    /// The field exists in other tools.
    ///
    /// The text explains how to get the same effect in Holdfast.
    case notApplicable(String)
    case belongs(under: String)
    /// Other tools use this name for the Holdfast field with the given name.
    case synonymFor(String)

    /// Whether an equivalent field exists under another name or parent.
    fileprivate var hasReplacement: Bool {
        switch self {
        case .notApplicable: false
        case .belongs, .synonymFor: true
        }
    }
}
