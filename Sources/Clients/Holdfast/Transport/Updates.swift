internal import HoldfastAPI
internal import Synchronization

/// An asynchronous stream of updates from the agent, such as cluster events or changes to entries.
///
/// A stream of job output returns `nil` at the end of the output. Any other stream returns `nil`
/// only when the task is canceled. Except for a watch, which resumes, a stream throws
/// if the agent exits, or if the reader falls
/// several megabytes behind and the agent disconnects it. The connection stays open until the
/// iterator, or a sequence without one, is released. The sequence can be iterated only once.
public struct Updates<Element: Sendable>: AsyncSequence, Sendable {
    /// The type of error that iteration throws.
    public typealias Failure = HoldfastError

    private let source: Source

    init<Document: Decodable & Sendable>(
        _ response: HTTPResponseBodyReader, of endpoint: AnyEndpoint,
        _ transform: @escaping @Sendable (Document) throws -> Element?
    ) {
        let hasEvents = if case .events = endpoint.response { true } else { false }
        self.init(
            ResponseUpdateReader(response: response, hasEvents: hasEvents, transform: transform))
    }

    init(_ reader: some UpdateReader<Element>) { self.source = Source(reader) }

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
        Iterator(reader: self.source.reader.withLock { $0.take() })
    }

    /// An iterator over updates.
    ///
    /// Use it from one task at a time.
    public struct Iterator: AsyncIteratorProtocol {
        /// The reader, which only the first iterator gets.
        private var reader: (any UpdateReader<Element>)?
        private var isFinished = false

        fileprivate init(reader: (any UpdateReader<Element>)?) { self.reader = reader }

        /// Returns the next update, or `nil` if the stream has ended or the task is canceled.
        ///
        /// - Throws: ``HoldfastError/Code/unreachable`` if the connection to the agent ends;
        ///   ``HoldfastError/Code/invalidRequest`` if the sequence already has an iterator.
        public mutating func next() async throws(HoldfastError) -> Element? {
            guard !self.isFinished else { return nil }
            do throws(HoldfastError) {
                if let element = try await self.read() { return element }
                if let error = self.reader?.endError { throw error }
                self.isFinished = true
                return nil
            } catch {
                self.isFinished = true
                self.reader?.close()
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
            guard self.reader != nil else {
                throw HoldfastError(
                    .invalidRequest, message: "cannot read the updates",
                    cause: "this sequence is already being iterated",
                    hint: "create a new sequence for each iteration")
            }
            return try await self.reader?.read()
        }
    }

    private final class Source: Sendable {
        let reader: Mutex<(any UpdateReader<Element>)?>

        init(_ reader: any UpdateReader<Element>) { self.reader = Mutex(reader) }
    }
}

/// Produces the elements of `Updates`.
protocol UpdateReader<Element>: Sendable {
    associatedtype Element: Sendable

    /// Returns the next element, or `nil` at the end.
    mutating func read() async throws(HoldfastError) -> Element?
    /// The error that the end means, for a stream without a regular one.
    var endError: HoldfastError? { get }
    func close()
}

/// Reads the documents of one response.
private struct ResponseUpdateReader<Document: Decodable & Sendable, Element: Sendable>: UpdateReader
{
    var response: HTTPResponseBodyReader
    /// Whether the response consists of server-sent events instead of lines.
    let hasEvents: Bool
    let transform: @Sendable (Document) throws -> Element?

    mutating func read() async throws(HoldfastError) -> Element? {
        while let data = try await self.hasEvents
            ? self.response.nextEvent() : self.response.nextLine()
        {
            // A document without an element is skipped.
            if let element = try self.response.decode(data, self.transform) { return element }
        }
        return nil
    }

    var endError: HoldfastError? { self.hasEvents ? self.response.error(.truncated) : nil }
    func close() { self.response.exchange.close() }
}
