internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast delete`: stops jobs and deletes their definitions.
struct DeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Stop jobs and delete their definitions.",
        discussion: """
            In a pattern, '*' matches any text, '?' matches one character, and '\\*' matches an \
            asterisk. The command prints the number of matches and asks for confirmation. Jobs \
            that are created after this count are not deleted.

            EXIT STATUS:
              0   The jobs were deleted.
              1   Some jobs were not deleted, or you did not confirm.
              4   The job does not exist.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown. Run the command again.

            EXAMPLES:
              # Delete one job.
              holdfast delete web

              # Delete all jobs whose names start with 'load-', without a prompt.
              holdfast delete 'load-*' --yes
            """)

    @Argument(
        help: "Job names or quoted patterns.", completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.")
    var yes = false

    @Flag(help: "Print the result as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    mutating func run() throws {
        let client = try self.connection.client()
        self.keys = try JobSelection.resolve(self.keys, client)
        if self.keys.count == 1, self.keys[0].isLiteral {
            return try self.deleteOne(try Key(self.keys[0].prefix), client)
        }
        let matches = try self.matchingKeys(client)
        guard !matches.isEmpty else {
            throw CommandFailure(
                summary: "cannot delete \(self.patterns)", why: "no matching jobs",
                next: "run 'holdfast ps' to list the jobs", exitStatus: .unknownKey)
        }
        if self.keys.count == 1, self.keys[0].isTemplate, matches == [self.keys[0].prefix] {
            return try self.deleteOne(try Key(matches[0]), client)
        }
        if self.keys.contains(where: { !$0.isLiteral }) { try self.confirm(matches) }
        let result = try Self.delete(matches, client)
        if self.json {
            try Output.json(result)
        } else {
            Output.line(Self.summary(result))
        }
        client.warnOfDependents(of: matches)
        try self.checkResult(result)
    }

    private func deleteOne(_ key: Key, _ client: HoldfastClient) throws {
        let document = try client.send(EndpointRequest(.deleteJob, key.text))
        if self.json { try Output.json(document) }
        client.warnOfDependents(of: [key.text])
        if document.tasks != nil {
            Output.error(
                "holdfast: the queue's tasks are kept, but no more will start; "
                    + "list them with 'holdfast queue list \(shell: key)'")
        }
        if document.isTemplate {
            Output.error(
                "holdfast: deleted \(TerminalSanitizer.shellQuote(key.text)); some of its keys are still stopping"
            )
        }
        guard let host = document.host else { return }
        Output.error(
            "holdfast: deleted \(TerminalSanitizer.shellQuote(key.text)); its run on "
                + "\(TerminalSanitizer.sanitize(host)) is still stopping")
    }

    private var patterns: String {
        self.keys.map { TerminalSanitizer.shellQuote($0.description) }.joined(separator: " ")
    }

    // MARK: Selecting

    /// Returns the names of the jobs that the patterns currently match, without duplicates.
    private func matchingKeys(_ client: HoldfastClient) throws -> [String] {
        var named: [String] = []
        var seen: Set<ByteEqualString> = []
        for pattern in self.keys {
            guard !pattern.isLiteral else {
                if seen.insert(ByteEqualString(pattern.prefix)).inserted {
                    named.append(pattern.prefix)
                }
                continue
            }
            try client.forEachPage(matching: pattern) { keys in
                // A key without a job definition is a lock.
                for key in keys where key.desiredState != .absent {
                    if seen.insert(ByteEqualString(key.key)).inserted { named.append(key.key) }
                }
            }
        }
        return named
    }

    private func confirm(_ keys: [String]) throws {
        let shown = keys.prefix(3).map(TerminalSanitizer.shellQuote).joined(separator: ", ")
        let more = keys.count > 3 ? " and \(keys.count - 3) more" : ""
        let count = Formatting.count(keys.count, "job")
        let text = "\(self.patterns) matches \(count): \(shown)\(more)"
        Output.error("holdfast: \(text)")
        guard !self.yes else { return }
        try Output.confirm(
            "delete \(count)", question: "Stop and delete \(count)?",
            next: "check the list, then add --yes")
    }

    // MARK: Deleting

    /// The maximum number of keys in one delete request.
    ///
    /// It is small, so that interrupting the command spares the remaining jobs.
    private static let batchSize = 500

    private static func delete(_ keys: [String], _ client: HoldfastClient) throws
        -> BulkJobDeletionResult
    {
        try TerminalWaitNotice.during("\(Formatting.count(keys.count, "job")) to be deleted") {
            var result = BulkJobDeletionResult()
            var remaining = keys[...]
            while !remaining.isEmpty {
                let batch = Array(remaining.prefix(Self.batchSize))
                remaining = remaining.dropFirst(batch.count)
                do throws(APIFailure) {
                    result.add(
                        try client.send(
                            EndpointRequest(.deleteJobs, body: BulkJobDeletionRequest(keys: batch)))
                    )
                } catch {
                    guard result != BulkJobDeletionResult() else { throw error }
                    result.failures += batch.map { .init(key: $0, error: error.document) }
                    result.notAttempted += remaining.count
                    break
                }
                if result.notAttempted > 0 {
                    result.notAttempted += remaining.count
                    break
                }
            }
            return result
        }
    }

    private static func summary(_ result: BulkJobDeletionResult) -> String {
        var parts = ["\(Formatting.count(result.deleted, "job")) deleted"]
        if result.stopping > 0 {
            parts.append("\(Formatting.count(result.stopping, "run")) still stopping")
        }
        if result.unknown > 0 { parts.append("\(result.unknown) not found") }
        if !result.failures.isEmpty { parts.append("\(result.failures.count) failed") }
        if result.notAttempted > 0 { parts.append("\(result.notAttempted) not attempted") }
        return parts.joined(separator: ", ")
    }

    private func checkResult(_ result: BulkJobDeletionResult) throws(CommandFailure) {
        guard let first = result.failures.first else {
            guard result.deleted == 0 else { return try self.checkLiteralKeysExisted(result) }
            throw CommandFailure(
                summary: "cannot delete \(Formatting.count(result.unknown, "job"))",
                why: "no such \(result.unknown == 1 ? "job" : "jobs")",
                next: "run 'holdfast ps' to list the jobs", exitStatus: .unknownKey)
        }
        let exits = Set(result.failures.map(\.error.exit))
        let status = exits.count == 1 ? exits.first.flatMap(ExitStatusCode.init) : nil
        throw CommandFailure(
            summary:
                "cannot delete \(Formatting.count(result.failures.count + result.notAttempted, "job"))",
            why: "\(TerminalSanitizer.shellQuote(first.key)): \(first.error.cause)",
            next: "run the command again to delete the remaining jobs",
            exitStatus: status ?? .negative)
    }

    /// Throws if a job that was named without wildcards does not exist, because the name may be
    /// misspelled.
    ///
    /// A job that matched a wildcard and has since disappeared is not an error.
    private func checkLiteralKeysExisted(_ result: BulkJobDeletionResult) throws(CommandFailure) {
        let unknown = Set(result.unknownKeys.map(ByteEqualString.init))
        let missing = self.keys.filter {
            $0.isLiteral && unknown.contains(ByteEqualString($0.prefix))
        }
        .map { TerminalSanitizer.shellQuote($0.prefix) }
        guard !missing.isEmpty else { return }
        let more = missing.count > 3 ? " and \(missing.count - 3) more" : ""
        throw CommandFailure(
            summary: "cannot delete \(missing.prefix(3).joined(separator: ", "))\(more)",
            why: "no such \(missing.count == 1 ? "job" : "jobs")",
            next: "run 'holdfast ps' to list the jobs", exitStatus: .negative)
    }
}
