/// A comment in the jobs file about a line that was not carried over exactly.
struct ImportComment: Hashable {
    var line: InputLine
    /// What differs and what to do, in full sentences.
    var advice: String
    /// Whether a meaning or a protection was lost.
    var isWarning: Bool
}

/// The error for a value that a jobs file cannot express.
struct UnconvertibleValue: Error {
    /// The reason and what to do, in full sentences.
    var advice: String

    init(_ advice: String) { self.advice = advice }
}
