/// Lets `--socket` and `--json` appear before the subcommand.
///
/// For example, `holdfast --socket PATH status` is rewritten to `holdfast status --socket PATH`.
package enum GlobalOptionReordering {
    /// Moves leading `--socket` and `--json` options after the subcommand name.
    ///
    /// - Parameter arguments: The command-line arguments, without the program name.
    /// - Returns: The reordered arguments, or `arguments` if there is nothing to move.
    package static func withCommandFirst(_ arguments: [String]) -> [String] {
        var moved = 0
        loop: while moved < arguments.count {
            switch arguments[moved] {
            case "--socket": moved += 2
            case "--json": moved += 1
            case let word where word.hasPrefix("--socket="): moved += 1
            default: break loop
            }
        }
        guard moved > 0 else { return arguments }
        guard arguments.count > moved, !arguments[moved].hasPrefix("-") else { return arguments }
        // The subcommands of these groups have two-word names, such as `kv get`.
        let isGroup = ["kv", "seq", "queue", "alert"].contains(arguments[moved])
        let name = arguments[moved...].prefix(isGroup ? 2 : 1)
        return Array(name) + arguments[..<moved] + arguments[name.endIndex...]
    }
}
