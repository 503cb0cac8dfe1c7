/// The end of a job's output as plain text, for a person to read.
///
/// It drops escape sequences, and keeps only the last state of a line that a progress bar redraws.
/// Its memory is bounded, however long a line is.
package struct OutputTail: Sendable {
    /// The place in an escape sequence (ECMA-48, 5.3 to 5.6).
    private enum State {
        case text, escape, controlSequence, controlString
    }

    private static let omission = "[holdfast: earlier output is omitted]\n"

    private let limit: Int
    private var bytes: [UInt8] = []
    private var lineStart = 0
    private var state = State.text
    /// Whether the next character replaces the present line.
    private var hasReturned = false
    private var isCut = false

    /// Creates an excerpt of at most `limit` bytes, besides a line that says that it was cut.
    package init(limit: Int) { self.limit = limit }

    /// The text, in which other control characters than line feeds and tabs are visible escapes.
    package var text: String {
        let whole = TerminalSanitizer.sanitizeMultiline(String(decoding: self.bytes, as: UTF8.self))
        guard self.isCut || whole.utf8.count > self.limit else { return whole }
        var end = whole.utf8.suffix(self.limit).drop { $0 & 0xC0 == 0x80 }
        // The rest of a secret whose start was cut off could not be masked.
        if let cut = end.dropLast().firstIndex(of: 0x0A) ?? end.firstIndex(of: 0x20) {
            end = end[cut...].dropFirst()
        }
        return Self.omission + String(decoding: end, as: UTF8.self)
    }

    package mutating func append(_ output: some Sequence<UInt8>) {
        for byte in output {
            switch (self.state, byte) {
            case (_, 0x1B): self.state = .escape
            case (_, 0x0A), (_, 0x0D), (.text, _):
                self.state = .text
                self.print(byte)
            case (.escape, UInt8(ascii: "[")): self.state = .controlSequence
            case (.escape, UInt8(ascii: "]")): self.state = .controlString
            case (.escape, 0x20...0x2F), (.controlSequence, 0x20...0x3F): break
            case (.escape, _), (.controlSequence, _), (.controlString, 0x07): self.state = .text
            case (.controlString, _): break
            }
        }
    }

    private mutating func print(_ byte: UInt8) {
        switch byte {
        case 0x07: break
        case 0x08:
            while self.bytes.count > self.lineStart, self.bytes.removeLast() & 0xC0 == 0x80 {}
        case 0x0D: self.hasReturned = true
        default:
            if self.hasReturned, byte != 0x0A { self.bytes.removeSubrange(self.lineStart...) }
            self.hasReturned = false
            self.bytes.append(byte)
            if byte == 0x0A { self.lineStart = self.bytes.count }
        }
        // Old bytes are dropped in batches, so that appending stays cheap.
        guard self.bytes.count > 2 * self.limit else { return }
        let excess = self.bytes.count - self.limit
        self.bytes.removeFirst(excess)
        (self.lineStart, self.isCut) = (max(0, self.lineStart - excess), true)
    }
}
