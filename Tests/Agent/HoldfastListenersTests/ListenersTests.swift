import Glibc
import HoldfastAddresses
import HoldfastCore
import HoldfastListeners
import NIOCore
import NIOPosix
import Synchronization
import Testing

/// Checks that listening sockets survive agent restarts, using a fake file descriptor store.
///
/// `Tests/ReleaseGate/Checks/check-package` covers systemd's real store.
@Suite("Listening sockets across restarts")
final class ListenersTests {
    /// A file descriptor store that keeps duplicates of descriptors, as systemd does.
    private final class FakeDescriptorStore: DescriptorStore {
        let copies = Mutex<[String: CInt]>([:])
        var count: Int { self.copies.withLock { $0.count } }

        func add(_ descriptor: CInt, name: String) {
            self.copies.withLock { $0[name] = $0[name] ?? fcntl(descriptor, F_DUPFD_CLOEXEC, 0) }
        }

        func remove(name: String) {
            if let copy = self.copies.withLock({ $0.removeValue(forKey: name) }) { close(copy) }
        }

        /// Simulates an agent restart and returns listeners that inherit the stored sockets.
        func restart() -> Listeners {
            let passed = self.copies.withLock { $0.map { (fcntl($1, F_DUPFD_CLOEXEC, 0), $0) } }
            return Listeners(inherited: Dictionary(uniqueKeysWithValues: passed), store: self)
        }
    }

    private let store = FakeDescriptorStore()
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let path = "/tmp/holdfast-listeners.\(UInt64.random(in: 0...UInt64.max)).sock"
    private let accepted = Counter()
    private var opened: [CInt] = []

    private final class Counter: Sendable { let value = Atomic(0) }

    deinit {
        for descriptor in self.opened + self.store.copies.withLock({ Array($0.values) }) {
            close(descriptor)
        }
        unlink(self.path)
    }

    /// A server that sends "!" to each client.
    private var server: ServerBootstrap {
        ServerBootstrap(group: self.loop).childChannelInitializer { [accepted] channel in
            accepted.value.add(1, ordering: .relaxed)
            channel.eventLoop.execute {
                channel.writeAndFlush(ByteBuffer(string: "!")).whenComplete { _ in
                    channel.close(promise: nil)
                }
            }
            return channel.eventLoop.makeSucceededVoidFuture()
        }
    }

