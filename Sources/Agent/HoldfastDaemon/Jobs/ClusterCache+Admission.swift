import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastSpec

/// Checks new and changed definitions against the cluster (C42).
///
/// The cache must be complete, because a job that it lacks counts as new.
extension ClusterCache {
    /// The number of instances of a pool with which a new one is compared.
    private static let comparedSiblingCount = 8

    /// Returns the specifications to store for submitted definitions.
    ///
    /// An operator who only adds an instance to a pool has not chosen its account (G24).
    func admitted(_ jobs: [(Key, JobSpec)]) -> [(Key, JobSpec)] {
        var siblings: [Key: [(Key, JobSpec)]] = [:]
        return jobs.map { key, submitted in
            var spec = submitted.admitted
            // An instance's name could itself be a command, if an operator chose it.
            guard spec.needsListedAccount, self.keys[key]?.record.job == nil,
                let pool = key.template,
                UInt32(key.text.dropFirst(pool.text.count)) != nil
            else { return (key, spec) }
            let others = siblings[pool] ?? self.storedInstances(of: pool)
            siblings[pool] = others
            let model = others.first { submitted.isInstance(key, like: $1, $0) }?.1
            if let model, model.user == spec.user {
                spec.needsListedAccount = model.needsListedAccount
            }
            return (key, spec)
        }
    }

    /// Returns the specifications with which submitted definitions would be launched after an `apply`.
    func asLaunched(_ jobs: [(Key, JobSpec)]) -> [(Key, JobSpec)] {
        self.admitted(jobs).map { key, spec in
            guard let record = self.keys[key]?.record, let stored = record.job?.spec else {
                return (key, spec)
            }
            return (key, record.withUsedState(self.isNewOrChanged(key, spec) ? spec : stored))
        }
    }

    private func storedInstances(of pool: Key) -> [(Key, JobSpec)] {
        let instances = (self.index.pools[pool]?.all ?? []).compactMap { key -> (Key, JobSpec)? in
            guard let job = self.keys[key]?.record.job, !job.isTransient else { return nil }
            return (key, job.spec)
        }
        return Array(instances.prefix(Self.comparedSiblingCount))
    }

    func isNewOrChanged(_ key: Key, _ spec: JobSpec) -> Bool {
        guard var stored = self.keys[key]?.record.job?.spec else { return true }
        stored.role = spec.role
        return stored != spec
    }

    /// Returns the error for the first of the admitted `jobs` that breaks a rule.
    ///
    /// The `dropped` jobs end before these start.
    func admissionFailure(
        for jobs: [(Key, JobSpec)], areDeclared: Bool = false, dropping dropped: Set<Key> = []
    )
        -> APIFailure?
    {
        let changed = jobs.filter(self.isNewOrChanged)
        guard !changed.isEmpty else { return nil }
        let hazard =
            JobHazard.find(
                in: changed, areDeclared: areDeclared,
                beside: self.jobs(with: jobs, without: dropped)
            ).first
            ?? self.abandonedState(of: changed, dropping: dropped)
            ?? self.missingCgroups(for: changed)
        return hazard.map(APIFailure.init)
    }

    /// Returns the definitions that could share something on a host, as they would be after a request.
    private func jobs(with submitted: [(Key, JobSpec)], without dropped: Set<Key>)
        -> [(Key, JobSpec)]
    {
        submitted
            + self.hostResourceKeys.subtracting(dropped).subtracting(submitted.map(\.0)).sorted()
            .compactMap { key in self.keys[key]?.record.upcomingSpec.map { (key, $0) } }
    }

    /// Returns the host on which a job runs or has last run.
    func lastHost(of key: Key) -> HostName? {
        let record = self.keys[key]?.record
        return (record?.holder?.session ?? record?.lastOutcome?.session)?.host
    }

