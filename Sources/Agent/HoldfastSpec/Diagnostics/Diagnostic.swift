/// An error or warning at a specific position in a jobs file or host configuration.
package struct Diagnostic: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var file: String
    package var line: Int
    package var column: Int
    package var message: String
    /// A suggested correction, shown as "did you mean …?".
    package var suggestion: String?

    package static func < (left: Self, right: Self) -> Bool {
        (left.file, left.line, left.column, left.message)
            < (right.file, right.line, right.column, right.message)
    }

    /// The diagnostic in the form `file:line:column: message (did you mean …?)`.
    package var description: String {
        "\(self.file):\(self.line):\(self.column): \(self.messageWithSuggestion)"
    }

    /// The message and suggestion without the source position, for input that has no lines, such as
    /// JSON.
    var messageWithSuggestion: String {
        self.message + (self.suggestion.map { " (did you mean \($0)?)" } ?? "")
    }
}
