import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import NIOCore
import NIOEmbedded
import Testing

@testable import HoldfastServer

@Suite("HTTP request floods")
struct RequestFloodTests {
    private static let healthRequest = "GET /healthz HTTP/1.1\r\nconnection: close\r\n\r\n"

    /// Defines enough jobs for the list of keys to be sent in chunks, and for the status page to
    /// count toward the memory quota.
    private static func addKeys(_ server: TestServer) throws {
        try server.apply((0..<100).map { "a-job-with-a-long-name-\($0)" })
    }

    private static func sendRequest(_ path: String, _ request: String) throws -> String {
        let socket = try RawSocket(path)
        socket.transmit(request)
        return socket.receiveAll()
    }

    @Test("Fuzzed connections preserve response order and respect every limit and quota")
    func fuzzedConnections() throws {
        var statuses: Set<Int> = []
        for seed in UInt64(1)...40 {
            var random = SeededRandom(seed: seed)
            let script = (0..<400).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            #expect(throws: Never.self, "seed \(seed)") {
                statuses.formUnion(try ConnectionFuzzer.run(script))
            }
        }
        // The scripts must produce error responses as well as successful ones.
        #expect(statuses.isSuperset(of: [200, 400, 404, 405, 413]))
    }

    @Test("Thousands of requests pipelined behind a delayed response all get responses")
    func deepPipeline() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.addKeys(server)
        let batch =
            String(repeating: "GET /healthz HTTP/1.1\r\n\r\n", count: 99)
            + "GET /healthz HTTP/1.1\r\nexpect: 100-continue\r\n\r\n"
        let response = try Self.sendRequest(
            server.socket,
            "GET /v1/keys HTTP/1.1\r\n\r\n" + String(repeating: batch, count: 40)
                + Self.healthRequest)
        #expect(response.utf8.split(separator: 0x0A).count { $0.elementsEqual("ok".utf8) } == 4001)
    }

    @Test("A protocol upgrade request ends the connection, so no unparsed input is buffered")
    func upgradeClosesConnection() throws {
        let server = try TestServer()
        defer { server.stop() }
        for request in [
            "GET /healthz HTTP/1.1\r\nconnection: upgrade\r\nupgrade: h2c", "CONNECT x:1 HTTP/1.1",
        ] {
            let socket = try RawSocket(server.socket)
            socket.transmit(request + "\r\n\r\n")
            #expect(socket.receive(until: "\r\n\r\n").contains("connection: close"))
            let wasAccepted = socket.transmit([UInt8](repeating: 0x61, count: 4 << 20))
            #expect(!wasAccepted)
        }
    }

    @Test("Incomplete request headers count toward the user's byte quota")
    func partialHeadersUseQuota() throws {
        var limits = APILimits()
        limits.bufferedBytes = .init(total: 100_000, perUser: 100_000, reserved: 0)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let head = "GET /v1/status HTTP/1.1\r\na: " + String(repeating: "b", count: 60_000)
        do {
            let first = try RawSocket(server.socket)
            first.transmit(head)
            try server.waitUntil("the head") {
                $0.server.quotas.usage(of: .bytes, by: getuid()) > 55_000
            }
            #expect(try Self.sendRequest(server.socket, head).hasPrefix("HTTP/1.1 503"))
            first.transmit("\r\n")
        }
        try server.waitUntil("every quota to be released") { $0.server.isIdle }
    }

    @Test(
        "/healthz responds while stalled clients exhaust the connection and byte quotas",
        arguments: [true, false])
    func stalledClients(isSending: Bool) throws {
        var limits = APILimits()
        limits.connections = .init(total: 4, perUser: 4, reserved: 0)
        limits.bufferedBytes = .init(total: 200_000, perUser: 200_000, reserved: 0)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let connections = try ConnectionGroup(server.socket, count: 4)
        connections.sendToAll(
            isSending
                ? "PUT /v1/jobs HTTP/1.1\r\ncontent-length: 900000\r\n\r\n"
                    + String(repeating: " ", count: 50_000)
                : String(repeating: "GET /v1/openapi.json HTTP/1.1\r\n\r\n", count: 100))
        try server.waitUntil("the stall") {
            $0.server.quotas.usage(of: .bytes, by: getuid()) >= (isSending ? 200_000 : 1)
        }
        #expect(try Self.sendRequest(server.socket, Self.healthRequest).hasSuffix("ok\n"))
        withExtendedLifetime(connections) {}
    }

    @Test("A pending request still counts toward the quota after its client disconnects")
    func abandonedRequests() throws {
        var limits = APILimits()
        let quota = 3 * AbandonedRequest.baseBytes
        limits.bufferedBytes = .init(total: quota, perUser: quota, reserved: 0)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        server.ignore(.getKey)
        let request = "GET /v1/keys/x HTTP/1.1\r\nconnection: close\r\n\r\n"
        for count in 1...3 {
            try RawSocket(server.socket).transmit(request)
            try server.waitUntil("a disconnect") { _ in server.canceledCount == count }
        }
        #expect(try Self.sendRequest(server.socket, request).hasPrefix("HTTP/1.1 503"))
        #expect(server.requests(to: .getKey).count == 3)
    }

    @Test(
        "A request keeps its quota until its handler has responded or let go of it",
        arguments: [true, false])
    func abandonedWork(responds: Bool) throws {
        var limits = APILimits()
        limits.logStreams = .init(total: 2, perUser: 2, reserved: 0)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let pending = try server.withState {
            NIOLoopBoundBox([APIRequest<Void, EventList>](), eventLoop: $0.server.loop)
        }
        server.override(.listEvents) { pending.value.append($0) }
        let request = "GET /v1/events HTTP/1.1\r\nconnection: close\r\n\r\n"
        for count in 1...2 {
            try RawSocket(server.socket).transmit(request)
            try server.waitUntil("a disconnect") { _ in
                pending.value.count { !$0.isActive } == count
            }
        }
        #expect(try Self.sendRequest(server.socket, request).hasPrefix("HTTP/1.1 503"))
        let usage = try server.withState {
            if responds {
                pending.value[0].reply(.success(EventList(events: [])))
            } else {
                pending.value.removeFirst()
            }
            defer { pending.value = [] }
            return $0.server.quotas.usage(of: .logStreams, by: getuid())
        }
        #expect(usage == 1)
    }

    @Test("A client that stops reading a long list is disconnected")
    func unreadList() throws {
        var limits = APILimits()
        limits.idleTimeout = .seconds(1)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let job =
            #"{"command":["/a","\#(String(repeating: "x", count: 40_000))"],"start":"on-demand"}"#
        try server.apply((0..<70).map { "k\($0)" }, job)
        let socket = try RawSocket(server.socket)
        socket.transmit("GET /v1/keys HTTP/1.1\r\n\r\n")
        #expect(socket.receive(12) == Array("HTTP/1.1 200".utf8))
        try server.waitUntil("the connection to close") { $0.server.isIdle }
        #expect(!socket.receiveAll().hasSuffix("0\r\n\r\n"))
    }

    @Test("A user with a long queue does not delay another user, and work never nests")
    func fairness() {
        let loop = EmbeddedEventLoop()
        let scheduler = FairRequestScheduler(loop: loop)
        var served: [UInt32] = []
        for _ in 0..<1000 { scheduler.run(for: 1) { served.append(1) } }
        scheduler.run(for: 2) {
            scheduler.run(for: 3) { served.append(3) }
            served.append(2)
        }
        #expect(served.count <= 50 && served.last == 2)
        loop.advanceTime(by: .seconds(1))
        #expect(served.count == 1002)
    }

    @Test("Time spent on a late response delays only the same user's queued requests")
    func lateResponse() {
        let loop = EmbeddedEventLoop()
        let scheduler = FairRequestScheduler(loop: loop)
        var served: [UInt32] = []
        scheduler.charge(1) { loop.advanceTime(by: .milliseconds(100)) }
        for user in [1, 2] as [UInt32] { scheduler.run(for: user) { served.append(user) } }
        loop.advanceTime(by: .milliseconds(2))
        #expect(served == [2])
        loop.advanceTime(by: .seconds(1))
        #expect(served == [2, 1])
    }

    // MARK: - Status page

    @Test(
        "The status page accepts only its own host's names and addresses in the Host header",
        arguments: [
            ("127.0.0.1:7480", 200), ("[::1]:7480", 200), ("LocalHost", 200), ("h1:7480", 200),
            ("box.example.com", 200), ("box", 200), ("box.example.com.", 200), ("evil", 421),
            ("evil:7480", 421),
            ("evil.example.com", 421), ("box.evil.com", 421), ("[evil]", 421), ("10", 421),
            ("localhost\r\nhost: evil", 421),
        ])
    func hostHeader(host: String, status: Int) throws {
        let server = try TestServer()
        defer { server.stop() }
        let page = try server.serveStatusPage(names: ["h1", "Box.example.com", "10.0.0.1"])
        let response = try Self.sendRequest(
            page, "GET / HTTP/1.1\r\nhost: \(host)\r\nconnection: close\r\n\r\n")
        #expect(response.hasPrefix("HTTP/1.1 \(status)"), "\(response.prefix(200))")
        #expect(response.contains("content-security-policy: default-src 'none'"))
    }

    @Test("No API route is reachable through the status page")
    func statusPageHidesAPI() throws {
        let server = try TestServer()
        defer { server.stop() }
        let page = try server.serveStatusPage()
        for route in AnyEndpoint.all where route.path.hasPrefix("/v1") {
            let response = try Self.sendRequest(
                page, "\(route.method.rawValue) \(route.path) HTTP/1.1\r\nconnection: close\r\n\r\n"
            )
            #expect(response.hasPrefix(route.method == .get ? "HTTP/1.1 404" : "HTTP/1.1 405"))
        }
    }

    @Test("Status page clients that never read share one quota and do not block other clients")
    func statusPageFlood() throws {
        var limits = APILimits()
        limits.connections = .init(total: 16, perUser: 8, reserved: 0)
        limits.bufferedBytes = .init(total: 200_000, perUser: 30_000, reserved: 0)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        try Self.addKeys(server)
        let page = try server.serveStatusPage()
        let connections = try ConnectionGroup(page, count: 30)
        connections.sendToAll(String(repeating: "GET / HTTP/1.1\r\n\r\n", count: 1000))
        try server.waitUntil("an eviction") { $0.server.faultCounts[.slowReader] != nil }
        for path in ["/healthz", "/", "/metrics", "/readyz"] {
            let used = try server.withState {
                $0.server.quotas.usage(of: .bytes, by: StatusPage.client.userID)
            }
            #expect(used <= 30_000)
            let response = try Self.sendRequest(page, "GET \(path) HTTP/1.0\r\n\r\n")
            #expect(response.hasPrefix("HTTP/1.1 200"), "\(path): \(response.prefix(200))")
        }
        #expect(try server.call(.status).host == "h1")
        withExtendedLifetime(connections) {}
    }
}
