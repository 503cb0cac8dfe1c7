import HoldfastAPI
import HoldfastCore
import HoldfastRecords

/// A bounded in-memory log of the entry changes that this host learned, with subscriptions for new
/// changes.
///
/// A watch index has the form `HOST:NUMBER`. Numbering starts at the agent's start time in
/// microseconds, so an index from an earlier agent is lower than all retained ones.
///
/// Confined to the API loop.
final class EntryChangeLog {
    struct Change {
        var number: UInt64
        var entry: EntryID
        var record: EntryRecord
        /// The number of changes to this entry, immediately before this one, that the host never
        /// saw.
        var missedCount: UInt64
        /// Whether the value was written before this agent started and was only learned now.
        var predatesAgent: Bool
    }

    static let retainedCount = 4096
    static let retainedBytes = 16 * 1024 * 1024

    private(set) var changes: [Change] = []
    private var bytes = 0
    private(set) var lastNumber: UInt64
    /// The number of the oldest retained change.
    private(set) var firstNumber: UInt64
    private var subscribers: [UInt64: (Change?) -> Void] = [:]
    private var subscriberOrder: [UInt64] = []
    private var lastSubscriberID: UInt64 = 0

    private let startMilliseconds: Int64

    init(startedAt microseconds: UInt64) {
        self.startMilliseconds = Int64(microseconds / 1000)
        self.lastNumber = microseconds
        self.firstNumber = microseconds + 1
    }

    /// Appends the change from the record `before` to the newer record `now`, and notifies the
    /// subscribers.
    func append(_ entry: EntryID, before: EntryRecord?, now: EntryRecord) {
        guard let missed = Self.missedCount(between: before ?? EntryRecord(), and: now) else {
            return
        }
        self.lastNumber += 1
        // This compares the wall clocks of two hosts. That is acceptable, because only the labeling
        // of watch events depends on it.
        let isOld = before == nil && now.modifiedAt.milliseconds < self.startMilliseconds
        let change = Change(
            number: self.lastNumber, entry: entry, record: now,
            missedCount: isOld ? 0 : missed, predatesAgent: isOld)
        self.changes.append(change)
        self.bytes += Self.size(now)
        self.trim()
        for subscriber in self.subscriberOrder { self.subscribers[subscriber]?(change) }
    }

    /// Estimates the number of changes that were missed between two records of an entry.
    ///
    /// - Returns: `nil` if `now` is not a change, because it was rewritten unchanged or only has a
    ///   higher fencing token.
    private static func missedCount(between before: EntryRecord, and now: EntryRecord) -> UInt64? {
        guard now.token != before.token || now.version != before.version,
            now.version > 0 || before.hasValue
        else { return nil }
        // A recovery has lost the newer record (R1).
        guard now.token >= before.token else { return 1 }
        if now.version > before.version {
            let distance = now.version - before.version
            let ancestor = now.recentRequest(at: Int(clamping: distance))
            if ancestor == nil || ancestor == before.lastRequest { return distance - 1 }
        }
        // The entry was deleted and its tombstone collected, so its versions restarted at 1 (X1).
        return now.version - 1 + (before.hasValue ? 1 : 0)
    }

    /// Records that this host may have missed changes (X5).
    ///
    /// No watch can continue from an earlier index. Subscribers are called with `nil`.
    func appendGap() {
        self.lastNumber += 1
        self.firstNumber = self.lastNumber + 1
        self.changes = []
        self.bytes = 0
        for subscriber in self.subscriberOrder { self.subscribers[subscriber]?(nil) }
    }

    private static func size(_ record: EntryRecord) -> Int { 512 + record.valueSize }

    /// Drops the oldest changes in batches, so that appending stays cheap.
    private func trim() {
        guard self.changes.count > 2 * Self.retainedCount || self.bytes > 2 * Self.retainedBytes
        else {
            return
        }
        var surplus = max(0, self.changes.count - Self.retainedCount)
        var bytes = self.changes.prefix(surplus).reduce(0) { $0 + Self.size($1.record) }
        while self.bytes - bytes > Self.retainedBytes, surplus < self.changes.count {
            bytes += Self.size(self.changes[surplus].record)
            surplus += 1
        }
        self.firstNumber = self.changes[surplus - 1].number + 1
        self.changes.removeFirst(surplus)
        self.bytes -= bytes
    }

    /// Returns the first retained change after `number`.
    func change(after number: UInt64) -> Change? {
        let index = max(number + 1, self.firstNumber) - self.firstNumber
        return index < self.changes.count ? self.changes[Int(index)] : nil
    }

    /// Subscribes to new entry changes.
    ///
    /// - Parameter body: Called with each change, and with `nil` for a gap.
    /// - Returns: A function that cancels the subscription.
    func subscribe(_ body: @escaping (Change?) -> Void) -> () -> Void {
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
