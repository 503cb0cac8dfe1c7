internal import Glibc
internal import HoldfastCore
internal import SystemPackage

/// Splits the input of `holdfast each` into lines as it arrives.
struct EachInput {
    /// The maximum length of a line, which is the kernel's limit for one argument.
    ///
    /// A longer line is cut after one more byte.
    static let maxLineBytes = 128 * 1024

    private let descriptor: CInt
    private let separator: UInt8
    private var unread: ArraySlice<UInt8> = []
    private var hasEnded = false
    private var number = 0

    init(_ descriptor: CInt, separator: UInt8) {
        self.descriptor = descriptor
        self.separator = separator
    }

    /// Waits for the next line, and returns it without its separator, or `nil` at the end.
    mutating func next() throws -> [UInt8]? {
        var line: [UInt8] = []
        while !self.hasEnded {
            let part = self.unread.prefix { [separator] in $0 != separator }
            line += part.prefix(Self.maxLineBytes + 1 - line.count)
            self.unread = self.unread.dropFirst(part.count)
            if self.unread.popFirst() != nil { return line }
            try self.fill()
        }
        return line.isEmpty ? nil : line
    }

    /// Waits for the next item of a list, and returns it with the number of its line.
    ///
    /// A list with line ends is text, whose blank lines are no items. A line that is no text is
    /// returned as it is, so that it fails by itself.
    ///
    /// - Throws: `CommandFailure` if the list is UTF-16, or cannot be read.
    mutating func nextItem() throws -> (line: [UInt8], number: Int)? {
        while let line = try self.next() {
            self.number += 1
            let decoded = UserText(line)
            if self.number == 1, let problem = decoded.problem, problem.kind == .utf16 {
                throw CommandFailure(
                    summary: "cannot read the list", why: problem.message,
                    next: "convert it with 'iconv -f UTF-16 -t UTF-8'", exitStatus: .badData)
            }
            guard self.separator != 0, decoded.problem == nil, line.count <= Self.maxLineBytes
            else {
                return (line, self.number)
            }
            var text = Array(decoded.text.utf8)
            while text.last == 0x0A { text.removeLast() }
            guard !decoded.text.allSatisfy(\.isWhitespace) else { continue }
            return (text.contains(0x0A) ? line : text, self.number)
        }
        return nil
    }

    private mutating func fill() throws {
        var buffer = [UInt8](repeating: 0, count: 64 * 1024)
        // The descriptor may be non-blocking.
        var request = pollfd(fd: self.descriptor, events: Int16(POLLIN), revents: 0)
        guard poll(&request, 1, -1) > 0 else { return }
        let count = read(self.descriptor, &buffer, buffer.count)
        guard count >= 0 || errno == EINTR || errno == EAGAIN else {
            throw CommandFailure.system(
                "cannot read standard input", next: "pass the list in a file or a pipe",
                exitStatus: .inputOutput)
        }
        (self.unread, self.hasEnded) = (buffer[..<max(0, count)], count == 0)
    }
}
