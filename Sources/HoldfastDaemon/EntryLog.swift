import HoldfastAPI
import HoldfastCore
import HoldfastRecords

/// The newest changes of entries that this host learned of, and the subscribers to the next ones.
///
/// An index is `HOST:NUMBER`. Numbers begin with the microsecond at which the agent started, so
/// that an index of an earlier agent is lower than all that are kept.
///
/// Confined to the loop of the API.
final class EntryLog {
    struct Change {
        var number: UInt64
        var entry: EntryID
        var record: EntryRecord
        /// How many changes of this entry, just before this one, the host never saw.
        var missed: UInt64
        /// Whether the value is older than this agent, which has only now learned of it.
        var isOld: Bool
    }

    static let keptCount = 4096
    static let keptBytes = 16 * 1024 * 1024

    private(set) var changes: [Change] = []
    private var bytes = 0
    private(set) var lastNumber: UInt64
    /// The lowest number that is kept.
    private(set) var firstNumber: UInt64
    private var subscribers: [UInt64: (Change?) -> Void] = [:]
    private var order: [UInt64] = []
    private var lastSubscriber: UInt64 = 0

    private let started: Int64

    init(startedAt microseconds: UInt64) {
        self.started = Int64(microseconds / 1000)
        self.lastNumber = microseconds
        self.firstNumber = microseconds + 1
    }

    /// Adds the change that led to `now`, a record newer than `before`.
    func append(_ entry: EntryID, before: EntryRecord?, now: EntryRecord) {
        guard let missed = Self.missedCount(between: before ?? EntryRecord(), and: now) else {
            return
        }
        self.lastNumber += 1
        // This compares wall clocks of two hosts, which is good enough, as only what watchers read
        // depends on it.
        let isOld = before == nil && now.at.milliseconds < self.started
        // No watcher is told of these, and each list would keep a page of the heap in use.
        var record = now
        record.recent = []
        let change = Change(
            number: self.lastNumber, entry: entry, record: record,
            missed: isOld ? 0 : missed, isOld: isOld)
        self.changes.append(change)
        self.bytes += Self.size(now)
        self.trim()
        for subscriber in self.order { self.subscribers[subscriber]?(change) }
    }

    /// How many changes lie between two records of an entry, as far as they show.
    ///
    /// - Returns: `nil` if `now` is no change: it was written again as it was, or only has a higher
    ///   fencing token.
    private static func missedCount(between before: EntryRecord, and now: EntryRecord) -> UInt64? {
        guard now.token != before.token || now.version != before.version,
            now.version > 0 || before.value != nil
        else { return nil }
        // A recovery has lost the newer record (R1).
        guard now.token >= before.token else { return 1 }
        if now.version > before.version {
            let distance = now.version - before.version
            let ancestor = now.recent.dropFirst(Int(clamping: distance)).first
            if ancestor == nil || ancestor == before.lastRequest { return distance - 1 }
        }
        // The entry was deleted and swept, and its versions began again at 1 (X1).
        return now.version - 1 + (before.value == nil ? 0 : 1)
    }

    /// Records that this host may have missed changes (X5).
    ///
    /// No watch can continue from an earlier index. Subscribers are called with `nil`.
    func appendGap() {
        self.lastNumber += 1
        self.firstNumber = self.lastNumber + 1
        self.changes = []
        self.bytes = 0
        for subscriber in self.order { self.subscribers[subscriber]?(nil) }
    }

    private static func size(_ record: EntryRecord) -> Int { 512 + (record.value?.count ?? 0) }

    /// Drops the oldest changes, many at a time, so that appending stays cheap.
    private func trim() {
        guard self.changes.count > 2 * Self.keptCount || self.bytes > 2 * Self.keptBytes else {
            return
        }
        var surplus = max(0, self.changes.count - Self.keptCount)
        var bytes = self.changes.prefix(surplus).reduce(0) { $0 + Self.size($1.record) }
        while self.bytes - bytes > Self.keptBytes, surplus < self.changes.count {
            bytes += Self.size(self.changes[surplus].record)
            surplus += 1
        }
        self.firstNumber = self.changes[surplus - 1].number + 1
        self.changes.removeFirst(surplus)
        self.bytes -= bytes
    }

    /// The first change after `number` that is kept.
    func change(after number: UInt64) -> Change? {
        let index = max(number + 1, self.firstNumber) - self.firstNumber
        return index < self.changes.count ? self.changes[Int(index)] : nil
    }

    /// - Parameter body: Gets each change, and `nil` for a gap.
    /// - Returns: A function that ends the subscription.
    func subscribe(_ body: @escaping (Change?) -> Void) -> () -> Void {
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
