package import HoldfastAddresses

/// How a host reaches etcd, from `engine.etcd` in the host configuration.
package struct EtcdSettings: Equatable, Sendable {
    /// The client URL of one etcd member.
    package struct Endpoint: Equatable, Sendable, CustomStringConvertible {
        /// The TCP address, or `nil` for a Unix socket.
        package private(set) var address: PeerAddress?
        /// The URL without a final slash.
        package let description: String

        package var usesTLS: Bool { self.description.hasPrefix("https://") }
        /// The path of the Unix socket, which is meaningful only if there is no address.
        package var socketPath: String { String(self.description.dropFirst("unix://".count)) }

        /// Parses `http://HOST:PORT`, `https://HOST:PORT` or `unix:///PATH`, or returns `nil`.
        package init?(_ url: String) {
            self.description = url.hasSuffix("/") ? String(url.dropLast()) : url
            guard !self.description.hasPrefix("unix:///") else { return }
            let rest = String(self.description.dropFirst(self.usesTLS ? 8 : 7))
            guard self.usesTLS || url.hasPrefix("http://"), let address = try? PeerAddress(rest)
            else { return nil }
            self.address = address
        }
    }

    /// The members to try, in order.
    ///
    /// The list is not empty.
    package var endpoints: [Endpoint]
    /// The path of the CA certificates in PEM format, or `nil` to trust the system's.
    package var ca: String?
    /// The path of the client certificate in PEM format.
    ///
    /// It is set exactly if `key` is.
    package var certificate: String?
    package var key: String?
    /// The etcd user to log in as.
    ///
    /// It is set exactly if `passwordFile` is.
    package var user: String?
    package var passwordFile: String?
    /// The start of all keys, or `nil` to derive it from the cluster's name.
    package var prefix: String?

    package init(endpoints: [Endpoint]) { self.endpoints = endpoints }

    /// Returns the start of all keys of the named cluster.
    ///
    /// It ends in a slash, so that the keys of `prod` do not include those of `prod2`.
    package func prefix(of cluster: String) -> String {
        guard let prefix = self.prefix else { return "/holdfast/\(cluster)/" }
        return prefix.hasSuffix("/") ? prefix : prefix + "/"
    }
}
