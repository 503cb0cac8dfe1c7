package import HoldfastAPI
package import HoldfastCore
package import NIOCore

/// Reads logs of any host: its own from its files, and others through the agents that have them.
///
/// A reader gets no more than it has room for. What it has not read yet stays in the files of the
/// log. Confined to its loop.
package final class LogRelay {
    private let loop: any EventLoop
    private let logs: LogKeeper
    private let host: HostName
    private let deliver: ([UInt8], HostName) -> Void
    /// The first id is random, because frames for an earlier process of this host may still arrive.
    private var lastID = UInt64.random(in: 0..<(1 << 62))
    /// Logs that this host reads at another one.
    private var incoming: [UInt64: IncomingLog] = [:]
    /// Logs that another host reads here.
    private var outgoing: [OutgoingID: OutgoingLog] = [:]

    private struct OutgoingID: Hashable {
        var host: HostName
        var id: UInt64
    }

    /// How long another host may take to confirm that a request has arrived.
    private static let acceptTimeout = TimeAmount.seconds(1)
    /// How long another host may take to send the first part.
    private static let timeout = TimeAmount.seconds(5)
    /// A reader that has been silent for so long is given up.
    private static let expiry = TimeAmount.seconds(30)
    private static let streamLimit = 256

    /// - Parameters:
    ///   - loop: The loop on which every call is made, and every subscriber is called.
    ///   - logs: The logs of this host.
    ///   - host: This host.
    ///   - send: Sends a frame to the relay of another host, or drops it.
    package init(
        loop: any EventLoop, logs: LogKeeper, host: HostName,
        send: @escaping ([UInt8], HostName) -> Void
    ) {
        self.loop = loop
        self.logs = logs
        self.host = host
        self.deliver = send
    }

    /// - Parameters:
    ///   - key: The key of any job.
    ///   - source: The host that has the log.
    ///   - lookBack: The place to begin from.
    ///   - filter: What of it is wanted.
    ///   - follow: Whether to go on with new output.
    ///   - subscriber: Called on the loop, never with a backlog.
    /// - Returns: The reader's controls.
    package func read(
        _ key: Key, from source: HostName, _ lookBack: LogLookBack,
        _ filter: LogFilter = LogFilter(), follow: Bool,
        _ subscriber: @escaping Subscriber<LogPart>
    ) -> LogReading {
        source == self.host
            ? self.readHere(key, lookBack, filter, follow: follow, subscriber)
            : self.readThere(key, source, lookBack, filter, follow: follow, subscriber)
    }

    private func readHere(
        _ key: Key, _ lookBack: LogLookBack, _ filter: LogFilter, follow: Bool,
        _ subscriber: @escaping Subscriber<LogPart>
    ) -> LogReading {
        let bound = NIOLoopBound(subscriber, eventLoop: self.loop)
        let loop = self.loop
        subscriber(.opened)
        return self.logs.read(key, lookBack, filter, follow: follow, room: RelayFrame.firstRoom) {
            part in
            loop.execute { bound.value(part.bytes.isEmpty ? .ended(nil) : .element(part)) }
        }
    }

    private func readThere(
        _ key: Key, _ source: HostName, _ lookBack: LogLookBack, _ filter: LogFilter, follow: Bool,
        _ subscriber: @escaping Subscriber<LogPart>
    ) -> LogReading {
        self.lastID += 1
        let id = self.lastID
        let log = IncomingLog(
            id: id, key, from: source, lookBack, filter, follows: follow,
            send: { [weak self] in self?.send($0, to: source) }, subscriber)
        self.incoming[id] = log
        self.lookSoon(at: id)
        self.loop.assumeIsolated().scheduleTask(in: Self.acceptTimeout) {
            if self.incoming[id]?.failUnlessAccepted() == true { self.incoming[id] = nil }
        }
        return LogReading(
            took: { log.took($0) },
            end: { [weak self] in
                guard self?.incoming.removeValue(forKey: id) != nil else { return }
                self?.send(.cancel(id: id), to: source)
            })
    }

    private func lookSoon(at id: UInt64) {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.scheduleTask(in: Self.timeout) {
            guard let log = bound.value.incoming[id] else { return }
            if log.look() {
                bound.value.incoming[id] = nil
            } else {
                bound.value.lookSoon(at: id)
            }
        }
    }

    /// Takes a frame of another host's relay.
    package func receive(_ bytes: [UInt8], from host: HostName) {
        guard let frame = try? RelayFrame(decoding: bytes) else { return }
        switch frame {
        case .readLog(let id, let key, let lines, let follow, let filter):
            self.serve(
                OutgoingID(host: host, id: id), key, LogLookBack(lines), filter, follow: follow)
        case .accepted(let id): self.incoming(id, host)?.isAccepted = true
        case .part(let id, let offset, let part, let isLast):
            guard let log = self.incoming(id, host) else { return }
            if log.receive(part, at: offset, isLast: isLast) { self.incoming[id] = nil }
        case .end(let id):
            guard let log = self.incoming[id], log.host == host else { return }
            if log.receiveEnd() { self.incoming[id] = nil }
        case .room(let id, let offset, let room, let again):
            guard let log = self.outgoing[OutgoingID(host: host, id: id)] else {
                return self.send(.end(id: id), to: host)
            }
            log.receive(offset: offset, room: room, again: again)
        case .cancel(let id):
            self.outgoing.removeValue(forKey: OutgoingID(host: host, id: id))?.end()
        }
    }

    private func incoming(_ id: UInt64, _ host: HostName) -> IncomingLog? {
        if let log = self.incoming[id], log.host == host { return log }
        // The reader of this is gone, and the message that said so to the other host was lost.
        self.send(.cancel(id: id), to: host)
        return nil
    }

    // MARK: - For other hosts

    private func serve(
        _ id: OutgoingID, _ key: Key, _ lookBack: LogLookBack, _ filter: LogFilter, follow: Bool
    ) {
        for (id, log) in self.outgoing where log.lastHeard + Self.expiry < .now() {
            log.end()
            self.outgoing[id] = nil
        }
        guard self.outgoing.count < Self.streamLimit, self.outgoing[id] == nil else {
            return self.send(.end(id: id.id), to: id.host)
        }
        let (bound, loop) = (NIOLoopBound(self, eventLoop: self.loop), self.loop)
        let log = OutgoingLog(id: id.id) { [weak self] in self?.send($0, to: id.host) }
        self.outgoing[id] = log
        self.send(.accepted(id: id.id), to: id.host)
        log.begin(
            self.logs.read(key, lookBack, filter, follow: follow, room: RelayFrame.firstRoom) {
                part in
                loop.execute { bound.value.outgoing[id]?.add(part) }
            })
    }

    private func send(_ frame: RelayFrame, to host: HostName) {
        self.deliver(frame.encode(), host)
    }
}
