import HoldfastAPI
package import HoldfastCore
package import HoldfastNode
import HoldfastRecords
import NIOCore

/// This host's event log.
///
/// It keeps recent events in memory, archives them on disk and notifies subscribers.
///
/// Confined to the API loop.
package final class EventLog {
    package struct Entry: Sendable {
        package var index: UInt64
        package var at: WallTime
        package var event: ClusterEventLogEntry

        var document: EventDocument {
            let lock = self.event.kind == .locked ? self.event.key : nil
            let hint = lock.map { LockBreakHints.breakLock($0.text) }
            return EventDocument(
                index: self.index, at: Timestamp.format(self.at), kind: self.event.kind.rawValue,
                key: self.event.key?.text, host: self.event.host?.text, token: self.event.token,
                text: self.event.text + (hint.map { "; " + $0 } ?? ""))
        }
    }

    /// A class of events with its own archive files and size limit, so that one class cannot
    /// displace another.
    private enum Category: String, CaseIterable {
        /// All events except audit records.
        ///
        /// This includes the events that unprivileged users cause with locks.
        case events
        case audit
        case auditData = "audit-data"

        init(_ kind: ClusterEventLogEntry.Kind) {
            self = kind == .audit ? .audit : kind == .auditData ? .auditData : .events
        }

        func isSelected(by query: EventQuery) -> Bool {
            switch self {
            case .events: !query.isAuditOnly
            case .audit: query.includesAudit
            case .auditData: query.includesData
            }
        }
    }

    private static let retainedCount = 4096
    /// The greatest distance between the newest index and the newest archived one.
    private static let unarchivedLimit: UInt64 = 1024
    /// How long events are collected before they are written to the archive together.
    private static let batchDelay = TimeAmount.milliseconds(10)

    private let archives: [Category: EventArchive]
    private let loop: any EventLoop
    private var unwritten: [Category: [Entry]] = [:]
    private var entries: [Entry] = []
    private var lastIndex: UInt64
    private var lastArchivedIndex: UInt64
    private var subscribers: [UInt64: (Entry) -> Void] = [:]
    private var subscriberOrder: [UInt64] = []
    private var lastSubscriberID: UInt64 = 0

    init(
        directory: String, policy: LogPolicy = EventArchive.defaultPolicy,
        statistics: LogWriteStatistics? = nil, archiveLoop: any EventLoop, loop: any EventLoop
    ) {
        self.archives = Dictionary(
            uniqueKeysWithValues: Category.allCases.map {
                (
                    $0,
                    EventArchive(
                        directory: directory, name: $0.rawValue, policy: policy,
                        statistics: statistics, loop: archiveLoop)
                )
            })
        self.loop = loop
        self.lastArchivedIndex = self.archives.values.map(\.lastIndex).max() ?? 0
        // A client may resume after an index that the previous agent has not archived.
        self.lastIndex =
            self.lastArchivedIndex > 0 ? self.lastArchivedIndex + Self.unarchivedLimit : 0
    }

    func append(_ event: ClusterEventLogEntry, at wall: WallTime) {
        self.lastIndex += 1
        let entry = Entry(index: self.lastIndex, at: wall, event: event)
        self.entries.append(entry)
        if event.isArchived || entry.index >= self.lastArchivedIndex + Self.unarchivedLimit {
            self.archive(entry)
        }
        // Drop old events in batches, so that appending stays cheap.
        if self.entries.count > 2 * Self.retainedCount {
            self.entries.removeFirst(self.entries.count - Self.retainedCount)
        }
        for subscriber in self.subscriberOrder { self.subscribers[subscriber]?(entry) }
    }

    private func archive(_ entry: Entry) {
        let category = Category(entry.event.kind)
        self.lastArchivedIndex = entry.index
        self.unwritten[category, default: []].append(entry)
        guard self.unwritten[category]?.count == 1 else { return }
        // Audit records are written without delay, because the agent may be stopped right after it
        // responds.
        self.loop.assumeIsolated().scheduleTask(in: category == .events ? Self.batchDelay : .zero) {
            let entries = self.unwritten.removeValue(forKey: category) ?? []
            self.archives[category]?.append { entries.map(\.document) }
        }
    }

    /// The index that the next event will have.
    var nextIndex: UInt64 { self.lastIndex + 1 }

    /// Returns the newest events in memory that match `query`, oldest first.
    func recent(
        _ query: EventQuery, where isIncluded: (ClusterEventLogEntry) -> Bool = { _ in true }
    ) -> [EventDocument] {
        var found: [EventDocument] = []
        for entry in self.entries.reversed() {
            guard found.count < query.count else { break }
            guard query.key == nil || entry.event.key == query.key,
                entry.at >= query.from ?? entry.at, entry.index < query.before ?? .max,
                Category(entry.event.kind).isSelected(by: query), isIncluded(entry.event)
            else { continue }
            let event = entry.document
            if query.key != nil || !event.isAlertDelivery { found.append(event) }
        }
        return found.reversed()
    }

    /// Finds the events that match `query`.
    ///
    /// Recent events come from memory, which works even on a full disk, and older ones from the
    /// archives.
    func find(_ query: EventQuery, _ completion: @escaping (EventList) -> Void) {
        let (index, before) = (self.lastIndex, query.before ?? .max)
        let recent = self.recent(query)
        var remaining = query
        remaining.count -= recent.count
        guard remaining.count > 0 else {
            return completion(EventList(events: recent, index: index))
        }
        let limit = min(before, self.entries.first?.index ?? index + 1)
        let searches = self.archives.filter { $0.key.isSelected(by: query) }.map {
            $0.value.find(remaining, below: limit)
        }
        EventLoopFuture.whenAllSucceed(searches, on: self.loop).assumeIsolated().whenSuccess {
            let older = $0.joined().sorted { $0.index < $1.index }.suffix(remaining.count)
            completion(EventList(events: Array(older) + recent, index: index))
        }
    }

    /// Returns the in-memory events with an index greater than `index`.
    package func entries(above index: UInt64) -> [Entry] {
        Array(self.entries.suffix(Self.retainedCount).drop { $0.index <= index })
    }

    /// Calls `body` for each new event.
    ///
    /// - Returns: A function that cancels the subscription.
    package func subscribe(_ body: @escaping (Entry) -> Void) -> () -> Void {
        self.lastSubscriberID += 1
        let id = self.lastSubscriberID
        self.subscribers[id] = body
        self.subscriberOrder.append(id)
        return { [weak self] in
            self?.subscribers[id] = nil
            self?.subscriberOrder.removeAll { $0 == id }
        }
    }
}
