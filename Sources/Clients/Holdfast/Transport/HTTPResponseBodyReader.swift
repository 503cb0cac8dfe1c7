internal import HoldfastJSON

/// Reads the body of a response as bytes, lines or server-sent events.
///
/// The connection stays open while a copy of the reader exists.
package struct HTTPResponseBodyReader: Sendable {
    /// The maximum size of a buffered response body, in bytes.
    static let maxResponseBytes = 64 * 1024 * 1024
    /// The maximum length of a line in bytes, excluding the newline.
    ///
    /// It fits the largest key-value entry, encoded as both text and Base64.
    private static let maxLineBytes = 1024 * 1024

    let exchange: HTTPExchange
    /// The HTTP status code, which is 0 until it has arrived.
    var status = 0
    private let request: Request
    private let socket: String
    private var bytes: [UInt8] = []
    /// The offset in `bytes` at which the next line starts.
    private var start = 0

    init(_ exchange: HTTPExchange, of request: Request, at socket: String) {
        self.exchange = exchange
        self.request = request
        self.socket = socket
    }

    /// Returns the error that reports a failure of this response.
    func error(_ failure: TransportFailure) -> HoldfastError {
        HoldfastError(failure, of: self.request, at: self.socket)
    }

    /// Decodes a JSON document and converts it with `transform`.
    func decode<Document: Decodable, Value>(
        _ bytes: [UInt8], _ transform: (Document) throws -> Value
    ) throws(HoldfastError) -> Value {
        do {
            return try transform(JSON.decode(Document.self, from: bytes))
        } catch {
            throw self.error(.malformed("\(error)"))
        }
    }

    /// Returns the next chunk of the body, or `nil` at the end of the body.
    func nextChunk() async throws(HoldfastError) -> [UInt8]? {
        do {
            return try await self.exchange.nextChunk()
        } catch {
            throw self.error(error)
        }
    }

    /// Reads the whole body into memory.
    package func readToEnd() async throws(HoldfastError) -> [UInt8] {
        var body: [UInt8] = []
        while let bytes = try await self.nextChunk() {
            guard body.count + bytes.count <= Self.maxResponseBytes else {
                throw self.error(.responseTooLarge)
            }
            body += bytes
        }
        return body
    }

    /// Returns the next line without its newline, or `nil` if the body ends after a complete line.
    mutating func nextLine() async throws(HoldfastError) -> [UInt8]? {
        var searched = self.start
        while true {
            if let end = self.bytes[searched...].firstIndex(of: UInt8(ascii: "\n")) {
                let line = Array(self.bytes[self.start..<end])
                self.start = end + 1
                return line
            }
            self.bytes.removeFirst(self.start)
            self.start = 0
            searched = self.bytes.count
            guard searched <= Self.maxLineBytes else {
                throw self.error(.malformed("a line is too long"))
            }
            guard let chunk = try await self.nextChunk() else {
                guard self.bytes.isEmpty else { throw self.error(.truncated) }
                return nil
            }
            self.bytes += chunk
        }
    }

    /// Returns the `count` bytes that follow the last line.
    mutating func nextBytes(_ count: Int) async throws(HoldfastError) -> [UInt8] {
        guard (0...Self.maxResponseBytes).contains(count) else {
            throw self.error(.malformed("a part has an invalid length"))
        }
        var result: [UInt8] = []
        result.reserveCapacity(count)
        while true {
            let available = self.bytes[self.start...].prefix(count - result.count)
            result += available
            self.start = available.endIndex
            guard result.count < count else { return result }
            guard let chunk = try await self.nextChunk() else { throw self.error(.truncated) }
            (self.bytes, self.start) = (chunk, 0)
        }
    }

    /// Returns the data of the next server-sent event, or `nil` at the end of the stream.
    ///
    /// Only `data:` lines are used. See WHATWG HTML, "Server-sent events", section 9.2.6.
    mutating func nextEvent() async throws(HoldfastError) -> [UInt8]? {
        let field = Array("data:".utf8)
        var data: [UInt8] = []
        while let line = try await self.nextLine() {
            if line.isEmpty, !data.isEmpty { return data }
            if line.starts(with: field) { data += line.dropFirst(field.count) }
            guard data.count <= Self.maxLineBytes else {
                throw self.error(.malformed("an event is too long"))
            }
        }
        return nil
    }
}
