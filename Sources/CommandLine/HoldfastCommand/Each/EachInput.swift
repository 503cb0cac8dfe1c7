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
