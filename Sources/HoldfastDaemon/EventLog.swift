import HoldfastAPI
package import HoldfastCore
package import HoldfastNode
import NIOCore

/// The newest events of this host, and the subscribers to the next ones.
///
/// Confined to the loop of the API.
package final class EventLog {
    package struct Entry: Sendable {
        package var index: UInt64
        package var at: WallTime
        package var event: ObservedEvent

        var document: EventDocument {
            EventDocument(
                index: self.index, at: Timestamp.text(self.at), kind: self.event.kind.rawValue,
                key: self.event.key?.text, host: self.event.host?.text, token: self.event.token,
                text: self.event.text)
        }
    }

    private static let kept = 4096
    /// For so long events are gathered, to be written together.
    private static let gathering = TimeAmount.milliseconds(10)

    private let archive: EventArchive
    private let loop: any EventLoop
    private var unwritten: [Entry] = []
    private var entries: [Entry] = []
    private var lastIndex: UInt64
    private var subscribers: [UInt64: (Entry) -> Void] = [:]
    private var order: [UInt64] = []
    private var lastSubscriber: UInt64 = 0

    init(_ archive: EventArchive, loop: any EventLoop) {
        self.archive = archive
        self.loop = loop
        self.lastIndex = archive.lastIndex
    }

    func append(_ event: ObservedEvent, at wall: WallTime) {
        self.lastIndex += 1
        let entry = Entry(index: self.lastIndex, at: wall, event: event)
        self.entries.append(entry)
        self.keep(entry)
        // Many are dropped at a time, so that appending stays cheap.
        if self.entries.count > 2 * Self.kept {
            self.entries.removeFirst(self.entries.count - Self.kept)
        }
        for subscriber in self.order { self.subscribers[subscriber]?(entry) }
    }

    private func keep(_ entry: Entry) {
        self.unwritten.append(entry)
        guard self.unwritten.count == 1 else { return }
        self.loop.assumeIsolated().scheduleTask(in: Self.gathering) {
            self.archive.add { [entries = self.unwritten] in entries.map(\.document) }
            self.unwritten = []
        }
    }

    /// Finds the newest in memory, where a full disk does no harm, and the rest in the archive.
    func find(_ query: EventQuery, _ answer: @escaping (EventList) -> Void) {
        let recent = self.entries.filter {
            (query.key == nil || $0.event.key == query.key) && $0.at >= query.from ?? $0.at
        }.suffix(query.count).map(\.document)
        var rest = query
        rest.count -= recent.count
        let index = self.lastIndex
        guard rest.count > 0 else { return answer(EventList(events: recent, index: index)) }
        self.archive.find(rest, below: self.entries.first?.index ?? index + 1).hop(to: self.loop)
            .assumeIsolated().whenSuccess { answer(EventList(events: $0 + recent, index: index)) }
    }

    /// Events above `index` that are still in memory.
    package func entries(above index: UInt64) -> [Entry] {
        Array(self.entries.suffix(Self.kept).drop { $0.index <= index })
    }

    /// - Returns: A function that ends the subscription.
    package func subscribe(_ body: @escaping (Entry) -> Void) -> () -> Void {
        self.lastSubscriber += 1
        let id = self.lastSubscriber
        self.subscribers[id] = body
        self.order.append(id)
        return { [weak self] in
            self?.subscribers[id] = nil
            self?.order.removeAll { $0 == id }
        }
    }
}
