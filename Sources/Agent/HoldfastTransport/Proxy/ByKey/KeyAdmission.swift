internal import Glibc
internal import HoldfastCore
internal import HoldfastListeners
internal import NIOCore

/// Decides whether a client that names a key is connected to its job (C39).
///
/// Confined to the event loop of its `PortProxy`.
package final class KeyAdmission {
    let listeners: JobPortListeners
    let policy: any KeyAccessPolicy
    /// The number of descriptors that the connections of each user may take.
    private var counts: [UInt32?: Int] = [:]

    package init(_ listeners: JobPortListeners, _ policy: any KeyAccessPolicy) {
        self.listeners = listeners
        self.policy = policy
    }

    /// Listens on a socket that every user may connect to, because each key has its own rules.
    ///
    /// Each connection takes up to `descriptors`. `encode` gives the bytes for a client whose user has too many connections.
    func listen(
        at path: String, descriptors: Int, encode: @escaping (ClientRefusal) -> [UInt8],
        _ serve: @escaping (any Channel, _ socket: CInt) throws -> Void
    ) throws {
        self.listeners.listen(at: try SocketAddress(unixDomainSocketPath: path)) { channel in
            guard let socket = try channel.withSocketDescriptor({ $0 }) else {
                throw ChannelError.ioOnClosedChannel
            }
            let user = self.policy.user(of: socket)
            // One user gets half of the clients' descriptors, and so cannot shut the others out.
            let limit = self.listeners.proxy.budget.descriptorQuarter
            guard self.counts[user, default: 0] + descriptors <= limit else {
                // The channel is not active yet, so it would drop the reply.
                let reply = encode(self.policy.explain(.tooManyConnections(limit / descriptors)))
                send(socket, reply, reply.count, CInt(MSG_NOSIGNAL | MSG_DONTWAIT))
                throw ChannelError.ioOnClosedChannel
            }
            self.counts[user, default: 0] += descriptors
            channel.closeFuture.assumeIsolated().whenComplete { _ in
                self.counts[user] = self.counts[user].flatMap {
                    $0 > descriptors ? $0 - descriptors : nil
                }
            }
            try serve(channel, socket)
        }.whenSuccess { _ in chmod(path, 0o666) }
    }

    /// Queues or refuses a client, whose rights are those of the peer of `socket`.
    ///
    /// A job with a listener on this host has the rules of that listener. Any other needs `KeyRights.connect`.
    func admit(_ client: ProxySocketEndpoint, to key: Key, as socket: CInt) {
        let job = self.listeners.proxy.connections(for: key)
        let timedOut = { self.policy.explain(.timedOut(key)) }
        func connectToListener() -> Bool {
            guard let port = self.listeners.ports[key] else { return false }
            if port.policy?.admits(socket) == false {
                client.refuse(self.policy.explain(.deniedBySocket(key)))
            } else {
                client.header =
                    port.hasProxyHeader ? ProxyProtocolHeader.bytes(from: nil, to: nil) : nil
                job.connect(
                    client, port: PortProxy.mainPort, within: port.connectTimeout,
                    timeoutRefusal: timedOut)
            }
            return true
        }
        defer { job.didChange() }
        guard !connectToListener() else { return }
        let rights = self.policy.rights(of: socket, to: key)
        let noGrant = { self.policy.explain(.noGrant(key, userID: self.policy.user(of: socket))) }
        func connectByKey() -> Bool {
            guard let port = job.route.keyPort else { return false }
            if rights == .connect {
                client.followsRoute = true
                job.connect(
                    client, port: PortProxy.mainPort, within: port.connectTimeout,
                    timeoutRefusal: timedOut)
            } else {
                client.refuse(noGrant())
            }
            return true
        }
        guard !connectByKey() else { return }
        if rights == .nothing, let onVerdict = client.onVerdict {
            // No other reason may tell this client whether the key exists.
            client.onVerdict = {
                onVerdict(self.listeners.ports[key] == nil && $0 != nil ? noGrant() : $0, $1)
            }
        }
        let visitor = JobConnections.Visitor(client: client, mayStart: rights == .connect) {
            _ = connectToListener() || connectByKey()
        }
        job.add(visitor, timeoutRefusal: timedOut)
    }
}
