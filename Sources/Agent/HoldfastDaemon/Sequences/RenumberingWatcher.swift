import HoldfastAPI
import HoldfastCore
import HoldfastSequences

/// One client's watch on the renumberings of a sequence on this host.
///
/// It fetches pages as the client reads them.
///
/// Confined to the API loop.
final class RenumberingWatcher {
    typealias RequestFunction = (IDSequenceRequest, @escaping (SequenceResult) -> Void) -> Void

    let name: IDSequenceName
    private let reader: RenumberingConsumerName
    private let host: HostName
    private var subscriber: Subscriber<RenumberingDocument>?
    private let request: RequestFunction
    /// The position of the last fetched renumbering.
    ///
    /// If it is `nil`, the watch starts at the first unacknowledged one.
    private var lastPosition: UInt64?
    private var isOpen = false
    private var page: ArraySlice<Renumbering> = []
    /// Whether a page is being fetched or read by the client.
    private var isBusy = false
    /// Whether new renumberings may exist since the last page was requested.
    private var needsFetch = false

    init(
        of name: IDSequenceName, by reader: RenumberingConsumerName, on host: HostName,
        _ subscriber: @escaping Subscriber<RenumberingDocument>, request: @escaping RequestFunction
    ) {
        self.name = name
        self.reader = reader
        self.host = host
        self.subscriber = subscriber
        self.request = request
    }

    /// Fetches the renumberings after `lastPosition`, either now or once the client has read the
    /// current page.
    func fetchNextPage() {
        self.needsFetch = true
        guard !self.isBusy else { return }
        self.isBusy = true
        self.needsFetch = false
        self.request(.renumberings(self.name, reader: self.reader, after: self.lastPosition)) {
            self.handle($0)
        }
    }

    func cancel() { self.subscriber = nil }

    /// Notifies the client that the watch has started.
    ///
    /// Later calls have no effect.
    func open() {
        if !exchange(&self.isOpen, with: true) { self.subscriber?(.opened) }
    }

    /// Ends the watch with an error.
    func fail(_ failure: APIFailure) { self.subscriber.take()?(.ended(failure)) }

    private func handle(_ result: SequenceResult) {
        guard let subscriber = self.subscriber else { return }
        guard case .success(.renumberings(let page)) = result else {
            return self.fail(IDSequenceService.failure("watch", self.name, result))
        }
        self.open()
        self.lastPosition = page.last?.position ?? self.lastPosition
        self.page = page[...]
        guard !page.isEmpty else { return self.didConsumePage() }
        // More pages may follow.
        self.needsFetch = true
        subscriber(
            .backlog {
                guard let change = self.page.popFirst() else {
                    self.didConsumePage()
                    return nil
                }
                return RenumberingDocument(change, of: self.name, on: self.host)
            })
    }

    private func didConsumePage() {
        self.isBusy = false
        if self.needsFetch { self.fetchNextPage() }
    }
}

extension RenumberingDocument {
    init(_ change: Renumbering, of name: IDSequenceName, on host: HostName) {
        self.init(
            sequence: name.text, host: host.text, index: change.position, old: change.old,
            new: change.new, at: Timestamp.format(change.time))
    }
}
