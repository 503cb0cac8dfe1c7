internal import Glibc
package import HoldfastAPI
internal import HoldfastJSON
internal import HoldfastJSONEncoder
package import HoldfastListeners
package import NIOCore
internal import NIOPosix

/// The agent's HTTP server.
///
/// It listens on the Unix socket, and also serves the connections of the TLS port and the status
/// page. The same ``APILimits`` apply to all of them. The server is confined to one event loop and
/// calls its handlers on that loop.
package final class APIServer {
    package let path: String
    package let limits: APILimits
    package let access: APIAuthorizationPolicy
    /// The number of client faults of each kind since the server was created.
    package private(set) var faultCounts: [ClientIncidentKind: UInt64] = [:]
    /// The number of open connections.
    package var connectionCount: Int { self.connections.count }

    /// Whether no connection is open and no user occupies any quota.
    package var isIdle: Bool { self.quotas.isUnused && self.connections.isEmpty }

    package let router: Router
    /// The pages of the dashboard, which clients of the API find under `/ui/`.
    private let dashboard: Router?
    let scheduler: FairRequestScheduler
    let loop: any EventLoop
    let userNames: UserNameCache
    /// The thread that decodes large request bodies, one at a time in order of arrival.
    private(set) var decodingPool = NIOThreadPool(numberOfThreads: 1)
    /// Receives each audit record with a description of its user.
    let onAudit: (_ user: String, AuditRecord) -> Void
    /// Whether key-value writes and sequence allocations are audited.
    let auditsValues: Bool

    private let onFault: (ClientIncidentReport) -> Void
    private var faultThrottle = ClientIncidentLogThrottle()
    private var connections: [ObjectIdentifier: any Channel] = [:]
    private var listener: (channel: any Channel, owner: Listeners)?
    private(set) var quotas: UserQuotas
    /// The idle connections that can be evicted, by user ID.
    private var idleConnections: [UInt32: IdleConnections] = [:]
    private var lastIdleTag: UInt64 = 0

    /// Creates a server that is not listening yet.
    ///
    /// `path` is the path of the Unix socket and can have at most 107 bytes. `onFault` is called on
    /// the event loop with rate-limited reports that are suitable for logging.
    package init(
        path: String, access: APIAuthorizationPolicy, limits: APILimits = APILimits(),
        router: Router, dashboard: Router?, auditsValues: Bool, on loop: any EventLoop,
        onAudit: @escaping (_ user: String, AuditRecord) -> Void,
        onFault: @escaping (ClientIncidentReport) -> Void
    ) {
        loop.preconditionInEventLoop()
        self.path = path
        self.access = access
        self.limits = limits
        self.quotas = UserQuotas(limits.fittedToDescriptorLimit, agentUserID: access.agentUserID)
        (self.router, self.dashboard) = (router, dashboard)
        (self.auditsValues, self.onAudit) = (auditsValues, onAudit)
        self.loop = loop
        self.scheduler = FairRequestScheduler(loop: loop)
        self.userNames = UserNameCache(loop: loop)
        self.onFault = onFault
    }

    /// Starts listening on the Unix socket.
    ///
    /// A stale socket file is replaced. If another process is listening on it, the future fails
    /// with `APIListenFailure`.
    package func listen(with listeners: Listeners = Listeners()) -> EventLoopFuture<Void> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let bootstrap = ServerBootstrap(group: self.loop)
            .serverChannelOption(.maxMessagesPerRead, value: 16)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(
                .recvAllocator,
                value: AdaptiveRecvByteBufferAllocator(
                    minimum: 1024, initial: 2048, maximum: RequestPipeliningGate.readBytes)
            )
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.admit(channel) }
            }
        return listeners.listen(bootstrap, atPath: self.path, backlog: 1024, on: self.loop)
            .flatMapThrowing { channel in
                let server = bound.value
                server.listener = (channel, listeners)
                server.decodingPool.start()
                // Changing the group succeeds only for root and for members of that group.
                let hasGroup = server.access.adminGroupID.map {
                    chown(server.path, uid_t.max, $0) == 0
                }
                // A file mode can admit only one group. `APIAuthorizationPolicy` rejects unauthorized users
                // regardless of the mode.
                let isPrivate =
                    server.access.others == .nothing && server.access.operatorGroupID == nil
                    && server.access.grants.isEmpty && hasGroup != false
                let mode: mode_t = isPrivate ? 0o660 : 0o666
                guard chmod(server.path, mode) == 0 else {
                    throw APIListenFailure(path: server.path, errorNumber: errno)
                }
            }
            .flatMapErrorThrowing { [path = self.path] error in
                throw APIListenFailure(path: path, error)
            }
    }

    /// Closes all connections and removes the socket.
    package func stop() -> EventLoopFuture<Void> {
        guard let listener = self.listener else { return self.loop.makeSucceededVoidFuture() }
        self.listener = nil
        self.decodingPool.shutdownGracefully { _ in }
        // A thread pool cannot be restarted, but this server can.
        self.decodingPool = NIOThreadPool(numberOfThreads: 1)
        let closings =
            [listener.owner.close(listener.channel)] + self.connections.values.map { $0.close() }
        return .andAllComplete(closings, on: self.loop)
    }

    func record(_ fault: ClientIncidentKind, by peer: APIClientIdentity) {
        self.faultCounts[fault, default: 0] += 1
        if let report = self.faultThrottle.add(fault, by: peer.quotaID) { self.emit(report) }
    }

    private func emit(_ report: ClientIncidentReport) {
        self.onFault(report)
        self.loop.assumeIsolated().scheduleTask(in: TimeAmount(self.limits.faultReportInterval)) {
            if let followUp = self.faultThrottle.flush(after: report) { self.emit(followUp) }
        }
    }

    // MARK: - Quotas

    /// Reserves `count` units of a resource for a client's user, until they are released.
    ///
    /// - Throws: `APIFailure` with status 503 if the user's quota or the total quota is exhausted.
    func reserve(
        _ count: Int, _ resource: UserQuotas.Resource, for peer: APIClientIdentity
    ) throws(APIFailure) {
        guard let violation = self.quotas.reserve(count, resource, for: peer.quotaID) else {
            return
        }
        throw self.quotas.failure(violation, of: resource, for: peer.quotaID)
    }

    /// Reserves `count` units of a resource even if that exceeds the quota, for usage that can no
    /// longer be rejected.
    func forceReserve(_ count: Int, _ resource: UserQuotas.Resource, for peer: APIClientIdentity) {
        self.quotas.forceReserve(count, resource, for: peer.quotaID)
    }

    func release(_ count: Int, _ resource: UserQuotas.Resource, from peer: APIClientIdentity) {
        self.quotas.release(count, resource, from: peer.quotaID)
        if resource == .connections, self.quotas.usage(of: resource, by: peer.quotaID) == 0 {
            self.idleConnections[peer.quotaID] = nil
        }
    }

    /// Records that a connection is waiting for its client, which makes it a candidate for
    /// eviction.
    func markIdle(_ connection: APIConnection) {
        self.lastIdleTag += 1
        connection.idleTag = self.lastIdleTag
        self.idleConnections[connection.peer.quotaID, default: IdleConnections()]
            .add(connection, self.lastIdleTag)
    }

    /// Closes the oldest other connections of the same user until `byteCount` more bytes fit in the
    /// user's quota.
    ///
    /// All clients of the status page count as one user. Rejecting the request instead would let
    /// one client that never reads lock out the others.
    func evict(toFree byteCount: Int, for connection: APIConnection) {
        let user = connection.peer.quotaID
        guard self.quotas.exceededLimit(of: .bytes, for: user, byteCount) == .perUser else {
            return
        }
        connection.idleTag = 0
        while self.quotas.exceededLimit(of: .bytes, for: user, byteCount) == .perUser,
            let oldest = self.idleConnections[user]?.removeFirst()
        {
            self.record(.slowReader, by: oldest.peer)
            oldest.close()
        }
        self.markIdle(connection)
    }

    /// Reserves a slot for a new connection, and evicts an idle connection if the quota is
    /// exhausted.
    private func reserveConnectionSlot(for peer: APIClientIdentity) throws(APIFailure) {
        guard let violation = self.quotas.exceededLimit(of: .connections, for: peer.quotaID) else {
            return try self.reserve(1, .connections, for: peer)
        }
        self.record(.tooManyConnections, by: peer)
        let failure = self.quotas.failure(violation, of: .connections, for: peer.quotaID)
        let user = violation == .perUser ? peer.quotaID : self.quotas.heaviestUser(of: .connections)
        guard let user, let victim = self.idleConnections[user]?.removeFirst() else {
            throw failure
        }
        victim.evict(because: failure)
        try self.reserve(1, .connections, for: peer)
    }

    // MARK: - Connections

    /// Routes a request from a client of the API.
    func route(_ method: String, _ target: String) throws(APIFailure) -> RoutedRequest {
        guard let dashboard, target.utf8.starts(with: "/ui/".utf8) else {
            return try self.router.match(method: method, target: target)
        }
        return try dashboard.matchPage(method: method, target: Substring(target.utf8.dropFirst(3)))
    }

    private func admit(_ channel: any Channel) throws {
        try PassedDescriptorDefense.protectReads(of: channel)
        let peer = try channel.withSocketDescriptor { descriptor in
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
            guard var peer = APIClientIdentity.of(socket: descriptor) else {
                return APIClientIdentity?.none
            }
            if ClientConfinement.applies(to: peer) { peer.confine() }
            do throws(APIFailure) {
                try self.reserveConnectionSlot(for: peer)
            } catch {
                RawErrorResponse.write(error, to: descriptor)
                throw ConnectionRejection.tooManyConnections
            }
            return peer
        }
        guard case let peer?? = peer else { throw ConnectionRejection.unknownPeer }
        try self.serve(channel, peer)
    }

    /// Serves the API on a connection that the caller has accepted and authenticated.
    ///
    /// - Throws: ``APIFailure`` if the connection quota is exhausted.
    package func admit(_ channel: any Channel, of peer: APIClientIdentity) throws {
        try self.reserveConnectionSlot(for: peer)
        try self.serve(channel, peer)
    }

    /// Takes ownership of a socket that carries the requests of another member, and serves those of `router`.
    package func serveMember(on socket: CInt, with router: Router) {
        let bound = NIOLoopBound((self, router), eventLoop: self.loop)
        _ = ClientBootstrap(group: self.loop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                let (server, router) = bound.value
                try server.reserveConnectionSlot(for: .member)
                try server.serve(channel, .member, memberRouter: router)
            }
        }.withConnectedSocket(socket)
    }

    /// Serves only the status page on a connection that the caller has accepted.
    ///
    /// - Throws: ``APIFailure`` if the connection quota is exhausted.
    package func admit(_ channel: any Channel, to page: StatusPage) throws {
        try self.reserveConnectionSlot(for: StatusPage.client)
        try self.serve(channel, StatusPage.client, page: page)
    }

    private func serve(
        _ channel: any Channel, _ peer: APIClientIdentity, page: StatusPage? = nil,
        memberRouter: Router? = nil
    ) throws {
        let connection = APIConnection(
            server: self, peer: peer, page: page, memberRouter: memberRouter)
        let identity = ObjectIdentifier(channel)
        self.connections[identity] = channel
        let bound = NIOLoopBound((self, connection), eventLoop: self.loop)
        channel.closeFuture.whenComplete { _ in
            let (server, connection) = bound.value
            server.connections.removeValue(forKey: identity)
            connection.releaseConnectionSlot()
        }
        try RequestPipeliningGate(for: connection).install(in: channel.pipeline)
    }
}

