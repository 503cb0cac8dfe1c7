package import HoldfastAPI
internal import HoldfastJSON
internal import HoldfastJSONEncoder
package import NIOCore

/// Streamed responses.
///
/// `subscribe` starts the stream and returns the closure that cancels it.
extension APIRequest {
    /// Sends a stream of server-sent events.
    ///
    /// Events that follow a write within `writeInterval` are collected into one write.
    package func streamEvents<Element: ResumableEvent>(
        writeInterval: Duration = .zero,
        _ subscribe: (@escaping Subscriber<Element>) -> Cancellation
    ) where Response == StreamedResponse<Element> {
        self.stream(subscribe, writeInterval: writeInterval) { event in
            guard let data = try? JSON.encode(event) else { return [] }
            return Array("id: \(event.index.description)\ndata: ".utf8) + data + [0x0A, 0x0A]
        }
    }

    /// Sends a stream of JSON documents, one per line.
    package func streamLines<Element: Encodable>(
        _ subscribe: (@escaping Subscriber<Element>) -> Cancellation
    ) where Response == StreamedResponse<Element> {
        self.stream(subscribe) { ((try? JSON.encode($0)) ?? []) + [0x0A] }
    }

    /// Sends the updates of a lock, one per line.
    package func streamLines(_ subscribe: (@escaping Subscriber<LockDocument>) -> Cancellation)
    where Response == StreamedResponse<LockDocument> {
        self.stream(subscribe) { JSONFieldWriter.encode($0) + [0x0A] }
    }

    /// Sends a stream of text or bytes.
    package func streamBytes(_ subscribe: (@escaping Subscriber<[UInt8]>) -> Cancellation)
    where Response == StreamedResponse<[UInt8]> {
        self.stream(subscribe) { $0 }
    }

    /// Sends a response head, and then copies bytes in both directions between the client and
    /// `channel`, until either closes.
    ///
    /// `channel` must be on the server's event loop. `onHangUp` is called if the client closes
    /// first.
    package func splice(with channel: any Channel, onHangUp: @escaping () -> Void)
    where Response == StreamedResponse<[UInt8]> {
        let (client, other) = ChannelSplice.makePair()
        client.onHangUp = onHangUp
        do {
            try channel.pipeline.syncOperations.addHandler(other)
            try self.connection.handOver(self.id, to: client)
        } catch {
            channel.close(promise: nil)
            if self.isActive { self.connection.close() }
        }
    }

    private func stream<Element>(
        _ subscribe: (@escaping Subscriber<Element>) -> Cancellation,
        writeInterval: Duration = .zero, encode: @escaping (Element) -> [UInt8]
    ) {
        let content = self.arguments.endpoint.response
        let type = if case .text = content { MediaType.text } else { content.mediaType }
        var isOpen = false
        func open() {
            guard !isOpen else { return }
            isOpen = true
            self.connection.startStream(self.id, type: type, writeInterval: writeInterval)
        }
        let cancel = subscribe { event in
            switch event {
            case .opened: open()
            case .element(let element):
                open()
                self.connection.send(self.id, encode(element))
            case .backlog(let next):
                open()
                self.connection.sendBacklog(self.id) { next().map(encode) }
            case .ended(let failure?) where !isOpen: self.fail(failure)
            case .ended(let failure):
                open()
                self.connection.endStream(self.id, isTruncated: failure != nil)
            }
        }
        self.cancelOnDisconnect(cancel)
    }
}
