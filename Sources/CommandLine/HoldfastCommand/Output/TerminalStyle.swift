internal import Glibc
internal import HoldfastAPI

/// The color and width settings for terminal output.
///
/// Colors are disabled if `NO_COLOR` is set (https://no-color.org).
package struct TerminalStyle: Sendable {
    /// A text style, whose raw value is its ANSI SGR code.
    package enum Color: String, Sendable, CaseIterable {
        case success = "32"
        case warning = "33"
        case failure = "31"
        case dim = "2"
        case bold = "1"
    }

    package var usesColor: Bool
    /// The width of the terminal in columns, or `nil` if the output is not a terminal.
    package var width: Int?

    package init(usesColor: Bool, width: Int? = nil) {
        self.width = width
        self.usesColor = usesColor
    }

    static var standardOutput: TerminalStyle {
        TerminalStyle(usesColor: Self.standardOutputUsesColor, width: Output.terminalWidth)
    }

    static let standardOutputUsesColor: Bool = {
        func environment(_ name: String) -> String {
            getenv(name).map { String(cString: $0) } ?? ""
        }
        return Output.isTerminal && environment("NO_COLOR").isEmpty && environment("TERM") != "dumb"
    }()

    package func colorize(_ text: String, _ color: Color?) -> String {
        guard self.usesColor, let color, !text.isEmpty else { return text }
        return "\u{1B}[\(color.rawValue)m\(text)\u{1B}[0m"
    }

    /// Escapes all control characters except line feeds, tabs and the color sequences that
    /// `colorize` emits.
    package func sanitize(_ text: String) -> String {
        guard self.usesColor else { return TerminalSanitizer.sanitizeMultiline(text) }
        let codes = (Color.allCases.map(\.rawValue) + ["0"]).map { "[\($0)m".utf8 }
        let parts = text.utf8.split(separator: 0x1B, omittingEmptySubsequences: false)
        return parts.enumerated().map { index, part in
            let escape = codes.contains { part.starts(with: $0) } ? "\u{1B}" : "\\u{1B}"
            return (index == 0 ? "" : escape)
                + TerminalSanitizer.sanitizeMultiline(String(decoding: part, as: UTF8.self))
        }.joined()
    }
}

extension KeyDocument.State {
    var color: TerminalStyle.Color? {
        switch self {
        case .running, .locked: .success
        case .starting, .stopping, .pending, .backoff, .frozen, .unknown: .warning
        case .scheduled: nil
        case .failed: .failure
        case .stopped, .finished: .dim
        }
    }
}

extension HostDocument.State {
    var color: TerminalStyle.Color? {
        switch self {
        case .up: .success
        case .suspected, .unknown: .warning
        case .down: .failure
        case .neverSeen, .removed: .dim
        }
    }
}
