import HoldfastAPI

/// Buffers log output for an API client and delivers it as fast as the client reads.
///
/// The buffer is bounded by the flow-control windows of the sources, because each source is told
/// how much the client has consumed. Confined to one event loop.
final class ClientLogStreamBuffer {
    private let subscriber: Subscriber<LogStreamEvent>
    private(set) var hasOpened = false
    private var queue: [(piece: LogStreamEvent, took: (Int) -> Void)] = []
    /// The number of queued events that the client has consumed.
    private var nextIndex = 0
    /// Whether the client is currently pulling events from the queue.
    private var isClientPulling = false
    private var pendingEnd: APIFailure??

    /// The read generation of the most recently added event.
    private var lastGeneration = 0

    private static let compactionThreshold = 64
    /// The size below which a queued chunk is merged with the next one.
    ///
    /// Otherwise, a job that writes single bytes would use a hundred times more memory than its
    /// flow-control window.
    private static let coalesceBytes = 1024

    init(_ subscriber: @escaping Subscriber<LogStreamEvent>) {
        self.subscriber = subscriber
    }

    func open() {
        guard !self.hasOpened else { return }
        self.hasOpened = true
        self.subscriber(.opened)
    }

    /// Queues an event for the client.
    ///
    /// - Parameters:
    ///   - event: The next event of the stream.
    ///   - generation: Distinguishes successive reads of one host's log, which have different
    ///     callbacks.
    ///   - took: Called with the event's size in bytes once the client has consumed it.
    func add(_ event: LogStreamEvent, generation: Int = 0, took: @escaping (Int) -> Void) {
        self.open()
        if exchange(&self.lastGeneration, with: generation) == generation,
            self.nextIndex < self.queue.count,
            case .output(let bytes, let host, let run) = event,
            case .output(let waiting, host, run)? = self.queue.last?.piece,
            waiting.count < Self.coalesceBytes
        {
            self.queue[self.queue.count - 1].piece = .output(waiting + bytes, host: host, run: run)
            return
        }
        self.queue.append((event, took))
        guard !self.isClientPulling else { return }
        self.isClientPulling = true
        self.subscriber(.backlog { self.popNext() })
    }

    /// Ends the stream after all queued events have been delivered.
    func finish(_ failure: APIFailure?) {
        self.pendingEnd = .some(failure)
        if !self.isClientPulling { self.subscriber(.ended(failure)) }
    }

    private func popNext() -> LogStreamEvent? {
        guard self.nextIndex < self.queue.count else {
            self.queue = []
            self.nextIndex = 0
            self.isClientPulling = false
            if let pendingEnd { self.subscriber(.ended(pendingEnd)) }
            return nil
        }
        let item = self.queue[self.nextIndex]
        self.nextIndex += 1
        // Remove consumed events in batches, because each removal shifts the rest of the array.
        if self.nextIndex >= Self.compactionThreshold {
            self.queue.removeFirst(self.nextIndex)
            self.nextIndex = 0
        }
        item.took(item.piece.bytes.count)
        return item.piece
    }
}
