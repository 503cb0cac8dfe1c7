public import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON

extension HoldfastClient {
    /// Creates or updates jobs, and restarts those whose definition has changed.
    ///
    ///     let job = try JobDocument(json: #"{"shell": "backup", "schedule": {"every": "1h"}}"#)
    ///     try await holdfast.apply([.init(key: "backup", job: job)])
    ///
    /// A long list is split into several requests. The failure of a later request is reported in
    /// the results of its jobs and of all jobs that were not attempted.
    ///
    /// - Parameter jobs: The definitions, each of which can have every field of a jobs file.
    /// - Returns: The outcome of each job, in the order of `jobs`.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if a definition is invalid;
    ///   ``HoldfastError/Code/conflict`` if a key, port or socket is in use;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func apply(_ jobs: [ApplyRequest.Job]) async throws(HoldfastError) -> ApplyResult {
        try await self.apply(jobs) { _ in }
    }

    /// Applies jobs, and passes the number of finished jobs to `progress` between two requests.
    package func apply(_ jobs: [ApplyRequest.Job], progress: @Sendable (Int) -> Void)
        async throws(HoldfastError) -> ApplyResult
    {
        var rows: [ApplyResult.JobResult] = []
        var remaining = jobs[...]
        repeat {
            if !rows.isEmpty { progress(rows.count) }
            var batch = remaining.prefix(0)
            do {
                rows += try await self.call(Self.request(forPrefixOf: &remaining, &batch)).results
            } catch {
                guard !rows.isEmpty else { throw error }
                let isUnknown = error.outcome == .unknown || error.code == .busy
                rows += batch.map {
                    .init(key: $0.key, outcome: isUnknown ? .unknown : .failed, error: error.cause)
                }
                rows += remaining.map {
                    .init(
                        key: $0.key, outcome: .failed,
                        error: "not attempted because of an earlier error")
                }
                break
            }
        } while !remaining.isEmpty
        return ApplyResult(results: rows)
    }

    /// Moves the longest prefix of `jobs` that fits in one request to `batch`, and encodes it.
    ///
    /// The batch includes the first job even if that job exceeds the size limit.
    private static func request(
        forPrefixOf jobs: inout ArraySlice<ApplyRequest.Job>,
        _ batch: inout ArraySlice<ApplyRequest.Job>
    ) throws(JSONError) -> EndpointRequest<ApplyResult> {
        var (bytes, count) = (Array(#"{"jobs":["#.utf8), 0)
        for job in jobs.prefix(Limits.jobsPerCall) {
            let text = try JSON.encode(job)
            guard count == 0 || bytes.count + text.count + 3 <= ApplyRequest.byteLimit else {
                break
            }
            if count > 0 { bytes.append(UInt8(ascii: ",")) }
            bytes += text
            count += 1
        }
        (batch, jobs) = (jobs.prefix(count), jobs.dropFirst(count))
        return EndpointRequest(.applyJobs, bytes: bytes + Array("]}".utf8))
    }
}
