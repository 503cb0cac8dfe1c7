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

        /// Returns the error for the first hazard that the request would add to the cluster.
        ///
        /// The definition of a stored job is no error, because what `get` prints must be accepted.
        func hazardFailure(asking client: HoldfastClient) throws -> APIFailure? {
            let hazards = try self.file.hazards(asking: client)
            guard !hazards.isEmpty else { return nil }
            let changed = (try? client.plan(self)).map { plan in
                Set(plan.jobs.filter { $0.outcome != .unchanged }.map { ByteEqualString($0.key) })
            }
            let first = hazards.first {
                $0.isMisreading || changed?.contains(ByteEqualString($0.hazard.key.text)) != false
            }
            return first.map {
                APIFailure(
                    status: 409, summary: "cannot accept job '\($0.hazard.key)'", why: $0.why,
                    next: $0.hazard.remedy + "; nothing was changed", exit: .badData)
            }
        }
    }

    @Argument(help: JobsFileInputs.argumentHelp, completion: .file(extensions: ["yaml", "yml"]))
    var files: [String]

    @Flag(help: "Delete the jobs that these files declared earlier and no longer contain.")
    var prune = false

    @Option(
        help: .init(
            "Put the jobs in the set with this name. (default: the 'set' of each file, or else its path)",
            valueName: "name"))
    var set: String?

    @Option(
        help: .init(
            "Take over all jobs of this set, whose file has moved. Can be repeated.",
            valueName: "set"))
    var adopt: [String] = []

    func validate() throws {
        let why =
            self.set.flatMap(JobRevisionInfo.validationError(forChosenSet:))
            ?? self.adopt.lazy.compactMap(JobRevisionInfo.validationError(forSet:)).first
        if let why { throw ValidationError(why) }
    }

    /// Reads and parses the files.
    ///
    /// - Throws: `CommandFailure` if a file cannot be read or lacks the set that it needs, or
    ///   `InvalidConfigFileError` with the errors of all files.
    func read() throws -> Declaration {
        let inputs = try JobsFileInputs(self.files)
        let file = try inputs.parse(isOneSet: self.set != nil)
        var names: [String: String] = [:]
        for (name, _) in inputs.files {
            names[name] = self.set ?? file.sets[name] ?? inputs.pathSets[name]
        }
        try inputs.check(names, for: self.prune ? "--prune" : self.adopt.isEmpty ? nil : "--adopt")
        let jobs = file.jobsInDependencyOrder.map {
            ApplyRequest.Job(
                key: $0.key.text, job: JobDocument($0.spec, includesDefaults: false),
                set: names[$0.file])
        }
        var sets = ApplyRequest.Sets(
            names: Array(names.values), adopt: self.adopt, prune: self.prune)
        if self.set == nil {
            sets.names = inputs.directoryPrefixes + names.values
            let former = file.sets.keys.compactMap { inputs.pathSets[$0] }
            sets.former = former.isEmpty ? nil : former
        }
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
