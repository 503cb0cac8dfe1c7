internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Brings back what was declared before.
struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Declare a key as it was before its last change, or its deletion.",
        discussion: """
            The last five declarations of a key are kept for 30 days; 'holdfast get KEY --previous 2' \
            prints one. Typed twice, it is as it was.

            A declaration is not kept if its JSON exceeds 64 KiB. If more than 500 jobs are deleted \
            in one minute, only the first 500 are certain to be kept.

            Exit status: as that of 'apply'; 4 nothing is known of an earlier declaration.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @OptionGroup var options: DeclaringOptions

    func run() throws {
        let client = try self.options.connection.client()
        let previous = try client.previous(of: self.key, 1)
        try self.options.declare(
            [.init(key: self.key.text, job: previous.job)],
            from: "the declaration until \(Words.spoken(previous.until))", client)
    }
}

extension APIClient {
    /// An earlier declaration of a key.
    ///
    /// - Parameters:
    ///   - key: The key.
    ///   - number: 1 for the one before the present one.
    /// - Returns: What was declared, and until when.
    /// - Throws: That there is none.
    func previous(of key: Key, _ number: Int) throws -> PreviousDocument {
        let all = try self.previous(of: key).previous
        guard all.indices.contains(number - 1) else {
            throw CommandFailure(
                what: "cannot find an earlier declaration of '\(key)'",
                why: all.isEmpty
                    ? "no 'apply' has changed it in the last 30 days, or the declaration was not "
                        + "kept (see 'holdfast undo --help')"
                    : "only \(all.count) \(all.count == 1 ? "is" : "are") kept",
                next: "see 'holdfast get \(Printable.shellWord(key.text))' for the present one",
                exitStatus: .unknownKey)
        }
        return all[number - 1]
    }
}
