/// The `#!` line of a script.
package struct ScriptHeader: Sendable {
    /// The number of bytes of a program that the kernel examines.
    package static let byteCount = 256

    /// The path of the interpreter, which ends with any carriage return that follows it.
    package let interpreter: String

    /// Reads the first bytes of a program, or returns `nil` if they do not name an interpreter.
    package init?(_ bytes: [UInt8]) {
        guard bytes.starts(with: "#!".utf8) else { return nil }
        let line = bytes.dropFirst(2).prefix { $0 != 0x0A && $0 != 0 }
        guard let name = line.split(whereSeparator: { $0 == 0x20 || $0 == 0x09 }).first else {
            return nil
        }
        self.interpreter = String(decoding: name, as: UTF8.self)
    }

    /// Returns the words that follow the script's name, given those that follow its unusable interpreter's.
    package func predicate(ifInterpreter problem: String) -> String {
        guard self.interpreter.utf8.last == 0x0D else {
            return "needs the interpreter '\(self.interpreter)', which \(problem)"
        }
        let name = String(decoding: self.interpreter.utf8.dropLast(), as: UTF8.self)
        return "has a carriage return after '#!\(name)'; convert the file to Unix line endings"
    }
}