    private func makeSocket(for address: SocketAddress) -> CInt {
        let type = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.protocol.rawValue, type, 0)
        var yes = CInt(1)
        var timeout = timeval(tv_sec: 20, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, 4)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, 16)
        return descriptor
    }

    private func isFree(_ address: SocketAddress) -> Bool {
        let descriptor = self.makeSocket(for: address)
        defer { close(descriptor) }
        return address.withSockAddr { bind(descriptor, $0, socklen_t($1)) } == 0
    }

    private func connect(to address: SocketAddress) throws -> CInt {
        let client = self.makeSocket(for: address)
        self.opened.append(client)
        try #require(address.withSockAddr { Glibc.connect(client, $0, socklen_t($1)) } == 0)
        return client
    }

    private func isServed(_ client: CInt) -> Bool {
        var byte: UInt8 = 0
        return read(client, &byte, 1) == 1
    }

    /// Leaves a listening socket in the store, as a killed agent would, and returns its address.
    private func storeSocket(_ role: Listeners.Role, at address: SocketAddress) throws
        -> SocketAddress
    {
        let listeners = Listeners()
        let first = try listeners.listen(self.server, forJobsAt: address, backlog: 8, on: self.loop)
            .wait()
        let bound = try #require(first.localAddress)
        let (name, descriptor) = try #require(listeners.stored.first)
        self.store.add(descriptor, name: role.rawValue + name.drop { $0 != "-" })
        // Preserve the Unix socket's file, because a killed process does not remove it.
        if address.pathname != nil { link(self.path, self.path + "~") }
        try listeners.close(first).wait()
        if address.pathname != nil { rename(self.path + "~", self.path) }
        return bound
    }

    private func storePort(_ role: Listeners.Role, on host: String = "127.0.0.1") throws
        -> SocketAddress
    {
        try self.storeSocket(role, at: SocketAddress(ipAddress: host, port: 0))
    }

    private func listen(_ listeners: Listeners, _ host: String, _ port: Int?) throws -> any Channel
    {
        let address = try PeerAddress(host: host, port: UInt16(port ?? 0))
        return try listeners.listen(self.server, at: address, on: self.loop).wait()
    }

    @Test("A port stays bound during an agent restart, and a waiting client is served")
    func portSurvivesRestart() throws {
        let address = try self.storePort(.host)
        #expect(!self.isFree(address))
        let client = try self.connect(to: address)
        let listeners = self.store.restart()
        let channel = try self.listen(listeners, "127.0.0.1", address.port)
        listeners.closeUnused(.host)
        #expect(self.isServed(client))
        #expect(self.store.count == 1)
        try listeners.close(channel).wait()
        #expect(self.store.count == 0)
    }

    @Test("A new address on the same port replaces the stored socket")
    func changedAddress() throws {
        let old = try self.storePort(.host)
        let listeners = self.store.restart()
        let channel = try self.listen(listeners, "0.0.0.0", old.port)
        defer { listeners.close(channel) }
        #expect(channel.localAddress?.ipAddress == "0.0.0.0")
        #expect(self.store.copies.withLock { Set($0.keys) } == Set(listeners.stored.keys))
        #expect(self.store.count == 1)
        #expect(self.isServed(try self.connect(to: old)))
    }

    @Test("Unconfigured sockets are closed, separately for the host and for jobs")
    func staleSockets() throws {
        _ = try self.storePort(.host)
        _ = try self.storeSocket(.job, at: SocketAddress(unixDomainSocketPath: self.path))
        self.store.add(STDERR_FILENO, name: "host-other")
        let listeners = self.store.restart()
        #expect(self.store.count == 2)
        listeners.closeUnused(.host)
        #expect(self.store.count == 1 && access(self.path, F_OK) == 0)
        listeners.closeUnused(.job)
        #expect(self.store.count == 0 && access(self.path, F_OK) != 0)
    }

    @Test("A Unix socket whose file was removed is bound again")
    func removedSocketFile() throws {
        let address = try self.storeSocket(
            .host, at: SocketAddress(unixDomainSocketPath: self.path))
        unlink(self.path)
        let listeners = self.store.restart()
        let channel = try listeners.listen(
            self.server, atPath: self.path, backlog: 8, on: self.loop
        )
        .wait()
        defer { listeners.close(channel) }
        #expect(self.isServed(try self.connect(to: address)))
        #expect(self.store.count == 1)
    }

    @Test("A request whose client disconnected while no agent was running is not executed")
    func abandonedRequests() throws {
        let address = try self.storeSocket(
            .host, at: SocketAddress(unixDomainSocketPath: self.path))
        for _ in 0..<6 {
            let client = try self.connect(to: address)
            write(client, "stop", 4)
            shutdown(client, CInt(SHUT_RDWR))
        }
        let waiting = try self.connect(to: address)
        shutdown(waiting, CInt(SHUT_WR))
        let listeners = self.store.restart()
        let channel = try listeners.listen(
            self.server, atPath: self.path, backlog: 8, on: self.loop
        )
        .wait()
        defer { listeners.close(channel) }
        #expect(self.isServed(waiting))
        #expect(self.accepted.value.load(ordering: .relaxed) == 1)
    }

    @Test("A job cannot bind an address that the host is waiting for")
    func reservedAddress() throws {
        let address = try self.storePort(.host)
        let listeners = Listeners()
        #expect(throws: IOError.self) { try self.listen(listeners, "0.0.0.0", address.port) }
        self.store.restart().closeUnused(.host)
        #expect(throws: IOError.self) {
            try listeners.listen(self.server, forJobsAt: address, backlog: 8, on: self.loop).wait()
        }
    }

    @Test("An agent that fails to start releases its Unix socket and keeps its port")
    func failedStart() throws {
        let port = try self.storePort(.host)
        _ = try self.storeSocket(.host, at: SocketAddress(unixDomainSocketPath: self.path))
        self.store.restart().removeUnixSockets()
        #expect(self.store.count == 1 && access(self.path, F_OK) != 0 && !self.isFree(port))
    }
}
