import HoldfastAPI

/// The source of a stream whose elements a test sends by hand.
///
/// It is confined to the server's event loop, so use it only in an override or in `withState`.
final class StreamProbe<Element>: @unchecked Sendable {
    private var subscribers: [Int: Subscriber<Element>] = [:]
    private var lastID = 0

    var subscriberCount: Int { self.subscribers.count }

    func subscribe(_ subscriber: @escaping Subscriber<Element>) -> Cancellation {
        self.lastID += 1
        let id = self.lastID
        self.subscribers[id] = subscriber
        subscriber(.opened)
        return { self.subscribers[id] = nil }
    }

    func send(_ event: ResponseStreamEvent<Element>) {
        for subscriber in self.subscribers.values { subscriber(event) }
    }
}
