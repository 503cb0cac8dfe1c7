internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// Waits for jobs to become ready, and tells the user what the wait is for.
extension HoldfastClient {
    /// How long a start may take before its progress is printed.
    private static let progressDelay = Duration.seconds(3)

    /// Sends a request that starts a job, and waits until the job is ready.
    ///
    /// - Parameters:
    ///   - key: The job.
    ///   - verb: The action, which completes "waiting for web to …".
    ///   - options: The user's options for the wait.
    ///   - request: Builds the request, to which the `wait` parameter is added.
    /// - Returns: The job's status when the wait ends.
    /// - Throws: `APIFailure` if a request fails.
    func start(
        _ key: Key, _ verb: String, _ options: WaitOptions,
        with request: @autoclosure () throws -> EndpointRequest<KeyDocument>
    ) throws -> KeyDocument {
        try TerminalWaitNotice.during("\(key) to \(verb)", progress: self.progress(of: key)) {
            let document = try self.send(request().with(.wait, options.timeout))
            guard options.limit == nil, !options.noWait, document.inProgress == true else {
                return document
            }
            return try self.waitForCurrentRun(key, document)
        }
    }

    /// Waits until a run of a job with a token above `token` is ready, or the job has ended.
    ///
    /// A `timeout` of `nil` selects the default of `StartTimeout`.
    ///
    /// - Returns: The job's status when the wait ends.
    /// - Throws: `APIFailure` if the status cannot be read.
    func waitUntilReady(_ key: Key, above token: Token, timeout: Duration?) throws(APIFailure)
        -> KeyDocument
    {
        try TerminalWaitNotice.during("\(key) to start", progress: self.progress(of: key)) {
            Result { () throws(APIFailure) in
                try self.awaitRun(
                    of: key, above: token, StartTimeout(timeout, above: token), since: .now)
            }
        }.get()
    }

    /// Continues a wait whose default limit has passed, for as long as the job makes progress.
    ///
    /// - Throws: `APIFailure` if the status cannot be read.
    func waitForCurrentRun(_ key: Key, _ document: KeyDocument) throws(APIFailure) -> KeyDocument {
        let elapsed = StartTimeout.defaultLimit
        let timeout = StartTimeout(nil, above: document.last?.token ?? 0, elapsed: elapsed)
        return try self.awaitRun(of: key, above: 0, timeout, since: .now - elapsed)
    }

    private func awaitRun(
        of key: Key, above token: Token, _ timeout: StartTimeout,
        since start: ContinuousClock.Instant
    ) throws(APIFailure) -> KeyDocument {
        var timeout = timeout
        var leftovers = LeftoverNotice()
        var document: KeyDocument?
        while true {
            let result = Result { () throws(APIFailure) in
                guard let document else { return try self.send(EndpointRequest(.getKey, key.text)) }
                return try self.nextState(after: document, within: .milliseconds(500))
            }
            document = try? result.get()
            let isOver =
                switch result {
                // The job continues to start while the agent restarts.
                case .failure(let failure): failure.exitStatus != .unavailable
                case .success(let document):
                    document.phase == .running && document.token ?? 0 > token
                        || [.finished, .failed, .stopped].contains(document.phase)
                }
            if isOver || timeout.hasExpired(document, at: start.duration(to: .now)) {
                return try result.get()
            }
            leftovers.check(self) { document?.waitingFor ?? [] }
            if document == nil { usleep(20_000) }
        }
    }

    /// Returns a closure that says why a job is not ready, for a command that waits for the job.
    func progress(of key: Key) -> @Sendable () -> String? {
        let start = ContinuousClock.now
        return { [self] in
            let document = try? self.wait { try await $0.describe(key.text, stale: true) }
            return document.flatMap { Self.progress($0, after: start.duration(to: .now)) }
        }
    }

    /// Says why a job is not ready, or returns `nil` if there is nothing to say yet.
    static func progress(_ document: KeyDocument, after elapsed: Duration) -> String? {
        let key = TerminalSanitizer.shellQuote(document.key)
        if document.phase.isWaiting, let last = document.last, last.failedBeforeReady {
            return "\(key) \(Formatting.outcome(last)); retrying"
        }
        guard elapsed >= Self.progressDelay, let reason = document.reason else { return nil }
        if document.waitingFor != nil { return "\(key) is \(reason)" }
        if document.phase == .pending { return "\(key) is pending: \(reason)" }
        guard document.phase == .starting, let host = document.host else { return nil }
        return "\(key) is starting on \(host): \(reason)"
    }
}
