/// The validated values of the path and query parameters of one request.
package struct Arguments: Sendable {
    package let endpoint: AnyEndpoint
    /// The longest time that the client has asked the agent to wait.
    package private(set) var wait = Duration.zero
    /// The parameters that the request contains, with their values.
    private var values: [(parameter: AnyParameter, value: any Sendable)] = []

    /// Parses the parameters of a request.
    ///
    /// - Parameters:
    ///   - endpoint: The endpoint that the request was routed to.
    ///   - path: The percent-encoded values of the path parameters.
    ///   - query: The decoded query parameters by name.
    /// - Throws: ``APIFailure`` with status 400 if a parameter is missing, unknown or invalid.
    package init(
        for endpoint: AnyEndpoint, path: [String], query: consuming [String: String]
    ) throws(APIFailure) {
        self.endpoint = endpoint
        self.values.reserveCapacity(path.count + query.count)
        var path = path[...]
        for parameter in endpoint.parameters {
            let text: String?
            if case .path = parameter.kind {
                text = path.popFirst()
            } else {
                text = query.isEmpty ? nil : query.removeValue(forKey: parameter.name)
            }
            guard text != nil || parameter.isRequired else { continue }
            let value = try parameter.value(of: text)
            self.values.append((parameter, value))
            if case .wait = parameter.kind, let wait = value as? Duration {
                self.wait = max(self.wait, wait)
            }
        }
        if !query.isEmpty, let name = query.keys.min() {
            throw .invalidQuery("this path has no parameter '\(name)'")
        }
    }

    /// The quotas that the request occupies until it completes.
    package var quotas: [APILimits.Resource] {
        let isLongRunning = self.endpoint.response.isStream || self.wait > .zero
        return isLongRunning ? [.longRequests] + self.endpoint.quotas : self.endpoint.quotas
    }

    /// The value of a parameter, which must be one of the endpoint's parameters.
    package subscript<Value>(parameter: Parameter<Value>) -> Value {
        if let index = self.values.firstIndex(where: { $0.parameter === parameter }) {
            if let value = self.values[index].value as? Value { return value }
        } else if self.endpoint.parameters.contains(where: { $0 === parameter }) {
            // Only a required parameter has no default, and the request contains all of those.
            do { return try parameter.parse(nil) } catch {}
        }
        preconditionFailure("\(self.endpoint.path) does not define '\(parameter.name)'")
    }
}
