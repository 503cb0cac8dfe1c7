import HoldfastAPI
import HoldfastCore
import HoldfastSequences

/// One reader of what is renumbered on this host, who gets a page at a time as it reads.
///
/// Confined to the loop of the API.
final class RenumberingWatch {
    typealias Ask = (SequenceRequest, @escaping (SequenceResult) -> Void) -> Void

    let name: SequenceName
    private let reader: SequenceReader
    private let host: HostName
    private var subscriber: Subscriber<RenumberingDocument>?
    private let ask: Ask
    /// The position of the last one that was fetched; `nil`: begin with what isn't acknowledged.
    private var last: UInt64?
    private var isOpen = false
    private var page: ArraySlice<Renumbering> = []
    /// Whether a page is being fetched or read.
    private var isBusy = false
    /// Whether there is news since the last page was asked for.
    private var hasNews = false

    init(
        of name: SequenceName, by reader: SequenceReader, on host: HostName,
        _ subscriber: @escaping Subscriber<RenumberingDocument>, ask: @escaping Ask
    ) {
        self.name = name
        self.reader = reader
        self.host = host
        self.subscriber = subscriber
        self.ask = ask
    }

    /// Fetches what there is behind the last one, now or once the present page is read.
    func goOn() {
        self.hasNews = true
        guard !self.isBusy else { return }
        self.isBusy = true
        self.hasNews = false
        self.ask(.renumberings(self.name, reader: self.reader, after: self.last)) {
            self.take($0)
        }
    }

    func end() { self.subscriber = nil }

    /// Tells the reader that the watch has started, unless it was told before.
    func open() {
        if !exchange(&self.isOpen, with: true) { self.subscriber?(.opened) }
    }

    /// Ends the watch with an error.
    func fail(_ failure: APIFailure) { self.subscriber.take()?(.ended(failure)) }

    private func take(_ result: SequenceResult) {
        guard let subscriber = self.subscriber else { return }
        guard case .success(.renumberings(let page)) = result else {
            return self.fail(SequenceService.failure("watch", self.name, result))
        }
        self.open()
        self.last = page.last?.position ?? self.last
        self.page = page[...]
        guard !page.isEmpty else { return self.pageIsRead() }
        // There may be more than a page.
        self.hasNews = true
        subscriber(
            .backlog {
                guard let change = self.page.popFirst() else {
                    self.pageIsRead()
                    return nil
                }
                return RenumberingDocument(change, of: self.name, on: self.host)
            })
    }

    private func pageIsRead() {
        self.isBusy = false
        if self.hasNews { self.goOn() }
    }
}

extension RenumberingDocument {
    init(_ change: Renumbering, of name: SequenceName, on host: HostName) {
        self.init(
            sequence: name.text, host: host.text, index: change.position, old: change.old,
            new: change.new, at: Timestamp.text(change.time))
    }
}