    /// Returns the hazard of a job that is pinned to another host than the one with its state.
    ///
    /// That state can also be a dropped job's, as in a rename.
    private func abandonedState(of jobs: [(Key, JobSpec)], dropping dropped: Set<Key>) -> JobHazard?
    {
        let inherited = self.localStates(of: dropped)
        for (key, spec) in jobs where !spec.plan[.state].isEmpty && !spec.hasMovableState {
            let pin = spec.placement.requiredHosts[0]
            for name in spec.plan[.state] {
                let sources = self.sources(of: name, for: key, inheriting: inherited)
                guard let source = sources.first, !sources.contains(where: { $0.host == pin })
                else {
                    continue
                }
                let end =
                    source.key == key
                    ? "'holdfast stop \(shell: key)', copy the directory, apply the file and start the job"
                    : "'holdfast delete \(shell: source.key)', copy the directory and apply the file"
                return JobHazard(
                    key: key, field: .hosts,
                    problem:
                        "its 'state_directory' '\(name)' is on \(source.host), and does not move to \(pin)",
                    remedy: "pin it to \(source.host); or run " + end)
            }
        }
        return nil
    }

    /// The state directories of a job, and the host that has them.
    typealias LocalState = (key: Key, names: [String], host: String)

    func localStates(of keys: Set<Key>) -> [LocalState] {
        keys.sorted().compactMap(self.localState)
    }

    /// Returns where a state directory is today: with the job itself, or for a new one, with dropped jobs.
    func sources(of name: String, for key: Key, inheriting inherited: [LocalState]) -> [LocalState]
    {
        (self.keys[key]?.record.job == nil ? inherited : self.localStates(of: [key])).filter {
            $0.names.contains(name)
        }
    }

    /// Returns the state directories of a declared job that nobody has stopped, and the host that has them.
    private func localState(of key: Key) -> LocalState? {
        guard let job = self.keys[key]?.record.job, !job.isTransient, !job.isStoppedByUser,
            !job.spec.plan[.state].isEmpty
        else { return nil }
        // A launch with that check has found a network file system.
        guard !job.spec.checks.contains(.stateDirectory) else { return nil }
        let host =
            job.spec.hasMovableState
            ? self.lastHost(of: key)
            : self.hosts.first { [$0.text] == job.spec.placement.requiredHosts }
        return host.map { (key, job.spec.plan[.state], $0.text) }
    }

    /// Returns the hazard of a job that only hosts without cgroups match (G33).
    private func missingCgroups(for jobs: [(Key, JobSpec)]) -> JobHazard? {
        let hosts = self.servers { session, _ in session.isOpen }
        guard self.isComplete, hosts.contains(where: \.lacksCgroups) else { return nil }
        for (key, spec) in jobs {
            guard let why = PlacementOrder.cgroupObstacle(to: spec.placement, among: hosts) else {
                continue
            }
            return JobHazard(
                key: key, field: .hosts,
                problem: why + ", so a job could outlive its guard and run twice",
                remedy: "give the guard a writable cgroup v2, as 'holdfast doctor' explains, or "
                    + "accept that with 'allow: {without_cgroups: [jobs]}' in the host configuration"
            )
        }
        return nil
    }
}

extension APIFailure {
    init(_ hazard: JobHazard) {
        self.init(
            status: 409, summary: "cannot accept job '\(hazard.key)'", why: hazard.problem,
            next: hazard.remedy + "; nothing was changed", exit: .badData)
    }
}

extension APIServiceContext {
    /// Returns the error for the first new or changed job for which an operator has chosen an unlisted account (G24).
    func accountFailure(for jobs: [(Key, JobSpec)]) -> APIFailure? {
        for (key, spec) in jobs where spec.needsListedAccount {
            guard let user = spec.user, !self.hostInfo.operatorUsers.contains(user),
                self.node.cache.isNewOrChanged(key, spec)
            else { continue }
            let refusal = HostJobLaunchPolicy.OperatorRefusal(unlisted: user)
            return APIFailure(
                status: 403, summary: "an operator cannot declare job '\(key)'", why: refusal.why,
                next: refusal.remedy + "; nothing was changed", exit: .notPermitted)
        }
        return nil
    }
}
