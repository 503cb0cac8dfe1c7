internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast get`: prints the job definitions that the cluster stores, as YAML or JSON.
struct GetCommand: ParsableCommand {
    enum Format: String, ExpressibleByArgument, CaseIterable {
        case yaml, json
    }

    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print job definitions as a jobs file or as JSON.",
        discussion: """
            Each definition is read from a quorum. Without one, the command prints what the queried \
            host knows, and exits with 69.

            The values of 'env' are hidden, and 'apply' refuses a file with hidden values. Use \
            --show-env to export jobs.

            EXIT STATUS:
              0   Success.
              4   The job does not exist. Locks have no definition.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Print the definition of one job.
              holdfast get web

              # Export all jobs in a form that 'apply' accepts.
              holdfast get --show-env

              # Print a revision that 'holdfast revisions web' lists.
              holdfast get web --revision 3
            """)

    @Argument(
        help: "Job names, quoted patterns or templates. (default: all jobs)", completion: .keys,
        transform: KeyPattern.argument)
    var keys: [KeyPattern] = []

    @Option(name: .shortAndLong, help: "The output format.")
    var output = Format.yaml

    @Option(help: .init("Print this revision of one job.", valueName: "number"))
    var revision: UInt64?

    @OptionGroup var stale: StaleOption
    @OptionGroup var environment: ShowEnvOption
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard self.revision != nil else { return }
        guard self.keys.count == 1, self.keys[0].isLiteral, self.output == .yaml, !self.stale.isSet
        else {
            throw ValidationError(
                "--revision requires exactly one job, and cannot be used with -o json or "
                    + "--stale")
        }
    }

    func run() throws {
        if let number = self.revision {
            let client = try self.connection.client()
            let key = try Key(JobSelection.resolve(self.keys, client)[0].prefix)
            let list = try client.revisionList(of: key.text)
            return self.printYAML([
                (key, try list.job(inRevision: number, of: key).storedSpec(of: key))
            ])
        }
        let client = try self.connection.client()
        try self.stale.print { try self.print(self.fetchDocuments(client, isStale: $0)) }
    }

    private func print(_ documents: [KeyDocument]) throws {
        if self.stale.isSet {
            Output.error("holdfast: this answer is from the host's cache and may be out of date")
        }
        switch self.output {
        case .json:
            try Output.json(KeyList(keys: documents), showsEnvironment: self.environment.showEnv)
            JobRedactionNotice.printNotice(documents)
        case .yaml:
            let jobs = try Self.jobs(documents)
            for note in documents.flatMap(\.reviewNotes) { Output.line("# " + note) }
            self.printYAML(jobs)
        }
    }

    private func printYAML(_ jobs: [(key: Key, spec: JobSpec)]) {
        Output.text(JobsFile.serialize(jobs.map { ($0.key, self.environment.redacting($0.spec)) }))
        guard !self.environment.showEnv, jobs.contains(where: { !$0.spec.environment.isEmpty })
        else { return }
        Output.error("holdfast: the values of 'env' are hidden; use --show-env to export them")
    }

    private func fetchDocuments(_ client: HoldfastClient, isStale: Bool) throws -> [KeyDocument] {
        guard self.keys.isEmpty else {
            // Each argument is selected by itself, because checking several names needs a quorum.
            return try self.keys.flatMap {
                try JobSelection([$0], to: "get", client, stale: isStale).keys
            }.map {
                key in
                try Self.requireJob(
                    client.wait { try await $0.describe(key.text, stale: isStale) })
            }
        }
        var cached: [KeyDocument] = []
        try client.forEachPage(matching: nil, withJobs: isStale, stale: isStale) { keys in
            // A key without a job definition is a lock.
            cached += keys.filter {
                $0.desiredState != .absent && !ReservedKeyPrefixes.contains($0.key)
            }
        }
        for key in cached { try key.requireReadable("cannot get all jobs") }
        guard !isStale else { return cached }
        // A job may have been deleted since it was listed.
        return try cached.map(\.key).compactMap { key throws in
            do throws(APIFailure) {
                let current = try client.wait { try await $0.describe(key) }
                return current.job == nil ? nil : current
            } catch  where error.exitStatus == .unknownKey {
                return nil
            }
        }
    }

    private static func requireJob(_ document: KeyDocument) throws(CommandFailure) -> KeyDocument {
        guard document.job == nil else { return document }
        throw CommandFailure(
            summary: "cannot print the definition of '\(document.key)'",
            why: document.lock == nil
                ? "no such job" : "the name belongs to a lock, not a job",
            next:
                "run 'holdfast whereis \(shell: document.key)' to see its state",
            exitStatus: .unknownKey)
    }

    private static func jobs(_ documents: [KeyDocument]) throws -> [(key: Key, spec: JobSpec)] {
        var jobs: [(key: Key, spec: JobSpec)] = []
        for document in documents {
            guard let job = document.job else { continue }
            try JobRedactionNotice.requireUnredacted(document)
            let key = try Key(document.key)
            if JobsFile.isTemplate(key), !document.isTemplate {
                Output.error(
                    "holdfast: omitted '\(key)' because a jobs file treats that name as a "
                        + "template; "
                        + "use -o json to include the job")
                continue
            }
            jobs.append((key, try job.storedSpec(of: key)))
        }
        return jobs
    }
}

extension KeyDocument {
    /// The facts that a reviewer of this job needs, and that its definition does not show.
    var reviewNotes: [String] {
        let name = TerminalSanitizer.shellQuote(self.key)
        var notes: [String] = []
        if self.role != nil {
            notes.append(
                "\(name) is an operator's job. An administrator who applies it gives it all rights."
            )
        }
        if let deployment = self.deployment, deployment.pending == true {
            notes.append("\(name) has a staged change: \(deployment.text).")
        }
        return notes
    }
}