extension APILimits {
    /// These limits, with connections capped at half of the process's file descriptor limit.
    ///
    /// The agent needs the rest for other uses.
    fileprivate var fittedToDescriptorLimit: APILimits {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else {
            return self
        }
        var limits = self
        limits.connections = limits.connections.scaledDown(
            to: Int(min(limit.rlim_cur, 1 << 20) / 2))
        return limits
    }
}

/// Sends an error response on a connection whose request will not be parsed.
enum RawErrorResponse {
    /// Writes an error response directly to the socket, bypassing the channel pipeline.
    ///
    /// The response is small enough to fit in the socket buffer. A client that has left earlier
    /// responses unread may not receive it.
    static func write(_ failure: APIFailure, to descriptor: CInt) {
        let body = (try? JSON.encode(failure.document)) ?? []
        var output = ResponseEncoder()
        output.appendHead(
            status: failure.status, type: MediaType.json, .length(body.count), isLast: true,
            body: body)
        _ = output.take()?.withUnsafeReadableBytes {
            send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL | MSG_DONTWAIT))
        }
        // Drain pending input, because closing a socket with unread data causes an error at the
        // peer.
        _ = withUnsafeTemporaryAllocation(byteCount: 16_384, alignment: 1) {
            PassedDescriptorDefense.receive(from: descriptor, into: $0)
        }
    }
}

/// The reason why the server closed a new connection without serving it.
enum ConnectionRejection: Error {
    case tooManyConnections
    case unknownPeer
}
