import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("HTTP")
struct HTTPTests {
    private static func sendRequest(_ server: TestServer, _ request: String) throws -> String {
        let socket = try RawSocket(server.socket)
        socket.transmit(request)
        return socket.receiveAll()
    }

    /// Defines enough jobs for the list of keys to be sent in chunks.
    private static func addKeys(_ server: TestServer) throws {
        try server.apply((0..<70).map { "k\($0)" })
    }

    @Test(
        "HEAD gets the same response as GET, without the body",
        arguments: ["/healthz", "/v1/status", "/v1/keys", "/v1/events?follow=1", "/v1/keys/k0"])
    func headRequest(target: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        if target.hasPrefix("/v1/keys") { try Self.addKeys(server) }
        let close = " HTTP/1.1\r\nconnection: close\r\n\r\n"
        let response = try Self.sendRequest(
            server, "HEAD \(target) HTTP/1.1\r\n\r\nHEAD \(target)" + close)
        #expect(response.occurrenceCount(of: "HTTP/1.1 200 OK") == 2, "\(response)")
        #expect(response.hasSuffix("\r\n\r\n") && !response.contains("{"))
        try server.waitUntil("every quota to be released") { $0.server.isIdle }
    }

    @Test("A malformed request after HEAD gets an error response with a body")
    func malformedRequestAfterHead() throws {
        let server = try TestServer()
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        socket.transmit("HEAD /healthz HTTP/1.1\r\n\r\n")
        #expect(socket.receive(until: "\r\n\r\n").hasPrefix("HTTP/1.1 200"))
        socket.transmit("garbage\r\n\r\n")
        let response = socket.receiveAll()
        #expect(response.hasPrefix("HTTP/1.1 400") && response.hasSuffix("}"), "\(response)")
    }

