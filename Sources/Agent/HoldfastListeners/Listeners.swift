internal import Glibc
package import HoldfastAddresses
import HoldfastCore
package import NIOCore
package import NIOPosix
internal import Synchronization

/// The agent's listening sockets, which survive restarts in a file descriptor store.
///
/// A server requests a socket for its configured address. It receives the previous agent's socket
/// if the address matches exactly, and a new socket otherwise. The address therefore stays bound
/// during a restart, and another user cannot take it.
package final class Listeners: Sendable {
    package enum Role: String, Sendable {
        /// A socket for an address in the host configuration, which is known at startup.
        case host
        /// A socket for the port of a job, which is known once the host has learned the job
        /// definitions.
        case job
    }

    private struct State {
        /// The sockets inherited from the previous agent that no server has requested yet.
        var inherited: [SocketAddress: ListeningSocket] = [:]
        var serving: [ObjectIdentifier: ListeningSocket] = [:]
        /// The descriptors in the store, by name.
        var stored: [String: CInt] = [:]
        /// The host's own addresses.
        ///
        /// Jobs cannot use them, even while the host is still waiting to bind them.
        var reserved: Set<SocketAddress> = []
        var resolved: [PeerAddress: SocketAddress] = [:]
    }

    private let store: (any DescriptorStore)?
    private let state: Mutex<State>

    /// Creates the set of listeners from the sockets of the previous agent.
    ///
    /// - Parameters:
    ///   - inherited: The inherited descriptors and their names. This object takes ownership of
    ///     them.
    ///   - store: The descriptor store, or `nil` if the sockets should close when this process
    ///     exits.
    package init(inherited: [CInt: String] = [:], store: (any DescriptorStore)? = nil) {
        var state = State()
        for (descriptor, name) in inherited {
            guard let socket = ListeningSocket(inherited: descriptor, name: name),
                state.inherited[socket.address] == nil
            else {
                store?.remove(name: name)
                DescriptorDisposalClient.shared.close(descriptor)
                continue
            }
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
            state.inherited[socket.address] = socket
            state.stored[name] = descriptor
        }
        self.store = store
        self.state = Mutex(state)
    }

    /// The descriptors that the next agent inherits, by name.
    package var stored: [String: CInt] { self.state.withLock { $0.stored } }

    /// Starts a server on one of the host's TCP addresses.
    ///
    /// The first call for a host name resolves it, which may block.
    ///
    /// - Parameters:
    ///   - bootstrap: The server bootstrap. All of its channels must use `loop`.
    ///   - address: The address from the host configuration.
    ///   - isDualStack: Whether a wildcard address covers both IPv4 and, if the kernel supports it,
    ///     IPv6.
    ///   - backlog: The maximum number of connections that may wait to be accepted.
    ///   - loop: The event loop of the caller.
    /// - Returns: A future with the server channel. It fails with `IOError` or
    ///   `SocketAddressError`.
    package func listen(
        _ bootstrap: ServerBootstrap, at address: PeerAddress, isDualStack: Bool = false,
        backlog: CInt = 128, on loop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        self.serve(bootstrap, role: .host, backlog: backlog, on: loop) {
            let port = Int(address.port)
            if isDualStack, ["0.0.0.0", "::"].contains(address.host) {
                return try ["::", "0.0.0.0"].map { try SocketAddress(ipAddress: $0, port: port) }
            }
            let resolved =
                try self.state.withLock { $0.resolved[address] }
                ?? (try? SocketAddress(ipAddress: address.host, port: port))
                ?? SocketAddress.makeAddressResolvingHost(address.host, port: port)
            self.state.withLock { $0.resolved[address] = resolved }
            return [resolved]
        }
    }

    /// Starts a server on one of the host's Unix sockets.
    ///
    /// The caller must set the mode of the socket file, because an inherited file keeps its old
    /// mode.
    ///
    /// - Returns: A future with the server channel. It fails if the path is not a socket or another
    ///   process listens on it.
    package func listen(
        _ bootstrap: ServerBootstrap, atPath path: String, backlog: CInt, on loop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        self.serve(bootstrap, role: .host, backlog: backlog, on: loop) {
            guard let address = try? SocketAddress(unixDomainSocketPath: path) else {
                throw SocketBindError.tooLong
            }
            return [address]
        }
    }

    /// Starts a server on a TCP port or Unix socket that is proxied to jobs.
    ///
    /// - Returns: A future with the server channel. It fails with `EADDRINUSE` if the host reserves
    ///   the address.
    package func listen(
        _ bootstrap: ServerBootstrap, forJobsAt address: SocketAddress, backlog: CInt,
        on loop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        self.serve(bootstrap, role: .job, backlog: backlog, on: loop) { [address] }
    }

    /// Closes a server channel, and removes its socket from the store and the file system.
    @discardableResult
    package func close(_ channel: any Channel) -> EventLoopFuture<Void> {
        if let socket = self.state.withLock({
            $0.serving.removeValue(forKey: ObjectIdentifier(channel))
        }) {
            self.unregister(socket)
        }
        return channel.close()
    }

    /// Closes the inherited sockets with the given role that no server has requested.
    package func closeUnused(_ role: Role) { self.closeInherited { $0.role == role } }

    /// Removes the host's Unix sockets from the store and the file system before the agent exits
    /// with an error.
    ///
    /// Clients then fail immediately instead of waiting for an agent that cannot start. The
    /// directory's permissions prevent other users from taking the paths.
    package func removeUnixSockets() {
        let sockets = self.state.withLock { Array($0.inherited.values) + $0.serving.values }
        for socket in sockets where socket.role == .host && socket.address.pathname != nil {
            self.unregister(socket)
        }
    }

    private func closeInherited(where isStale: (ListeningSocket) -> Bool) {
        let stale = self.state.withLock { state in
            let stale = state.inherited.values.filter(isStale)
            for socket in stale { state.inherited[socket.address] = nil }
            return stale
        }
        for socket in stale {
            self.unregister(socket)
            if socket.acceptsDescriptors {
                DescriptorDisposalClient.shared.close(socket.descriptor)
            } else {
                Glibc.close(socket.descriptor)
            }
        }
    }

    private func unregister(_ socket: ListeningSocket) {
        socket.removeFile()
        self.state.withLock { $0.stored[socket.name] = nil }
        self.store?.remove(name: socket.name)
    }

    private func serve(
        _ bootstrap: ServerBootstrap, role: Role, backlog: CInt, on loop: any EventLoop,
        candidates: () throws -> [SocketAddress]
    ) -> EventLoopFuture<any Channel> {
        let socket: ListeningSocket
        let isInherited: Bool
        do {
            (socket, isInherited) = try self.reuseOrBind(candidates(), role: role)
        } catch {
            return loop.makeFailedFuture(error)
        }
        self.state.withLock { $0.stored[socket.name] = socket.descriptor }
        // Add inherited sockets too, because the previous agent may have exited before it stored
        // them.
        self.store?.add(socket.descriptor, name: socket.name)
        if socket.address.pathname != nil {
            _ = bootstrap.serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(PassedDescriptorDefense.AcceptHandler(listener: socket))
                    guard isInherited, role == .host else { return }
                    try pipeline.addHandler(AbandonedConnectionFilter(listener: socket.descriptor))
                }
            }
        }
        return bootstrap.withBoundSocket(socket.descriptor).always { result in
            guard case .success(let channel) = result else { return self.unregister(socket) }
            // SwiftNIO applies its default backlog to a bound socket and ignores the channel
            // option.
            Glibc.listen(socket.descriptor, backlog)
            self.state.withLock { $0.serving[ObjectIdentifier(channel)] = socket }
            // After a fatal error SwiftNIO closes the channel itself.
            channel.closeFuture.whenComplete { _ in self.close(channel) }
        }
    }

    /// Returns a listening socket for one of the candidate addresses.
    ///
    /// It reuses an inherited socket if possible, and otherwise binds the first available
    /// candidate.
    private func reuseOrBind(
        _ candidates: [SocketAddress], role: Role
    ) throws -> (ListeningSocket, isInherited: Bool) {
        var failure: any Error = IOError(errnoCode: EADDRINUSE, reason: "bind")
        let inherited = try self.state.withLock { state -> ListeningSocket? in
            if role == .host {
                state.reserved.formUnion(candidates)
            } else if state.reserved.contains(where: { candidates.contains(where: $0.overlaps) }) {
                throw failure
            }
            return candidates.first { state.inherited[$0] != nil }
                .flatMap { state.inherited.removeValue(forKey: $0) }
        }
        if let inherited { return (inherited, true) }
        for address in candidates {
            let replaced = self.state.withLock {
                $0.inherited.values.filter { $0.address.overlaps(address) }
            }
            do {
                let socket = try ListeningSocket(binding: address, role: role, replacing: replaced)
                if !replaced.isEmpty { self.closeInherited { $0.address.overlaps(address) } }
                return (socket, false)
            } catch {
                failure = error
            }
        }
        throw failure
    }
}
