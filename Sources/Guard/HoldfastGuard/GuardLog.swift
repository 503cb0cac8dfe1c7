import HoldfastLinux

/// The guard's log.
///
/// Each message is one line and one write to standard error, and is dropped if the write would
/// block.
enum GuardLog {
    /// Logs a message.
    ///
    /// - Parameters:
    ///   - message: A constant text, so that operators can search for it.
    ///   - values: The variable fields, in output order.
    static func write(
        _ message: StaticString, _ values: KeyValuePairs<StaticString, String> = [:]
    ) {
        var line = "holdfast-guard: notice: \(message)"
        for (key, value) in values { line += " \(key)=\(Self.quoted(value))" }
        CurrentProcess.writeError(line)
    }

    /// Returns the value as a single line, quoted if it is empty or contains spaces or special
    /// characters.
    private static func quoted(_ value: String) -> String {
        let isPlain = value.unicodeScalars.allSatisfy { scalar in
            scalar.value > 0x20 && scalar.value != 0x22 && scalar.value < 0x7F
        }
        guard !isPlain || value.isEmpty else { return value }
        return "\"" + value.unicodeScalars.map { scalar in scalar.escaped(asASCII: true) }.joined()
            + "\""
    }
}
