import HoldfastCore

/// The variables of an `env_file`, in the syntax of `EnvironmentFile=` in systemd.exec(5).
package struct EnvironmentFileContents: Hashable, Sendable {
    package struct Variable: Hashable, Sendable {
        package var name: String
        package var value: String
        /// The line on which the assignment starts, counted from 1.
        package var line: Int

        package var entry: String { self.name + "=" + self.value }
    }

    /// The maximum size of a file.
    package static let byteLimit = 256 * 1024

    /// The assignments in the file's order, which may repeat a name.
    package private(set) var variables: [Variable] = []
    /// The lines that assign nothing, or an invalid name, or a name that starts with `HOLDFAST_`.
    package private(set) var ignoredLines: [Int] = []

    package init() {}

    /// Parses a file.
    ///
    /// - Throws: `RunStepFailure` with a message that follows the file's name and quotes no
    ///   content.
    package init(_ bytes: [UInt8]) throws(RunStepFailure) {
        var scanner = Scanner(bytes: bytes)
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { scanner.position = 3 }
        while let first = scanner.peek() {
            let line = scanner.line
            if Scanner.isBlank(first) || Scanner.isNewline(first) {
                _ = scanner.next()
            } else if first == UInt8(ascii: "#") || first == UInt8(ascii: ";") {
                while let byte = scanner.next(), !Scanner.isNewline(byte) {}
            } else if let name = scanner.name() {
                let value = scanner.value()
                guard !scanner.hasOpenQuote else {
                    throw RunStepFailure("has a quote on line \(line) that is never closed")
                }
                try self.add(name, value, line: line)
            } else {
                self.ignoredLines.append(line)
            }
        }
    }

    private mutating func add(_ name: [UInt8], _ value: [UInt8], line: Int) throws(RunStepFailure) {
        guard Self.isValid(name), !name.starts(with: "HOLDFAST_".utf8) else {
            return self.ignoredLines.append(line)
        }
        guard !value.contains(0), let text = String(validating: value, as: UTF8.self) else {
            throw RunStepFailure("has a value on line \(line) that is not UTF-8 text")
        }
        guard self.variables.count < Limits.environmentCount else {
            throw RunStepFailure("sets more than \(Limits.environmentCount) variables")
        }
        self.variables.append(
            Variable(name: String(decoding: name, as: UTF8.self), value: text, line: line))
    }

    /// Returns whether a name has only printable ASCII, and none that suggests a line of a script.
    ///
    /// Unlike systemd, this accepts names such as `node.role`, as `env` and container runtimes do.
    private static func isValid(_ name: [UInt8]) -> Bool {
        !name.isEmpty && name.last != UInt8(ascii: "+")
            && name.allSatisfy { $0 > 0x20 && $0 < 0x7F && !"\"'`$(){};&|<>\\".utf8.contains($0) }
    }

    private struct Scanner {
        let bytes: [UInt8]
        var position = 0
        var line = 1
        var hasOpenQuote = false

        private static let backslash = UInt8(ascii: "\\")

        static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }
        static func isNewline(_ byte: UInt8) -> Bool { byte == 0x0A || byte == 0x0D }

        func peek() -> UInt8? { self.position < self.bytes.count ? self.bytes[self.position] : nil }

        mutating func next() -> UInt8? {
            guard let byte = self.peek() else { return nil }
            self.position += 1
            if byte == 0x0A { self.line += 1 }
            return byte
        }

        /// Reads through the next `=`, or returns `nil` at the end of a line that has none.
        mutating func name() -> [UInt8]? {
            var name: [UInt8] = []
            while let byte = self.next(), !Self.isNewline(byte) {
                if byte == UInt8(ascii: "=") {
                    while let last = name.last, Self.isBlank(last) { name.removeLast() }
                    return name
                }
                name.append(byte)
            }
            return nil
        }

        /// Reads any number of quoted parts, followed by an optional unquoted part.
        mutating func value() -> [UInt8] {
            var value: [UInt8] = []
            while let byte = self.peek(), !Self.isNewline(byte) {
                if byte == UInt8(ascii: "'") || byte == UInt8(ascii: "\"") {
                    self.appendQuoted(to: &value)
                } else if Self.isBlank(byte) {
                    self.position += 1
                } else {
                    self.appendUnquoted(to: &value)
                    break
                }
            }
            return value
        }

        private mutating func appendQuoted(to value: inout [UInt8]) {
            let quote = self.next()
            while let byte = self.next() {
                guard byte != quote else { return }
                guard byte == Self.backslash, quote == UInt8(ascii: "\"") else {
                    value.append(byte)
                    continue
                }
                guard let escaped = self.next(), escaped != 0x0A else { continue }
                if !"\"\\`$".utf8.contains(escaped) { value.append(byte) }
                value.append(escaped)
            }
            self.hasOpenQuote = true
        }

        private mutating func appendUnquoted(to value: inout [UInt8]) {
            var end = value.count
            while let byte = self.next(), !Self.isNewline(byte) {
                if byte != Self.backslash {
                    value.append(byte)
                } else if let escaped = self.next(), !Self.isNewline(escaped) {
                    value.append(escaped)
                }
                if !Self.isBlank(byte) { end = value.count }
            }
            value.removeLast(value.count - end)
        }
    }
}
