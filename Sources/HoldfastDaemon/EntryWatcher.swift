import HoldfastAPI
import HoldfastCore
import HoldfastRecords

/// One client's watch: it alternates between catching up and following new changes.
///
/// Confined to the loop of the API.
final class EntryWatcher {
    private let service: EntryService
    private let selection: EntrySelection
    private let subscriber: Subscriber<EntryEventDocument>
    private var unsubscribe: Cancellation?
    private var isCancelled = false

    init(
        _ service: EntryService, _ selection: EntrySelection,
        _ subscriber: @escaping Subscriber<EntryEventDocument>
    ) {
        self.service = service
        self.selection = selection
        self.subscriber = subscriber
    }

    /// Sends earlier events as fast as the client reads them, and then follows.
    func catchUp(_ backlog: EntryCatchUp) {
        var isFinished = false
        self.subscriber(
            .backlog {
                guard !isFinished, !self.isCancelled else { return nil }
                if let event = backlog.next() { return event }
                isFinished = true
                self.follow()
                return nil
            })
    }

    /// Sends each new change, and after a gap `skipped` and the present entries (X5).
    func follow() {
        self.unsubscribe = self.service.log.subscribe { change in
            guard let change else { return self.skip() }
            guard self.selection.contains(change.entry) else { return }
            self.subscriber(.element(self.service.event(change)))
        }
    }

    private func skip() {
        self.unsubscribe.take()?()
        self.catchUp(EntryCatchUp(afterGapIn: self.service, self.selection))
    }

    func cancel() {
        self.isCancelled = true
        self.unsubscribe.take()?()
    }
}
