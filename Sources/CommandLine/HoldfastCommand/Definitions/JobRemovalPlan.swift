internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// The jobs that `--prune` deletes, and those that it keeps because they are still needed.
///
/// The cluster checks the needs again before each deletion.
struct JobRemovalPlan {
    /// A job, with the revision that it must still have when it is deleted (C25).
    struct Job: Hashable {
        @ByteEqual var key: String
        var revision: UInt64
    }

    private(set) var deleted: [Job] = []
    private(set) var kept: [(key: String, reason: String)] = []

    /// Plans the deletion of jobs.
    ///
    /// - Parameters:
    ///   - candidates: The jobs to delete if nothing needs them.
    ///   - keys: All keys of the cluster, with their definitions.
    ///   - replaced: The jobs whose `depends_on` in the cluster is about to be replaced.
    private init(_ candidates: [Job], among keys: [KeyDocument], replaced: Set<ByteEqualString>) {
        guard !candidates.isEmpty else { return }
        var removable = Set(candidates.map { ByteEqualString($0.key) })
        var reasons: [ByteEqualString: String] = [:]
        let documents = Dictionary(
            keys.map { (ByteEqualString($0.key), $0) }, uniquingKeysWith: { $1 })
        for key in removable {
            guard let tasks = documents[key]?.tasks else { continue }
            let count = tasks.pending + tasks.running + tasks.held + tasks.failed
            guard count > 0 else { continue }
            reasons[key] = "the queue has \(Formatting.count(count, "unfinished task"))"
            removable.remove(key)
        }
        var remaining = keys.filter {
            !removable.contains(ByteEqualString($0.key))
                && !replaced.contains(ByteEqualString($0.key))
        }
        while let dependent = remaining.popLast() {
            for dependency in dependent.job.map({ DependencyGraph.Vertex($0).dependencies }) ?? [] {
                guard let key = removable.remove(ByteEqualString(dependency.text)) else { continue }
                reasons[key] = "'\(dependent.key)' depends on it"
                if let document = documents[key] { remaining.append(document) }
            }
        }
        self.deleted = candidates.filter { removable.contains(ByteEqualString($0.key)) }
        self.kept = candidates.compactMap { job in
            reasons[ByteEqualString(job.key)].map { (job.key, $0) }
        }
    }

    /// Plans the deletion of surplus instances, and `--prune`, for `diff` and for `apply`.
    ///
    /// - Parameters:
    ///   - inputs: The files.
    ///   - prunes: Whether to delete all jobs of their sets that they no longer declare.
    ///   - jobs: The jobs in those files.
    ///   - keys: All keys of the cluster, with their definitions.
    /// - Throws: `InvalidConfigFileError` if a job in the files depends on a job to be pruned.
    init(_ inputs: JobsFileInputs, prunes: Bool, _ jobs: JobsFile, among keys: [KeyDocument]) throws
    {
        let declared = Set(jobs.jobs.map { ByteEqualString($0.key.text) })
        // An unreadable job may belong to these files, or depend on a job that does.
        for key in keys where !ReservedKeyPrefixes.contains(key.key) {
            let isInstance =
                (try? Key(key.key))?.template.flatMap { jobs.countedTemplates[$0] } != nil
            guard prunes || isInstance || declared.contains(ByteEqualString(key.key)) else {
                continue
            }
            try key.requireReadable(
                prunes ? "cannot prune" : "cannot compare the jobs with the files")
        }
        // The instances of a file that has moved are still in its old set.
        var sets = jobs.countedTemplates.mapValues { Set([inputs.sets[$0]]) }
        for key in keys where declared.contains(ByteEqualString(key.key)) {
            if let template = (try? Key(key.key))?.template { sets[template]?.insert(key.set) }
        }
        func isSurplus(_ key: KeyDocument) -> Bool {
            guard let template = (try? Key(key.key))?.template else { return false }
            let name = String(
                decoding: key.key.utf8.dropFirst(template.text.utf8.count), as: UTF8.self)
            return sets[template]?.contains(key.set) == true
                && UInt(name).map { $0 > 0 && "\($0)" == name } == true
        }
        let candidates: [Job] = keys.compactMap { key in
            guard let revision = key.revision, !declared.contains(ByteEqualString(key.key)),
                isSurplus(key) || prunes && key.set.map(inputs.covers) == true
            else { return nil }
            return Job(key: key.key, revision: revision)
        }
        self.init(candidates, among: keys, replaced: declared)
        let pruned = Set(self.deleted.map { ByteEqualString($0.key) })
        try jobs.checkDependencies { pruned.contains(ByteEqualString($0.text)) ? .pruned : .leaf }
    }

    /// Reports the jobs that are kept on standard error.
    func printKeptJobs() {
        for (key, reason) in self.kept {
            Output.error(
                "warning: \(TerminalSanitizer.shellQuote(key)) is not pruned: "
                    + TerminalSanitizer.sanitize(reason))
        }
    }
}

extension HoldfastClient {
    /// Returns all jobs, queues and locks, with their definitions.
    func keysWithDefinitions() throws -> [KeyDocument] {
        var all: [KeyDocument] = []
        try self.forEachPage(matching: nil, withJobs: true) { all += $0 }
        return all
    }
}
