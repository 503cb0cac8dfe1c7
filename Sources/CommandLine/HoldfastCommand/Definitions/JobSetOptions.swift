internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// The arguments of `apply` and `diff` that select the files and their sets.
struct JobSetOptions: ParsableArguments {
    /// The parsed files, and the request that declares their jobs.
    struct Declaration {
        let file: JobsFile
        var jobs: [ApplyRequest.Job]
        var sets: ApplyRequest.Sets

        /// Adds the first hazard of each job to the request, because only the cluster knows which jobs are new.
        mutating func object(to hazards: [JobsFile.LocatedHazard]) {
            let first = Dictionary(hazards.map { (ByteEqualString($0.hazard.key.text), $0) }) {
                first, _ in first
            }
            for index in self.jobs.indices {
                self.jobs[index].objection = first[ByteEqualString(self.jobs[index].key)].map {
                    .init(why: $0.why, hint: $0.hazard.remedy)
                }
            }
        }
    }

    @Argument(help: JobsFileInputs.argumentHelp, completion: .file(extensions: ["yaml", "yml"]))
    var files: [String]

    @Flag(help: "Delete the jobs that these files declared earlier and no longer contain.")
    var prune = false

    @Option(
        help: .init(
            "Put the jobs in the set with this name. (default: one set for each file)",
            valueName: "name"))
    var set: String?

    @Option(
        help: .init(
            "Take over all jobs of this set, whose file has moved. Can be repeated.",
            valueName: "set"))
    var adopt: [String] = []

    func validate() throws {
        let names = self.adopt + (self.set.map { [$0] } ?? [])
        if let why = names.lazy.compactMap(JobRevisionInfo.validationError(forSet:)).first {
            throw ValidationError(why)
        }
    }

    /// Reads and parses the files.
    ///
    /// - Throws: `CommandFailure` if a file cannot be read or lacks the set that it needs, or
    ///   `InvalidConfigFileError` with the errors of all files.
    func read() throws -> Declaration {
        let inputs = try JobsFileInputs(self.files, set: self.set)
        try inputs.checkSets(for: self.prune ? "--prune" : self.adopt.isEmpty ? nil : "--adopt")
        let file = try inputs.parse()
        let jobs = file.jobsInDependencyOrder.map {
            ApplyRequest.Job(
                key: $0.key.text,
                // An explicit default can replace the earlier one of a stored job.
                job: JobDocument($0.spec, includesDefaults: $0.spec.namesOrphanPolicy),
                set: inputs.sets[$0.file])
        }
        var sets = ApplyRequest.Sets(
            names: inputs.directoryPrefixes + inputs.sets.values, adopt: self.adopt,
            prune: self.prune)
        sets.counted = file.countedTemplates.keys.map(\.text)
        return Declaration(file: file, jobs: jobs, sets: sets)
    }

    /// Returns a refusal whose hint ends with the whole command that it recommends.
    ///
    /// `others` are the further options of the command.
    func completing(_ refusal: APIFailure, others: [String] = []) -> APIFailure {
        guard var options = refusal.document.options else { return refusal }
        var others = others
        if options.contains("--adopt") || options.contains("--set") {
            // The user must see what a takeover deletes.
            others.removeAll { $0 == "--yes" }
        } else if options.contains("--prune"), !Output.isInteractive, !others.contains("--yes") {
            options.append("--yes")
        }
        let words =
            self.files + (self.set.map { ["--set", $0] } ?? [])
            + self.adopt.flatMap { ["--adopt", $0] }
            + (self.prune ? ["--prune"] : []) + others + options
        var refusal = refusal
        refusal.document.hint += ": holdfast apply \(shell: words)"
        return refusal
    }
}

extension HoldfastClient {
    /// Returns a better error for a request with sets, if the agent's release does not know them.
    func explainingEarlierAgent(_ failure: APIFailure) -> APIFailure {
        guard failure.status == 400, let version = try? self.send(EndpointRequest(.status)).version,
            !Version.isAtLeast(version, "1.0.0-rc4")
        else { return failure }
        return APIFailure(
            status: 409, summary: "cannot plan the deployment",
            why: "that needs Holdfast 1.0.0-rc4, and the agent has \(version)",
            next:
                "finish the upgrade of the hosts, or use the command of that version; nothing was changed",
            exit: .badData)
    }
}
