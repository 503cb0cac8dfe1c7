package import Holdfast
package import HoldfastAPI
internal import Synchronization

/// Blocking calls for the commands, which are synchronous.
///
/// They throw `APIFailure`, which has the command line's message and exit status. They all end
/// by the `CommandDeadline`.
extension HoldfastClient {
    /// Whether this command has sent a request that has changed something, or may have.
    static let hasSentChange = Atomic(false)

    /// The path of the agent's socket, or the address of an agent that is reached over TCP.
    package var address: String { self.socket ?? "" }

    /// Runs a call of the library on the current thread, and returns its result.
    ///
    ///     let list = try client.wait { try await $0.queues() }
    ///
    /// If the outcome of a change is unknown, the error tells the user to check it with `command`,
    /// or by default with the endpoint's command. On a terminal, a slow response is explained.
    package func wait<Value: Sendable>(
        checkWith command: String? = nil,
        for call: @escaping @Sendable (HoldfastClient) async throws -> Value
    ) throws(APIFailure) -> Value {
        try self.run(call, checkWith: command) { TerminalWaitNotice.reportSlowResponse(from: self) }
    }

    /// Sends a request to any endpoint, and returns the response document.
    ///
    /// `timeout` replaces the usual timeout of the request.
    @discardableResult
    package func send<Document: Decodable & Sendable>(
        _ request: @autoclosure () throws -> EndpointRequest<Document>, timeout: Duration? = nil,
        checkWith command: String? = nil
    ) throws(APIFailure) -> Document {
        let request = Result(catching: request)
        return try self.wait(checkWith: command) {
            let request = try request.get()
            return try await $0.call(request, timeout: timeout)
        }
    }

    /// Calls an endpoint that needs no arguments, and returns the response document.
    @discardableResult
    package func send<Document: Decodable & Sendable>(
        _ endpoint: Endpoint<Void, Document>
    ) throws(APIFailure) -> Document {
        try self.send(EndpointRequest(endpoint))
    }

    /// Calls `receive` with each element of an endpoint's stream, until the agent ends the stream.
    package func follow<Element: Decodable & Sendable>(
        _ request: EndpointRequest<StreamedResponse<Element>>,
        _ receive: @escaping @Sendable (Element) -> Void
    ) throws(APIFailure) {
        try self.run { try await $0.stream(request).forEach(receive) }
    }

    /// Runs a call that may last indefinitely, such as a stream, on the current thread.
    ///
    /// `onDelay` is called once if the call makes no progress for a second.
    func run<Value: Sendable>(
        _ call: @escaping @Sendable (HoldfastClient) async throws -> Value,
        checkWith command: String? = nil, onDelay: (() -> Void)? = nil
    ) throws(APIFailure) -> Value {
        let cutoff = CommandDeadline.cutoff
        let result: Result<Value, APIFailure> = BlockingExecutor.wait(onDelay: onDelay) {
            do {
                let observer = Request.ChangeObserver {
                    Self.hasSentChange.store(true, ordering: .relaxed)
                }
                return try await Request.$observer.withValue(observer) {
                    .success(
                        try await Request.$sharedDeadline.withValue(cutoff) { try await call(self) }
                    )
                }
            } catch {
                return .failure(self.failure(for: error, checkWith: command))
            }
        }
        return try result.get()
    }
}
