import HoldfastCore
import HoldfastRecords

/// Refuses the requests whose sets may not be those that their users mean (C41).
extension JobSetPlan {
    /// Refuses to change the jobs of other sets, and to drop those that another host has applied.
    func takeover(
        _ request: DeploymentRequest, _ sets: JobSets, _ cache: ClusterCache,
        _ ledger: DeploymentLedger, _ dropped: [(key: Key, set: String)]
    ) -> Refusal? {
        let taken = request.jobs.compactMap { job in
            self.records[job.key].flatMap { sets.owner(against: job.target, of: $0, ledger) }
                .map { (key: job.key, set: $0) }
        }
        guard let (key, set) = (taken + dropped).first else { return nil }
        let why =
            "'\(key)' belongs to the set \(set)" + (taken.isEmpty ? ", and would be deleted" : "")
        guard let own = sets.names.min()?.text else {
            return Refusal(
                why: why, next: "apply that set's files, or add --yes", options: ["--yes"])
        }
        // Files that have moved together can include one whose jobs were all renamed.
        let isDirectory =
            sets.names.count > 1
            && sets.names.allSatisfy {
                JobSets.directory(of: $0.text) == JobSets.directory(of: own)
            }
        let others = Set(
            (taken + dropped).map { _, set in
                let directory = JobSets.directory(of: set)
                let hasMoved = isDirectory && directory != JobSets.directory(of: own)
                return ByteEqualString(hasMoved ? directory ?? set : set)
            }
        ).sorted()
        var options = others.flatMap { ["--adopt", $0.text] }
        var naming = ""
        if JobSets.directory(of: set) == nil, JobSets.directory(of: own) != nil, others.count == 1 {
            options = ["--set", set]
        } else if JobSets.path(of: own) != nil, JobSets.path(of: set) != nil, !taken.isEmpty {
            naming =
                "; if each release has its own directory, first add the line 'set: NAME' to the files"
        }
        let lost = JobSets(others.map(\.text), declaring: []).members(in: cache, ledger)
            .subtracting(sets.declared).sorted()
        if !lost.isEmpty, !sets.prunes { options.append("--prune") }
        return Refusal(
            why: why,
            next: (taken.isEmpty
                ? "if those are other files, give these a name with 'set: NAME'"
                : "to keep both jobs, rename one; to move the job, give both files")
                + naming + "; if these files replace that whole set"
                + (lost.isEmpty ? "" : ", and \(Self.list(lost)) to be deleted")
                + ", add \(shell: options)", options: options)
    }

    /// Refuses to create jobs if an adopted set has none, because a misspelled name would leave them running.
    func emptyAdoption(_ sets: JobSets, _ cache: ClusterCache, _ ledger: DeploymentLedger)
        -> Refusal?
    {
        let empty = sets.adopted.sorted().first {
            self.creates && JobSets([$0.text], declaring: []).members(in: cache, ledger).isEmpty
        }
        return empty.map {
            Refusal(
                why: "no job belongs to the set \($0.text)",
                next:
                    "if an earlier command has adopted it, leave out --adopt; otherwise take its name "
                    + "from 'holdfast revisions JOB'")
        }
    }

    /// Refuses to move jobs from the set of a file's path to the one that the file names, unless that is all that happens.
    func changedFormerSet(_ request: DeploymentRequest, _ sets: JobSets, _ ledger: DeploymentLedger)
        -> Refusal?
    {
        guard !sets.former.isEmpty else { return nil }
        func formerSet(of key: Key) -> String? {
            self.records[key]?.set(ledger).flatMap { sets.relation(to: $0) == .former ? $0 : nil }
        }
        let changed = request.jobs.filter {
            $0.target.change(of: self.records[$0.key]?.job) != .keep
        }
        let lost = self.dropped.filter { formerSet(of: $0) != nil }
        let found = (changed.map(\.key) + lost).compactMap { key in
            formerSet(of: key).map { (key: key, set: $0) }
        }
        guard let (key, set) = found.first else { return nil }
        var options = Set(found.map { ByteEqualString($0.set) }).sorted().flatMap {
            ["--adopt", $0.text]
        }
        if !lost.isEmpty, !sets.prunes { options.append("--prune") }
        return Refusal(
            why:
                "'\(key)' belongs to the set \(set), which this file had before it named one, and would be "
                + (lost.contains(key) ? "deleted" : "changed"),
            next: "if this file replaces that whole set"
                + (lost.isEmpty ? "" : ", and \(Self.list(lost)) to be deleted")
                + ", add \(shell: options) once",
            options: options)
    }

    /// Refuses to create jobs with `--prune` if it has nothing to compare a file with.
    ///
    /// The file's earlier jobs could be those of another directory, and would run beside their successors.
    func blindPruning(_ sets: JobSets, _ cache: ClusterCache, _ ledger: DeploymentLedger)
        -> Refusal?
    {
        guard sets.prunes, sets.adopted.isEmpty, self.creates else { return nil }
        let known = Set(
            self.records.values.compactMap { $0.set(ledger) }.map { ByteEqualString($0) }
        )
        .union(
            sets.declared.compactMap {
                cache.keys[$0]?.record.set(ledger).map { ByteEqualString($0) }
            })
        let compared = Set(
            known.filter { sets.relation(to: $0.text) != .foreign }.map {
                JobSets.location(of: $0.text)
            })
        guard
            let name = sets.names.sorted().map(\.text).first(where: {
                JobSets.isNamedByPath($0) && !compared.contains(JobSets.location(of: $0))
            })
        else { return nil }
        let file = JobSets.file(of: name)
        let earlier = cache.index.sets.values.flatMap(\.keys).sorted().map(\.text).filter {
            JobSets.isNamedByPath($0) && JobSets.file(of: $0) == file
        }
        let adoptions = earlier.prefix(3).map { "\(shell: ["--adopt", $0])" }.joined(
            separator: " or ")
        return Refusal(
            why:
                "no job was applied from \(name), so --prune cannot tell which jobs the file has dropped",
            next: "add the line 'set: NAME' to the file, and keep that name in every release"
                + (earlier.isEmpty
                    ? "" : "; if the file replaces another one, also add \(adoptions) once"))
    }
}
