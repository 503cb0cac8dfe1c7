internal import HoldfastCore
internal import HoldfastRecords

extension JobFieldCodec {
    /// Returns the codec for a process attribute, such as `umask` or `nice`.
    ///
    /// `ProcessAttribute` defines the attribute's name, format and range.
    static func attribute(_ attribute: ProcessAttribute) -> Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.attributes[attribute] = diagnostics.parseAttribute(node, of: attribute)
            },
            write: { spec, _ in
                guard let value = spec.attributes[attribute] else { return nil }
                let text = attribute.text(of: value)
                // Write an octal value as a string, because a JSON number cannot have a leading
                // zero.
                return attribute.notation == .octal ? .string(text) : .plain(text)
            })
    }
}

extension DiagnosticCollector {
    fileprivate mutating func parseAttribute(_ node: YAMLNode, of attribute: ProcessAttribute)
        -> Int32?
    {
        guard let text = self.parseString(node, of: attribute.name) else { return nil }
        if let value = attribute.value(of: text.value) { return value }
        let corrected = "0" + text.value
        self.report(
            text.position,
            "'\(attribute.name)' is \(quoted(text.value)), which is not \(attribute.allowedValuesDescription)",
            didYouMean: attribute.notation == .octal && attribute.value(of: corrected) != nil
                ? "'\(corrected)'" : nil)
        return nil
    }
}
