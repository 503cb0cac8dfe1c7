import HoldfastAPI
import HoldfastCore

/// The receiving end of a job log that another host streams to this one.
///
/// It acknowledges received bytes, advertises a flow-control window, and requests a retransmission
/// of data lost to a broken connection.
///
/// Confined to the loop of its `LogRelay`, which calls `poll` periodically.
final class IncomingLogStream {
    let host: HostName
    private let id: UInt64
    private let key: Key
    private let filter: JobLogReadOptions
    private let follows: Bool
    private let send: (LogRelayMessage) -> Void
    private let subscriber: Subscriber<LogChunk>

    /// Whether the sender has acknowledged the read request.
    var isAccepted = false
    /// Whether the sender has sent its first chunk.
    private var isOpen = false
    private var receivedBytes: UInt64 = 0
    private var consumedBytes: UInt64 = 0
    /// The offset up to which the sender was last allowed to send.
    private var windowEnd = UInt64(LogRelayMessage.windowBytes)
    /// Whether the sender no longer knows this stream, for example because its agent restarted.
    private var isUnknownToSender = false
    /// The number of consecutive polls without new data.
    private var idlePollCount = 0

    /// The number of idle polls after which a stream that is not followed fails.
    private static let maxIdlePolls = 3

    init(
        id: UInt64, _ key: Key, from host: HostName, _ start: LogStartPosition,
        _ filter: JobLogReadOptions = JobLogReadOptions(), follows: Bool,
        send: @escaping (LogRelayMessage) -> Void, _ subscriber: @escaping Subscriber<LogChunk>
    ) {
        self.id = id
        self.key = key
        self.host = host
        self.filter = filter
        self.follows = follows
        self.send = send
        self.subscriber = subscriber
        send(.readLog(id: id, key, lines: start.wireValue, follow: follows, filter: filter))
    }

    /// Records that the reader has consumed `count` more bytes, and reopens the window if half of
    /// it is used.
    func didConsume(_ count: Int) {
        self.consumedBytes += UInt64(count)
        let limit = self.consumedBytes + UInt64(LogRelayMessage.windowBytes)
        guard self.isOpen, limit - self.windowEnd >= LogRelayMessage.windowBytes / 2 else { return }
        self.sendWindowUpdate(retransmit: false)
    }

    private func sendWindowUpdate(retransmit: Bool) {
        self.windowEnd = self.consumedBytes + UInt64(LogRelayMessage.windowBytes)
        // `receivedBytes` can exceed the window, because notices about skipped bytes bypass flow
        // control.
        let window = self.windowEnd - min(self.receivedBytes, self.windowEnd)
        self.send(
            .windowUpdate(
                id: self.id, offset: self.receivedBytes, window: UInt32(clamping: window),
                retransmit: retransmit))
    }

    private func open() {
        self.idlePollCount = 0
        guard !self.isOpen else { return }
        self.isOpen = true
        self.subscriber(.opened)
    }

    /// Handles a chunk from the sender.
    ///
    /// - Returns: `true` if the stream has ended.
    func receive(_ chunk: LogChunk, at offset: UInt64, isLast: Bool) -> Bool {
        self.open()
        // Ignore a duplicate or out-of-order chunk. The next poll requests lost chunks again.
        guard offset == self.receivedBytes else { return false }
        // An earlier `end` message from the sender predates the repeated request.
        self.isUnknownToSender = false
        self.receivedBytes += UInt64(chunk.bytes.count)
        if !chunk.bytes.isEmpty { self.subscriber(.element(chunk)) }
        guard isLast else { return false }
        self.send(.cancel(id: self.id))
        self.subscriber(.ended(nil))
        return true
    }

    /// Handles the sender's message that it is not serving a stream with this ID.
    ///
    /// - Returns: `true` if the stream has ended.
    func receiveEnd() -> Bool {
        switch (self.isOpen, self.follows) {
        case (false, _): self.subscriber(.ended(self.failure("is serving too many log readers")))
        case (true, false): self.subscriber(.ended(self.failure("restarted its agent")))
        case (true, true):
            // A host that is still streaming the log also sends `end` in response to a duplicate
            // request.
            self.isUnknownToSender = true
            return false
        }
        return true
    }

    /// Fails the stream if the sender has not responded at all.
    ///
    /// - Returns: `true` if the stream has ended.
    func failUnlessAccepted() -> Bool {
        guard !self.isAccepted, !self.isOpen else { return false }
        self.subscriber(.ended(self.failure("is unreachable")))
        return true
    }

    /// Fails a stream that has timed out, or otherwise requests a retransmission or restarts the
    /// stream.
    ///
    /// - Returns: `true` if the stream has ended.
    func poll() -> Bool {
        self.idlePollCount += 1
        let isWaiting = self.consumedBytes == self.receivedBytes
        if !self.isOpen
            || !self.follows && isWaiting && self.idlePollCount > Self.maxIdlePolls
        {
            self.subscriber(.ended(self.failure("is unreachable")))
            return true
        }
        if self.follows, self.isUnknownToSender {
            (self.receivedBytes, self.consumedBytes) = (0, 0)
            self.windowEnd = UInt64(LogRelayMessage.windowBytes)
            self.isUnknownToSender = false
            self.send(
                .readLog(
                    id: self.id, self.key, lines: LogStartPosition.currentRun.wireValue,
                    follow: true,
                    filter: self.filter))
        } else {
            self.sendWindowUpdate(retransmit: true)
        }
        return false
    }

    private func failure(_ reason: String) -> APIFailure {
        APIFailure(
            status: 503, summary: "cannot read the log of '\(self.key)'",
            why: "\(self.host) \(reason)",
            next: "try again later, or run 'holdfast logs' on \(self.host)", exit: .unavailable)
    }
}
