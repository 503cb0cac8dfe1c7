internal import HoldfastAPI
internal import HoldfastAddresses
internal import HoldfastCore
package import HoldfastSpec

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
        (client.userID, client.quotaID) = (0xEFFF_FFFF, 0xEFFF_FFFF)
        return client
    }()

    /// The visibility of the dashboard to the clients of this site.
    let visibility: HostConfiguration.AccessControl.Visibility
    /// The host names that are accepted in the `Host` header, in lowercase.
    private let allowedHostNames: Set<String>
    /// The machine's name with its domain, once it is known.
    package var fullHostName: String?
    private let router: Router

    /// Creates the status page.
    ///
    /// - Parameters:
    ///   - names: The host names of this machine. A request may use one of them, its first label,
    ///     `localhost` or an IP address.
    ///   - router: The resources of the site, whose permissions are not checked.
    ///   - visibility: What the dashboard shows to the clients.
    package init(
        names: [String], router: Router,
        visibility: HostConfiguration.AccessControl.Visibility = .state
    ) {
        self.visibility = visibility
        let names = names.filter { IPLiteral($0) == nil }.map { $0.lowercased() }
        self.allowedHostNames = Set(
            names + names.map { String($0.prefix { $0 != "." }) } + ["localhost"])
        self.router = router
    }

    /// Returns the name of a quota's owner for messages, which is either a user or the status page.
    static func displayName(ofUser user: UInt32) -> String {
        switch user {
        case Self.client.quotaID: "the status page"
        case APIClientIdentity.confinedQuotaID: "root in a container"
        default: "user \(user)"
        }
    }

    /// Routes a request to a resource of the status page.
    ///
    /// - Throws: ``APIFailure`` with status 405 for an unsupported method, 421 for an unknown host
    ///   name, or 404 for an unknown path.
    func match(_ head: RequestHead) throws(APIFailure) -> RoutedRequest {
        // The health checks show nothing that a page of another site could misuse.
        let isHealthCheck = ["/healthz", "/readyz"].contains(head.target.prefix { $0 != "?" })
        guard isHealthCheck || head.hosts.allSatisfy(self.isAllowedHost) else {
            throw .badRequest(
                "cannot serve this request", why: "the Host header does not name this host",
                next: "use an IP address, localhost, or the name of this host", status: 421)
        }
        return try self.router.matchPage(method: head.method, target: head.target[...])
    }

    /// Returns whether a `Host` header names this machine.
    ///
    /// Any other name may indicate a DNS rebinding attack.
    private func isAllowedHost(_ header: String) -> Bool {
        let host =
            header.hasPrefix("[")
            ? header.prefix { $0 != "]" }.dropFirst() : header.prefix { $0 != ":" }
        let name = host.dropLast(host.hasSuffix(".") ? 1 : 0).lowercased()
        return IPLiteral(String(host)) != nil || self.allowedHostNames.contains(name)
            || name == self.fullHostName?.lowercased()
    }

}
