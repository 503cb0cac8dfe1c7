package import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder
internal import NIOCore
internal import NIOPosix

/// An authorized request that a handler serves.
///
/// It is confined to the server's event loop. A reply that is late or duplicated, or whose client
/// has disconnected, is dropped.
package struct APIRequest<Body, Response> {
    package let arguments: Arguments
    let connection: APIConnection
    let id: UInt64
    /// The body as it was received.
    package let bytes: [UInt8]
    var reference = AbandonedRequest.Reference()

    /// The value of a path or query parameter of the endpoint.
    package subscript<Value>(parameter: Parameter<Value>) -> Value { self.arguments[parameter] }

    package var peer: APIClientIdentity { self.connection.peer }
    package var access: APIAuthorizationPolicy { self.server.access }
    /// Whether the client is still waiting for the response.
    package var isActive: Bool { self.connection.isActive(self.id) }
    var server: APIServer { self.connection.server }

    /// Returns whether a request that is usually read-only may make a change.
    ///
    /// It may if the client has write access and the method is not HEAD. The response is then sent
    /// even if it exceeds the user's memory quota.
    package func permitChange() -> Bool {
        guard self.access.mayWrite(self.peer), !self.connection.isHead else { return false }
        self.connection.mayHaveSideEffects = true
        return true
    }

    /// Registers `cancel` to be called if the client disconnects before the response is complete.
    package func cancelOnDisconnect(_ cancel: @escaping Cancellation) {
        self.connection.onClientDisconnect(self.id, cancel)
    }

    /// Runs `work` and charges its time to this request's user in the request scheduler.
    package func charged(_ work: () -> Void) {
        self.server.scheduler.charge(self.peer.quotaID, for: work)
    }

    /// Sends a complete response.
    package func respond(status: Int = 200, _ bytes: [UInt8], type: String) {
        self.reference.abandoned?.value.release()
        self.connection.respond(to: self.id, status: status, bytes, contentType: type)
    }

    /// Sends an error response.
    package func fail(_ failure: APIFailure) {
        let isPartial = failure.status == 503 && self.connection.lastChangingRequest == self.id
        let failure = isPartial ? failure.afterChange : failure
        // An error document contains only strings and integers, so encoding it cannot fail.
        let restricted = self.access.mayRead(self.peer) ? nil : failure.restrictedDocument
        let bytes = (try? JSON.encode(restricted ?? failure.document)) ?? []
        self.respond(status: failure.status, bytes, type: MediaType.json)
    }
}

extension APIRequest {
    /// Gives a request the body and response types of its endpoint.
    package init(_ request: APIRequest<Any, Any>) {
        self.init(
            arguments: request.arguments, connection: request.connection, id: request.id,
            bytes: request.bytes, reference: request.reference)
    }
}

extension APIRequest where Response: Encodable {
    /// Sends a document or an error.
    package func reply(_ result: Result<Response, APIFailure>) { self.reply(result, status: 200) }

    /// Sends a document with the given status, or an error.
    package func reply(_ result: Result<Response, APIFailure>, status: Int) {
        switch result {
        case .failure(let failure): self.fail(failure)
        case .success(let document):
            self.charged {
                do {
                    self.respond(status: status, try JSON.encode(document), type: MediaType.json)
                } catch {
                    self.fail(.wrapping(error))
                }
            }
        }
    }
}

extension APIRequest where Response == String {
    /// Sends plain text.
    package func reply(text: String, status: Int = 200) {
        self.respond(status: status, Array(text.utf8), type: MediaType.text)
    }
}

extension APIRequest {
    /// Runs a check that may block on another thread, and then calls `perform` or sends its error.
    package func inBackground(
        _ check: @escaping @Sendable () throws -> Void, then perform: @escaping () -> Void
    ) {
        self.server.decodingPool.runIfActive(eventLoop: self.server.loop, check).assumeIsolated()
            .whenComplete { result in
                if case .failure(let error) = result {
                    self.fail(.wrapping(error))
                } else {
                    perform()
                }
            }
    }
}

extension APIRequest where Body: Decodable & Sendable {
    /// The maximum size of a body that is decoded on the server's event loop.
    private static var inlineBodyBytes: Int { 16 * 1024 }

    /// Decodes the body and passes it to `perform`, or sends the error if it is invalid.
    package func decode(_ perform: @escaping (Body) throws -> Void) {
        self.decode(validate: { $0 }, then: perform)
    }

    /// Decodes and validates the body, and passes the result to `perform` on the event loop.
    ///
    /// A large body is decoded on another thread, because validating thousands of jobs takes
    /// seconds. That thread handles bodies in order of arrival.
    ///
    /// - Parameters:
    ///   - isInBackground: Whether to use the other thread even for a small body, because
    ///     `validate` may block or the request must not overtake earlier ones.
    ///   - validate: Converts the body, or throws the ``APIFailure`` to send.
    ///   - perform: Serves the request, or throws the ``APIFailure`` to send.
    package func decode<Value: Sendable>(
        inBackground isInBackground: Bool = false,
        validate: @escaping @Sendable (Body) throws -> Value,
        then perform: @escaping (Value) throws -> Void
    ) {
        func finish(_ result: Result<Value, any Error>) {
            do { try perform(result.get()) } catch { self.fail(.wrapping(error)) }
        }
        let bytes = self.bytes
        guard isInBackground || bytes.count > Self.inlineBodyBytes else {
            return finish(Result { try validate(decodeStrictly(bytes)) })
        }
        let byteCount = self.connection.detachBodyCharge()
        self.server.decodingPool.runIfActive(eventLoop: self.server.loop) {
            try validate(decodeStrictly(bytes))
        }.assumeIsolated().whenComplete { result in
            // Drop the request of a disconnected client, because it could overwrite newer changes.
            guard self.isActive else {
                self.reference.abandoned?.value.release()
                return self.server.release(byteCount, .bytes, from: self.peer)
            }
            self.connection.reattachBodyCharge(byteCount)
            finish(result)
        }
    }
}

private func decodeStrictly<Body: Decodable>(_ bytes: [UInt8]) throws(APIFailure) -> Body {
    do {
        return try JSON.decode(Body.self, from: bytes, isStrict: true)
    } catch {
        throw .invalidBody(error.location, error.reason)
    }
}

/// The values of the `Content-Type` header for complete responses.
package enum MediaType {
    package static let json = "application/json"
    package static let text = "text/plain; charset=utf-8"
}
