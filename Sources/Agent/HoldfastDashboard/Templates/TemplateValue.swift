/// A value that a template can print or use as a section.
protocol TemplateValue {
    /// The unescaped text of the value.
    var templateText: String { get }
    /// The values for which a section is repeated.
    ///
    /// It is empty for `nil`, `false`, 0, and an empty string or list.
    var sectionItems: [any TemplateValue] { get }
}

/// Named values, which a template can refer to inside their section.
struct TemplateFields: TemplateValue, ExpressibleByDictionaryLiteral {
    private var values: [String: any TemplateValue]

    init(dictionaryLiteral elements: (String, any TemplateValue)...) {
        self.values = Dictionary(elements) { $1 }
    }

    subscript(name: String) -> (any TemplateValue)? { self.values[name] }

    /// Returns the fields of both operands, of which the right one takes precedence.
    static func + (left: Self, right: Self) -> Self {
        var sum = left
        sum.values.merge(right.values) { $1 }
        return sum
    }

    var templateText: String { "" }
    var sectionItems: [any TemplateValue] { [self] }
}

extension String: TemplateValue {
    var templateText: String { self }
    var sectionItems: [any TemplateValue] { self.isEmpty ? [] : [self] }
}

extension Int: TemplateValue {
    var templateText: String { self.description }
    var sectionItems: [any TemplateValue] { self == 0 ? [] : [self] }
}

extension Bool: TemplateValue {
    var templateText: String { self.description }
    var sectionItems: [any TemplateValue] { self ? [self] : [] }
}

extension Optional: TemplateValue where Wrapped: TemplateValue {
    var templateText: String { self?.templateText ?? "" }
    var sectionItems: [any TemplateValue] { self?.sectionItems ?? [] }
}

extension Array: TemplateValue where Element: TemplateValue {
    var templateText: String { "" }
    var sectionItems: [any TemplateValue] { self.map { $0 } }
}
