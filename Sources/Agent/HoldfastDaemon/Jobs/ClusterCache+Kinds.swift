import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastSpec

/// Finds the jobs that need a `type`, across all sets (C45).
///
/// The cache must be complete.
extension ClusterCache {
    private var mayUseType: Bool { self.host(earlierThan: Version.text) == nil }

    /// Returns the first job whose kind a request would leave open, unless the cluster has it so today.
    ///
    /// - Parameters:
    ///   - jobs: The definitions of one batch.
    ///   - request: That batch, whose earlier ones are staged.
    ///   - dropped: The jobs that the deployment deletes.
    /// - Returns: The hazard of one of `jobs`, or of a job on its other side of a dependency.
    func openKind(
        among jobs: [(Key, JobSpec)], of request: DeploymentRequest, dropping dropped: Set<Key>
    )
        -> JobHazard?
    {
        let given = Dictionary(jobs) { $1 }
        let mayUseType = self.mayUseType
        func isInOtherBatch(_ key: Key) -> Bool {
            given[key] == nil && request.sets?.declared.contains(key) == true
        }
        func future(of key: Key) -> (spec: JobSpec, isChanged: Bool)? {
            if let spec = given[key] { return (spec, self.isNewOrChanged(key, spec)) }
            let record = self.keys[key]?.record
            if let spec = record?.stagedSpec(in: request.continues) { return (spec, true) }
            // A dry run has not staged its earlier batches.
            guard !dropped.contains(key), !request.isDryRun || !isInOtherBatch(key) else {
                return nil
            }
            return record?.job.map { ($0.spec, false) }
        }
        func hazard(_ dependent: Key, _ dependency: Key) -> JobHazard? {
            guard let first = future(of: dependent), first.spec.dependencies.contains(dependency),
                let second = future(of: dependency), first.isChanged || second.isChanged
            else { return nil }
            return JobHazard.openKind(
                of: (dependent, first.spec), dependingOn: (dependency, second.spec),
                mayUseType: mayUseType)
        }
        let droppedSchedules = dropped.sorted().compactMap(self.definition).filter {
            $0.spec.kind == .scheduled
        }
        for (key, spec) in jobs {
            // A dependent in a later batch is compared when that arrives.
            let dependents = (self.index.dependents[key]?.all ?? []).filter { !isInOtherBatch($0) }
            let found =
                spec.dependencies.lazy.compactMap { hazard(key, $0) }.first
                ?? dependents.lazy.compactMap { hazard($0, key) }.first
            if let found { return found }
            guard spec.isServiceOnlyByRestart,
                let old = self.definition(of: key)
                    ?? droppedSchedules.first(where: { $0.spec.hasSameWork(as: spec) })
            else { continue }
            if let found = JobHazard.openKind(
                of: (key, spec), replacing: old, mayUseType: mayUseType)
            {
                return found
            }
        }
        return nil
    }

    /// The stored jobs that need a `type`, each once.
    var openKinds: [JobHazard] {
        let mayUseType = self.mayUseType
        return self.index.dependents.compactMap { key, dependents in
            guard let dependency = self.definition(of: key) else { return nil }
            return dependents.all.lazy.compactMap(self.definition)
                .filter { $0.spec.dependencies.contains(key) }
                .compactMap {
                    JobHazard.openKind(of: $0, dependingOn: dependency, mayUseType: mayUseType)
                }.first
        }
    }

    private func definition(of key: Key) -> (key: Key, spec: JobSpec)? {
        self.keys[key]?.record.job.map { (key, $0.spec) }
    }
}
