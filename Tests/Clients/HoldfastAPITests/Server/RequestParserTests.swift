import HoldfastCore
import NIOCore
import NIOEmbedded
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
    ) throws -> (requests: [Request], heads: [RequestHead], isValid: Bool) {
        let (parser, channel) = (RequestParser(), EmbeddedChannel())
        defer { _ = try? channel.finish() }
        try parser.install(in: channel.pipeline, maxFieldCount: 8)
        var (requests, heads, body) = ([Request](), [RequestHead](), [UInt8]())
        var rest = ByteBuffer(bytes: bytes)
        while rest.readableBytes > 0 {
            let read = rest.getSlice(
                at: rest.readerIndex, length: min(pieceSize, rest.readableBytes))
            let piece = rest.readSlice(length: parser.pieceLength(of: try #require(read)))
            try channel.writeInbound(try #require(piece))
            let parts = parser.takeParts()
            for (index, part) in parts.enumerated() {
                switch part {
                case .head(let head): heads.append(head)
                case .body(let piece): body += piece.readableBytesView
                case .end:
                    #expect(index == parts.count - 1, "a piece reaches into the next request")
                    let head = try #require(heads.last)
                    requests.append(Request(method: head.method, target: head.target, body: body))
                    body = []
                case .malformed: return (requests, heads, false)
                }
            }
        }
        return (requests, heads, true)
    }

    @Test("Requests are parsed one at a time, wherever the input is split")
    func validRequests() throws {
        let bytes = Array(Self.corpus.joined().utf8)
        for size in [1, 2, 3, 7, 16, bytes.count] {
            let result = try Self.parse(bytes, pieceSize: size)
            #expect(result.isValid, "pieces of \(size)")
            #expect(result.requests.map(\.method) == ["GET", "PUT", "POST", "DELETE"])
            #expect(result.requests.map(\.body.count) == [0, 5, 12, 0])
        }
    }

    @Test("Mutated input is also parsed one request at a time")
    func mutatedRequests() throws {
        var random = SeededRandom(seed: 1)
        let insertions = Array("\r\n\r\n\t :;,019aF-+".utf8) + [0, 0x7F, 0xFF]
        var requestCount = 0
        for _ in 0..<600 {
            var bytes = Array(Self.corpus.shuffled(using: &random).prefix(2).joined().utf8)
            for _ in 0..<Int.random(in: 1...2, using: &random) {
                let index = Int.random(in: bytes.indices, using: &random)
                if Bool.random(using: &random) { bytes.remove(at: index) }
                guard Bool.random(using: &random) else { continue }
                bytes.insert(insertions.randomElement(using: &random) ?? 0, at: index)
            }
            let (whole, split) = (try Self.parse(bytes), try Self.parse(bytes, pieceSize: 1))
            #expect(whole.requests == split.requests, "\(bytes)")
            requestCount += whole.requests.count
        }
        #expect(requestCount > 300)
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
    func invalidFields(fields: String) throws {
        let result = try Self.parse(Array("PUT / HTTP/1.1\r\n\(fields)\r\n\r\n".utf8))
        #expect(!result.isValid && result.heads.isEmpty)
    }

    @Test(
        "An invalid request line or chunk is rejected",
        arguments: [
            "GET /\r\n", "GET  HTTP/1.1\r\n", "get / HTTP/1.1\r\n",
            "GET / HTTP/1.2\r\n", "GET /ä HTTP/1.1\r\n", "GET / HTTP/1.1\n", "\u{16}\u{3}",
            "PUT / HTTP/1.0\r\ntransfer-encoding: chunked\r\n",
        ]
            + ["\r\n", "-1\r\n", "1 \r\n", "1FFFFFFFFFFFFFFFF\r\n", "1\r\nab\r\n", "0\r\na\r\n"].map
        { "PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n" + $0 })
    func invalidFraming(text: String) throws {
        #expect(try !Self.parse(Array((text + "\r\n").utf8)).isValid)
    }

    @Test("The fields of one request do not affect the next, and trailers affect none")
    func fields() throws {
        let text =
            "GET / HTTP/1.1\r\nOrigin: b\r\nExpect: 100-Continue \r\n\r\n"
            + "PUT / HTTP/1.1\r\ntransfer-encoding: chunked \r\n\r\n0;a=b\r\nupgrade: c\r\n\r\n"
            + "GET / HTTP/1.1\r\nhost: d e\t\r\n\r\nGET / HTTP/1.1\r\nConnection: a, CLOSE\r\n\r\n"
        let heads = try Self.parse(Array(text.utf8)).heads
        #expect(heads.map(\.isKeepAlive) == [true, true, true, false])
        #expect(heads.map(\.isFromBrowser) == [true, false, false, false])
        #expect(heads.map(\.expectsContinue) == [true, false, false, false])
        #expect(heads.map(\.hosts) == [[], [], ["d e"], []])
    }
}
