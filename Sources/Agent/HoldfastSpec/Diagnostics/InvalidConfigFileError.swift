package import HoldfastCore

/// The error for an invalid jobs file or host configuration, which lists every problem in the file.
package struct InvalidConfigFileError: UserFacingError, Equatable {
    package var file: String
    /// The errors in source order.
    ///
    /// Never empty.
    package var errors: [Diagnostic]
    package var exitStatus: ExitStatusCode

    package var summary: String { "cannot use \(self.file)" }
    package var why: String {
        self.errors.count == 1
            ? "the file has 1 error" : "the file has \(self.errors.count) errors"
    }
    package var next: String {
        "fix the \(self.errors.count == 1 ? "error" : "errors") and try again"
    }

    /// One line per error, each with its source position.
    package var description: String {
        self.errors.map(\.description).joined(separator: "\n")
    }
}
