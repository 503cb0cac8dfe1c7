import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastServer

extension DeploymentService {
    /// Registers the handlers that start and report deployments.
    ///
    /// `policy` decides which users and groups an operator may choose for a job.
    func register(
        with router: Router, _ admission: WriteAdmission, policy: HostJobLaunchPolicy,
        prerequisites: PrerequisiteService
    ) {
        router.handle(.applyJobs) { request in
            let role = request.role
            let rights = PrivilegeEscalationCheck(for: request, policy)
            let isFree = self.node.cache.isFreeSequence
            request.decode(inBackground: true) { body in
                let batch = try Self.request(body, as: role, isFree)
                try rights.check(batch.definitions)
                if batch.isLast, batch.continues == nil,
                    batch.sets?.declared.count ?? 0 > body.jobs.count
                {
                    throw APIFailure.invalidBody("sets.keys", "it has a key that no batch defines")
                }
                return batch
            } then: { batch in
                self.compareWithStoredJobs(batch, onFailure: request.fail) {
                    self.admit($0, for: request, admission, asking: prerequisites)
                }
            }
        }
        router.handle(.planJobs) { request in
            let role = request.role
            let rights = PrivilegeEscalationCheck(for: request, policy)
            let isFree = self.node.cache.isFreeSequence
            let mayWrite = request.access.mayWrite(request.peer)
            request.decode(inBackground: true) { body -> (DeploymentRequest, APIFailure?) in
                let batch = try Self.request(body, as: role, isFree)
                do throws(APIFailure) {
                    if mayWrite { try rights.check(batch.definitions) }
                    return (batch, nil)
                } catch {
                    return (batch, error)
                }
            } then: { batch, denial in
                request.withRedactionPolicy { redaction in
                    self.compareWithStoredJobs(batch, onFailure: request.fail) {
                        self.plan(
                            $0, denial: denial, for: request, redaction,
                            asking: mayWrite ? prerequisites : nil)
                    }
                }
            }
        }
        router.handle(.undoJobs) { request in
            let rights = PrivilegeEscalationCheck(for: request, policy)
            request.decode { body in
                let keys = try Self.keys(body.keys)
                let options = try Self.options(body.options, .undo, as: request.role)
                self.planUndo(of: keys, to: body.revision, as: request.role) { plan in
                    guard case .success(let jobs) = plan else {
                        if case .failure(let failure) = plan { request.fail(failure) }
                        return
                    }
                    let changed = jobs.compactMap { job in
                        job.restoredRevision == nil ? nil : job.target.spec.map { (job.key, $0) }
                    }
                    request.inBackground {
                        try rights.check(changed, action: "restore job")
                    } then: {
                        self.admit(Self.request(options, jobs), for: request, admission)
                    }
                }
            }
        }
        router.handle(.restartJobs) { request in
            request.decode { body in
                let keys = try Self.keys(body.keys)
                let options = try Self.options(body.options, .restart, as: request.role)
                self.checkRestart(of: keys) { failure in
                    if let failure { return request.fail(failure) }
                    self.admit(
                        Self.request(options, keys.map { .init($0, .restart) }), for: request,
                        admission)
                }
            }
        }
        router.handle(.getDeployment) { request in
            request.cancelOnDisconnect(
                self.wait(for: request[.deployment], within: request[.wait], until: { !$0.isOpen })
                {
                    request.reply($0.map { DeploymentDocument($0, self.node.cache) })
                })
        }
        router.handle(.listDeploymentJobs) { request in
            request.withRedactionPolicy { redaction in
                request.paginate { self.jobs(of: request[.deployment], $0, for: redaction, $1) }
            }
        }
    }

    private func admit<Body>(
        _ deployment: DeploymentRequest,
        for request: APIRequest<Body, ApplyResult>, _ admission: WriteAdmission,
        asking hosts: PrerequisiteService? = nil
    ) {
        let defined = deployment.jobs.filter { $0.target.action == .define }.map(\.key)
        admission.admit(
            .jobs(defined, in: self.node.cache), for: request, else: "cannot apply the jobs"
        ) {
            // A request whose client has given up must not win over a newer one.
            guard request.isActive else { return }
            request.cancelOnDisconnect(
                self.deploy(deployment, asking: hosts, auditor: request.auditor, request.reply))
        }
    }

    /// Passes on a request with the specifications to store, which depend on the other instances of a pool (G24).
    private func compareWithStoredJobs(
        _ request: DeploymentRequest, onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping (DeploymentRequest) -> Void
    ) {
        self.context.requireCompleteCache(Self.summary(ofRefused: request), onFailure) {
            var request = request
            let cache = self.node.cache
            var specs = cache.admitted(request.definitions).makeIterator()
            for (index, job) in request.jobs.enumerated() where job.target.spec != nil {
                guard let (key, spec) = specs.next() else { break }
                let record = cache.keys[key]?.record
                var target = DeploymentTarget(spec, set: job.target.set, over: record?.job)
                target.isComplete =
                    record?.hasEarlierSuccess(of: spec) {
                        RevisionHistory(in: cache.entries[RevisionHistory.entry(of: key)]?.record)
                    } == true
                request.jobs[index].target = target
            }
            request.sets?.addFormerSetsOfOtherHosts(in: cache)
            body(request)
        }
    }

