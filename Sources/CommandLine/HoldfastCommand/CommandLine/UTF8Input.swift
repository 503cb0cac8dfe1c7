internal import Glibc
internal import HoldfastCore

/// Reads arguments, environment variables and paths, and rejects any that are not valid UTF-8.
///
/// By default, Swift replaces invalid bytes, which could run a different command or map two keys to
/// the same name.
enum UTF8Input {
    /// Returns the command-line arguments, without the program name.
    ///
    /// - Throws: `CommandFailure` for the first argument that is not valid UTF-8.
    static func arguments() throws(CommandFailure) -> [String] {
        var words: [String] = []
        for index in 1..<max(1, Int(CommandLine.argc)) {
            guard let word = CommandLine.unsafeArgv[index] else { break }
            guard let text = String(validatingCString: word) else {
                throw Self.notUTF8("argument \(index), \(Self.shellQuoted(word)),")
            }
            words.append(text)
        }
        return words
    }

    /// Returns the value of an environment variable, or `nil` if it is not set.
    static func environmentVariable(_ name: String) throws(CommandFailure) -> String? {
        guard let value = getenv(name) else { return nil }
        guard let text = String(validatingCString: value) else {
            throw Self.notUTF8("the variable \(name), \(Self.shellQuoted(value)),")
        }
        return text
    }

    /// Returns the path of the current working directory.
    ///
    /// - Parameter next: The hint to show if the directory cannot be used.
    /// - Returns: The absolute path.
    /// - Throws: `CommandFailure` if the path cannot be determined or is not valid UTF-8.
    static func currentDirectory(next: String) throws(CommandFailure) -> String {
        guard let path = getcwd(nil, 0) else {
            throw .system("cannot determine the current directory", next: next, exitStatus: .system)
        }
        defer { free(path) }
        return try Self.path(path, "the current directory", next: next)
    }

    static func path(
        _ path: UnsafePointer<CChar>, _ name: String, next: String
    ) throws(CommandFailure) -> String {
        guard let text = String(validatingCString: path) else {
            throw CommandFailure(
                summary: "cannot use \(name)",
                why: "its path, \(Self.shellQuoted(path)), is not UTF-8",
                next: next, exitStatus: .usage)
        }
        return text
    }

    private static func notUTF8(_ subject: String) -> CommandFailure {
        .usage(
            "\(subject) is not UTF-8",
            next: "use UTF-8. Pass a binary value to 'kv put' with --file, and put a command "
                + "that needs such an argument in a script")
    }

    /// Quotes a C string in the shell's ANSI-C syntax, such as `$'caf\xe9'`.
    private static func shellQuoted(_ text: UnsafePointer<CChar>) -> String {
        var shown = "$'"
        for byte in UnsafeBufferPointer(start: text, count: strlen(text)) {
            let byte = UInt8(bitPattern: byte)
            switch byte {
            case UInt8(ascii: "'"), UInt8(ascii: "\\"):
                shown += "\\" + String(UnicodeScalar(byte))
            case 0x20..<0x7F: shown += String(UnicodeScalar(byte))
            default: shown += "\\x" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
            }
        }
        return shown + "'"
    }
}
