internal import HoldfastCore

/// Collects the errors in one file, so that they can all be reported together.
struct DiagnosticCollector {
    /// The file in which the next errors are reported.
    var file: String
    private var errors: [Diagnostic] = []
    private var omittedCount = 0

    init(file: String) {
        self.file = file
    }

    var count: Int { self.errors.count + self.omittedCount }

    mutating func report(
        _ position: SourcePosition, _ message: String, didYouMean suggestion: String? = nil
    ) {
        guard self.errors.count < Limits.diagnosticCount else {
            self.omittedCount += 1
            return
        }
        self.errors.append(self.makeDiagnostic(at: position, message, didYouMean: suggestion))
    }

    func makeDiagnostic(
        at position: SourcePosition, _ message: String, didYouMean suggestion: String? = nil
    ) -> Diagnostic {
        Diagnostic(
            file: self.file, line: position.line, column: position.column, message: message,
            suggestion: suggestion)
    }

    /// Returns the reported errors in source order, without duplicates.
    ///
    /// Duplicates occur when several jobs share an error through a YAML alias or a template.
    func sortedErrors() -> [Diagnostic] {
        var result: [Diagnostic] = []
        for diagnostic in self.errors.sorted() where diagnostic != result.last {
            result.append(diagnostic)
        }
        if self.omittedCount > 0, let last = result.last {
            result.append(
                Diagnostic(
                    file: last.file, line: last.line, column: last.column,
                    message: "\(self.omittedCount) more "
                        + "\(self.omittedCount == 1 ? "error is" : "errors are") not shown"))
        }
        return result
    }
}

/// Quotes user input for an error message.
///
/// Control characters are escaped, and the text is truncated to `limit` characters.
func quoted(_ text: String, atMost limit: Int = 60) -> String {
    var result = "'"
    for (count, scalar) in text.unicodeScalars.enumerated() {
        guard count < limit else { return result + "…'" }
        switch scalar.value {
        case 0x0A: result += "\\n"
        case 0x09: result += "\\t"
        // Controls, and characters that look like a space or like nothing.
        case 0...0x1F, 0x7F...0xA0, 0xAD, 0x2000...0x200B, 0x2028...0x202F, 0x205F...0x2069, 0x3000,
            0xFEFF:
            result += "\\u{\(String(scalar.value, radix: 16))}"
        default: result.unicodeScalars.append(scalar)
        }
    }
    return result + "'"
}
