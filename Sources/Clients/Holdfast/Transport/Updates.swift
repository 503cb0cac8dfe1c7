internal import HoldfastAPI
internal import Synchronization

/// An asynchronous stream of updates from the agent, such as cluster events or changes to entries.
///
/// A stream of job output returns `nil` at the end of the output. Any other stream returns `nil`
/// only when the task is canceled. A stream throws if the agent exits, or if the reader falls
/// several megabytes behind and the agent disconnects it. The connection stays open while the
/// sequence or its iterator exists. The sequence can be iterated only once.
public struct Updates<Element: Sendable>: AsyncSequence, Sendable {
    /// The type of error that iteration throws.
    public typealias Failure = HoldfastError

    private let source: Source

    init<Document: Decodable & Sendable>(
        _ response: HTTPResponseBodyReader, of endpoint: AnyEndpoint,
        _ transform: @escaping @Sendable (Document) throws -> Element?
    ) {
        let hasEvents = if case .events = endpoint.response { true } else { false }
        self.source = Source(response, hasEvents: hasEvents) { data throws(HoldfastError) in
            try response.decode(data, transform)
        }
    }

    /// Calls `body` with each update, and returns when the agent ends the stream in an orderly way.
    ///
    /// - Throws: `HoldfastError` if the connection fails or an update cannot be decoded.
    package func forEach(_ body: (Element) -> Void) async throws(HoldfastError) {
        var iterator = self.makeAsyncIterator()
        while let element = try await iterator.read() { body(element) }
    }

    /// Returns an iterator over the updates.
    ///
    /// Only the first iterator works, and any later one throws.
    public func makeAsyncIterator() -> Iterator {
        let isFirst = self.source.hasIterator.withLock { hasIterator in
            defer { hasIterator = true }
            return !hasIterator
        }
        return Iterator(source: self.source, isFirst: isFirst)
    }

    /// An iterator over updates.
    ///
    /// Use it from one task at a time.
    public struct Iterator: AsyncIteratorProtocol {
        private let source: Source
        private let isFirst: Bool
        private var response: HTTPResponseBodyReader
        private var isFinished = false

        fileprivate init(source: Source, isFirst: Bool) {
            self.source = source
            self.isFirst = isFirst
            self.response = source.response
        }

        /// Returns the next update, or `nil` if the stream has ended or the task is canceled.
        ///
        /// - Throws: ``HoldfastError/Code/unreachable`` if the connection to the agent ends;
        ///   ``HoldfastError/Code/invalidRequest`` if the sequence already has an iterator.
        public mutating func next() async throws(HoldfastError) -> Element? {
            guard !self.isFinished else { return nil }
            do throws(HoldfastError) {
                if let element = try await self.read() { return element }
                // A stream of events has no regular end.
                if self.source.hasEvents { throw self.response.error(.truncated) }
                self.isFinished = true
                return nil
            } catch {
                self.isFinished = true
                self.response.exchange.close()
                guard error.code != .cancelled else { return nil }
                throw error
            }
        }

        /// Returns the next update, or `nil` if the stream has ended or the task is canceled.
        ///
        /// - Throws: ``HoldfastError/Code/unreachable`` if the connection to the agent ends;
        ///   ``HoldfastError/Code/invalidRequest`` if the sequence already has an iterator.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(HoldfastError) -> Element? {
            try await self.next()
        }

        /// Returns the next update, or `nil` at the end of the response.
        fileprivate mutating func read() async throws(HoldfastError) -> Element? {
            guard self.isFirst else {
                throw HoldfastError(
                    .invalidRequest, message: "cannot read the updates",
                    cause: "this sequence is already being iterated",
                    hint: "create a new sequence for each iteration")
            }
            while let data =
                try await self.source.hasEvents
                ? self.response.nextEvent() : self.response.nextLine()
            {
                // A document without an element is skipped.
                if let element = try self.source.decode(data) { return element }
            }
            return nil
        }
    }

    fileprivate final class Source: Sendable {
        let response: HTTPResponseBodyReader
        /// Whether the response consists of server-sent events instead of lines.
        let hasEvents: Bool
        let decode: @Sendable ([UInt8]) throws(HoldfastError) -> Element?
        let hasIterator = Mutex(false)

        init(
            _ response: HTTPResponseBodyReader, hasEvents: Bool,
            decode: @escaping @Sendable ([UInt8]) throws(HoldfastError) -> Element?
        ) {
            self.response = response
            self.hasEvents = hasEvents
            self.decode = decode
        }
    }
}
