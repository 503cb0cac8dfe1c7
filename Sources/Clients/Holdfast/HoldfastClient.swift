package import HoldfastAPI
internal import HoldfastJSON

/// A client that accesses a Holdfast cluster through the agent on the local host.
///
/// The client is a value type that you can copy and share between tasks. Each call opens its own
/// connection to the agent's Unix socket, so the client needs no setup or shutdown.
///
///     let holdfast = HoldfastClient()
///     try await holdfast.withLock("nightly-report") { token in
///         try await write(report, token: token)
///     }
///
/// Every call supports task cancellation. Failures are reported as ``HoldfastError``, which
/// indicates whether the request definitely failed or may have taken effect. Each method names the
/// error codes that are specific to it. Every method can also throw these:
///
/// - ``HoldfastError/Code/unreachable`` if no agent is running, or the connection fails.
/// - ``HoldfastError/Code/notPermitted`` if the user lacks the permission.
/// - ``HoldfastError/Code/timedOut`` if a read gets no response in time.
/// - ``HoldfastError/Code/outcomeUnknown`` if a change was sent but not confirmed.
/// - ``HoldfastError/Code/cancelled`` if the task is canceled.
/// - ``HoldfastError/Code/invalidResponse`` if the response cannot be decoded.
public struct HoldfastClient: Sendable {
    /// The path of the agent's socket, or `nil` to search for the socket on each call.
    public let socket: String?
    /// The maximum time to wait for a response from the agent.
    ///
    /// A call that has its own `wait` argument times out after `wait` plus this value or two
    /// seconds, whichever is less. Bulk changes, audits, membership changes and recovery wait for
    /// at least one to five minutes, depending on the operation.
    public var timeout: Duration

    /// The TCP endpoint of an agent on another machine, whose address is then in `socket`.
    package var remote: HTTPExchange.RemoteEndpoint?
    /// The client's first request, if it has already been sent.
    package var sentRequest: SentRequest?

    /// Creates a client for the local agent.
    ///
    /// - Parameters:
    ///   - socket: The path of the agent's socket. If `nil`, the client tries `$HOLDFAST_SOCKET`,
    ///     `/run/holdfast/holdfast.sock`, `$XDG_RUNTIME_DIR/holdfast/holdfast.sock`, and then the
    ///     hosts of the current user's `holdfast dev` cluster.
    ///   - timeout: The maximum time to wait for the response to a call that has no `wait`
    ///     argument.
    public init(socket: String? = nil, timeout: Duration = .seconds(30)) {
        self.socket = socket
        self.timeout = timeout
    }

    /// Returns the configured socket path, or searches for a running agent.
    func findSocket() throws(HoldfastError) -> String {
        if let socket = self.socket { return socket }
        return try AgentSocketLocator.fromEnvironment().find()
    }

    // MARK: Requests

    /// Sends a request to any endpoint that responds with one document.
    ///
    /// `timeout` replaces the timeout that follows from the client, the endpoint and the request.
    ///
    /// - Throws: `HoldfastError` if the request cannot be encoded or fails.
    package func call<Document: Decodable>(
        _ request: @autoclosure () throws -> EndpointRequest<Document>, timeout: Duration? = nil
    ) async throws(HoldfastError) -> Document {
        try await self.call(request(), timeout: timeout) { $0 }
    }

    /// Sends a request, and converts the response with `transform`.
    ///
    /// An error from `transform` counts as an invalid response.
    func call<Document: Decodable, Value>(
        _ request: @autoclosure () throws -> EndpointRequest<Document>, timeout: Duration? = nil,
        _ transform: (Document) throws -> Value
    ) async throws(HoldfastError) -> Value {
        let (response, body) = try await self.receive(request, timeout: timeout)
        return try response.decode(body, transform)
    }

    /// Requests a page, and decodes only its cursor, so that the next request need not wait for the items.
    package func fetchPage<List: Page>(_ request: EndpointRequest<List>) async throws(HoldfastError)
        -> (next: String?, decode: @Sendable () throws -> List)
    {
        let (response, body) = try await self.receive({ request }, timeout: nil)
        return (
            try response.decode(body) { (cursor: PageCursor) in cursor.next },
            { try response.decode(body) { $0 } }
        )
    }

    private struct PageCursor: Decodable { var next: String? }

