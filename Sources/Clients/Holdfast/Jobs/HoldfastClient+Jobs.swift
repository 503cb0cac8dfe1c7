public import HoldfastAPI

/// Operations on jobs, each of which runs at most once in the cluster at a time.
extension HoldfastClient {
    /// Returns the state and location of a job or lock, and starts an on-demand job if necessary.
    ///
    /// The status is read from a quorum, so it was current at some point during the call.
    ///
    ///     let job = try await holdfast.whereis("billing")
    ///     if let host = job.host, let pid = job.pid {
    ///         print("billing runs on \(host) as process \(pid)")
    ///     }
    ///
    /// - Parameters:
    ///   - key: The key of a job or lock.
    ///   - wait: How long to wait for the job to be ready, up to one hour. When the time is up, the
    ///     current status is returned.
    ///   - startIfNeeded: Whether to start the job if it is an on-demand job.
    /// - Returns: The status of the job or lock.
    /// - Throws: ``HoldfastError/Code/notFound`` if no job or lock has this key;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func whereis(
        _ key: String, wait: Duration? = nil, startIfNeeded: Bool = true
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.describe(key, wait: wait, startIfNeeded: startIfNeeded)
    }

    /// Returns the state and location of a job or lock from the local host's cache.
    ///
    /// The read works without a quorum, but the result may be stale.
    ///
    /// - Parameter key: The key of a job or lock.
    /// - Returns: The cached status.
    /// - Throws: ``HoldfastError/Code/notFound`` if the cache does not contain the key.
    public func whereisStale(_ key: String) async throws(HoldfastError) -> KeyDocument {
        try await self.describe(key, stale: true)
    }

    /// Returns the full status of a job, lock or queue, with its definition and its last run.
    ///
    /// - Parameters:
    ///   - key: The key of a job, lock or queue.
    ///   - stale: Whether to read from the local host's cache instead of a quorum.
    ///   - wait: How long to wait for the job to be ready, up to one hour.
    ///   - startIfNeeded: Whether to start the job if it is an on-demand job.
    /// - Returns: The status when the wait ends.
    /// - Throws: ``HoldfastError/Code/notFound`` if the key does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func describe(
        _ key: String, stale: Bool = false, wait: Duration? = nil, startIfNeeded: Bool = false
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.call(
            EndpointRequest(.getKey, key).with(.start, startIfNeeded).with(.stale, stale)
                .with(.wait, wait?.clampedTimeout))
    }

    /// Lists the jobs and locks in the local host's cache, sorted by key.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum, unless `stale` is set.
    public func keys(stale: Bool = false) async throws(HoldfastError) -> [KeyDocument] {
        try await self.call(EndpointRequest(.listKeys).with(.stale, stale)).keys.filter {
            !$0.isClusterAlerts
        }
    }

    /// Lists the outcomes of a job's recent runs, oldest first.
    ///
    /// If `stale` is set, they are read from the local host's cache.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func runs(of key: String, stale: Bool = false) async throws(HoldfastError) -> RunList {
        try await self.call(EndpointRequest(.listRuns, key).with(.stale, stale))
    }

    /// Returns the process of a key once it is ready, and starts it from `job` if there is none.
    ///
    /// Any number of callers on any hosts get the same process. One that exists keeps its own definition, and so
    /// does a job from a jobs file or the key of a stored template. `restart` defaults to `on-failure`. A job
    /// that has ended is forgotten after a day.
    ///
    ///     let worker = try await holdfast.run("worker/7", ["command": ["/opt/shop/worker"], "port": ["timeout": "10s"]])
    ///     let socket = try await holdfast.connect("worker/7")
    ///
    /// - Parameters:
    ///   - key: The key of the job, 1 to 255 bytes without control characters.
    ///   - job: The fields of a job in a jobs file, except `schedule`. See ``JobValue``.
    ///   - wait: How long to wait for the job to be ready, up to one hour.
    /// - Returns: The location of the process.
    /// - Throws: ``HoldfastError/Code/invalidRequest``, with the name of the field, if the definition is invalid;
    ///   ``HoldfastError/Code/notReady`` if the run that this call started has ended, or the wait is over;
    ///   ``HoldfastError/Code/conflict`` if the key belongs to a lock or a queue, or the job is stopped
    ///   or has reached its restart limit; ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func run(_ key: String, _ job: JobDocument, wait: Duration = .seconds(30))
        async throws(HoldfastError) -> JobProcess
    {
        try await self.call(
            EndpointRequest(.runJob, key, body: job).with(.wait, wait.clampedTimeout).with(
                .requireReady, true)
        ) { try JobProcess($0) }
    }

    /// Starts an existing job.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - wait: How long to wait for the job to be ready, up to one hour. `nil` does not wait.
    /// - Returns: The status of the job when the wait ends.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func start(
        _ key: String, wait: Duration? = .seconds(30)
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.performJobAction(.startJob, key, wait)
    }

    /// Stops a job and keeps its definition.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - wait: How long to wait for the job to exit, up to one hour. `nil` does not wait.
    /// - Returns: The status of the job when the wait ends.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func stop(
        _ key: String, wait: Duration? = .seconds(30)
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.performJobAction(.stopJob, key, wait)
    }

    /// Stops a job and starts it again after it has exited.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - wait: How long to wait for the new run to be ready, up to one hour. `nil` does not wait.
    /// - Returns: The status of the job when the wait ends.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func restart(
        _ key: String, wait: Duration? = .seconds(30)
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.performJobAction(.restartJob, key, wait)
    }

    /// Reloads a running job with the signal or the command in its `reload` field.
    ///
    /// The request is never delivered twice.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - token: The fencing token that the run must have. `nil` selects the current run.
    ///   - timeout: How long to wait for a reload command to exit, up to one hour.
    /// - Returns: The status of the run that was reloaded.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if it is not running or has no `reload` field;
    ///   ``HoldfastError/Code/busy`` if it is starting, frozen or already reloading;
    ///   ``HoldfastError/Code/commandFailed`` if its reload command failed.
    @discardableResult
    public func reload(
        _ key: String, token: FencingToken? = nil, timeout: Duration = .seconds(120)
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.call(
            EndpointRequest(.reloadJob, key).with(.runToken, token?.rawValue)
                .with(.wait, timeout.clampedTimeout))
    }

    /// Sends a signal to the main process of a job, which may still be starting.
    ///
    /// The signal is never delivered twice.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - signal: The name or number of the signal, such as `USR1`.
    ///   - token: The fencing token that the run must have. `nil` selects the current run.
    /// - Returns: The status of the run before it received the signal.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if it is not running; ``HoldfastError/Code/busy`` if it is
    ///   frozen or has no process yet; ``HoldfastError/Code/invalidRequest`` if the signal is
    ///   unknown.
    @discardableResult
    public func signal(
        _ key: String, _ signal: String, token: FencingToken? = nil
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.call(
            EndpointRequest(.signalJob, key).with(.signalName, signal)
                .with(.runToken, token?.rawValue))
    }

    /// Stops a job and deletes its definition.
    ///
    /// - Parameter key: The key of the job.
    /// - Returns: The last status of the job.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func deleteJob(_ key: String) async throws(HoldfastError) -> KeyDocument {
        try await self.call(EndpointRequest(.deleteJob, key))
    }

    private func performJobAction(
        _ endpoint: Endpoint<Void, KeyDocument>, _ key: String, _ wait: Duration?
    ) async throws(HoldfastError) -> KeyDocument {
        try await self.call(EndpointRequest(endpoint, key).with(.wait, wait?.clampedTimeout))
    }
}
