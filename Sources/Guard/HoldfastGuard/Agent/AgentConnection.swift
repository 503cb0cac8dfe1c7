import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The guard's end of the connection to one agent.
///
/// It never blocks: frames that do not fit in the socket buffer are queued. Requests that carry
/// a descriptor arrive through an `AgentRequestReceiverProcess`.
final class AgentConnection {
    private struct Frame {
        var bytes: [UInt8]
        var attached: OwnedDescriptor?
    }

    enum Incoming {
        /// A decoded request.
        ///
        /// `hasConsent` is whether a client has authorized an `attach` request (G18).
        case request(GuardRequest, hasConsent: Bool)
        case wouldBlock
        /// The connection is finished.
        ///
        /// `reason` describes an invalid frame, or is `nil` if the agent disconnected.
        case closed(reason: String?)
    }

    /// The agent's socket, or `nil` after `close`.
    private(set) var socket: UnixSeqpacketSocket?
    let receiver: HelperProcess
    /// Whether the receiver is reading the next packet, so that the guard must not read `socket`.
    private(set) var awaitsReceiver = false
    /// Whether the event loop polls `socket` for input and for buffer space.
    var interest = (isReading: false, isWriting: false)
    private var sendQueue: [Frame] = []
    private var headIndex = 0
    private var queuedByteCount = 0

    init(_ socket: UnixSeqpacketSocket) throws(SystemCallFailure) {
        self.socket = socket
        self.receiver = try AgentRequestReceiverProcess.start(for: socket)
    }

    /// Closes the guard's copy of the socket, and then lets the receiver close the last copy.
    func close() {
        self.socket?.shutDown()
        self.socket = nil
        (self.sendQueue, self.headIndex) = ([], 0)
        self.receiver.socket.shutDown()
    }

    var hasQueuedFrames: Bool { self.headIndex < self.sendQueue.count }

    /// Reads the next request from the agent, or leaves it to the receiver if it has a descriptor.
    func receive() -> Incoming {
        guard !self.awaitsReceiver, let socket = self.socket else { return .wouldBlock }
        switch socket.receivePlain() {
        case .wouldBlock: return .wouldBlock
        case .closed, .failed: return .closed(reason: nil)
        case .packet(let bytes, _): return Self.decode(bytes, .absent)
        case nil:
            self.awaitsReceiver = true
            return self.receiver.socket.send([0]) == .sent ? .wouldBlock : .closed(reason: nil)
        }
    }

    /// Reads the request that the receiver has forwarded.
    func receiveForwarded() -> Incoming {
        switch self.receiver.socket.receive(maxBytes: Limits.guardFrameBytes + 1) {
        case .wouldBlock: return .wouldBlock
        case .closed, .failed: return .closed(reason: nil)
        case .packet(let packet, _):
            self.awaitsReceiver = false
            return Self.decode(Array(packet.dropFirst()), .init(rawValue: packet[0]))
        }
    }

    private static func decode(
        _ bytes: [UInt8], _ descriptor: AgentRequestReceiverProcess.Descriptor?
    ) -> Incoming {
        do {
            let request = try GuardFrame.decodeRequest(bytes)
            if case .attachment(.attach) = request {
                return .request(request, hasConsent: descriptor == .authorized)
            }
            guard descriptor == .absent else {
                return .closed(reason: "the frame has an unexpected file descriptor")
            }
            return .request(request, hasConsent: false)
        } catch {
            return .closed(reason: error.description)
        }
    }

    /// Sends a report to the agent, or queues it if the socket buffer is full.
    ///
    /// - Returns: `false` if the connection failed or the agent has left too many frames unread.
    func send(_ report: GuardReport, attached: OwnedDescriptor?) -> Bool {
        guard let frames = try? GuardFrame.encode(report) else { return false }
        for bytes in frames {
            guard self.sendQueue.count - self.headIndex < Limits.queuedGuardFrameCount,
                self.queuedByteCount + bytes.count <= Limits.queuedGuardFrameBytes
            else { return false }
            self.sendQueue.append(Frame(bytes: bytes, attached: attached))
            self.queuedByteCount += bytes.count
        }
        return self.flush()
    }

    /// Sends queued frames until the socket buffer is full.
    ///
    /// - Returns: `false` if the connection failed.
    func flush() -> Bool {
        while self.headIndex < self.sendQueue.count {
            let frame = self.sendQueue[self.headIndex]
            switch self.socket?.send(frame.bytes, attached: frame.attached?.rawValue) {
            case .sent:
                self.sendQueue[self.headIndex] = Frame(bytes: [], attached: nil)
                self.queuedByteCount -= frame.bytes.count
                self.headIndex += 1
            case .full:
                self.compact()
                return true
            case .failed, nil: return false
            }
        }
        self.sendQueue.removeAll(keepingCapacity: self.sendQueue.capacity <= 1024)
        self.headIndex = 0
        return true
    }

    /// Removes sent frames from the queue, so that it stays bounded even if the agent never drains
    /// it.
    private func compact() {
        guard self.headIndex > 1024, self.headIndex > self.sendQueue.count / 2 else { return }
        self.sendQueue.removeFirst(self.headIndex)
        self.headIndex = 0
    }
}
