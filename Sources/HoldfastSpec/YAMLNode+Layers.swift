internal import HoldfastCore

/// Blocks of a jobs file are merged as trees, before their values are read: a job over its
/// template, and both over the defaults.
extension YAMLNode {
    /// This block of a job, with the fields that it does not have taken from `base`.
    ///
    /// Mappings are merged name by name, except in fields that replace others
    /// (`FieldForm.replaced`). Neither block may have mistakes.
    func asJob(over base: Self) -> Self {
        guard case .mapping(let own) = self.content, case .mapping(let others) = base.content else {
            return self.isNull ? base : self
        }
        let replaced = own.compactMap { $0.field?.form.replaced }.joined().map(\.rawValue)
        let rest = others.filter { !replaced.contains($0.name) }
        let top = Self(.mapping(own.map(\.spelledOut)), at: self.position)
        return top.over(Self(.mapping(rest.map(\.spelledOut)), at: base.position))
    }

    private func over(_ base: Self) -> Self {
        guard case .mapping(var pairs) = self.content, case .mapping(let others) = base.content
        else { return self.isNull ? base : self }
        let places = Dictionary(
            pairs.enumerated().map { (ExactText($1.name), $0) }, uniquingKeysWith: min)
        for pair in others {
            if let place = places[ExactText(pair.name)] {
                pairs[place].value = pairs[place].value.over(pair.value)
            } else {
                pairs.append(pair)
            }
        }
        return Self(.mapping(pairs), at: self.position)
    }

    /// This block for one instance of a template: `%i` becomes its name, and `%%` becomes `%`.
    func asJob(of instance: String) -> Self {
        guard case .mapping(let pairs) = self.content else { return self }
        return Self(
            .mapping(
                pairs.map { pair in
                    guard pair.field?.form.holdsInstance ?? false else { return pair }
                    return Pair(key: pair.key, value: pair.value.replacingInstance(by: instance))
                }), at: self.position)
    }

    private func replacingInstance(by instance: String) -> Self {
        var result = self
        switch self.content {
        case .scalar(let text, _):
            guard text.utf8.contains(0x25) else { return self }
            result.content = .scalar(Template.replace(in: text, by: instance), isText: true)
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
    /// The field's name; empty if it is no single word, which has been reported.
    fileprivate var name: String {
        if case .scalar(let name, _) = self.key.content { name } else { "" }
    }

    var field: JobField? { JobField(rawValue: self.name) }

    /// The same field with a mapping in place of a single value that stands for one.
    fileprivate var spelledOut: Self {
        guard case .scalar = self.value.content, let part = self.field?.form.mainPart else {
            return self
        }
        let key = YAMLNode(.scalar(part, isText: true), at: self.value.position)
        let value = YAMLNode(
            .mapping([Self(key: key, value: self.value)]), at: self.value.position)
        return Self(key: self.key, value: value)
    }
}
