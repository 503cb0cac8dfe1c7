/// The request line of an HTTP request, and the header fields that the server acts on.
struct RequestHead: Equatable {
    var method = ""
    var target = ""
    /// Whether the version is HTTP/1.1 instead of HTTP/1.0.
    var isHTTP11 = false
    var contentLength: Int?
    var isChunked = false
    /// Whether the client may send another request on the connection.
    var isKeepAlive = false
    var expectsContinue = false
    /// Whether the request has a header field that only browsers send.
    var isFromBrowser = false
    /// The value of each `Host` field.
    var hosts: [String] = []
}

/// A strict, incremental parser for HTTP/1.0 and HTTP/1.1 requests (RFC 9112).
///
/// It rejects every form that another parser could frame differently: a line that does not end in
/// CRLF, a folded field, whitespace before a colon, more than one `Content-Length` or
/// `Transfer-Encoding` field, and any transfer coding other than `chunked`. The caller must limit
/// the size of the lines, which the parser buffers until they are complete.
struct RequestParser {
    /// The error for input that is not a valid request, after which the parser must not be used.
    struct MalformedRequest: Error {}

    enum Part {
        /// All or part of a line that does not end the head.
        case line
        case head(RequestHead)
        case body(ArraySlice<UInt8>)
    }

    private enum State {
        case requestLine, fields, body, chunkSize, chunkEnd, trailers, complete
    }

    private let maxFieldCount: Int
    private var state = State.requestLine
    private var head = RequestHead()
    private var fieldCount = 0
    /// Whether a header field has ruled out further requests on the connection.
    private var mustClose = false
    private var isChunked = false
    /// The number of bytes that remain of the body or of its current chunk.
    private var remainingBytes = 0
    /// The start of a line whose end has not arrived yet.
    private var partialLine: ArraySlice<UInt8> = []

    /// Creates a parser that accepts `maxFieldCount` header and trailer fields in each request.
    init(maxFieldCount: Int) { self.maxFieldCount = maxFieldCount }

    /// Consumes at most one line or one piece of a body from `input`, which must not be empty.
    ///
    /// Call `finishRequest` after each part.
    ///
    /// - Throws: ``MalformedRequest`` if the input is invalid.
    mutating func parse(_ input: inout ArraySlice<UInt8>) throws(MalformedRequest) -> Part {
        if self.state == .body {
            let bytes = input.prefix(self.remainingBytes)
            input.removeFirst(bytes.count)
            self.remainingBytes -= bytes.count
            if self.remainingBytes == 0 { self.state = self.isChunked ? .chunkEnd : .complete }
            return .body(bytes)
        }
        guard let line = try self.readLine(&input) else { return .line }
        switch self.state {
        case .requestLine:
            // Some clients send an empty line after a body (RFC 9112, section 2.2).
            if !line.isEmpty { try self.parseRequestLine(line) }
        case .fields where line.isEmpty: return .head(self.finishHead())
        case .trailers where line.isEmpty: self.state = .complete
        case .fields, .trailers: try self.parseField(line)
        case .chunkSize:
            // Chunk extensions are ignored.
            self.remainingBytes = try Self.number(
                line.prefix { $0 != UInt8(ascii: ";") }, radix: 16)
            self.state = self.remainingBytes == 0 ? .trailers : .body
        case .chunkEnd where line.isEmpty: self.state = .chunkSize
        case .chunkEnd, .body, .complete: throw MalformedRequest()
        }
        return .line
    }

    /// Returns whether the last part ended a request, and prepares for the next request if it did.
    mutating func finishRequest() -> Bool {
        guard self.state == .complete else { return false }
        (self.state, self.fieldCount, self.mustClose) = (.requestLine, 0, false)
        return true
    }

    /// Returns the next line without its CRLF, or `nil` if the input ends before the line does.
    ///
    /// The line contains no control characters other than tabs.
    private mutating func readLine(
        _ input: inout ArraySlice<UInt8>
    ) throws(MalformedRequest) -> ArraySlice<UInt8>? {
        if self.partialLine.last == 0x0D {
            guard input.popFirst() == 0x0A else { throw MalformedRequest() }
            return exchange(&self.partialLine, with: []).dropLast()
        }
        let end = input.firstIndex { $0 < 0x20 && $0 != 0x09 || $0 == 0x7F } ?? input.endIndex
        guard end == input.endIndex || input[end] == 0x0D else { throw MalformedRequest() }
        guard end + 1 < input.endIndex else {
            self.partialLine += exchange(&input, with: [])
            return nil
        }
        guard input[end + 1] == 0x0A else { throw MalformedRequest() }
        let line = input[..<end]
        input.removeFirst(line.count + 2)
        return self.partialLine.isEmpty ? line : exchange(&self.partialLine, with: []) + line
    }

