/// Recognizes the operators, expansions and commands that bash has, and a POSIX shell lacks.
enum BashSyntax {
    private static let operators = ["&>", "|&", "<<<", "<(", ">(", "$'", "(("]
    private static let commands: Set<String> = [
        "[[", "source", "function", "pushd", "popd", "shopt", "declare", "typeset", "let",
        "mapfile", "readarray", "disown",
    ]
    private static let keywords: Set<String> = [
        "if", "then", "elif", "else", "do", "while", "until", "!", "{",
    ]
    /// The variables that only bash sets.
    static let variables: Set<String> = [
        "RANDOM", "SECONDS", "HOSTNAME", "UID", "EUID", "PIPESTATUS", "BASH_SOURCE", "BASHPID",
    ]

    /// Returns the syntax that begins at a byte outside single quotes, where `word` precedes it and `rest` follows.
    static func find(
        at byte: UInt8, before rest: ArraySlice<UInt8>, after word: [UInt8]?, isInDoubleQuotes: Bool
    ) -> String? {
        guard "$&|<>{(".utf8.contains(byte) else { return nil }
        if byte == UInt8(ascii: "$"), let found = Self.expansion(rest) { return found }
        guard !isInDoubleQuotes else { return nil }
        let text = String(decoding: [byte] + rest.prefix(200), as: UTF8.self)
        if let found = Self.operators.first(where: text.hasPrefix) { return found }
        if text.hasPrefix(">&"), let target = text.dropFirst(2).first(where: { $0 != " " }),
            !target.isNumber, !"-$\"".contains(target)
        {
            return ">&"
        }
        if byte == UInt8(ascii: "("), word?.last == UInt8(ascii: "=") { return "=(" }
        guard byte == UInt8(ascii: "{") else { return nil }
        let inside = text.dropFirst().prefix { !" \t\n\"'\\{}$".contains($0) }
        let ends = inside.split(separator: ".", omittingEmptySubsequences: false)
        let isRange =
            ends.count == 3 && ends[1].isEmpty
            && [ends[0], ends[2]].allSatisfy { Int($0) != nil || $0.count == 1 }
        return (isRange || inside.contains(",")) && text.dropFirst(1 + inside.count).first == "}"
            ? "{\(inside)}" : nil
    }

    /// Returns the form of a parameter expansion that only bash has, given the text after its `$`.
    private static func expansion(_ rest: ArraySlice<UInt8>) -> String? {
        guard rest.first == UInt8(ascii: "{") else { return nil }
        let name = rest.dropFirst().prefix(while: Self.isNameByte)
        let tail = Array(rest.dropFirst(1 + name.count).prefix(2))
        guard !name.isEmpty, tail.count == 2 else { return nil }
        let isSubstring = tail[0] == UInt8(ascii: ":") && !"-=?+".utf8.contains(tail[1])
        guard isSubstring || "/^,[".utf8.contains(tail[0]) else { return nil }
        return "${" + String(decoding: name + tail.prefix(1), as: UTF8.self) + "…}"
    }

    /// Returns the variables of bash that an expansion reads without a default, given the text after its `$`.
    static func variables(readBy rest: ArraySlice<UInt8>) -> [String] {
        let names: [ArraySlice<UInt8>]
        if rest.starts(with: "((".utf8) {
            names = rest.prefix(200).prefix { $0 != UInt8(ascii: ")") }.split {
                !Self.isNameByte($0)
            }
        } else if rest.first == UInt8(ascii: "{") {
            let name = rest.dropFirst().prefix(while: Self.isNameByte)
            names = rest.dropFirst(1 + name.count).first == UInt8(ascii: "}") ? [name] : []
        } else {
            names = [rest.prefix(while: Self.isNameByte)]
        }
        return names.map { String(decoding: $0, as: UTF8.self) }.filter(Self.variables.contains)
    }

    /// Returns the word of a simple command that needs bash.
    static func word(in command: [String]) -> String? {
        let words = command.drop(while: Self.keywords.contains)
        guard let first = words.first else { return nil }
        switch first {
        case "set": return words.contains("pipefail") ? "pipefail" : nil
        case "[", "test": return words.contains("==") ? "==" : nil
        case "echo":
            return ["-e", "-ne", "-en"].contains(words.dropFirst().first) ? "echo -e" : nil
        case "trap":
            return words.dropFirst(2).first {
                $0.hasPrefix("SIG") || ["ERR", "DEBUG", "RETURN"].contains($0)
            }
        default:
            let name = first.utf8.prefix(while: Self.isNameByte)
            if !name.isEmpty, first.utf8.dropFirst(name.count).starts(with: "+=".utf8) {
                return "+="
            }
            return Self.commands.contains(first) ? first : nil
        }
    }

    private static func isNameByte(_ byte: UInt8) -> Bool {
        byte == 0x5F || (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte | 0x20)
    }
}
