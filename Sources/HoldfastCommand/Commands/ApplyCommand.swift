internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

/// Declares every job of a file.
struct ApplyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply",
        abstract: "Declare the jobs of a file; those that are so already are left alone.",
        discussion: """
            A file with a mistake declares nothing, and neither does one with a key that is a lock. \
            Keys that the file doesn't name stay, unless --prune deletes them. More than 10,000 jobs \
            are declared in parts. 'holdfast diff' says beforehand what changes.

            Then it waits until what it changed runs, or was seen to fail. A job runs once it has \
            lived for a second, and listens if it has a port.

            Exit status: 0 declared, and it runs; 1 some could not be, or don't run; 65 the file is \
            wrong; 69 no quorum; 75 of some it isn't known.
            """)

    @Argument(help: "The file; '-' for standard input.", completion: .file(extensions: ["yaml"]))
    var file: String

    @Flag(help: "Delete all jobs that the file doesn't name, after showing them.")
    var prune = false

    @Flag(name: .shortAndLong, help: "Delete without asking.")
    var yes = false

    @OptionGroup var options: DeclaringOptions

    func run() throws {
        let bytes = try InputFile.read(self.file)
        let jobs = try JobsFile.read(bytes: bytes, file: InputFile.name(self.file))
        let client = try self.options.connection.client()
        let others = self.prune ? try self.others(than: jobs, client) : []
        // A failure to get notes is no reason not to declare.
        Output.notes(jobs.notes + ((try? jobs.overlaps(client)) ?? []))
        Output.warnOfDaemons(in: jobs)
        if !others.isEmpty { Output.error("holdfast: they are deleted once the file's jobs run") }
        try self.options.declare(
            jobs.jobs.map { .init(key: $0.key.text, job: JobDocument($0.spec)) }, from: self.file,
            client)
        if !others.isEmpty {
            let deletion = try client.delete(DeletionRequest(keys: others))
            Output.error("holdfast: \(Words.count(deletion.deleted, "key")) deleted")
        }
    }

    // MARK: Others

    /// Asks whether to delete what the file doesn't name.
    private func others(than jobs: JobsFile, _ client: APIClient) throws -> [String] {
        let named = Set(jobs.jobs.map { ExactText($0.key.text) })
        var others: [String] = []
        try client.eachPage(of: nil) { keys in
            // Messages that are on their way are nobody's declaration.
            others += keys.filter {
                $0.wanted != .absent && !named.contains(ExactText($0.key))
                    && !MadeUpKeys.contains($0.key)
            }
            .map(\.key)
        }
        guard !others.isEmpty else { return [] }
        Output.error("holdfast: \(self.file) doesn't name \(Words.count(others.count, "job")):")
        for key in others { Output.error("  \(Printable.shellWord(key))") }
        guard !self.yes else { return others }
        guard Output.canAsk else {
            throw CommandFailure(
                what: "cannot delete \(Words.count(others.count, "job")) unasked",
                why: "this is no terminal to ask at, and --yes is not given",
                next: "add --yes if these are the ones; nothing was changed", exitStatus: .usage)
        }
        guard Output.ask("Stop and delete \(others.count == 1 ? "it" : "them")?") else {
            Output.error("holdfast: nothing was changed")
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
        return others
    }
}
