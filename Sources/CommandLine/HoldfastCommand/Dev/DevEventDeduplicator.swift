internal import HoldfastAPI
internal import HoldfastCore

/// Drops duplicate cluster events that are reported by different hosts.
///
/// Each host reports events with its own timestamps and indexes, so the same events arrive again
/// when the stream switches to another host.
struct DevEventDeduplicator {
    private struct Fingerprint: Hashable {
        var kind: String
        var key: String?
        var host: String?
        var token: UInt64?
        var text: String
    }

    private static let minPruneThreshold = 2048
    /// The maximum difference between the timestamps that two hosts give to the same event.
    private static let maxSkewMilliseconds: Int64 = 3000

    private var seen: [Fingerprint: WallTime] = [:]
    private var newest: WallTime?
    private var pruneThreshold = Self.minPruneThreshold

    mutating func isNew(_ event: EventDocument) -> Bool {
        let fingerprint = Fingerprint(
            kind: event.kind, key: event.key, host: event.host, token: event.token,
            text: event.text)
        guard let at = Timestamp.parse(event.at) else { return true }
        if let newest, at.milliseconds < newest.milliseconds - Self.maxSkewMilliseconds {
            return false
        }
        if let before = self.seen[fingerprint],
            abs(at.milliseconds - before.milliseconds) <= Self.maxSkewMilliseconds
        {
            return false
        }
        self.newest = max(self.newest ?? at, at)
        self.seen[fingerprint] = at
        if self.seen.count > self.pruneThreshold {
            self.prune(before: at.milliseconds - 2 * Self.maxSkewMilliseconds)
        }
        return true
    }

    private mutating func prune(before milliseconds: Int64) {
        self.seen = self.seen.filter { $0.value.milliseconds >= milliseconds }
        // If most events are recent, pruning again at the next event would take quadratic time.
        self.pruneThreshold = max(Self.minPruneThreshold, 2 * self.seen.count)
    }
}
