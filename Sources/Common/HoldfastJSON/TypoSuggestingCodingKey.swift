internal import HoldfastCore

/// The coding keys of an API request, which provide suggestions when the request has an unknown
/// field.
///
/// Requests are decoded as strictly as jobs files, because ignoring a field would silently discard
/// a setting that the client asked for.
package protocol TypoSuggestingCodingKey: CodingKey, CaseIterable {
    /// Maps the field names that other tools use to the corresponding Holdfast fields, for
    /// suggestions in error messages.
    static var aliases: [String: String] { get }
}

extension TypoSuggestingCodingKey {
    package static var aliases: [String: String] { [:] }
}

extension JSONError {
    static func unknownField(_ name: String, among type: any CodingKey.Type) -> JSONError {
        let shown = name.count <= 60 ? name : name.prefix(60) + "…"
        let fields = type as? any TypoSuggestingCodingKey.Type
        let known = fields.map { Self.names($0) } ?? []
        let suggestion = fields?.aliases[name] ?? SpellingSuggestion.nearest(to: name, among: known)
        return JSONError(
            reason: "unknown field '\(shown)'"
                + (suggestion.map { "; did you mean '\($0)'?" }
                    ?? "; valid fields: \(known.joined(separator: ", "))"))
    }

    private static func names(_ type: (some TypoSuggestingCodingKey).Type) -> [String] {
        type.allCases.map(\.stringValue).sorted()
    }
}
