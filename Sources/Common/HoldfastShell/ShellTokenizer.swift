/// Splits a POSIX shell script into its simple commands, without performing expansions.
///
/// A malformed script produces a best guess instead of an error.
struct ShellTokenizer {
    /// The tokenizer's state for one script, subshell or command substitution.
    private struct Scope {
        /// The byte that ends the scope, or `nil` for the top-level script.
        var terminator: UInt8?
        var isSubstitution = false
        var words: [String] = []
        /// The byte offset at which each word begins, including the one that is being read.
        var offsets: [Int] = []
        /// The word that is being read, or `nil` between words.
        var word: [UInt8]?
        var isInDoubleQuotes = false
        /// The pending redirection, from its operator until its operand has been read.
        var redirection: Redirection?
    }

    /// How the shell would read text that follows a script.
    enum Quoting {
        case unquoted, singleQuotes, doubleQuotes
        /// The text would be evaluated, or is somewhere that has no certain way to refer to a variable.
        case unsafe
    }

    private enum Redirection {
        case file, hereDocument
    }

    private var rest: ArraySlice<UInt8>
    private var scope = Scope()
    private var enclosing: [Scope] = []
    /// The delimiters of the here-documents that begin on the next line.
    private var delimiters: [[UInt8]] = []
    /// The index in `commands` at which the current pipeline begins.
    private var pipelineStart = 0
    /// The offset of the byte that is being read.
    private var offset = 0
    private var followsPipe = false
    /// The words of each command, without quotes, comments and redirections.
    private(set) var commands: [[String]] = []
    /// The commands whose output becomes part of another command.
    private(set) var substitutions: Set<[String]> = []
    /// The word offsets of the last command, if the script ends by waiting for that command alone.
    private(set) var finalOffsets: [Int]?
    /// Whether the script defines a function, or has syntax that this type may misread.
    private(set) var isUncertain = false
    /// The quoting at the end of the script, which may be incomplete.
    private(set) var quoting = Quoting.unquoted
    /// Whether a quote is certainly never closed.
    private(set) var hasOpenQuote = false
    /// Whether a no-break space is outside quotes, where it looks like the end of a word.
    private(set) var hasNoBreakSpace = false
    /// The first operator or expansion that only bash and similar shells know.
    private(set) var bashSyntax: String?
    /// The variables that the script reads, and that only bash would set.
    private(set) var bashVariables: [String] = []

    init(_ script: String) {
        self.rest = Array(script.utf8)[...]
        while let byte = self.rest.popFirst() {
            self.offset = self.rest.startIndex - 1
            self.bashSyntax =
                self.bashSyntax
                ?? BashSyntax.find(
                    at: byte, before: self.rest, after: self.scope.word,
                    isInDoubleQuotes: self.scope.isInDoubleQuotes)
            if byte == UInt8(ascii: "$") {
                self.bashVariables += BashSyntax.variables(readBy: self.rest)
            }
            self.read(byte)
        }
        if self.quoting == .unquoted, self.scope.isInDoubleQuotes { self.quoting = .doubleQuotes }
        self.hasOpenQuote =
            !self.isUncertain && [.singleQuotes, .doubleQuotes].contains(self.quoting)
        // Bash evaluates an array subscript, and what follows `$[`.
        if let word = self.scope.word, let open = word.lastIndex(of: UInt8(ascii: "[")),
            !word[open...].contains(UInt8(ascii: "]")),
            self.quoting == .unquoted || word[..<open].last == UInt8(ascii: "$")
        {
            self.quoting = .unsafe
        }
        self.endCommand()
        if !self.enclosing.isEmpty || self.scope.isInDoubleQuotes { self.isUncertain = true }
    }

    private mutating func read(_ byte: UInt8) {
        switch Unicode.Scalar(byte) {
        case "\\":
            if self.rest.isEmpty { self.quoting = .unsafe }
            if let next = self.rest.popFirst(), next != UInt8(ascii: "\n") { self.append([next]) }
        case "\"":
            self.scope.isInDoubleQuotes.toggle()
            self.append([])
        case "`":
            if self.scope.terminator == byte {
                self.closeScope()
            } else {
                self.startSubstitution("`")
            }
        case "$" where self.skip("(("):
            self.skipArithmetic()
            self.append([byte])
        case "$" where self.skip("("): self.startSubstitution(")")
        case "$" where self.skip("{"):
            let inside = self.read(through: "}", within: .unsafe)
            if inside.contains(where: "{(`'\"\\".utf8.contains) { self.isUncertain = true }
            self.append("${".utf8 + inside + "}".utf8)
        case _ where self.scope.isInDoubleQuotes: self.append([byte])
        case "'":
            if self.scope.word?.last == UInt8(ascii: "$") { self.isUncertain = true }
            self.append(self.read(through: "'", within: .singleQuotes))
        case "#" where self.scope.word == nil:
            self.rest = self.rest.drop { $0 != UInt8(ascii: "\n") }
        case " ", "\t": self.endWord()
        case "\u{C2}" where self.rest.first == 0xA0:
            self.hasNoBreakSpace = true
            self.append([byte])
        case "<", ">": self.redirect(byte)
        case "|" where self.skip("|"): self.endCommand()
        case "|":
            self.endCommand()
            if self.enclosing.isEmpty { self.followsPipe = true }
        case ";", "&":
            self.endPipeline()
            if byte == UInt8(ascii: "&"), !self.skip("&") { self.finalOffsets = nil }
        case "\n":
            self.endPipeline()
            self.skipHereDocuments()
        case "(" where self.skip("("):
            self.isUncertain = true
            self.skipArithmetic()
        case "(":
            // In a function definition, the name is not a command.
            if self.scope.word != nil || !self.scope.words.isEmpty { self.isUncertain = true }
            self.finalOffsets = nil
            if self.skip(")") { self.scope.word = nil } else { self.openScope(until: ")") }
        case ")" where self.scope.terminator == byte: self.closeScope()
        case ")":
            // The words before an unmatched parenthesis are the patterns of a `case`.
            self.endCommand()
            self.commands.removeSubrange(self.pipelineStart...)
        default: self.append([byte])
        }
    }

