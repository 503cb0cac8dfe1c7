import HoldfastCore

/// The variables of an `env_file`, as dotenv and Compose read them.
package struct EnvironmentFileContents: Hashable, Sendable {
    package struct Variable: Hashable, Sendable {
        package var name: String
        package var value: String
        /// The line on which the assignment starts, counted from 1.
        package var line: Int
        /// Whether it has `export`, a comment or a reference, none of which systemd knows.
        package var differsInSystemd = false

        package var entry: String { self.name + "=" + self.value }
    }

    /// A line that sets no variable, or whose value programs read in different ways.
    package struct UnclearLine: Hashable, Sendable {
        package var line: Int
        /// The cause and the remedy, which quote no content.
        package var reason: String

        /// The words that follow the file's name in a message.
        package var predicate: String { "is unclear on line \(self.line): \(self.reason)" }
    }

    /// The maximum size of a file, and of its values once their references are replaced.
    package static let byteLimit = 256 * 1024

    /// The assignments in the file's order, which may repeat a name.
    package private(set) var variables: [Variable] = []
    /// The lines with which a job starts only if it lifts that check.
    ///
    /// An unclear value is read as systemd reads it.
    package private(set) var unclearLines: [UnclearLine] = []

    package init() {}

    /// Parses a file.
    ///
    /// - Throws: `RunStepFailure` with a message that follows the file's name and quotes no
    ///   content.
    package init(_ bytes: [UInt8]) throws(RunStepFailure) {
        let file = UserText(bytes)
        if let problem = file.problem, problem.kind != .invalidUTF8 {
            self.unclearLines = [UnclearLine(line: problem.line, reason: problem.message)]
            guard problem.kind != .utf16 else { return }
        }
        var scanner = EnvironmentFileScanner(Array(file.text.utf8))
        while let statement = try scanner.nextStatement() {
            if let reason = statement.unclearReason {
                self.unclearLines.append(UnclearLine(line: statement.line, reason: reason))
            }
            guard let name = statement.name else { continue }
            let value = String(decoding: statement.value, as: UTF8.self)
            guard file.problem == nil || !value.unicodeScalars.contains(where: Self.isNoText) else {
                throw RunStepFailure("has a value on line \(statement.line) that is not UTF-8 text")
            }
            guard self.variables.count < Limits.environmentCount else {
                throw RunStepFailure("sets more than \(Limits.environmentCount) variables")
            }
            self.variables.append(
                Variable(
                    name: String(decoding: name, as: UTF8.self), value: value, line: statement.line,
                    differsInSystemd: statement.differsInSystemd))
        }
    }

    private static func isNoText(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "\0" || scalar == "\u{FFFD}"
    }
}
