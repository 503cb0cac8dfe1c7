import HoldfastAPI
import HoldfastCore
import HoldfastRecords

/// One client's watch on key-value entries.
///
/// It alternates between replaying missed changes and streaming new ones.
///
/// Confined to the API loop.
final class EntryWatcher {
    private let service: EntryService
    private let selection: EntryWatchFilter
    private let subscriber: Subscriber<EntryEventDocument>
    private var unsubscribe: Cancellation?
    private var isCancelled = false
    private let reportsState: Bool

    init(
        _ service: EntryService, _ selection: EntryWatchFilter, reportsState: Bool,
        _ subscriber: @escaping Subscriber<EntryEventDocument>
    ) {
        self.service = service
        self.selection = selection
        self.subscriber = subscriber
        self.reportsState = reportsState
    }

    /// Sends past events as fast as the client reads them, and then streams new changes.
    func catchUp(_ backlog: EntryWatchReplay) {
        var isFinished = false
        self.subscriber(
            .backlog {
                guard !isFinished, !self.isCancelled else { return nil }
                if let event = backlog.next() { return event }
                isFinished = true
                self.follow()
                return self.stateEvent
            })
    }

    /// Streams each new change.
    ///
    /// After a gap, it sends a `skipped` event and the current entries (X5).
    func follow() {
        self.unsubscribe = self.service.log.subscribe { change in
            guard let change else { return self.skip() }
            guard self.selection.contains(change.entry) else { return }
            self.subscriber(.element(self.service.event(change)))
        }
    }

    /// The event that tells the client whether its values are current, or `nil` during a replay.
    private var stateEvent: EntryEventDocument? {
        guard self.reportsState, self.unsubscribe != nil else { return nil }
        return EntryEventDocument(
            index: self.service.index(self.service.log.lastNumber),
            kind: self.service.isCutOff || self.service.failure(toWatch: self.selection) != nil
                ? .stale : .current)
    }

    func reportState() {
        if let event = self.stateEvent { self.subscriber(.element(event)) }
    }

    private func skip() {
        self.unsubscribe.take()?()
        if let failure = self.service.failure(toWatch: self.selection) {
            return self.subscriber(.ended(failure))
        }
        self.catchUp(EntryWatchReplay(afterGapIn: self.service, self.selection))
    }

    func cancel() {
        self.isCancelled = true
        self.unsubscribe.take()?()
    }
}
