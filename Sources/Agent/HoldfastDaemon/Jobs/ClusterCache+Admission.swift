import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastSpec

/// Holds new and changed definitions to rules from which stored jobs are spared (C42).
///
/// The cache must be complete, because a job that it lacks counts as new.
extension ClusterCache {
    /// The number of instances of a pool with which a new one is compared.
    private static let comparedSiblingCount = 8
    /// The number of jobs that `holdfast status` names for each field.
    private static let listedHazardCount = 100

    /// Returns the specifications to store for submitted definitions.
    ///
    /// A further instance of a pool is as strict as the stored ones.
    func admitted(_ jobs: [(Key, JobSpec)]) -> [(Key, JobSpec)] {
        var siblings: [Key: [(Key, JobSpec)]] = [:]
        return jobs.map { key, spec in
            let stored = self.keys[key]?.record.job?.spec
            guard stored == nil, let pool = key.template else {
                return (key, spec.admitted(over: stored))
            }
            let others = siblings[pool] ?? self.storedInstances(of: pool)
            siblings[pool] = others
            var admitted = spec.admitted(over: nil)
            // An instance's name could itself be a command, if an operator chose it.
            let isNumbered = UInt32(key.text.dropFirst(pool.text.count)) != nil
            let model = others.first { otherKey, other in
                (!other.isStrict || admitted.needsListedAccount)
                    && spec.isInstance(key, like: other, otherKey)
            }?.1
            if model?.isStrict == false { admitted = spec.admitted(over: spec) }
            if let model, isNumbered, model.user == spec.user, !model.needsListedAccount {
                admitted.needsListedAccount = false
            }
            return (key, admitted)
        }
    }

    /// Returns some instances of a pool, and first those that are not strict.
    private func storedInstances(of pool: Key) -> [(Key, JobSpec)] {
        let instances = (self.index.pools[pool]?.all ?? []).compactMap { key -> (Key, JobSpec)? in
            guard let job = self.keys[key]?.record.job, !job.isTransient else { return nil }
            return (key, job.spec)
        }
        return Array(
            (instances.filter { !$1.isStrict } + instances.filter(\.1.isStrict)).prefix(
                Self.comparedSiblingCount))
    }

    /// Returns whether an admitted definition is one to which the rules apply.
    func isNewOrChanged(_ key: Key, _ spec: JobSpec) -> Bool {
        guard var stored = self.keys[key]?.record.job?.spec else {
            return spec.isStrict || spec.isClusterAlerts
        }
        stored.role = spec.role
        return stored != spec
    }

    /// Returns admitted definitions as the hosts must check them: strict if they are new or changed.
    func underPresentRules(_ jobs: [(Key, JobSpec)]) -> [(Key, JobSpec)] {
        jobs.map { key, spec in
            (key, self.isNewOrChanged(key, spec) ? spec.admitted(over: nil) : spec)
        }
    }

    /// Returns the error for the first new or changed job in whose source the client has found an error.
    func objectionFailure(in request: DeploymentRequest) -> APIFailure? {
        for job in request.jobs {
            guard let (problem, remedy) = job.objection, let spec = job.target.spec,
                self.isNewOrChanged(job.key, spec)
            else { continue }
            return APIFailure(
                JobHazard(key: job.key, field: .command, problem: problem, remedy: remedy))
        }
        return nil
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
        // The launches of a strict job that can move have found a network file system.
        let host =
            job.spec.hasMovableState
            ? job.spec.isStrict ? nil : self.lastHost(of: key)
            : self.hosts.first { [$0.text] == job.spec.placement.requiredHosts }
        return host.map { (key, job.spec.plan[.state], $0.text) }
    }

    /// Returns the hazard of a job that only hosts without cgroups match (G33).
    private func missingCgroups(for jobs: [(Key, JobSpec)]) -> JobHazard? {
        let hosts = self.servers { session, _ in session.isOpen }
        guard self.isComplete, hosts.contains(where: \.lacksCgroups) else { return nil }
        for (key, spec) in jobs where !spec.isClusterAlerts {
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

    /// Returns the warnings about the stored jobs whose next change would be refused.
    ///
    /// It takes time linear in the number of jobs, so it must not run on an event loop.
    static func warnings(aboutSpared records: [(Key, KeyRecord)]) -> [String] {
        let jobs = records.compactMap { key, record -> (Key, JobSpec)? in
            guard let job = record.job, !job.isTransient, !record.isTemplateKey,
                !ReservedKeyPrefixes.isReserved(key.text)
            else { return nil }
            return (key, job.spec)
        }
        let spared = jobs.filter { !$1.isStrict }
        let reasons =
            JobHazard.find(in: spared, beside: jobs).map { ("'\($0.field.rawValue)'", $0.key) }
            + spared.filter { $1.role == .operator && $1.user != nil }.map {
                (
                    "'user', if an operator makes it and 'access.operator_users' lacks that account",
                    $0.0
                )
            }
            + spared.filter { $1.user == nil && !$1.plan.environmentFiles.isEmpty }.map {
                ("'env_file' without 'user', unless the default account may read it", $0.0)
            }
            + spared.filter(\.1.hasMovableState).map {
                ("'state_directory', unless it is on a network file system", $0.0)
            }
        return Dictionary(grouping: reasons, by: \.0).map { reason, jobs in
            let keys = Set(jobs.map(\.1))
            let names = keys.sorted().prefix(Self.listedHazardCount).map(\.text)
            let more = keys.count > names.count ? " and \(keys.count - names.count) more" : ""
            return "the next change of these jobs will be refused because of \(reason): "
                + names.joined(separator: ", ") + more
                + ". The changelog and 'holdfast check FILE' say what to write"
        }.sorted()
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
