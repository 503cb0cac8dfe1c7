/// Converts between signal names and numbers, which are the same on x86-64 and aarch64.
///
/// Source: signal(7), column "x86/ARM".
package enum SignalName {
    /// The names of signals 1 to 31, in order and without the `SIG` prefix.
    package static let names = [
        "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2",
        "PIPE", "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG",
        "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
    ]

    /// The valid signal numbers.
    ///
    /// The C library reserves 32 and 33 for its threads.
    private static let numbers = [Int32](1...31) + [Int32](34...64)

    /// Parses a signal such as `TERM`, `SIGTERM` or `15`, and returns `nil` for any other string.
    package static func number(_ text: String) -> Int32? {
        if let number = Int32(text) {
            return Self.numbers.contains(number) ? number : nil
        }
        let short = text.hasPrefix("SIG") ? String(text.dropFirst(3)) : text
        return Self.names.firstIndex(of: short).map { Int32($0 + 1) }
    }

    /// Returns the name of a signal, such as `TERM` for 15, or its number if it has no name.
    package static func text(_ number: Int32) -> String {
        (1...31).contains(number) ? Self.names[Int(number) - 1] : "\(number)"
    }
}