    @Test("HEAD never starts a job")
    func headDoesNotStartJob() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(["x"])
        #expect(try server.send("HEAD /v1/keys/x?start=1").status == 200)
        #expect(try server.call(.getKey, "x").desiredState == .stopped)
    }

    @Test(
        "An unsupported method gets status 405 and an Allow header",
        arguments: [
            ("POST /v1/keys/x", "GET, HEAD, DELETE"), ("GET /v1/jobs", "PUT"),
            ("DELETE /v1/status", "GET, HEAD"), ("POST /v1/kv/a/b", "GET, HEAD, PUT, DELETE"),
            ("GET /v1/locks/x", "POST, PUT, DELETE"), ("HEAD /v1/delete", "POST"),
        ])
    func allowHeader(request: String, methods: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let response = try Self.sendRequest(
            server, "\(request) HTTP/1.1\r\nconnection: close\r\n\r\n")
        #expect(response.hasPrefix("HTTP/1.1 405"))
        #expect(
            response.lowercased().contains("\r\nallow: \(methods.lowercased())\r\n"), "\(response)")
    }

    @Test(
        "A request target in absolute form is accepted",
        arguments: ["http://holdfast/healthz", "HTTP://x:80/healthz", "https://[::1]/healthz?"])
    func absoluteForm(target: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let response = try Self.sendRequest(
            server, "GET \(target) HTTP/1.1\r\nconnection: close\r\n\r\n")
        #expect(response.hasPrefix("HTTP/1.1 200") && response.hasSuffix("ok\n"), "\(response)")
    }

    @Test("An HTTP/1.0 client receives a long list without chunked encoding")
    func http10Client() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.addKeys(server)
        let response = try Self.sendRequest(server, "GET /v1/keys HTTP/1.0\r\n\r\n")
        #expect(!response.lowercased().contains("chunked"))
        let body = response.utf8.drop { $0 != UInt8(ascii: "{") }
        #expect(try JSON.decode(KeyList.self, from: body).keys.count == 70)
    }

    @Test("A write whose condition fails gets status 412")
    func failedPrecondition() throws {
        let server = try TestServer()
        defer { server.stop() }
        func put(_ text: String) throws -> EntryWriteOutcome {
            try server.call(
                EndpointRequest(.putEntry, "default", "k", body: EntryPutRequest(text: text)))
        }
        #expect(try put("a").won)
        let second = try put("b")
        #expect(!second.won && second.refusal == .exists && second.entry?.text == "a")
        #expect(try server.send("DELETE /v1/kv/default/k?if_token=99").status == 412)
        let body = #"{"text":"c"}"#
        for header in ["host: holdfast\r\nuser-agent: curl/8", "host: localhost", "host: holdfast"]
        {
            let response = try Self.sendRequest(
                server,
                "PUT /v1/kv/default/k HTTP/1.1\r\n\(header)\r\nconnection: close\r\n"
                    + "content-length: \(body.utf8.count)\r\n\r\n\(body)")
            #expect(response.hasPrefix("HTTP/1.1 412"), "\(response)")
            #expect(response.contains(#""refusal":"exists","won":false"#))
        }
    }

    // MARK: - Bodies

    @Test(
        "Each route has its own body size limit and enforces it before reading the body",
        arguments: [
            ("POST /v1/locks/x", 16 * 1024, "limit of 16384 bytes"),
            ("PUT /v1/kv/default/x", 397_312, "limit of 397312 bytes"),
            ("POST /v1/keys/x/run", 655_360, "limit of 655360 bytes"),
            ("POST /v1/keys/x/stop", 0, "does not accept a body"),
            ("GET /v1/status", 0, "does not accept a body"),
            ("PUT /v1/jobs", 8 << 20, "limit of 8388608 bytes"),
        ])
    func bodyLimits(request: String, limit: Int, cause: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let response = try Self.sendRequest(
            server,
            "\(request) HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: \(limit + 1)\r\n\r\n")
        #expect(response.hasPrefix("HTTP/1.1 413") && response.contains(cause), "\(response)")
        // Send the body without `Expect` and without `Content-Length`.
        let socket = try RawSocket(server.socket)
        let size = String(limit + 1, radix: 16)
        socket.transmit("\(request) HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n\(size)\r\n")
        socket.transmit([UInt8](repeating: 0x20, count: limit + 1) + Array("\r\n0\r\n\r\n".utf8))
        #expect(socket.receive(until: "}").hasPrefix("HTTP/1.1 413"))
    }

    @Test(
        "An invalid field in a PUT body is rejected by name, and nothing changes",
        arguments: [
            ("/v1/kv/default/f", #"{"text":"old","replace":true,"fencing_token":3}"#, "'fence'"),
            ("/v1/kv/default/f", #"{"text":"a","txet":"b"}"#, "'txet'; did you mean 'text'?"),
            ("/v1/kv/default/f", #"{"text":"a","text":"b"}"#, "'text' is given twice"),
            ("/v1/kv/default/f", #"{"text":"a","t\u0065xt":"b"}"#, "'text' is given twice"),
            ("/v1/kv/default/f", #"{"text":"a","fence":null}"#, "fence: null is not allowed"),
            ("/v1/kv/default/f", #"{"text":"a","fence":"3"}"#, "fence: expected a whole number"),
            (
                "/v1/kv/default/f", #"{"text":"a","replace":1}"#,
                "replace: expected true or false"
            ),
            (
                "/v1/kv/default/f", #"{"text":"a","while":{"hots":"h1"}}"#,
                "while: unknown field 'hots'"
            ),
            ("/v1/kv/default/f", #"{"text":"a"} {}"#, "invalid JSON"),
            ("/v1/jobs", #"{"jobs":[],"job":[]}"#, "did you mean 'jobs'?"),
            ("/v1/jobs", #"{"jobs":[{"key":"a","jbo":{}}]}"#, "jobs[0]: unknown field 'jbo'"),
            (
                "/v1/jobs", #"{"jobs":[{"key":"a","job":{"command":["/b"],"comand":["/c"]}}]}"#,
                "'comand'"
            ),
            (
                "/v1/jobs", #"{"jobs":[{"key":"a","job":{"env":{"A":"1","A":"2"}}}]}"#,
                "jobs[0].job.env: 'A' is given twice"
            ),
        ])
    func rejectsInvalidPutBody(target: String, body: String, cause: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let failure = try server.failure(of: "PUT \(target)", body: Array(body.utf8))
        #expect(
            failure?.status == 400 && failure?.why.contains(cause) == true, "\(failure?.why ?? "")")
        #expect(
            try server.call(.listKeys).keys.isEmpty && server.call(.listBuckets).buckets.isEmpty)
    }

    @Test("An invalid field in a lock, delete or run request is rejected by name")
    func rejectsInvalidPostBody() throws {
        let server = try TestServer()
        defer { server.stop() }
        for (target, body, cause) in [
            (
                "/v1/locks/x", #"{"pid":1,"scope":"connection","wait":false}"#,
                "did you mean 'timeout'?"
            ),
            ("/v1/locks/x", #"{"pid":1,"scope":"connection","earlier":[null]}"#, "earlier[0]"),
            ("/v1/delete", #"{"keys":["a"],"prefix":"b"}"#, "'prefix'"),
            ("/v1/keys/x/run", #"{"command":["/b"],"uesr":"a"}"#, "'uesr'"),
        ] {
            let failure = try server.failure(of: "POST \(target)", body: Array(body.utf8))
            #expect(failure?.status == 400, "\(body)")
            #expect(failure?.why.contains(cause) == true, "\(failure?.why ?? "")")
        }
        #expect(try server.call(.listKeys).keys.isEmpty)
    }
}

extension String {
    /// Returns the number of occurrences of `text` in this string.
    fileprivate func occurrenceCount(of text: String) -> Int {
        self.split(separator: text, omittingEmptySubsequences: false).count - 1
    }
}