    private func receive<Document>(
        _ request: () throws -> EndpointRequest<Document>, timeout: Duration?
    ) async throws(HoldfastError) -> (HTTPResponseBodyReader, body: [UInt8]) {
        var prepared = try self.prepare(request)
        prepared.timeout = timeout ?? prepared.timeout
        let response: HTTPResponseBodyReader
        do { response = try await self.open(prepared) } catch {
            if error.outcome == .unknown { Request.observer?.onChange() }
            throw error
        }
        if prepared.isMutating, response.status < 300 { Request.observer?.onChange() }
        return (response, try await response.readToEnd())
    }

    /// Opens any endpoint that responds with a stream.
    ///
    /// The stream includes every update that occurs after this method returns.
    ///
    /// - Throws: `HoldfastError` if the request fails.
    package func stream<Element: Decodable & Sendable>(
        _ request: EndpointRequest<StreamedResponse<Element>>
    ) async throws(HoldfastError) -> Updates<Element> {
        try await self.stream(request) { $0 }
    }

    /// Opens a stream, and converts each of its documents with `transform`, or skips it.
    func stream<Document: Decodable & Sendable, Element>(
        _ request: EndpointRequest<StreamedResponse<Document>>,
        _ transform: @escaping @Sendable (Document) throws -> Element?
    ) async throws(HoldfastError) -> Updates<Element> {
        Updates(try await self.openStream(request), of: request.endpoint, transform)
    }

    /// Sends a request whose response has no time limit once it has begun.
    func openStream<Element>(_ request: EndpointRequest<StreamedResponse<Element>>)
        async throws(HoldfastError) -> HTTPResponseBodyReader
    {
        let response = try await self.open(Request(request, timeout: self.timeout))
        response.exchange.setTimeout(nil)
        return response
    }

    /// Gets a resource that is not a document of the API, such as a page of the dashboard.
    ///
    /// `target` is the percent-encoded path and query. An error page is returned like any other.
    ///
    /// - Throws: `HoldfastError` if the connection fails, or the agent responds with an API error.
    package func fetch(
        _ target: String
    ) async throws(HoldfastError) -> (status: Int, contentType: String?, body: [UInt8]) {
        var request = Request("GET", path: target, timeout: self.timeout)
        request.isSuccess = { _ in true }
        let response = try await self.open(request)
        let body = try await response.readToEnd()
        if response.status >= 400, let error = try? JSON.decode(ErrorDocument.self, from: body) {
            throw HoldfastError(APIFailure(status: response.status, document: error), of: request)
        }
        return (response.status, await response.exchange.contentType(), body)
    }

    /// Builds a request, and reports a body that cannot be encoded as an invalid request.
    func prepare<Document>(
        _ request: () throws -> EndpointRequest<Document>
    ) throws(HoldfastError) -> Request {
        do {
            return Request(try request(), timeout: self.timeout)
        } catch {
            throw HoldfastError(
                .badRequest(
                    "cannot encode the request", why: "\(error)", next: "check the arguments"))
        }
    }

    /// Sends a request and waits for the response status.
    ///
    /// - Throws: `HoldfastError` if the connection fails or the agent responds with an error.
    package func open(_ request: Request) async throws(HoldfastError) -> HTTPResponseBodyReader {
        let socket = try self.findSocket()
        if let deadline = request.deadline, deadline <= .now {
            // Nothing is sent, so the outcome is as certain as that of a read.
            throw HoldfastError(.timedOut(.zero), of: Request("GET", path: ""), at: socket)
        }
        var response: HTTPResponseBodyReader
        do {
            let exchange =
                if let descriptor = self.sentRequest?.take() {
                    try await HTTPExchange.resume(request, sentOn: descriptor)
                } else {
                    try await HTTPExchange.start(request, at: socket, or: self.remote)
                }
            response = HTTPResponseBodyReader(exchange, of: request, at: socket)
            response.status = try await exchange.status()
        } catch {
            throw HoldfastError(error, of: request, at: socket)
        }
        let status = response.status
        if request.isSuccess(status) { return response }
        let body = try await response.readToEnd()
        guard let document = try? JSON.decode(ErrorDocument.self, from: body) else {
            throw response.error(.malformed("HTTP status \(status) without an error document"))
        }
        throw HoldfastError(APIFailure(status: status, document: document), of: request)
    }
}