    private static func request(_ options: Deployment.Options, _ jobs: [DeploymentRequest.Job])
        -> DeploymentRequest
    {
        DeploymentRequest(options, jobs, nonce: .random(in: 0...UInt64.max))
    }

    private static func request(
        _ body: ApplyRequest, as role: JobRole,
        _ isFree: (IDSequenceName) -> Bool
    )
        throws(APIFailure) -> DeploymentRequest
    {
        var specs = try JobService.jobs(in: body)
        for index in specs.indices {
            specs[index].1.role = role
            specs[index].1.settleSequenceKind(isFree: isFree)
        }
        var defaultSet: String?
        if let names = body.sets?.names, !names.isEmpty, !body.jobs.isEmpty,
            body.jobs.contains(where: { $0.set == nil })
        {
            guard names.count == 1 else {
                throw .invalidBody("jobs", "with several sets, each job must name its own")
            }
            defaultSet = names[0]
        }
        var jobs: [DeploymentRequest.Job] = []
        for (index, job) in body.jobs.enumerated() {
            if let why = job.set.flatMap(JobRevisionInfo.validationError(forSet:)) {
                throw .invalidBody("jobs[\(index)].set", why)
            }
            let (key, spec) = specs[index]
            jobs.append(
                .init(
                    key, DeploymentTarget(spec, set: job.set ?? defaultSet),
                    ifRevision: job.ifRevision))
        }
        let pruned = body.prune ?? []
        let defined = Set(specs.map(\.0))
        for (index, key) in try JobService.keys(pruned.map(\.key), in: "prune", field: ".key")
            .enumerated()
        {
            guard !defined.contains(key) else {
                throw .invalidBody("prune[\(index)]", "'\(key)' is also in 'jobs'")
            }
            jobs.append(.init(key, .delete, ifRevision: pruned[index].ifRevision))
        }
        guard body.deployment == nil || body.options == nil else {
            throw .invalidBody("options", "only the first batch of a deployment can set them")
        }
        var request = Self.request(try Self.options(body.options, .apply, as: role), jobs)
        request.continues = body.deployment
        request.isLast = body.more != true
        if let sets = body.sets { request.sets = try Self.sets(sets, of: request) }
        return request
    }

    private static func sets(_ body: ApplyRequest.Sets, of request: DeploymentRequest)
        throws(APIFailure) -> JobSets
    {
        func keys(_ names: [String]?, _ field: String) throws(APIFailure) -> Set<Key> {
            let keys = (names ?? []).compactMap { try? Key($0) }
            guard keys.count == names?.count ?? 0 else {
                throw .invalidBody("sets.\(field)", "one of the keys is invalid")
            }
            return Set(keys)
        }
        guard body.keys != nil || (request.isLast && request.continues == nil) else {
            throw .invalidBody("sets.keys", "each of several batches must list the keys of all")
        }
        let names = body.names ?? []
        let adopted = body.adopt ?? []
        let former = body.former ?? []
        if let why = (names + adopted + former).lazy.compactMap(
            JobRevisionInfo.validationError(forSet:)
        )
        .first {
            throw .invalidBody("sets", why)
        }
        var sets = JobSets(
            names + request.jobs.compactMap(\.target.set),
            declaring: try keys(body.keys, "keys").union(request.definitions.map(\.0)))
        guard (adopted.isEmpty && former.isEmpty) || !sets.names.isEmpty else {
            throw .invalidBody("sets.adopt", "the request has no set that could adopt another")
        }
        sets.adopted = Set(adopted.map { ByteEqualString($0) })
        sets.former = Set(former.map { ByteEqualString($0) })
        sets.counted = try keys(body.counted, "counted")
        sets.prunes = body.prune == true
        sets.overrides = body.overrides == true
        return sets
    }

    private static func keys(_ names: [String]) throws(APIFailure) -> [Key] {
        guard !names.isEmpty else { throw .invalidBody("keys", "the list is empty") }
        return try JobService.keys(names, in: "keys")
    }

    private static func options(
        _ body: DeploymentOptions?, _ kind: Deployment.Kind, as role: JobRole
    )
        throws(APIFailure) -> Deployment.Options
    {
        func duration(_ seconds: Double?, _ name: String) throws(APIFailure) -> Duration? {
            guard let seconds else { return nil }
            guard (0...3600).contains(seconds) else {
                throw .invalidBody("options.\(name)", "it must be between 0 and 3600")
            }
            return .milliseconds(Int64((seconds * 1000).rounded()))
        }
        var options = Deployment.Options(kind)
        options.role = role
        options.revertsOnFailure = body?.autoRevert == true
        options.skipsTicks = body?.skipTicks == true
        guard kind == .apply || !options.revertsOnFailure else {
            throw .invalidBody("options.auto_revert", "only PUT /v1/jobs accepts it")
        }
        options.timeout = try duration(body?.timeoutSeconds, "timeout_seconds")
        if let time = try duration(body?.minHealthySeconds, "min_healthy_seconds") {
            options.minimumHealthyTime = time
        }
        return options
    }

}

extension DeploymentRequest {
    fileprivate var definitions: [(Key, JobSpec)] {
        self.jobs.compactMap { job in job.target.spec.map { (job.key, $0) } }
    }
}
