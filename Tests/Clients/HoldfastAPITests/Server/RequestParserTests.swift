import HoldfastCore
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import HoldfastServer

@Suite("HTTP request parser")
struct RequestParserTests {
    private struct Request: Equatable {
        var method: String
        var target: String
        var body: [UInt8] = []
    }

    private static let corpus = [
        "GET /v1/keys/a%20b?wait=1 HTTP/1.1\r\nHost: a\r\nAccept: */*\r\n\r\n",
        "PUT /v1/kv/a/b HTTP/1.1\r\nContent-Length:  5\r\n\r\nab\r\nc",
        "POST /x HTTP/1.1\r\ntransfer-encoding: Chunked\r\n\r\n2\r\nab\r\nA\r\n0123456789\r\n"
            + "0\r\nt: 1\r\n\r\n",
        "\r\nDELETE /x HTTP/1.0\r\nconnection: keep-alive\r\ncontent-length: 0\r\n\r\n",
    ]

    /// Parses `bytes` in pieces of the given size, up to the first error.
    private static func parse(
        _ bytes: [UInt8], pieceSize: Int = .max
    ) -> (requests: [Request], heads: [RequestHead], isValid: Bool) {
        var parser = RequestParser(maxFieldCount: 8)
        var (requests, heads, body) = ([Request](), [RequestHead](), [UInt8]())
        var rest = bytes[...]
        while !rest.isEmpty {
            var input = rest.prefix(pieceSize)
            rest.removeFirst(input.count)
            while !input.isEmpty {
                guard let part = try? parser.parse(&input) else { return (requests, heads, false) }
                if case .head(let head) = part { heads.append(head) }
                if case .body(let piece) = part { body += piece }
                guard parser.finishRequest(), let head = heads.last else { continue }
                requests.append(Request(method: head.method, target: head.target, body: body))
                body = []
            }
        }
        return (requests, heads, true)
    }

    /// Returns the complete requests that SwiftNIO finds in `bytes` before the first error.
    private static func parseWithNIO(_ bytes: [UInt8]) throws -> [Request] {
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(HTTPRequestDecoder()))
        defer { _ = try? channel.finish() }
        _ = try? channel.writeInbound(ByteBuffer(bytes: bytes))
        var (requests, current) = ([Request](), Request(method: "", target: ""))
        while let part = try channel.readInbound(as: HTTPServerRequestPart.self) {
            switch part {
            case .head(let head): current = Request(method: head.method.rawValue, target: head.uri)
            case .body(let piece): current.body += piece.readableBytesView
            case .end: requests.append(current)
            }
        }
        return requests
    }

    @Test("Requests are parsed like SwiftNIO does, wherever the input is split")
    func validRequests() throws {
        let bytes = Array(Self.corpus.joined().utf8)
        let expected = try Self.parseWithNIO(bytes)
        #expect(expected.count == Self.corpus.count)
        for size in [1, 2, 3, 7, 16, bytes.count] {
            let result = Self.parse(bytes, pieceSize: size)
            #expect(result.isValid && result.requests == expected, "pieces of \(size)")
        }
    }

    @Test("Mutated input is rejected, or framed exactly as SwiftNIO frames it")
    func mutatedRequests() throws {
        var random = SeededRandom(seed: 1)
        let insertions = Array("\r\n\r\n\t :;,019aF-+".utf8) + [0, 0x7F, 0xFF]
        var comparedCount = 0
        for _ in 0..<600 {
            var bytes = Array(Self.corpus.shuffled(using: &random).prefix(2).joined().utf8)
            for _ in 0..<Int.random(in: 1...2, using: &random) {
                let index = Int.random(in: bytes.indices, using: &random)
                if Bool.random(using: &random) { bytes.remove(at: index) }
                guard Bool.random(using: &random) else { continue }
                bytes.insert(insertions.randomElement(using: &random) ?? 0, at: index)
            }
            let (whole, split) = (Self.parse(bytes), Self.parse(bytes, pieceSize: 1))
            #expect(whole == split, "\(bytes)")
            for (ours, theirs) in zip(whole.requests, try Self.parseWithNIO(bytes)) {
                comparedCount += 1
                #expect(ours == theirs, "\(bytes)")
            }
        }
        #expect(comparedCount > 300)
    }

    @Test(
        "An ambiguous or invalid head is rejected",
        arguments: [
            "content-length: 1\r\ncontent-length: 1", "content-length: 1, 1", "content-length: +1",
            "content-length: 1a", "content-length:", "content-length: 99999999999999999999",
            "content-length : 1", "content-length: 1\r\ntransfer-encoding: chunked",
            "transfer-encoding: chunked\r\ncontent-length: 1", "transfer-encoding: gzip, chunked",
            "transfer-encoding: chunked\r\ntransfer-encoding: chunked", "a: b\r\n c", "a: b\nc: d",
            "a: b\rc: d", "a: \u{0}", ": a", "a", String(repeating: "a: b\r\n", count: 8) + "a: b",
        ])
    func invalidFields(fields: String) {
        let result = Self.parse(Array("PUT / HTTP/1.1\r\n\(fields)\r\n\r\n".utf8))
        #expect(!result.isValid && result.heads.isEmpty)
    }

    @Test(
        "An invalid request line or chunk is rejected",
        arguments: [
            "GET /\r\n", "GET  HTTP/1.1\r\n", "GET  / HTTP/1.1\r\n", "get / HTTP/1.1\r\n",
            "GET / HTTP/1.2\r\n", "GET /ä HTTP/1.1\r\n", "GET / HTTP/1.1\n", "\u{16}\u{3}",
            "PUT / HTTP/1.0\r\ntransfer-encoding: chunked\r\n",
        ]
            + ["\r\n", "-1\r\n", "1 \r\n", "FFFFFFFFFFFFFFFF\r\n", "1\r\nab\r\n", "0\r\na\r\n"].map
        { "PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n" + $0 })
    func invalidFraming(text: String) {
        #expect(!Self.parse(Array(text.utf8)).isValid)
    }

    @Test("The fields of one request do not affect the next, and trailers affect none")
    func fields() {
        let text =
            "GET / HTTP/1.1\r\nConnection: a, CLOSE\r\nOrigin: b\r\nExpect: 100-Continue\r\n\r\n"
            + "PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n0;a=b\r\nupgrade: c\r\n\r\n"
            + "GET / HTTP/1.1\r\nhost: d \r\n\r\nGET / HTTP/1.0\r\nexpect: 100-continue\r\n\r\n"
        let heads = Self.parse(Array(text.utf8)).heads
        #expect(heads.map(\.isKeepAlive) == [false, true, true, false])
        #expect(heads.map(\.isFromBrowser) == [true, false, false, false])
        #expect(heads.map(\.expectsContinue) == [true, false, false, false])
        #expect(heads.map(\.hosts) == [[], [], ["d"], []])
    }
}
