import HoldfastCore
import NIOCore

/// The sending end of a local job log that is streamed to another host.
///
/// It sends no more than the reader's flow-control window allows, and keeps each chunk until it is
/// acknowledged.
///
/// Confined to the loop of its `LogRelay`.
final class OutgoingLogStream {
    private let id: UInt64
    private let send: (LogRelayMessage) -> Void
    private var readHandle: LogReadHandle?
    /// The chunks that were sent but not acknowledged, starting at `acknowledgedOffset`.
    private var unacknowledged: [LogChunk] = []
    private var acknowledgedOffset: UInt64 = 0
    /// The offset up to which the reader accepts data.
    private var windowEnd = UInt64(LogRelayMessage.windowBytes)
    private var isFinished = false
    private(set) var lastReceived = NIODeadline.now()

    init(id: UInt64, send: @escaping (LogRelayMessage) -> Void) {
        self.id = id
        self.send = send
        send(.chunk(id: id, offset: 0, LogChunk([]), isLast: false))
    }

    func start(_ handle: LogReadHandle) { self.readHandle = handle }

    func cancel() { self.readHandle?.cancel() }

    /// Sends the next chunk of the log.
    ///
    /// An empty chunk marks the end.
    func add(_ chunk: LogChunk) {
        self.isFinished = chunk.bytes.isEmpty
        let offset = self.unacknowledged.reduce(self.acknowledgedOffset) {
            $0 + UInt64($1.bytes.count)
        }
        if !self.isFinished { self.unacknowledged.append(chunk) }
        self.send(.chunk(id: self.id, offset: offset, chunk, isLast: self.isFinished))
    }

    /// Handles a window update: the reader has received `offset` bytes and accepts `window` more.
    func receive(offset: UInt64, window: UInt32, retransmit: Bool) {
        self.lastReceived = .now()
        while let chunk = self.unacknowledged.first,
            self.acknowledgedOffset + UInt64(chunk.bytes.count) <= offset
        {
            self.acknowledgedOffset += UInt64(chunk.bytes.count)
            self.unacknowledged.removeFirst()
        }
        let limit =
            self.acknowledgedOffset + UInt64(min(window, UInt32(LogRelayMessage.windowBytes)))
        if limit > self.windowEnd {
            self.readHandle?.didConsume(Int(limit - self.windowEnd))
            self.windowEnd = limit
        }
        if retransmit { self.retransmitAll() }
    }

    private func retransmitAll() {
        var offset = self.acknowledgedOffset
        for chunk in self.unacknowledged {
            self.send(.chunk(id: self.id, offset: offset, chunk, isLast: false))
            offset += UInt64(chunk.bytes.count)
        }
        self.send(.chunk(id: self.id, offset: offset, LogChunk([]), isLast: self.isFinished))
    }
}
