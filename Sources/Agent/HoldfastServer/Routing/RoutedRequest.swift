package import HoldfastAPI

/// A request head that has been matched to an endpoint.
package struct RoutedRequest {
    let route: Router.Route
    package let arguments: Arguments
    /// The query parameters of a request for a page, or `nil` for a request to the API.
    var pageQuery: [String: String]?

    var endpoint: AnyEndpoint { self.arguments.endpoint }

    /// The error to send if the handler does not reply in time.
    var timeoutFailure: APIFailure {
        let why = "the agent did not respond in time"
        // A client can always repeat a request about its own lock.
        guard self.endpoint.isMutating, self.endpoint.permission != .holdLocks else {
            return APIFailure(
                status: 504, summary: "the request timed out", why: why, next: "try again",
                exit: .unavailable)
        }
        return .outcomeUnknown(
            "the outcome of the request is unknown", why: why,
            checkWith: self.route.inspectionCommand?(self.arguments)
                ?? self.endpoint.inspectionCommand)
    }
}
