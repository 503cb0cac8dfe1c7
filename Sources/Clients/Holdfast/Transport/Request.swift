internal import HoldfastAPI

/// An HTTP request to the agent, with its timeout.
package struct Request: Sendable {
    /// The deadline of all requests that the current task creates.
    @TaskLocal package static var sharedDeadline: ContinuousClock.Instant?
    /// Is called when a request for a document has changed something, or may have.
    @TaskLocal package static var observer: ChangeObserver?

    /// A wrapper, because Swift 6.3 miscompiles a task-local function in an optimized build.
    package struct ChangeObserver: Sendable {
        let onChange: @Sendable () -> Void

        package init(_ onChange: @escaping @Sendable () -> Void) { self.onChange = onChange }
    }

    var method: String
    /// The percent-encoded path and query, as they appear in the HTTP request line.
    var target: String
    var body: [UInt8]?
    /// How long the agent may take to respond.
    ///
    /// The timeout does not limit the duration of a stream.
    var timeout: Duration
    /// The time at which the exchange fails, even if it is a stream or is still connecting.
    let deadline = Request.sharedDeadline
    /// The process for which a lock is requested.
    var lockHolder: Int32?
    /// The command with which a user can check a change whose outcome is unknown.
    var inspectionCommand = "holdfast ps"
    /// Returns whether a response with the given status contains a result instead of an error.
    var isSuccess: @Sendable (Int) -> Bool = { (200...299).contains($0) }

    /// Creates a request for a percent-encoded path, which may include a query.
    package init(
        _ method: String, path: String, body: [UInt8]? = nil, timeout: Duration = .seconds(30)
    ) {
        self.method = method
        self.target = path
        self.body = body
        self.timeout = timeout
    }

    /// Creates the HTTP request for an endpoint.
    ///
    /// If the request asks the agent to wait, the timeout is slightly longer than that wait, so
    /// the call returns even if the agent hangs.
    init<Response>(_ request: EndpointRequest<Response>, timeout: Duration) {
        let timeout = max(timeout.clampedTimeout, request.endpoint.clientTimeout)
        self.init(
            request.endpoint.method.rawValue, path: request.target, body: request.body,
            timeout: request.wait.map { $0 + min(timeout, Self.commitAllowance) } ?? timeout)
        self.inspectionCommand = request.endpoint.inspectionCommand
        self.isSuccess = { request.isSuccess(status: $0) }
    }

    /// The extra time that is allowed for a quorum to commit the request before the agent starts to
    /// wait.
    private static let commitAllowance = Duration.seconds(2)

    /// Returns `timeout` or the time until the deadline, whichever is less.
    func limited(_ timeout: Duration?) -> Duration? {
        [timeout, self.deadline.map { max(.zero, $0 - .now) }].compactMap(\.self).min()
    }

    /// Whether the request can change state, so that a missing response leaves its outcome unknown.
    var isMutating: Bool {
        self.method != "GET" && !self.target.hasPrefix(AnyEndpoint.checkPrerequisites.path)
    }
}

extension Duration {
    /// The duration clamped to between zero and ten years, so that adding it to a clock reading
    /// cannot overflow.
    var clampedTimeout: Duration { min(max(self, .zero), .seconds(10 * 365 * 86_400)) }
}