    private mutating func parseRequestLine(_ line: ArraySlice<UInt8>) throws(MalformedRequest) {
        let method = line.prefix { $0 >= UInt8(ascii: "A") && $0 <= UInt8(ascii: "Z") }
        guard (1...16).contains(method.count), line.count > method.count + 10,
            line[method.endIndex] == UInt8(ascii: " ")
        else { throw MalformedRequest() }
        let (target, version) = (line[method.endIndex + 1..<line.endIndex - 9], line.suffix(9))
        guard target.allSatisfy({ $0 > 0x20 && $0 < 0x7F }),
            version.starts(with: " HTTP/1.".utf8), let minor = version.last,
            minor == UInt8(ascii: "0") || minor == UInt8(ascii: "1")
        else { throw MalformedRequest() }
        self.head.method = String(decoding: method, as: UTF8.self)
        self.head.target = String(decoding: target, as: UTF8.self)
        self.head.isHTTP11 = minor == UInt8(ascii: "1")
        self.head.isKeepAlive = self.head.isHTTP11
        self.mustClose = self.head.method == "CONNECT"
        self.state = .fields
    }

    private mutating func parseField(_ line: ArraySlice<UInt8>) throws(MalformedRequest) {
        self.fieldCount += 1
        let name = line.prefix(while: Self.isTokenCharacter)
        guard self.fieldCount <= self.maxFieldCount, !name.isEmpty, name.count < line.count,
            line[name.endIndex] == UInt8(ascii: ":")
        else { throw MalformedRequest() }
        guard self.state == .fields else { return }
        let value = Self.trimmed(line[(name.endIndex + 1)...])
        let hasFraming = self.head.contentLength != nil || self.head.isChunked
        if name.matches("host") {
            self.head.hosts.append(String(decoding: value, as: UTF8.self))
        } else if name.matches("content-length") {
            guard !hasFraming else { throw MalformedRequest() }
            self.head.contentLength = try Self.number(value, radix: 10)
        } else if name.matches("transfer-encoding") {
            guard !hasFraming, self.head.isHTTP11, value.matches("chunked") else {
                throw MalformedRequest()
            }
            self.head.isChunked = true
        } else if name.matches("connection") {
            for option in value.split(separator: UInt8(ascii: ",")).map(Self.trimmed) {
                if option.matches("close") { self.mustClose = true }
                if option.matches("keep-alive") { self.head.isKeepAlive = true }
            }
        } else if name.matches("upgrade") {
            // The server speaks no other protocol, and the client may already be sending one.
            self.mustClose = true
        } else if name.matches("expect") {
            if self.head.isHTTP11, value.matches("100-continue") {
                self.head.expectsContinue = true
            }
        } else if name.matches("origin") || name.matches("sec-fetch-site") {
            self.head.isFromBrowser = true
        }
    }

    private mutating func finishHead() -> RequestHead {
        if self.mustClose { self.head.isKeepAlive = false }
        (self.isChunked, self.remainingBytes) = (self.head.isChunked, self.head.contentLength ?? 0)
        self.state = self.isChunked ? .chunkSize : self.remainingBytes > 0 ? .body : .complete
        return exchange(&self.head, with: RequestHead())
    }

    /// Parses an unsigned number of at most 15 digits, which cannot overflow.
    private static func number(
        _ digits: ArraySlice<UInt8>, radix: Int
    ) throws(MalformedRequest) -> Int {
        guard (1...15).contains(digits.count) else { throw MalformedRequest() }
        var number = 0
        for digit in digits {
            let value =
                switch digit {
                case 0x30...0x39: Int(digit - 0x30)
                case 0x41...0x46, 0x61...0x66: Int(digit & 7) + 9
                default: radix
                }
            guard value < radix else { throw MalformedRequest() }
            number = number * radix + value
        }
        return number
    }

    /// Returns whether a byte may occur in a field name (RFC 9110, section 5.6.2).
    private static func isTokenCharacter(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x61...0x7A, 0x41...0x5A, 0x2D, 0x30...0x39: true
        case 0x3A: false
        default: "!#$%&'*+.^_`|~".utf8.contains(byte)
        }
    }

    private static func trimmed(_ text: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var (start, end) = (text.startIndex, text.endIndex)
        while start < end, text[start] <= 0x20 { start += 1 }
        while start < end, text[end - 1] <= 0x20 { end -= 1 }
        return text[start..<end]
    }
}

extension ArraySlice<UInt8> {
    /// Returns whether the bytes equal a lowercase ASCII word, ignoring case.
    fileprivate func matches(_ word: String) -> Bool {
        self.count == word.utf8.count
            && self.elementsEqual(word.utf8) { ((0x41...0x5A).contains($0) ? $0 + 32 : $0) == $1 }
    }
}
