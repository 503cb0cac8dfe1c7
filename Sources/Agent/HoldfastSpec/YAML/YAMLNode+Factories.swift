internal import HoldfastCore

extension YAMLNode {
    /// The source position of nodes that are created in code instead of parsed from a file.
    private static let noPosition = SourcePosition(line: 0, column: 0)

    /// Returns a string node, which is quoted on output if it could be read as another type.
    static func string(_ text: String) -> Self {
        Self(.scalar(text, isString: true), at: Self.noPosition)
    }

    /// Returns a scalar node that is never quoted, for a keyword, number, size or duration.
    static func plain(_ text: String) -> Self {
        Self(.scalar(text, isString: false), at: Self.noPosition)
    }

    static func duration(_ value: Duration) -> Self { .plain(DurationFormat.format(value)) }

    /// Returns a command as a string if it is a shell script, and otherwise as a list.
    static func command(_ words: [String]) -> Self {
        guard let script = JobFieldCodec.shellScript(of: words), script != "none" else {
            return .list(words.map { .string($0) })
        }
        return .string(script)
    }

    /// Returns a mapping of the fields that have a value, or `nil` if none has one.
    static func mapping(omittingNil fields: [(String, Self?)]) -> Self? {
        let present = fields.compactMap { name, value in value.map { (name, $0) } }
        return present.isEmpty ? nil : .mapping(present)
    }

    static func list(_ items: [Self]) -> Self { Self(.sequence(items), at: Self.noPosition) }

    static func mapping(_ fields: [(String, Self)]) -> Self {
        Self(
            .mapping(fields.map { Pair(key: .string($0.0), value: $0.1) }), at: Self.noPosition)
    }
}
