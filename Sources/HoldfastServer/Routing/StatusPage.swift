internal import HoldfastAPI
internal import HoldfastAddresses
internal import HoldfastCore

/// A read-only site, which ``APIServer`` serves without authentication.
///
/// The object is confined to the API event loop.
package final class StatusPage {

    /// The identity shared by all clients of the status page.
    ///
    /// It has no role in the API.
    ///
    /// The clients share one user's quotas, because a single client can use any number of
    /// addresses. The user ID is below those of TLS clients, in a range that systems leave unused.
    static let client: APIClientIdentity = {
        var client = APIClientIdentity(name: "status page", address: "", role: nil)
        client.userID = 0xEFFF_FFFF
        return client
    }()

    /// The HTTP headers that are added to every response of the status page.
    static let headers = [
        ("cache-control", "no-store"),
        (
            "content-security-policy",
            "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"
        ),
        ("x-content-type-options", "nosniff"),
    ]

    /// The host names that are accepted in the `Host` header, in lowercase.
    private let allowedHostNames: Set<String>
    private let router: Router

    /// Creates the status page.
    ///
    /// - Parameters:
    ///   - names: The host names of this machine. A request may use one of them, its first label,
    ///     `localhost` or an IP address.
    ///   - router: The resources of the site, which have no parameters. Their permissions are not
    ///     checked.
    package init(names: [String], router: Router) {
        let names = names.filter { IPLiteral($0) == nil }.map { $0.lowercased() }
        self.allowedHostNames = Set(
            names + names.map { String($0.prefix { $0 != "." }) } + ["localhost"])
        self.router = router
    }

    /// Returns the name of a quota's owner for messages, which is either a user or the status page.
    static func displayName(ofUser user: UInt32) -> String {
        user == Self.client.userID ? "the status page" : "user \(user)"
    }

    /// Routes a request to a resource of the status page.
    ///
    /// - Throws: ``APIFailure`` with status 405 for an unsupported method, 421 for an unknown host
    ///   name, or 404 for an unknown path.
    func match(_ head: RequestHead) throws(APIFailure) -> RoutedRequest {
        guard head.method == "GET" || head.method == "HEAD" else {
            var failure = APIFailure.badRequest(
                "cannot serve this request", why: "the status page is read-only",
                next: "use GET or HEAD", status: 405)
            failure.allow = "GET, HEAD"
            throw failure
        }
        guard head.hosts.allSatisfy(self.isAllowedHost) else {
            throw .badRequest(
                "cannot serve this request", why: "the Host header does not name this host",
                next: "use an IP address, localhost, or the name of this host", status: 421)
        }
        let path = head.target.prefix { $0 != "?" }
        guard let route = self.router.routes.first(where: { $0.endpoint.path == path }) else {
            let paths = self.router.routes.map(\.endpoint.path)
            throw .badRequest(
                "cannot serve this request", why: "there is no such path",
                next: "use \(paths.dropLast().joined(separator: ", ")) or \(paths.last ?? "")",
                status: 404)
        }
        return RoutedRequest(
            route: route, arguments: try Arguments(for: route.endpoint, path: [], query: [:]))
    }

    /// Returns whether a `Host` header names this machine.
    ///
    /// Any other name may indicate a DNS rebinding attack.
    private func isAllowedHost(_ header: String) -> Bool {
        let host =
            header.hasPrefix("[")
            ? header.prefix { $0 != "]" }.dropFirst() : header.prefix { $0 != ":" }
        return IPLiteral(String(host)) != nil || self.allowedHostNames.contains(host.lowercased())
    }

}
