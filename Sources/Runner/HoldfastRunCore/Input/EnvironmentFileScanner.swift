/// Splits the text of an `env_file` into assignments, and replaces their references.
struct EnvironmentFileScanner {
    /// An assignment, or a line that was meant as one.
    struct Statement {
        var line: Int
        /// The variable, or `nil` if the line sets none.
        var name: [UInt8]?
        var value: [UInt8] = []
        var differsInSystemd = false
        var unclearReason: String?
    }

    private static let newline: UInt8 = 0x0A
    private static let backslash = UInt8(ascii: "\\")
    private static let dollar = UInt8(ascii: "$")
    private static let doubleQuote = UInt8(ascii: "\"")
    private static let singleQuote = UInt8(ascii: "'")

    private var rest: ArraySlice<UInt8>
    private var line = 1
    private var statement = Statement(line: 1)
    /// The name to which the present statement assigns.
    private var name: ArraySlice<UInt8> = []
    private var earlier: [(name: [UInt8], value: [UInt8])] = []
    private var insertedBytes = 0

    init(_ text: [UInt8]) { self.rest = text[...] }

    /// Returns the next statement, or `nil` at the end of the text.
    mutating func nextStatement() throws(RunStepFailure) -> Statement? {
        while let first = self.rest.first {
            if Self.isBlank(first) || first == Self.newline {
                self.next()
            } else if first == UInt8(ascii: "#") || first == UInt8(ascii: ";") {
                self.skipLine()
            } else {
                self.statement = Statement(line: self.line)
                try self.scanStatement()
                return self.statement
            }
        }
        return nil
    }

    private mutating func scanStatement() throws(RunStepFailure) {
        var name = self.rest.prefix { $0 != UInt8(ascii: "=") && $0 != Self.newline }
        self.rest.removeFirst(name.count)
        while name.last.map(Self.isBlank) == true { name.removeLast() }
        if name.starts(with: "export".utf8), name.dropFirst(6).first.map(Self.isBlank) == true {
            name = name.dropFirst(6).drop(while: Self.isBlank)
            self.statement.differsInSystemd = true
        }
        guard self.next() == UInt8(ascii: "=") else {
            // A script may export the variables of earlier lines, which changes nothing here.
            let names = name.split(whereSeparator: Self.isBlank)
            if self.statement.differsInSystemd, names.allSatisfy({ self.value(of: $0) != nil }) {
                return
            }
            return self.doubt("write NAME=value, or begin a comment with '#'")
        }
        self.name = name
        try self.scanValue()
        if name.starts(with: "HOLDFAST_".utf8) {
            self.statement.unclearReason = "names that begin with HOLDFAST_ are reserved"
        } else if !Self.isValid(name) {
            self.statement.unclearReason =
                "write NAME=value, with a name in ASCII that has no blank and no shell syntax"
        } else {
            self.statement.name = Array(name)
            self.earlier.append((Array(name), self.statement.value))
        }
    }

    /// Reads any number of quoted parts, followed by an optional unquoted part or a comment.
    private mutating func scanValue() throws(RunStepFailure) {
        var (followsQuote, followsBlank) = (false, false)
        while let byte = self.rest.first, byte != Self.newline {
            if Self.isBlank(byte) {
                followsBlank = true
                self.next()
                continue
            }
            if followsBlank, byte == UInt8(ascii: "#") { return self.skipComment() }
            let isQuote = byte == Self.singleQuote || byte == Self.doubleQuote
            if followsQuote, followsBlank || !isQuote {
                self.doubt(
                    "text follows a closing quote; put the whole value in one pair of quotes")
            }
            guard isQuote else { return try self.scanUnquoted() }
            try self.scanQuoted()
            (followsQuote, followsBlank) = (true, false)
        }
    }

    private mutating func scanQuoted() throws(RunStepFailure) {
        let quote = self.next()
        while let byte = self.next() {
            guard byte != quote else { return }
            guard quote == Self.doubleQuote, byte == Self.backslash else {
                if quote == Self.doubleQuote, try self.insertReference(after: byte) { continue }
                self.statement.value.append(byte)
                continue
            }
            guard let escaped = self.next(), escaped != Self.newline else { continue }
            if "nrt".utf8.contains(escaped) {
                self.doubt(
                    #"write \n, \r or \t as the character itself, or in single quotes to keep the "#
                        + "backslash, because programs disagree on those")
            }
            if !"\"\\`$".utf8.contains(escaped) { self.statement.value.append(byte) }
            self.statement.value.append(escaped)
        }
        throw RunStepFailure("has a quote on line \(self.statement.line) that is never closed")
    }

