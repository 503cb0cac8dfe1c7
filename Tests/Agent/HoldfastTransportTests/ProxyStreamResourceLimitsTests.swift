import Glibc
import HoldfastCore
import HoldfastListeners
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastTransport

@Suite("Memory budget of proxied streams", .timeLimit(.minutes(5)))
struct ProxyStreamResourceLimitsTests {
    /// A proxied port on this host, together with the listening socket of its job.
    ///
    /// The test acts as the job.
    private struct ProxiedPort {
        let job: RawSocket
        let number: UInt16
        private let loop = PeerTestHost.group.next()
        private let key: Key
        private let listeners: NIOLoopBound<JobPortListeners>

        init(onMemoryFreed: @escaping @Sendable () -> Void = {}) throws {
            self.job = try RawSocket(listeningAt: 0)
            var bytes: CInt = 128 * 1024
            setsockopt(self.job.descriptor, SOL_SOCKET, SO_RCVBUF, &bytes, 4)
            self.number = try RawSocket.freePorts().0
            let (loop, key, host) = (self.loop, try Key("job"), try HostName("h1"))
            self.key = key
            let security = try TestHostKey.key.tlsContext(of: "h1")
            let target = try SocketAddress(ipAddress: "127.0.0.1", port: Int(self.job.port))
            let address = try SocketAddress(ipAddress: "127.0.0.1", port: Int(self.number))
            self.listeners = try loop.submit {
                let proxy = PortProxy(
                    host: host, security: security, loop: loop, processes: LiveProcesses(),
                    report: { _ in },
                    serveAPI: { close($0) },
                    onMemoryFreed: onMemoryFreed)
                var route = PortProxy.Route(token: 1)
                (route.host, route.targets) = (host, [PortProxy.mainPort: target])
                proxy.set(route, of: key)
                proxy.leaseDeadline = .distantFuture
                let portListeners = JobPortListeners(proxy, sockets: Listeners())
                portListeners.update([
                    key: .init(
                        address: address, connectTimeout: .seconds(60), hasProxyHeader: false)
                ])
                return NIOLoopBound(portListeners, eventLoop: loop)
            }.wait()
        }

        func withProxy<Value: Sendable>(_ body: @escaping @Sendable (PortProxy) -> Value) throws
            -> Value
        {
            try self.loop.submit { [listeners] in body(listeners.value.proxy) }.wait()
        }

        /// Returns whether the stream budget satisfies `condition` within 30 s.
        func waitForBudget(_ condition: @escaping @Sendable (ProxyStreamResourceLimits) -> Bool)
            throws -> Bool
        {
            for _ in 0..<3000 {
                if try self.withProxy({ condition($0.budget) }) { return true }
                usleep(10_000)
            }
            return false
        }

        func connect() throws -> (client: RawSocket, job: RawSocket) {
            // Retry, because the listener starts asynchronously.
            for _ in 0..<100 {
                if let client = try? RawSocket(to: self.number) {
                    return (client, try self.job.acceptConnection())
                }
                usleep(10_000)
            }
            return (try RawSocket(to: self.number), try self.job.acceptConnection())
        }

        func startNextRun() throws {
            try self.withProxy { [key] in $0.set(PortProxy.Route(token: 2), of: key) }
        }

        func stop() {
            try? self.loop.submit { [listeners, key] in
                listeners.value.update([key: nil])
                listeners.value.proxy.abortStreams(to: listeners.value.proxy.host)
            }.wait()
        }
    }

    private struct LiveProcesses: RunProcessInspector {
        func listener(of socket: CInt, inRun mainProcessID: Int32) -> Int32? { mainProcessID }
        func isExiting(_ processID: Int32) -> Bool { false }
    }

    private static let block = (0..<65_536).map { UInt8($0 % 251) }

    private static func isUnused(_ budget: ProxyStreamResourceLimits) -> Bool {
        budget.socketCount == 0 && budget.bufferedBytes == 0
            && budget.freeBytes == ProxyStreamResourceLimits.poolBytes
    }

    /// Sends on all sockets until none has accepted a byte for 200 ms.
    private static func fill(_ sockets: [RawSocket]) {
        var quietRounds = 0
        for _ in 0..<10_000 where quietRounds < 10 {
            let count = sockets.count {
                send($0.descriptor, Self.block, Self.block.count, CInt(MSG_DONTWAIT | MSG_NOSIGNAL))
                    > 0
            }
            quietRounds = count > 0 ? 0 : quietRounds + 1
            if count == 0 { usleep(20_000) }
        }
    }

