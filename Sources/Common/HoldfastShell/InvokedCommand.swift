/// A program that a command line runs, directly, through a wrapper or in an inline shell script.
package struct InvokedCommand: Hashable, Sendable {
    /// The program and its arguments, without quotes and redirections.
    package var words: [String]
    /// Whether the program only runs the commands that follow it in the list, as `nice` does.
    package var isWrapper: Bool
    /// The number of inline scripts that enclose the command.
    package var depth: Int
    /// Whether the command only computes a word of another, as in `$(date)`.
    package var isSubstitution = false

    /// The name of the program, without its directory.
    package var name: String { String(self.words[0].split(separator: "/").last ?? "") }

    /// The maximum nesting depth of inline scripts to search.
    private static let depthLimit = 8
    /// The maximum number of wrappers around one program.
    private static let wrapperLimit = 32
    static let keywords: Set = ["if", "then", "elif", "else", "while", "until", "do", "!", "{"]

    /// Returns the programs that a command runs, in order.
    ///
    /// It does not open scripts or expand variables.
    package static func all(in command: [String]) -> [InvokedCommand] {
        Self.all(in: command[...], depth: 0)
    }

    private static func all(in command: ArraySlice<String>, depth: Int) -> [InvokedCommand] {
        var (words, found) = (command, [InvokedCommand]())
        while !words.isEmpty, found.count < Self.wrapperLimit {
            var invoked = Self(words: Array(words), isWrapper: false, depth: depth)
            let inner = WrapperCommandSyntax.byName[invoked.name]?.unwrap(words.dropFirst())
            words = if case .command(let wrapped) = inner { wrapped } else { [] }
            guard case .script(let script) = inner, depth < Self.depthLimit else {
                invoked.isWrapper = !words.isEmpty
                found.append(invoked)
                continue
            }
            invoked.isWrapper = true
            found.append(invoked)
            let tokens = ShellTokenizer(script)
            for words in tokens.commands {
                for var command in Self.all(in: Self.withoutPrefixes(words), depth: depth + 1) {
                    if tokens.substitutions.contains(words) { command.isSubstitution = true }
                    found.append(command)
                }
            }
        }
        return found
    }

    /// Returns the index of the word that contains the command's inline script, if it has one.
    package static func scriptIndex(in command: [String]) -> Int? {
        var words = command[...]
        while let program = words.popFirst() {
            let name = String(program.split(separator: "/").last ?? "")
            switch WrapperCommandSyntax.byName[name]?.unwrap(words) {
            case nil: return nil
            case .command(let wrapped): words = wrapped
            case .script(let script):
                return words.firstIndex(of: script) ?? words.firstIndex { $0.hasSuffix(script) }
            }
        }
        return nil
    }

    /// Removes the keywords and assignments that precede the program of a simple command.
    static func withoutPrefixes(_ words: [String]) -> ArraySlice<String> {
        words.drop { Self.keywords.contains($0) || WrapperCommandSyntax.isAssignment($0) }
    }
}