    private mutating func scanUnquoted() throws(RunStepFailure) {
        var end = self.statement.value.count
        while let byte = self.next(), byte != Self.newline {
            if Self.isBlank(byte), self.rest.first == UInt8(ascii: "#") {
                self.skipComment()
            } else if byte == Self.backslash {
                let escaped = self.next()
                if escaped == Self.newline ? self.startsWithAssignment : escaped != Self.dollar {
                    self.doubt("a backslash is outside quotes; put the value in single quotes")
                }
                if let escaped, escaped != Self.newline { self.statement.value.append(escaped) }
            } else if try !self.insertReference(after: byte) {
                if byte == 0xC2, self.rest.first == 0xA0 {
                    self.doubt(
                        "a no-break space (U+00A0) is outside quotes; replace it with a space")
                }
                self.statement.value.append(byte)
            }
            if !Self.isBlank(byte) { end = self.statement.value.count }
        }
        self.statement.value.removeLast(self.statement.value.count - end)
    }

    /// Inserts a value if `byte` begins `${NAME}`, and an earlier line has set that variable.
    private mutating func insertReference(after byte: UInt8) throws(RunStepFailure) -> Bool {
        guard byte == Self.dollar else { return false }
        guard try !self.insertEarlierValue() else { return true }
        if self.startsWithOwnName {
            self.doubt(
                self.value(of: self.name) == nil
                    ? "write out the value that the variable takes from itself, because a job inherits "
                        + "none; single quotes keep the '$'"
                    : "write ${NAME}, with braces, to extend the value of an earlier line")
        }
        return false
    }

    /// Whether the text after a `$` names the variable that is being set, as in `PATH=/opt/bin:$PATH`.
    private var startsWithOwnName: Bool {
        let text = self.rest.dropFirst(self.rest.first == UInt8(ascii: "{") ? 1 : 0)
        return text.prefix(while: Self.isShellNameByte) == self.name
    }

    private mutating func insertEarlierValue() throws(RunStepFailure) -> Bool {
        guard self.rest.first == UInt8(ascii: "{") else { return false }
        let name = self.rest.dropFirst().prefix(while: Self.isNameByte)
        guard self.rest.dropFirst(1 + name.count).first == UInt8(ascii: "}"),
            let value = self.value(of: name)
        else { return false }
        self.insertedBytes += value.count
        guard self.insertedBytes <= EnvironmentFileContents.byteLimit else {
            throw RunStepFailure(
                "has references that insert more than \(EnvironmentFileContents.byteLimit / 1024) KiB"
            )
        }
        self.rest.removeFirst(name.count + 2)
        self.statement.value += value
        self.statement.differsInSystemd = true
        return true
    }

    private func value(of name: ArraySlice<UInt8>) -> [UInt8]? {
        self.earlier.last { $0.name[...] == name }?.value
    }

    /// Whether the text continues with `NAME=`, or has ended, so that it is hardly a continued value.
    private var startsWithAssignment: Bool {
        let name = self.rest.prefix {
            $0 == 0x5F || (0x41...0x5A).contains($0) || (0x30...0x39).contains($0)
        }
        return self.rest.isEmpty
            || !name.isEmpty && self.rest.dropFirst(name.count).first == UInt8(ascii: "=")
    }

    private mutating func doubt(_ reason: String) {
        self.statement.unclearReason = self.statement.unclearReason ?? reason
    }

    @discardableResult
    private mutating func next() -> UInt8? {
        if self.rest.first == Self.newline { self.line += 1 }
        return self.rest.popFirst()
    }

    private mutating func skipLine() { self.rest = self.rest.drop { $0 != Self.newline } }

    private mutating func skipComment() {
        self.statement.differsInSystemd = true
        self.skipLine()
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }

    /// Returns whether a name has only printable ASCII, and none that suggests a line of a script.
    ///
    /// This accepts names such as `node.role`, as `env` and container runtimes do.
    private static func isValid(_ name: ArraySlice<UInt8>) -> Bool {
        !name.isEmpty && name.last != UInt8(ascii: "+") && name.allSatisfy(Self.isNameByte)
    }

    private static func isShellNameByte(_ byte: UInt8) -> Bool {
        byte == 0x5F || (0x61...0x7A).contains(byte | 0x20) || (0x30...0x39).contains(byte)
    }

    private static func isNameByte(_ byte: UInt8) -> Bool {
        byte > 0x20 && byte < 0x7F && !"\"'`$(){};&|<>\\".utf8.contains(byte)
    }
}