    @Test("The windows of one job use at most half of the pool, and each keeps its minimum")
    func poolSharing() {
        let budget = ProxyStreamResourceLimits(loop: PeerTestHost.group.next()) {}
        let share = ProxyStreamResourceLimits.JobShare()
        var random = SeededRandom(seed: 1)
        var windows = [Int](repeating: ProxyStreamFrame.initialWindow, count: 2000)
        for _ in 0..<20_000 {
            let index = Int(random.next() % 2000)
            let (before, unused) = (windows[index], Int(random.next() % 8192))
            windows[index] = budget.resize(before, to: 2 << 20, unused: unused, in: share)
            #expect(windows[index] >= max(ProxyStreamFrame.initialWindow, before - unused))
        }
        let taken = windows.reduce(0) { $0 + $1 - ProxyStreamFrame.initialWindow }
        #expect(
            taken > ProxyStreamResourceLimits.poolBytes * 4 / 10
                && taken <= ProxyStreamResourceLimits.poolBytes / 2)
        let otherJob = ProxyStreamResourceLimits.JobShare()
        let other = budget.resize(
            ProxyStreamFrame.initialWindow, to: 2 << 20, unused: 0, in: otherJob)
        #expect(other == ProxyStreamFrame.maximumWindow)
        _ = budget.resize(other, to: 0, unused: other, in: otherJob)
        #expect(windows.max() ?? 0 <= ProxyStreamFrame.maximumWindow)
        for window in windows { _ = budget.resize(window, to: 0, unused: window, in: share) }
        #expect(Self.isUnused(budget))
    }

    @Test("Stalled clients stay within the pool, block no other stream, and release memory")
    func stalledClients() async throws {
        let freed = PeerTestHost.group.next().makePromise(of: Void.self)
        let port = try ProxiedPort { freed.succeed() }
        defer { port.stop() }
        var streams = try (0..<100).map { _ in try port.connect() }
        Self.fill(streams.map(\.job))
        let buffered = try port.withProxy { $0.budget.bufferedBytes }
        #expect(
            buffered > 0
                && buffered <= ProxyStreamResourceLimits.poolBytes / 2 + 200
                    * ProxyStreamFrame.initialWindow
        )
        do {
            let (client, job) = try port.connect()
            for _ in 0..<20 {
                job.send(Self.block)
                #expect(client.read(Self.block.count) == Self.block)
            }
        }
        streams = []
        #expect(try port.waitForBudget(Self.isUnused))
        let timeout = PeerTestHost.group.next().scheduleTask(in: .seconds(30)) {
            freed.fail(ChannelError.eof)
        }
        defer { timeout.cancel() }
        try await freed.futureResult.get()
    }

    @Test("An idle stream releases its window and still works afterward")
    func idleStream() throws {
        let port = try ProxiedPort()
        defer { port.stop() }
        let (client, job) = try port.connect()
        for _ in 0..<2 {
            for (sender, receiver) in [(client, job), (job, client)] {
                sender.send(Self.block)
                #expect(receiver.read(Self.block.count) == Self.block)
            }
            #expect(try port.waitForBudget { $0.freeBytes == ProxyStreamResourceLimits.poolBytes })
        }
    }

    @Test(
        "Bytes sent before a socket closes wait in the kernel and arrive intact",
        arguments: [false, true], [false, true])
    func bytesBeforeClose(isRunOver: Bool, hasClientEnded: Bool) throws {
        let port = try ProxiedPort()
        defer { port.stop() }
        let (client, job) = try port.connect()
        if hasClientEnded {
            shutdown(client.descriptor, CInt(SHUT_WR))
            #expect(job.read(1).isEmpty)
        }
        // Send only until the agent stops reading and leaves bytes in the kernel, so that the job's
        // FIN can still be delivered.
        var sent: [UInt8] = []
        var stalledRounds = 0
        while stalledRounds < 3, sent.count < 16 << 20 {
            let before = try port.withProxy { $0.budget.bufferedBytes }
            let chunk = Array(Self.block.prefix(8000))
            job.send(chunk)
            sent += chunk
            usleep(before > 0 ? 50_000 : 2000)
            let isStalled = try before > 0 && port.withProxy { $0.budget.bufferedBytes } == before
            stalledRounds = isStalled ? stalledRounds + 1 : 0
        }
        let before = try port.withProxy { $0.budget.bufferedBytes }
        shutdown(job.descriptor, CInt(SHUT_WR))
        usleep(300_000)
        #expect(try port.withProxy { $0.budget.bufferedBytes } < before + 8000)
        if isRunOver {
            try port.startNextRun()
            if !hasClientEnded { client.send([1]) }
        }
        let isComplete = client.read(sent.count) == sent
        #expect(isComplete)
        var byte: UInt8 = 0
        #expect(recv(client.descriptor, &byte, 1, 0) == 0, "the stream must end without a reset")
        shutdown(client.descriptor, CInt(SHUT_WR))
        #expect(job.read(1).isEmpty, "a finished run must receive no more data")
        #expect(try port.waitForBudget(Self.isUnused))
    }

    @Test("The number of connections that wait for a stream handshake is limited")
    func pendingHandshakeLimit() throws {
        let port = try ProxiedPort()
        defer { port.stop() }
        let sockets = try (0...Limits.unauthenticatedConnectionCount).map { _ in
            let socket = try RawSocket(to: port.job.port)
            let accepted = try port.job.acceptConnection()
            let copy = fcntl(accepted.descriptor, F_DUPFD_CLOEXEC, 0)
            try port.withProxy { $0.adopt(copy, hasPass: false) }
            return socket
        }
        // The oldest connection is closed immediately. The second stays open until the handshake
        // timeout.
        #expect(sockets[0].isClosedByPeer)
        usleep(300_000)
        var second = pollfd(fd: sockets[1].descriptor, events: 0x2000, revents: 0)  // POLLRDHUP
        #expect(poll(&second, 1, 0) == 0)
    }
}
