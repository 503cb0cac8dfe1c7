import HoldfastAPI
import HoldfastCore
import HoldfastRecords

/// Replays the entry changes that a watcher has missed, one at a time, as the client reads them.
///
/// It stores only the watcher's position. If the change log no longer has the changes after that
/// position, it sends a `skipped` event and then lists the current entries.
///
/// Confined to the API loop.
final class EntryWatchReplay {
    private let service: EntryService
    private let selection: EntryWatchFilter
    /// The index from which the client can resume the watch if its connection breaks.
    private var resumeIndex: String
    /// The number of the last change that was replayed.
    ///
    /// It is `nil` if the client's index belongs to another host or is ahead of the log.
    private var lastSentNumber: UInt64?
    /// The snapshot to list after a skip, and the position of its next selected entry.
    private var listing: (snapshot: EntrySnapshotCache.Snapshot, index: Int)?
    /// The explanation that the `skipped` event gives to the client.
    private var skipReason = "this host no longer has the changes after this index"

    /// Creates a replay that starts after `cursor`, or with the current entries if it is `nil`.
    init(_ service: EntryService, _ selection: EntryWatchFilter, since cursor: WatchCursor?) {
        self.service = service
        self.selection = selection
        self.resumeIndex = cursor?.description ?? service.index(0)
        guard let cursor else {
            self.skipReason = "the watch starts with the current values"
            return
        }
        if cursor.host != service.host.text {
            self.skipReason =
                "the index was issued by \(cursor.host), but this host is \(service.host)"
        } else if cursor.number > service.log.lastNumber {
            self.skipReason = "the index is ahead of this host's latest change"
        } else {
            self.lastSentNumber = cursor.number
        }
    }

    /// Creates a replay that starts at the gap that was just added to the change log.
    init(afterGapIn service: EntryService, _ selection: EntryWatchFilter) {
        self.service = service
        self.selection = selection
        self.resumeIndex = service.index(service.log.lastNumber - 1)
        self.skipReason = "this host may have missed changes while it could not reach a voter"
    }

    /// Returns the next event, or `nil` when the watcher has caught up.
    func next() -> EntryEventDocument? {
        if let (snapshot, index) = self.listing {
            guard let (entry, record) = snapshot.entries?[index] else { return self.skip() }
            self.advance(in: snapshot, to: index + 1)
            return EntryEventDocument(
                index: self.listingIndex, kind: .present, entry, record)
        }
        let log = self.service.log
        while let number = self.lastSentNumber, number + 1 >= log.firstNumber {
            guard let change = log.change(after: number) else { return nil }
            self.lastSentNumber = change.number
            self.resumeIndex = self.service.index(change.number)
            if self.selection.contains(change.entry) { return self.service.event(change) }
        }
        return self.skip()
    }

    private func skip() -> EntryEventDocument {
        let snapshot = self.service.snapshots.snapshot(of: self.service.log) {
            self.service.liveEntries
        }
        self.lastSentNumber = snapshot.number
        self.advance(in: snapshot, to: 0)
        return EntryEventDocument(index: self.listingIndex, kind: .skipped, reason: self.skipReason)
    }

    /// Moves the listing to the first selected entry at or after `start`.
    private func advance(in snapshot: EntrySnapshotCache.Snapshot, to start: Int) {
        let index = snapshot.entries?[start...].firstIndex { self.selection.contains($0.0) }
        self.listing = index.map { (snapshot, $0) }
    }

    /// The resume index for a `skipped` event or an event of the listing that follows it.
    ///
    /// Only the last of these events has the new index. Otherwise, a client that disconnects
    /// earlier would miss the rest.
    private var listingIndex: String {
        guard self.listing == nil, let lastSentNumber else { return self.resumeIndex }
        self.resumeIndex = self.service.index(lastSentNumber)
        return self.resumeIndex
    }
}

/// The position from which an entry watch resumes, written as `HOST:NUMBER`.
struct WatchCursor: Equatable, CustomStringConvertible {
    var host: String
    var number: UInt64

    init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"),
            let number = UInt64(text[text.index(after: colon)...]), number < UInt64.max
        else { return nil }
        self.host = String(text[..<colon])
        self.number = number
    }

    var description: String { "\(self.host):\(self.number)" }
}
