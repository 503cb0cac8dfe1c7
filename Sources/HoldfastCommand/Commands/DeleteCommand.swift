internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Deletes declarations.
struct DeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Stop keys and forget their declarations.",
        discussion: """
            'load-*' names all declared keys that begin with 'load-'; '?' is any one character, \
            and '\\*' a star. How many they are is said first and has to be confirmed, on a \
            terminal or by --yes. What is declared after that stays.

            Exit status: 0 deleted; 1 some could not be, or it was not confirmed; 4 nobody \
            declared it; 69 no quorum; 75 it isn't known.
            """)

    @Argument(
        help: "The keys, or patterns in quotes.", completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Flag(name: .shortAndLong, help: "Delete what a pattern names without asking.")
    var yes = false

    @Flag(help: "Print what was known of the key, or what became of many, as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        if self.keys.count == 1, self.keys[0].isPlain {
            return try self.deleteOne(try Key(self.keys[0].prefix), client)
        }
        let named = try self.named(client)
        guard !named.isEmpty else {
            throw CommandFailure(
                what: "cannot delete \(self.patterns)", why: "no declared key is named so",
                next: "see 'holdfast ps' for the keys there are", exitStatus: .unknownKey)
        }
        if self.keys.contains(where: { !$0.isPlain }) { try self.confirm(named) }
        let result = try Self.delete(named, client)
        if self.json {
            try Output.json(result)
        } else {
            Output.line(Self.text(result))
        }
        try self.conclude(result)
    }

    private func deleteOne(_ key: Key, _ client: APIClient) throws {
        let document = try client.delete(key)
        if self.json { try Output.json(document) }
        if document.tasks != nil {
            Output.error(
                "holdfast: its tasks stay, and no more of them start; see 'holdfast queue ls \(Printable.shellWord(key.text))'"
            )
        }
        guard let host = document.host else { return }
        Output.error(
            "holdfast: \(Printable.shellWord(key.text)) is deleted; its run on "
                + "\(Printable.text(host)) has yet to end")
    }

    private var patterns: String {
        self.keys.map { Printable.shellWord($0.description) }.joined(separator: " ")
    }

    // MARK: Which

    /// The keys that the patterns name now, each once.
    private func named(_ client: APIClient) throws -> [String] {
        var named: [String] = []
        var seen: Set<ExactText> = []
        for pattern in self.keys {
            guard !pattern.isPlain else {
                if seen.insert(ExactText(pattern.prefix)).inserted { named.append(pattern.prefix) }
                continue
            }
            try client.eachPage(of: pattern) { keys in
                // Every other key is a lock.
                for key in keys where key.wanted != .absent {
                    if seen.insert(ExactText(key.key)).inserted { named.append(key.key) }
                }
            }
        }
        return named
    }

    private func confirm(_ keys: [String]) throws {
        let shown = keys.prefix(3).map(Printable.shellWord).joined(separator: ", ")
        let more = keys.count > 3 ? " and \(keys.count - 3) more" : ""
        let text = "\(self.patterns) names \(Words.count(keys.count, "key")): \(shown)\(more)"
        Output.error("holdfast: \(text)")
        guard !self.yes else { return }
        guard Output.canAsk else {
            throw CommandFailure(
                what: "cannot delete \(Words.count(keys.count, "key")) unasked",
                why: "this is no terminal to ask at, and --yes is not given",
                next: "add --yes if these are the ones; nothing was changed", exitStatus: .usage)
        }
        guard Output.ask("Stop and delete \(keys.count == 1 ? "it" : "them")?") else {
            Output.error("holdfast: nothing was changed")
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
    }

    // MARK: Deleting

    /// How many keys one request names: few, so that an interruption saves the rest.
    private static let batchCount = 500

    private static func delete(_ keys: [String], _ client: APIClient) throws -> DeletionResult {
        try WaitNotice.during("\(Words.count(keys.count, "key")) to be deleted") {
            var result = DeletionResult()
            var rest = keys[...]
            while !rest.isEmpty {
                let batch = Array(rest.prefix(Self.batchCount))
                rest = rest.dropFirst(batch.count)
                do throws(APIFailure) {
                    result.add(try client.delete(DeletionRequest(keys: batch)))
                } catch {
                    guard result != DeletionResult() else { throw error }
                    result.failures += batch.map { .init(key: $0, error: error.document) }
                    result.untried += rest.count
                    break
                }
                if result.untried > 0 {
                    result.untried += rest.count
                    break
                }
            }
            return result
        }
    }

    private static func text(_ result: DeletionResult) -> String {
        var parts = ["\(Words.count(result.deleted, "key")) deleted"]
        if result.ending > 0 {
            parts.append("\(Words.count(result.ending, "run")) of them yet to end")
        }
        if result.unknown > 0 { parts.append("\(result.unknown) not declared") }
        if !result.failures.isEmpty { parts.append("\(result.failures.count) failed") }
        if result.untried > 0 { parts.append("\(result.untried) left as they were") }
        return parts.joined(separator: ", ")
    }

    private func conclude(_ result: DeletionResult) throws(CommandFailure) {
        guard let first = result.failures.first else {
            guard result.deleted == 0 else { return try self.expectAll(result) }
            throw CommandFailure(
                what: "cannot delete \(Words.count(result.unknown, "key"))",
                why: "nobody declared \(result.unknown == 1 ? "it" : "them"), or not any more",
                next: "see 'holdfast ps' for the keys there are", exitStatus: .unknownKey)
        }
        let exits = Set(result.failures.map(\.error.exit))
        let status = exits.count == 1 ? exits.first.flatMap(ExitStatusCode.init) : nil
        throw CommandFailure(
            what: "cannot delete \(Words.count(result.failures.count + result.untried, "key"))",
            why: "\(Printable.shellWord(first.key)): \(first.error.why)",
            next: "do the same again: what is deleted stays so", exitStatus: status ?? .negative)
    }

    /// Checks that keys that were written out existed: they may be misspelt, while those that a
    /// pattern named may be gone meanwhile.
    private func expectAll(_ result: DeletionResult) throws(CommandFailure) {
        let unknown = Set(result.unknownKeys.map(ExactText.init))
        let missed = self.keys.filter { $0.isPlain && unknown.contains(ExactText($0.prefix)) }
            .map { Printable.shellWord($0.prefix) }
        guard !missed.isEmpty else { return }
        let more = missed.count > 3 ? " and \(missed.count - 3) more" : ""
        throw CommandFailure(
            what: "cannot delete \(missed.prefix(3).joined(separator: ", "))\(more)",
            why: "nobody declared \(missed.count == 1 ? "it" : "them"), or not any more",
            next: "see 'holdfast ps' for the keys there are", exitStatus: .negative)
    }
}
