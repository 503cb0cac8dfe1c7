/// A line and column in a source file.
///
/// Both start at 1, and columns count Unicode scalars.
package struct SourcePosition: Hashable, Comparable, Sendable {
    package var line: Int
    package var column: Int

    package init(line: Int, column: Int) {
        self.line = line
        self.column = column
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.line, left.column) < (right.line, right.column)
    }

    /// Returns the position `offset` characters to the right on the same line.
    func advanced(by offset: Int?) -> SourcePosition {
        // For a job from JSON, the line is 0 and the column is the index of a value, so it must not
        // change.
        guard let offset, self.line > 0 else { return self }
        return SourcePosition(line: self.line, column: self.column + offset)
    }

    /// The position in the form "line 3, column 5", for messages that refer to a second location.
    var text: String { "line \(self.line), column \(self.column)" }
}

/// A parsed value and its position in the source file.
struct Located<Value: Sendable>: Sendable {
    var value: Value
    var position: SourcePosition
}
