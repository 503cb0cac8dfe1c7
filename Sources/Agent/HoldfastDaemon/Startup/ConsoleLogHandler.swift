import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastLinux
package import Logging

/// A log handler that writes one line per event to standard error.
///
///     2026-07-01T12:00:00.000Z notice holdfastd: listening address=127.0.0.1:7411
///
/// Under systemd, standard error goes to the journal, which adds its own timestamp. The line then
/// has no timestamp and starts with the priority prefix of sd-daemon(3), such as `<5>`.
package struct ConsoleLogHandler: LogHandler {
    package var metadata: Logger.Metadata = [:]
    package var logLevel: Logger.Level = .info
    private let label: String
    private let isJournal: Bool

    package init(label: String) {
        self.label = label
        self.isJournal = getenv("JOURNAL_STREAM") != nil
    }

    package func log(event: LogEvent) {
        let merged = (event.metadata ?? [:]).merging(self.metadata) { own, _ in own }
        var line =
            self.isJournal
            ? "<\(Self.priority(event.level))>"
            : "\(Timestamp.format(WallClock.read())) \(event.level.rawValue) "
        line.reserveCapacity(256)
        line += "\(self.label): \(event.message.description)"
        for (name, value) in merged.sorted(by: { $0.key < $1.key }) {
            line += " "
            line += name
            line += "="
            line += Self.quoted(value.description)
        }
        // The write never blocks on a reader, because the lease loop also logs.
        CurrentProcess.writeError(TerminalSanitizer.sanitize(line))
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    private static func quoted(_ text: String) -> String {
        if !text.isEmpty, text.allBytesSatisfy({ $0 > 0x20 && $0 != 0x22 && $0 != 0x7F }) {
            return text
        }
        // `debugDescription` is slow, and changes only quotes, backslashes and other characters
        // than printable ASCII.
        let needsNoEscapes = text.allBytesSatisfy {
            (0x20..<0x7F).contains($0) && $0 != 0x22 && $0 != 0x27 && $0 != 0x5C
        }
        return needsNoEscapes ? "\"\(text)\"" : text.debugDescription
    }

    private static func priority(_ level: Logger.Level) -> Int {
        switch level {
        case .trace, .debug: 7
        case .info: 6
        case .notice: 5
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }
}
