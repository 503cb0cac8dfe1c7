public import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder

extension HoldfastClient {
    /// Starts a deployment that creates or updates jobs, and restarts those whose definition has changed.
    ///
    ///     let job = try JobDocument(json: #"{"shell": "backup", "schedule": {"every": "1h"}}"#)
    ///     let result = try await holdfast.apply([.init(key: "backup", job: job)])
    ///     let outcome = try await holdfast.deployment(result.deployment.number, wait: .seconds(600))
    ///
    /// The call returns once every change that waits for nothing has been made. The cluster then continues by
    /// itself: it waits for migrations, and changes the instances of a pool one at a time.
    ///
    /// - Parameters:
    ///   - jobs: The definitions, each of which can have every field of a jobs file.
    ///   - prune: The jobs to delete, which exit before any new job starts.
    ///   - options: How the deployment proceeds.
    /// - Returns: The deployment, and its planned effect on each job in the order of `jobs` and `prune`.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if a definition is invalid;
    ///   ``HoldfastError/Code/conflict`` if a key, port or socket is in use, or a job has another revision;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum. No job changes unless the outcome is unknown.
    public func apply(
        _ jobs: [ApplyRequest.Job], prune: [ApplyRequest.Deletion] = [],
        options: DeploymentOptions = DeploymentOptions()
    ) async throws(HoldfastError) -> ApplyResult {
        try await self.apply(jobs, prune: prune, sets: nil, options: options) { _ in }
    }

    /// Starts a deployment after which some sets have exactly these jobs, as `holdfast apply` does.
    ///
    ///     let jobs = [ApplyRequest.Job(key: "backup", job: job, set: "shop")]
    ///     let result = try await holdfast.apply(jobs, sets: .init(prune: true))
    ///
    /// The cluster finds the dropped jobs, and lets them exit before a new one starts.
    ///
    /// - Parameters:
    ///   - jobs: All definitions of the sets, each with its set.
    ///   - prune: The dropped jobs that may be deleted, unless `sets` allows that for all.
    ///   - sets: Further sets, and what may happen to their jobs.
    ///   - options: How the deployment proceeds.
    /// - Returns: The deployment, and its planned effect on `jobs`, `prune` and the other jobs of the sets.
    /// - Throws: The errors of ``apply(_:prune:options:)``, and ``HoldfastError/Code/conflict`` if the request
    ///   would change another set, or drop a job without permission.
    public func apply(
        _ jobs: [ApplyRequest.Job], prune: [ApplyRequest.Deletion] = [], sets: ApplyRequest.Sets,
        options: DeploymentOptions = DeploymentOptions()
    ) async throws(HoldfastError) -> ApplyResult {
        try await self.apply(jobs, prune: prune, sets: sets, options: options) { _ in }
    }

    /// Starts a deployment, and passes the number of jobs sent to `progress` between two requests.
    package func apply(
        _ jobs: [ApplyRequest.Job], prune: [ApplyRequest.Deletion], sets: ApplyRequest.Sets?,
        options: DeploymentOptions, progress: @Sendable (Int) -> Void
    ) async throws(HoldfastError) -> ApplyResult {
        var batches = ApplyBatches(jobs, prune, sets)
        var result = try await self.call(EndpointRequest(.applyJobs, bytes: batches.next(options)))
        while !batches.isEmpty {
            progress(result.results.count)
            let number = result.deployment.number
            let next = try await self.call(
                EndpointRequest(.applyJobs, bytes: batches.next(of: number)))
            result.deployment = next.deployment
            result.results += next.results
        }
        return result
    }

    /// Returns what a deployment would do, without starting it.
    package func plan(_ jobs: [ApplyRequest.Job], sets: ApplyRequest.Sets, showsEnvironment: Bool)
        async throws(HoldfastError) -> PlanDocument
    {
        var (batches, plan) = (ApplyBatches(jobs, [], sets), PlanDocument())
        repeat {
            let part = try await self.call(
                EndpointRequest(.planJobs, bytes: batches.next()).with(
                    .showsEnvironment, showsEnvironment))
            plan = PlanDocument(jobs: plan.jobs + part.jobs, refusal: plan.refusal ?? part.refusal)
        } while !batches.isEmpty
        return plan
    }

    /// Returns the progress of a deployment, after waiting at most `wait` for its end.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if there is no such deployment among the last 128;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func deployment(_ number: UInt64, wait: Duration? = nil) async throws(HoldfastError)
        -> DeploymentDocument
    {
        try await self.call(EndpointRequest(.getDeployment, "\(number)").with(.wait, wait))
    }
}

/// Splits the body of `PUT /v1/jobs` into requests.
private struct ApplyBatches {
    private var jobs: ArraySlice<ApplyRequest.Job>
    private var prune: ArraySlice<ApplyRequest.Deletion>
    private var sets: ApplyRequest.Sets?

    init(_ jobs: [ApplyRequest.Job], _ prune: [ApplyRequest.Deletion], _ sets: ApplyRequest.Sets?) {
        (self.jobs, self.prune, self.sets) = (jobs[...], prune[...], sets)
        let names = Set(((sets?.names ?? []) + jobs.compactMap(\.set)).map { ByteEqualString($0) })
        self.sets?.names = names.sorted().map(\.text)
        self.sets?.keys = jobs.map(\.key)
    }

    var isEmpty: Bool { self.jobs.isEmpty && self.prune.isEmpty }

    /// Removes as many jobs as fit in one request, and at least one, and encodes that request.
    mutating func next(_ options: DeploymentOptions? = nil, of deployment: UInt64? = nil)
        throws(JSONError) -> [UInt8]
    {
        var bytes = [UInt8(ascii: "{")]
        if let sets {
            bytes += Array(#""sets":"#.utf8) + (try JSON.encode(sets)) + [UInt8(ascii: ",")]
        }
        bytes += #""jobs":["#.utf8
        var isFirst = true
        func append<Item: Encodable>(_ items: inout ArraySlice<Item>) throws(JSONError) {
            var count = 0
            for item in items.prefix(Limits.jobsPerCall) {
                let text = try JSON.encode(item)
                // The rest of the limit is for the other fields.
                guard isFirst || bytes.count + text.count + 512 <= ApplyRequest.byteLimit else {
                    break
                }
                if count > 0 { bytes.append(UInt8(ascii: ",")) }
                bytes += text
                (count, isFirst) = (count + 1, false)
            }
            items = items.dropFirst(count)
        }
        try append(&self.jobs)
        bytes += #"],"prune":["#.utf8
        if self.jobs.isEmpty { try append(&self.prune) }
        bytes += #"],"more":\#(!self.isEmpty)"#.utf8
        if let options { bytes += Array(#","options":"#.utf8) + (try JSON.encode(options)) }
        if let deployment { bytes += #","deployment":\#(deployment)"#.utf8 }
        return bytes + [UInt8(ascii: "}")]
    }
}
