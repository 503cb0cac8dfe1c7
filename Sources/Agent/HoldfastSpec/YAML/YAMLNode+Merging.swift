internal import HoldfastCore

/// Merging of job definitions, which operates on YAML nodes before their values are parsed.
///
/// A job overrides its template, and both override the defaults.
extension YAMLNode {
    /// Returns this job definition with its missing fields inherited from `base`.
    ///
    /// Mappings are merged key by key, except for fields that override others entirely
    /// (`JobFieldCodec.overrides`). Both definitions must be valid.
    func inheritingJobFields(from base: Self) -> Self {
        guard case .mapping(let fields) = self.content, case .mapping(let baseFields) = base.content
        else {
            return self.isNull ? base : self
        }
        let overridden = fields.compactMap { $0.field?.codec.overrides }.joined().map(\.rawValue)
        let own = fields.map(\.expandingShorthand)
        let inherited = baseFields.filter { !overridden.contains($0.name) }.map { pair in
            pair.expandingShorthand.removingAlternatives(to: own.first { $0.name == pair.name })
        }
        return Self(.mapping(own), at: self.position)
            .merged(over: Self(.mapping(inherited), at: base.position))
    }

    private func merged(over base: Self) -> Self {
        guard case .mapping(var pairs) = self.content, case .mapping(let basePairs) = base.content
        else { return self.isNull ? base : self }
        let indexByName = Dictionary(
            pairs.enumerated().map { (ByteEqualString($1.name), $0) }, uniquingKeysWith: min)
        for pair in basePairs {
            if let index = indexByName[ByteEqualString(pair.name)] {
                pairs[index].value = pairs[index].value.merged(over: pair.value)
            } else {
                pairs.append(pair)
            }
        }
        return Self(.mapping(pairs), at: self.position)
    }

    /// Returns this job definition for one instance of a template.
    ///
    /// `%i` expands to the instance name, and `%%` to `%`.
    func instantiated(for instance: String) -> Self {
        self.mappingValues { pair in
            guard let codec = pair.field?.codec else { return pair.value }
            guard !codec.expandsInstance else { return pair.value.replacingInstance(by: instance) }
            guard let subfield = codec.instanceSubfield else { return pair.value }
            return pair.value.mappingValues {
                $0.name == subfield ? $0.value.replacingInstance(by: instance) : $0.value
            }
        }
    }

    private func mappingValues(_ transform: (Pair) -> Self) -> Self {
        guard case .mapping(let pairs) = self.content else { return self }
        var result = self
        result.content = .mapping(pairs.map { Pair(key: $0.key, value: transform($0)) })
        return result
    }

    /// The position of the first value that has `%i`.
    var positionOfInstanceSpecifier: SourcePosition? {
        switch self.content {
        case .scalar(let text, _):
            let isExpanded =
                JobTemplateSyntax.expand(text, instance: "")
                != JobTemplateSyntax.expand(text, instance: "1")
            return isExpanded ? self.position : nil
        case .sequence(let items): return items.lazy.compactMap(\.positionOfInstanceSpecifier).first
        case .mapping(let pairs):
            return pairs.lazy.compactMap(\.value.positionOfInstanceSpecifier).first
        }
    }

    private func replacingInstance(by instance: String) -> Self {
        var result = self
        switch self.content {
        case .scalar(let text, _):
            guard text.utf8.contains(0x25) else { return self }
            result.content = .scalar(
                JobTemplateSyntax.expand(text, instance: instance), isString: true)
        case .sequence(let items):
            result.content = .sequence(items.map { $0.replacingInstance(by: instance) })
        case .mapping(let pairs):
            result.content = .mapping(
                pairs.map { Pair(key: $0.key, value: $0.value.replacingInstance(by: instance)) })
        }
        return result
    }
}

extension YAMLNode.Pair {
    /// The name of the field.
    ///
    /// Empty if the key is not a scalar, which is reported as an error elsewhere.
    var name: String {
        if case .scalar(let name, _) = self.key.content { name } else { "" }
    }

    var field: JobField? { JobField(rawValue: self.name) }

    /// The field with a scalar shorthand expanded to the equivalent mapping.
    fileprivate var expandingShorthand: Self {
        guard case .scalar(let text, _) = self.value.content, let codec = self.field?.codec,
            let subfield = codec.shorthandKey ?? codec.alternatives.first(where: { $0 == text })
        else {
            return self
        }
        let position = self.value.position
        let pair = Self(
            key: YAMLNode(.scalar(subfield, isString: true), at: position),
            value: codec.shorthandKey == nil
                ? YAMLNode(.scalar("true", isString: false), at: position) : self.value)
        return Self(key: self.key, value: YAMLNode(.mapping([pair]), at: position))
    }

    /// Returns this inherited field without the subfields that the job's `own` field replaces.
    fileprivate func removingAlternatives(to own: Self?) -> Self {
        guard case .mapping(let ownPairs)? = own?.value.content,
            case .mapping(let pairs) = self.value.content,
            let alternatives = self.field?.codec.alternatives,
            ownPairs.contains(where: { alternatives.contains($0.name) })
        else { return self }
        var result = self
        result.value.content = .mapping(pairs.filter { !alternatives.contains($0.name) })
        return result
    }
}
