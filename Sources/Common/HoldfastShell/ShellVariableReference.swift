/// Refers to a variable at any position of a shell script.
package enum ShellVariableReference {
    /// Returns the text that expands to exactly the value of a variable when it follows `script`.
    ///
    /// - Returns: `nil` in arithmetic, a subscript, a here-document or another expansion.
    package static func text(for name: String, after script: String) -> String? {
        switch ShellTokenizer(script).quoting {
        case .unquoted: "\"${\(name)}\""
        case .singleQuotes: "'\"${\(name)}\"'"
        case .doubleQuotes: "${\(name)}"
        case .unsafe: nil
        }
    }
}
