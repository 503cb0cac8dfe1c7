internal import HoldfastCore
package import HoldfastJSON
internal import HoldfastJSONEncoder

/// A client's request to an endpoint, from which it reads the method, the target and the body.
///
///     EndpointRequest(.stopJob, "billing").with(.wait, .seconds(10))
package struct EndpointRequest<Response>: Sendable {
    package let endpoint: AnyEndpoint
    /// The percent-encoded path and query, as they appear in the HTTP request line.
    package private(set) var target = ""
    package private(set) var body: [UInt8]?
    /// The longest time that the request asks the agent to wait.
    package private(set) var wait: Duration?

    /// Creates a request without a body.
    ///
    /// `names` are the values of the path parameters, which the agent validates.
    package init(_ endpoint: Endpoint<Void, Response>, _ names: String...) {
        self.init(endpoint, names: names, body: nil)
    }

    /// Creates a request with a JSON body.
    ///
    /// - Throws: `JSONError` if the body cannot be encoded.
    package init<Body: Encodable>(
        _ endpoint: Endpoint<Body, Response>, _ names: String..., body: Body
    ) throws(JSONError) {
        self.init(endpoint, names: names, body: try JSON.encode(body))
    }

    /// Creates a request whose body is already encoded.
    package init<Body>(_ endpoint: Endpoint<Body, Response>, _ names: String..., bytes: [UInt8]) {
        self.init(endpoint, names: names, body: bytes)
    }

    private init(_ endpoint: AnyEndpoint, names: [String], body: [UInt8]?) {
        precondition(
            names.count == endpoint.segments.count { $0 == nil },
            "\(endpoint.path) needs one name for each path parameter")
        self.endpoint = endpoint
        self.body = body
        var names = names[...]
        for segment in endpoint.segments {
            self.target += "/"
            self.target += segment ?? PercentEncoding.encode(names.removeFirst())[...]
        }
        if let flag = endpoint.selector, flag.kind == .flag { self.target += "?\(flag.name)=1" }
    }

    /// Returns a copy with a query parameter.
    ///
    /// `nil`, `false` and an empty set add nothing.
    package func with<Value>(_ parameter: Parameter<Value>, _ value: Value) -> Self {
        var request = self.with(parameter, text: parameter.format(value))
        if parameter.kind == .wait, let wait = value as? Duration {
            request.wait = max(wait, self.wait ?? .zero)
        }
        return request
    }

    /// Returns a copy with a query parameter whose text only the agent validates.
    ///
    /// `nil` adds nothing.
    package func with(_ parameter: AnyParameter, text: String?) -> Self {
        guard let text else { return self }
        assert(
            self.endpoint.parameters.contains { $0 === parameter },
            "\(self.endpoint.path) does not have this '\(parameter.name)' parameter")
        var request = self
        request.target += self.target.utf8.contains(UInt8(ascii: "?")) ? "&" : "?"
        request.target += "\(parameter.name)=\(PercentEncoding.encode(text))"
        return request
    }

    /// Returns whether a response with this HTTP status contains a result instead of an error.
    package func isSuccess(status: Int) -> Bool {
        if case .conditionalJSON = self.endpoint.response,
            status == APIFailure.preconditionFailedStatus
        {
            return true
        }
        return (200...299).contains(status)
    }
}
