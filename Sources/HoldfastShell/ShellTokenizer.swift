/// Splits a POSIX shell script into its simple commands, without performing expansions.
///
/// The result is used only for warnings, so a malformed script produces a best guess instead of an
/// error.
struct ShellTokenizer {
    /// The tokenizer's state for one script, subshell or command substitution.
    private struct Scope {
        /// The byte that ends the scope, or `nil` for the top-level script.
        var terminator: UInt8?
        var words: [String] = []
        /// The word that is being read, or `nil` between words.
        var word: [UInt8]?
        var isInDoubleQuotes = false
        /// The pending redirection, from its operator until its operand has been read.
        var redirection: Redirection?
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
    private var commands: [[String]] = []

    /// Returns the words of each command, without quotes, comments and redirections.
    static func commands(in script: String) -> [[String]] {
        var tokenizer = Self(rest: Array(script.utf8)[...])
        while let byte = tokenizer.rest.popFirst() { tokenizer.read(byte) }
        tokenizer.endCommand()
        return tokenizer.commands
    }

    private mutating func read(_ byte: UInt8) {
        switch Unicode.Scalar(byte) {
        case "\\":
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
        case _ where self.scope.isInDoubleQuotes: self.append([byte])
        case "'": self.append(self.read(through: "'"))
        case "#" where self.scope.word == nil:
            self.rest = self.rest.drop { $0 != UInt8(ascii: "\n") }
        case " ", "\t": self.endWord()
        case "<", ">": self.redirect(byte)
        case "|": self.endCommand()
        case ";", "&": self.endPipeline()
        case "\n":
            self.endPipeline()
            self.skipHereDocuments()
        case "(":
            // In a function definition, the name is not a command.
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
        if self.scope.word == nil { self.scope.word = [] }
        self.scope.word?.append(contentsOf: bytes)
    }

    /// Consumes `text` if it comes next, and returns whether it did.
    private mutating func skip(_ text: String) -> Bool {
        guard self.rest.starts(with: text.utf8) else { return false }
        self.rest = self.rest.dropFirst(text.utf8.count)
        return true
    }

    /// Consumes everything up to and including `end`, and returns the bytes before it.
    private mutating func read(through end: Unicode.Scalar) -> ArraySlice<UInt8> {
        let bytes = self.rest.prefix { $0 != UInt8(ascii: end) }
        self.rest = self.rest.dropFirst(bytes.count + 1)
        return bytes
    }

    private mutating func redirect(_ byte: UInt8) {
        // Digits directly before the operator name a file descriptor.
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        if self.scope.word?.allSatisfy(digits.contains) == true { self.scope.word = nil }
        self.endWord()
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
    }

    private mutating func skipHereDocuments() {
        for delimiter in self.delimiters {
            while !self.rest.isEmpty {
                let line = self.read(through: "\n").drop { $0 == UInt8(ascii: "\t") }
                if line.elementsEqual(delimiter) { break }
            }
        }
        self.delimiters = []
    }

    private mutating func startSubstitution(_ terminator: Unicode.Scalar) {
        // The substitution's output is unknown. Append `$` so that the enclosing word matches no
        // program.
        self.append("$".utf8)
        self.openScope(until: terminator)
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
        if !self.scope.words.isEmpty { self.commands.append(self.scope.words) }
        self.scope.words = []
    }

    private mutating func endPipeline() {
        self.endCommand()
        self.pipelineStart = self.commands.count
    }
}
