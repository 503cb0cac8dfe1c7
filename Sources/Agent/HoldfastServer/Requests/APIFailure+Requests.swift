package import HoldfastAPI

extension APIFailure {
    /// Returns the error for a request body that exceeds `limit` bytes.
    static func bodyTooLarge(limit: Int) -> APIFailure {
        .badRequest(
            "invalid request body",
            why: limit == 0
                ? "this endpoint does not accept a body"
                : "the body exceeds the limit of \(limit) bytes",
            next: limit == 0
                ? "send the request without a body" : "send a smaller body; nothing was changed",
            status: 413)
    }

    /// Returns the error for a request body whose field at `fieldPath` is invalid.
    package static func invalidBody(_ fieldPath: String, _ reason: String) -> APIFailure {
        .badRequest(
            "invalid request body",
            why: fieldPath.isEmpty ? reason : "\(fieldPath): \(reason)",
            next: "correct the JSON; nothing was changed")
    }

    /// Returns `error` if it is an API error, and otherwise an internal server error.
    package static func wrapping(_ error: any Error) -> APIFailure {
        error as? APIFailure
            ?? APIFailure(
                status: 500, summary: "cannot encode the response", why: "\(error)",
                next: "report this as a bug", exit: .software)
    }

    /// The error for a request from a browser on the TLS port.
    ///
    /// A browser presents its client certificate for requests from any site, which would allow
    /// cross-site request forgery.
    static let browserRequest = APIFailure(
        status: 403, summary: "permission denied",
        why: "the API does not accept requests from browsers",
        next: "use the holdfast command or curl; the dashboard is at the 'http' "
            + "address in the host configuration",
        exit: .notPermitted)
}
