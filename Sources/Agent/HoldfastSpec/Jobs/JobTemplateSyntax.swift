/// Name parsing and `%i` expansion for job templates.
///
/// As with systemd template units, the jobs `worker@1` and `worker@2` inherit from `worker@`, and
/// `%i` expands to the text after the `@`.
enum JobTemplateSyntax {
    /// Splits a key after its first `@` into the template name and the instance name.
    ///
    /// Returns `nil` if the key has no `@`.
    static func split(_ key: String) -> (template: String, instance: String)? {
        guard let at = key.unicodeScalars.firstIndex(of: "@") else { return nil }
        let after = key.unicodeScalars.index(after: at)
        return (String(key.unicodeScalars[..<after]), String(key.unicodeScalars[after...]))
    }

    static func expand(_ text: String, instance: String) -> String {
        var result = ""
        var rest = text.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            switch (scalar, rest.first) {
            case ("%", "i"?):
                result += instance
                rest.removeFirst()
            case ("%", "%"?):
                result += "%"
                rest.removeFirst()
            default:
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
