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
    ///   - prune: The jobs to delete after all changes have succeeded.
    ///   - options: How the deployment proceeds.
    /// - Returns: The deployment, and its planned effect on each job in the order of `jobs` and `prune`.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if a definition is invalid;
    ///   ``HoldfastError/Code/conflict`` if a key, port or socket is in use, or a job has another revision;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum. No job changes unless the outcome is unknown.
    public func apply(
        _ jobs: [ApplyRequest.Job], prune: [ApplyRequest.Deletion] = [],
        options: DeploymentOptions = DeploymentOptions()
    ) async throws(HoldfastError) -> ApplyResult {
        try await self.apply(jobs, prune: prune, options: options) { _ in }
    }

    /// Starts a deployment, and passes the number of jobs sent to `progress` between two requests.
    package func apply(
        _ jobs: [ApplyRequest.Job], prune: [ApplyRequest.Deletion], options: DeploymentOptions,
        progress: @Sendable (Int) -> Void
    ) async throws(HoldfastError) -> ApplyResult {
        var (jobs, prune) = (jobs[...], prune[...])
        var result = try await self.call(Self.nextBatch(&jobs, &prune, options, of: nil))
        while !jobs.isEmpty || !prune.isEmpty {
            progress(result.results.count)
            let number = result.deployment.number
            let next = try await self.call(Self.nextBatch(&jobs, &prune, nil, of: number))
            result.deployment = next.deployment
            result.results += next.results
        }
        return result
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

    /// Removes as many jobs as fit in one request, and at least one, and encodes that request.
    private static func nextBatch(
        _ jobs: inout ArraySlice<ApplyRequest.Job>,
        _ prune: inout ArraySlice<ApplyRequest.Deletion>,
        _ options: DeploymentOptions?, of deployment: UInt64?
    ) throws(JSONError) -> EndpointRequest<ApplyResult> {
        var bytes = Array(#"{"jobs":["#.utf8)
        func append<Item: Encodable>(_ items: inout ArraySlice<Item>) throws(JSONError) {
            var count = 0
            for item in items.prefix(Limits.jobsPerCall) {
                let text = try JSON.encode(item)
                // The rest of the limit is for the other fields.
                guard bytes.count < 32 || bytes.count + text.count + 512 <= ApplyRequest.byteLimit
                else { break }
                if count > 0 { bytes.append(UInt8(ascii: ",")) }
                bytes += text
                count += 1
            }
            items = items.dropFirst(count)
        }
        try append(&jobs)
        bytes += #"],"prune":["#.utf8
        if jobs.isEmpty { try append(&prune) }
        bytes += #"],"more":\#(!jobs.isEmpty || !prune.isEmpty)"#.utf8
        if let options { bytes += Array(#","options":"#.utf8) + (try JSON.encode(options)) }
        if let deployment { bytes += #","deployment":\#(deployment)"#.utf8 }
        return EndpointRequest(.applyJobs, bytes: bytes + [UInt8(ascii: "}")])
    }
}
