package import HoldfastAPI
package import HoldfastCore
package import NIOCore

/// Reads job logs from any host: local logs from their files, and remote logs through the other
/// host's agent.
///
/// Reads are flow-controlled. Output that a reader has not consumed stays in the log files.
/// Confined to its event loop.
package final class LogRelay {
    private let loop: any EventLoop
    private let logs: LogCollector
    private let host: HostName
    private let deliver: (LogRelayMessage, HostName) -> Void
    /// The latest stream ID.
    ///
    /// It starts at a random value, because frames for an earlier agent may still arrive.
    private var lastID = UInt64.random(in: 0..<(1 << 62))
    /// The logs that this host is reading from other hosts.
    private var incoming: [UInt64: IncomingLogStream] = [:]
    /// The local logs that other hosts are reading.
    private var outgoing: [OutgoingID: OutgoingLogStream] = [:]

    private struct OutgoingID: Hashable {
        var host: HostName
        var id: UInt64
    }

    /// How long another host may take to acknowledge a read request.
    private static let acceptTimeout = TimeAmount.seconds(1)
    /// How long another host may take to send the first chunk.
    ///
    /// It is also the polling interval of incoming streams.
    private static let timeout = TimeAmount.seconds(5)
    /// How long a remote reader may be silent before its stream is dropped.
    private static let idleTimeout = TimeAmount.seconds(30)
    private static let maxOutgoingStreams = 256

    /// Creates the log relay of a host.
    ///
    /// - Parameters:
    ///   - loop: The event loop on which all methods and subscribers are called.
    ///   - logs: The collector of this host's logs.
    ///   - host: The name of this host.
    ///   - send: Sends a frame to the relay of another host. Delivery is not guaranteed.
    package init(
        loop: any EventLoop, logs: LogCollector, host: HostName,
        send: @escaping (LogRelayMessage, HostName) -> Void
    ) {
        self.loop = loop
        self.logs = logs
        self.host = host
        self.deliver = send
    }

    /// Streams a job's log from one host.
    ///
    /// - Parameters:
    ///   - key: The job's key.
    ///   - source: The host that has the log.
    ///   - start: The position at which to start.
    ///   - filter: The selection of output to send.
    ///   - follow: Whether to continue with new output.
    ///   - subscriber: Called on the loop for each signal. It never receives a backlog.
    /// - Returns: A handle for flow control and cancellation.
    package func read(
        _ key: Key, from source: HostName, _ start: LogStartPosition,
        _ filter: JobLogReadOptions = JobLogReadOptions(), follow: Bool,
        _ subscriber: @escaping Subscriber<LogChunk>
    ) -> LogReadHandle {
        source == self.host
            ? self.readLocal(key, start, filter, follow: follow, subscriber)
            : self.readRemote(key, source, start, filter, follow: follow, subscriber)
    }

    private func readLocal(
        _ key: Key, _ start: LogStartPosition, _ filter: JobLogReadOptions, follow: Bool,
        _ subscriber: @escaping Subscriber<LogChunk>
    ) -> LogReadHandle {
        let bound = NIOLoopBound(subscriber, eventLoop: self.loop)
        let loop = self.loop
        if let failure = self.logs.stallFailure {
            loop.execute { bound.value(.ended(failure)) }
            return LogReadHandle(didConsume: { _ in }, cancel: {})
        }
        subscriber(.opened)
        return self.logs.read(
            key, start, filter, follow: follow, windowBytes: LogRelayMessage.windowBytes
        ) {
            chunk in
            loop.execute { bound.value(chunk.bytes.isEmpty ? .ended(nil) : .element(chunk)) }
        }
    }

    private func readRemote(
        _ key: Key, _ source: HostName, _ start: LogStartPosition, _ filter: JobLogReadOptions,
        follow: Bool,
        _ subscriber: @escaping Subscriber<LogChunk>
    ) -> LogReadHandle {
        self.lastID += 1
        let id = self.lastID
        let log = IncomingLogStream(
            id: id, key, from: source, start, filter, follows: follow,
            send: { [weak self] in self?.send($0, to: source) }, subscriber)
        self.incoming[id] = log
        self.schedulePoll(for: id)
        self.loop.assumeIsolated().scheduleTask(in: Self.acceptTimeout) {
            if self.incoming[id]?.failUnlessAccepted() == true { self.incoming[id] = nil }
        }
        return LogReadHandle(
            didConsume: { log.didConsume($0) },
            cancel: { [weak self] in
                guard self?.incoming.removeValue(forKey: id) != nil else { return }
                self?.send(.cancel(id: id), to: source)
            })
    }

    private func schedulePoll(for id: UInt64) {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.scheduleTask(in: Self.timeout) {
            guard let log = bound.value.incoming[id] else { return }
            if log.poll() {
                bound.value.incoming[id] = nil
            } else {
                bound.value.schedulePoll(for: id)
            }
        }
    }

    /// Handles a frame from the log relay of another host.
    package func receive(_ frame: LogRelayMessage, from host: HostName) {
        switch frame {
        case .readLog(let id, let key, let lines, let follow, let filter):
            self.serve(
                OutgoingID(host: host, id: id), key, LogStartPosition(lines), filter, follow: follow
            )
        case .accepted(let id): self.incoming(id, host)?.isAccepted = true
        case .chunk(let id, let offset, let part, let isLast):
            guard let log = self.incoming(id, host) else { return }
            if log.receive(part, at: offset, isLast: isLast) { self.incoming[id] = nil }
        case .end(let id):
            guard let log = self.incoming[id], log.host == host else { return }
            if log.receiveEnd() { self.incoming[id] = nil }
        case .windowUpdate(let id, let offset, let window, let retransmit):
            guard let log = self.outgoing[OutgoingID(host: host, id: id)] else {
                return self.send(.end(id: id), to: host)
            }
            log.receive(offset: offset, window: window, retransmit: retransmit)
        case .cancel(let id):
            self.outgoing.removeValue(forKey: OutgoingID(host: host, id: id))?.cancel()
        }
    }

    private func incoming(_ id: UInt64, _ host: HostName) -> IncomingLogStream? {
        if let log = self.incoming[id], log.host == host { return log }
        // The reader is gone, and the earlier cancellation did not reach the other host.
        self.send(.cancel(id: id), to: host)
        return nil
    }

    // MARK: - Serving other hosts

    private func serve(
        _ id: OutgoingID, _ key: Key, _ start: LogStartPosition, _ filter: JobLogReadOptions,
        follow: Bool
    ) {
        for (id, log) in self.outgoing where log.lastReceived + Self.idleTimeout < .now() {
            log.cancel()
            self.outgoing[id] = nil
        }
        guard self.outgoing.count < Self.maxOutgoingStreams, self.outgoing[id] == nil else {
            return self.send(.end(id: id.id), to: id.host)
        }
        let (bound, loop) = (NIOLoopBound(self, eventLoop: self.loop), self.loop)
        let log = OutgoingLogStream(id: id.id) { [weak self] in self?.send($0, to: id.host) }
        self.outgoing[id] = log
        self.send(.accepted(id: id.id), to: id.host)
        log.start(
            self.logs.read(
                key, start, filter, follow: follow, windowBytes: LogRelayMessage.windowBytes
            ) {
                chunk in
                loop.execute { bound.value.outgoing[id]?.add(chunk) }
            })
    }

    private func send(_ frame: LogRelayMessage, to host: HostName) {
        self.deliver(frame, host)
    }
}