    private mutating func append(_ bytes: some Sequence<UInt8>) {
        if self.scope.word == nil {
            self.scope.word = []
            self.scope.offsets = self.scope.offsets.prefix(self.scope.words.count) + [self.offset]
        }
        self.scope.word?.append(contentsOf: bytes)
    }

    /// Consumes `text` if it comes next, and returns whether it did.
    private mutating func skip(_ text: String) -> Bool {
        guard self.rest.starts(with: text.utf8) else { return false }
        self.rest = self.rest.dropFirst(text.utf8.count)
        return true
    }

    /// Consumes everything up to and including `end`, and returns the bytes before it.
    private mutating func read(through end: Unicode.Scalar, within quoting: Quoting) -> ArraySlice<
        UInt8
    > {
        let bytes = self.rest.prefix { $0 != UInt8(ascii: end) }
        if bytes.count == self.rest.count { self.quoting = quoting }
        self.rest = self.rest.dropFirst(bytes.count + 1)
        return bytes
    }

    private mutating func redirect(_ byte: UInt8) {
        // Digits directly before the operator name a file descriptor.
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        if self.scope.word?.allSatisfy(digits.contains) == true { self.scope.word = nil }
        self.endWord()
        self.finalOffsets = nil
        let isHereDocument = byte == UInt8(ascii: "<") && !self.skip("<<") && self.skip("<")
        _ = isHereDocument ? self.skip("-") : self.skip(">") || self.skip("&") || self.skip("|")
        self.scope.redirection = isHereDocument ? .hereDocument : .file
    }

    /// Consumes the rest of an arithmetic expansion, whose two opening parentheses were read.
    private mutating func skipArithmetic() {
        var depth = 2
        while depth > 0, let byte = self.rest.popFirst() {
            if byte == UInt8(ascii: "(") { depth += 1 }
            if byte == UInt8(ascii: ")") { depth -= 1 }
        }
        if depth > 0 { self.quoting = .unsafe }
    }

    private mutating func skipHereDocuments() {
        for delimiter in self.delimiters {
            var isComplete = false
            while !isComplete, !self.rest.isEmpty {
                isComplete = self.read(through: "\n", within: .unsafe)
                    .drop { $0 == UInt8(ascii: "\t") }.elementsEqual(delimiter)
            }
            if !isComplete { self.quoting = .unsafe }
        }
        self.delimiters = []
    }

    private mutating func startSubstitution(_ terminator: Unicode.Scalar) {
        // The substitution's output is unknown. Append `$` so that the enclosing word matches no
        // program.
        self.append("$".utf8)
        self.openScope(until: terminator)
        self.scope.isSubstitution = true
    }

    private mutating func openScope(until terminator: Unicode.Scalar) {
        self.enclosing.append(self.scope)
        self.scope = Scope(terminator: UInt8(ascii: terminator))
    }

    private mutating func closeScope() {
        self.endPipeline()
        self.scope = self.enclosing.popLast() ?? Scope()
    }

    private mutating func endWord() {
        guard let word = self.scope.word.take() else { return }
        switch self.scope.redirection.take() {
        case nil: self.scope.words.append(String(decoding: word, as: UTF8.self))
        case .hereDocument: self.delimiters.append(word)
        case .file: break
        }
    }

    private mutating func endCommand() {
        self.endWord()
        guard !self.scope.words.isEmpty else { return }
        self.commands.append(self.scope.words)
        if self.scope.isSubstitution { self.substitutions.insert(self.scope.words) }
        if self.enclosing.isEmpty {
            self.finalOffsets = self.followsPipe ? nil : self.scope.offsets
            self.followsPipe = false
        } else {
            self.finalOffsets = nil
            // The parenthesis of a pattern would end the scope.
            if self.scope.words.contains("case") { self.isUncertain = true }
        }
        self.scope.words = []
    }

    private mutating func endPipeline() {
        self.endCommand()
        self.pipelineStart = self.commands.count
    }
}
