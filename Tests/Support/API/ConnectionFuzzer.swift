internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastServer
internal import NIOCore
internal import NIOEmbedded

/// Fuzzes the HTTP server through in-memory connections, in virtual time, driven by a script of
/// bytes.
///
/// The script selects requests, pipelining, `Expect` headers, partial writes, clients that stop
/// reading, disconnects, log output and clock advances. Every script is valid, and each script
/// is deterministic.
package final class ConnectionFuzzer {
    /// An invariant of the HTTP server that a fuzz script violated.
    package struct Violation: Error, CustomStringConvertible {
        package let description: String
    }

    private static let limits: APILimits = {
        var limits = APILimits()
        limits.connections = .init(total: 12, perUser: 3, reserved: 0)
        limits.longRequests = .init(total: 12, perUser: 2, reserved: 0)
        limits.bufferedBytes = .init(total: 400_000, perUser: 100_000, reserved: 0)
        (limits.maxBodyBytes, limits.maxHeaderBytes, limits.maxUnreadStreamBytes) = (
            50_000, 20_000, 80_000
        )
        return limits
    }()

    private let loop = EmbeddedEventLoop()
    private let handlers = FuzzHandlers()
    private let server: APIServer
    private let page: StatusPage
    private var script: ArraySlice<UInt8>
    private var clients: [FuzzClient?] = Array(repeating: nil, count: 6)

    /// Runs a fuzz script against a new server.
    ///
    /// - Returns: The status codes of all responses that the clients received.
    /// - Throws: ``Violation`` if the server violates an invariant.
    @discardableResult
    package static func run(_ script: [UInt8]) throws -> Set<Int> {
        try ConnectionFuzzer(script).run()
    }

    private init(_ script: [UInt8]) {
        self.script = script[...]
        self.server = APIServer(
            path: "", access: APIAuthorizationPolicy(agentUserID: 0), limits: Self.limits,
            router: self.handlers.makeRouter(), on: self.loop)
        self.page = StatusPage(names: [], router: self.handlers.makePageRouter())
    }

    private func nextChoice(_ count: Int) -> Int { Int(self.script.popFirst() ?? 0) % count }

    private func run() throws -> Set<Int> {
        var statuses: Set<Int> = []
        defer {
            // The event loop must not be destroyed while tasks are still scheduled.
            for case let client? in self.clients { client.close() }
            self.loop.advanceTime(by: .hours(2))
        }
        while !self.script.isEmpty {
            try self.step()
            self.loop.advanceTime(by: .microseconds(200))
            for case let client? in self.clients {
                try client.checkInvariants()
                statuses.formUnion(client.statuses)
            }
        }
        try self.checkHealth()
        for case let client? in self.clients where client.isReading { try self.drain(client) }
        self.handlers.endLogs(nil)
        for _ in 0..<4 { self.loop.advanceTime(by: .seconds(200)) }
        for case let client? in self.clients {
            try client.checkInvariants()
            statuses.formUnion(client.statuses)
            // Only a client that follows a stream may stay connected indefinitely.
            try require(
                !client.isOpen || client.hasRequestedStream, "a connection outlived every limit")
            client.close()
        }
        self.loop.advanceTime(by: .seconds(10))
        try require(self.server.isIdle, "a quota was not returned")
        try require(self.handlers.logSubscribers.isEmpty, "a subscription outlived its client")
        return statuses
    }

    private func connect(toPage isPage: Bool) throws -> FuzzClient {
        let client = try FuzzClient(isPage: isPage, on: self.loop)
        do {
            if isPage {
                try self.server.admit(client.channel, to: self.page)
            } else {
                let peer = APIClientIdentity(name: "fuzz", address: "::1", role: .administer)
                try self.server.admit(client.channel, of: peer)
            }
            client.channel.read()
        } catch {
            client.close()
        }
        return client
    }

    private func step() throws {
        let slot = self.nextChoice(self.clients.count)
        guard let client = self.clients[slot], client.isOpen else {
            return self.clients[slot] = try self.connect(toPage: self.nextChoice(3) == 0)
        }
        switch self.nextChoice(16) {
        case 0...5:
            let request = FuzzRequest(isPage: client.isPage, self.nextChoice)
            client.queue(request, times: [1, 1, 1, 2, 30, 600][self.nextChoice(6)])
            if self.nextChoice(4) > 0 { client.transmit(upTo: .max) }
        case 6, 7: client.transmit(upTo: 1 + self.nextChoice(256))
        case 8: client.transmit(upTo: .max)
        case 9: client.isReading.toggle()
        case 10: client.acceptWrites(1 + self.nextChoice(4))
        case 11:
            let chunk = [UInt8](repeating: 0x61, count: [1, 300, 30_000][self.nextChoice(3)])
            for _ in 0...self.nextChoice(8) { self.handlers.write(chunk) }
        case 12: self.handlers.endLogs(self.nextChoice(4) == 0 ? .unknownKey(try Key("k0")) : nil)
        case 13:
            self.loop.advanceTime(by: self.nextChoice(8) == 0 ? .seconds(61) : .milliseconds(5))
        case 14: self.handlers.isSilent = self.nextChoice(4) == 0
        default:
            guard self.nextChoice(2) == 0 else { return client.close() }
            client.queueGarbage((0...self.nextChoice(32)).map { _ in UInt8(self.nextChoice(256)) })
        }
    }

    /// Checks that a new client of the status page gets a response to `/healthz`, regardless of the
    /// other clients.
    private func checkHealth() throws {
        let client = try self.connect(toPage: true)
        defer { client.close() }
        client.queue(FuzzRequest("GET /healthz HTTP/1.1\r\n\r\n", [200]), times: 1)
        client.transmit(upTo: .max)
        try require(client.statuses == [200], "/healthz got \(client.statuses)")
    }

    /// Sends the client's remaining input, and checks that the client receives every response or is
    /// disconnected.
    private func drain(_ client: FuzzClient) throws {
        var previousProgress = -1
        while client.isOpen, client.progress != previousProgress {
            previousProgress = client.progress
            client.transmit(upTo: .max)
            self.handlers.endLogs(nil)
            self.loop.advanceTime(by: .milliseconds(5))
        }
        try require(
            !client.isOpen || client.hasAllResponses || self.handlers.hasIgnoredRequest,
            "the connection is stuck after \(client.statuses.count) responses")
    }
}

/// Synchronous handlers for the requests of the fuzzer.
///
/// The real services need threads and a disk, which would make a script nondeterministic.
private final class FuzzHandlers {
    /// Enough keys for the key list to span two pages.
    private let keys = (100..<170).map {
        KeyDocument(key: "k\($0)", state: .running, basis: .consistent, desiredState: .running)
    }
    private var lastSubscriberID = 0
    private(set) var logSubscribers: [Int: Subscriber<[UInt8]>] = [:]
    private(set) var hasIgnoredRequest = false
    /// Whether requests for a key get no response.
    var isSilent = false

    func makeRouter() -> Router {
        let router = Router(AnyEndpoint.all)
        router.handle(.health) { $0.reply(text: "ok\n") }
        router.handle(.status) { $0.respond(Array("{}".utf8), type: MediaType.json) }
        router.handle(.listKeys) { request in
            request.paginate { range, reply in
                let rest = self.keys.filter { $0.key > range.after?.text ?? "" }
                let page = Array(rest.prefix(range.limit))
                reply(
                    .success(
                        KeyList(keys: page, next: page.count < rest.count ? page.last?.key : nil)))
            }
        }
        router.handle(.getKey) { request in
            guard self.isSilent else { return request.reply(.success(self.keys[0])) }
            self.hasIgnoredRequest = true
            request.cancelOnDisconnect {}
        }
        router.handle(.putEntry) { request in
            request.decode { _ in
                request.reply(.success(EntryWriteOutcome(refusal: nil, entry: nil)))
            }
        }
        router.handle(.logText) { request in
            request.streamBytes { subscriber in
                subscriber(.opened)
                for _ in 0..<100 { subscriber(.element(Array("a line\n".utf8))) }
                self.lastSubscriberID += 1
                let id = self.lastSubscriberID
                self.logSubscribers[id] = subscriber
                return { self.logSubscribers[id] = nil }
            }
        }
        return router
    }

    func makePageRouter() -> Router {
        let pages = ["/", "/metrics", "/readyz"].map {
            Endpoint(.get, $0, permission: .read, summary: "", response: .text)
        }
        let router = Router(pages + [.health])
        // Large enough to count toward the memory quota.
        for page in pages {
            router.handle(page) { $0.reply(text: String(repeating: "a", count: 6000)) }
        }
        router.handle(.health) { $0.reply(text: "ok\n") }
        return router
    }

    func write(_ bytes: [UInt8]) {
        for (_, subscriber) in self.logSubscribers.sorted(by: { $0.key < $1.key }) {
            subscriber(.element(bytes))
        }
    }

    func endLogs(_ failure: APIFailure?) {
        for (_, subscriber) in exchange(&self.logSubscribers, with: [:]).sorted(by: {
            $0.key < $1.key
        }) {
            subscriber(.ended(failure))
        }
    }
}

private func require(_ condition: Bool, _ failure: @autoclosure () -> String) throws {
    guard condition else { throw ConnectionFuzzer.Violation(description: failure()) }
}

/// An HTTP request and the final status codes that are valid for it when its user is within quota.
private struct FuzzRequest {
    var text: String
    var statuses: Set<Int>

    init(_ text: String, _ statuses: Set<Int>) {
        self.text = text
        self.statuses = statuses
    }

    init(isPage: Bool, _ nextChoice: (Int) -> Int) {
        let targets: [(String, Set<Int>)] =
            isPage
            ? [
                ("GET /", [200]), ("HEAD /", [200]), ("GET /metrics", [200]),
                ("GET /readyz", [200]), ("GET /healthz", [200]), ("GET /v1/status", [404]),
                ("PUT /v1/kv/default/a", [405]),
            ]
            : [
                ("GET /healthz", [200]), ("GET /none", [404]), ("DELETE /v1/status", [405]),
                ("GET /v1/keys", [200]), ("HEAD /v1/keys", [200]), ("GET /v1/status", [200]),
                ("GET /v1/keys/k0/logs?follow=1", [200]), ("GET /v1/keys/k1", [200, 504]),
                ("PUT /v1/kv/default/a", [200]),
            ]
        let (target, statuses) = targets[nextChoice(targets.count)]
        self.init(target + (nextChoice(32) == 1 ? " HTTP/1.0\r\n" : " HTTP/1.1\r\n"), statuses)
        switch nextChoice(32) {
        case 1: self.text += "connection: close\r\n"
        case 2: self.text += "connection: upgrade\r\nupgrade: h2c\r\n"
        case 3: self.text += "a: \(String(repeating: "b", count: 15_000))\r\n"
        case 4:
            self.text += "a: \(String(repeating: "b", count: 25_000))\r\n"
            self.statuses = [400]
        case 5...12: self.text += "expect: 100-continue\r\n"
        default: break
        }
        let isPut = target.hasPrefix("PUT")
        guard isPut || nextChoice(16) == 1 else {
            self.text += "\r\n"
            return
        }
        let size = [0, 0, 40_000, 60_000][nextChoice(4)]
        let body = #"{"replace":true,"text":"a"}"# + "\n" + String(repeating: " ", count: size)
        // Large bodies are decoded on a thread pool. This server has none, to stay deterministic.
        if isPut, size > 0 { self.statuses.insert(500) }
        if !isPut || size > 50_000 { self.statuses.insert(413) }
        let hasLength = nextChoice(2) == 0
        // HTTP/1.0 has no chunked encoding (RFC 9112, section 6.1).
        if !hasLength, self.text.dropFirst(target.count).hasPrefix(" HTTP/1.0") {
            self.statuses = [400]
        }
        self.text +=
            hasLength
            ? "content-length: \(body.utf8.count)\r\n\r\n\(body)"
            : "transfer-encoding: chunked\r\n\r\n\(String(body.utf8.count, radix: 16))\r\n\(body)"
                + "\r\n0\r\ntrailer: 1\r\n\r\n"
    }
}

/// A simulated HTTP client and its socket, installed as the first handler in the server's channel
/// pipeline.
private final class FuzzClient: ChannelOutboundHandler {
    typealias OutboundIn = IOData

    /// The maximum number of bytes that the server may buffer for a client that does not read.
    private static let maxUnreadBytes = 120_000
    /// The maximum difference in stack depth between any two writes of the server, in bytes.
    private static let maxStackGrowthBytes = 128 * 1024

    let isPage: Bool
    let channel: EmbeddedChannel
    var isReading = true { didSet { if self.isReading { self.acceptWrites(.max) } } }
    /// The status codes of the final (non-100) responses received so far, in order.
    private(set) var statuses: [Int] = []
    private(set) var hasRequestedStream = false
    /// A counter that increases whenever bytes move between the client and the server, or the server asks for more.
    private(set) var progress = 0

    /// The valid status codes and the end offset in the input of each request queued before any
    /// garbage.
    private var requests: [(statuses: Set<Int>, end: Int)] = []
    private var hasSentGarbage = false
    private var unsent = ByteBuffer()
    private var sentBytes = 0
    private var isServerReading = false
    private var writes = CircularBuffer<(bytes: ByteBuffer, promise: EventLoopPromise<Void>?)>()
    private var flushedCount = 0
    private var headCount = 0
    private var stackAddresses: ClosedRange<Int>?

    var isOpen: Bool { self.channel.isActive }
    var hasAllResponses: Bool { self.statuses.count >= self.requests.count }

    init(isPage: Bool, on loop: EmbeddedEventLoop) throws {
        self.isPage = isPage
        self.channel = EmbeddedChannel(loop: loop)
        try self.channel.pipeline.syncOperations.addHandler(self)
        self.channel.connect(to: try SocketAddress(ipAddress: "::1", port: 1), promise: nil)
    }

    func queue(_ request: FuzzRequest, times: Int) {
        self.hasRequestedStream =
            self.hasRequestedStream || request.text.hasPrefix("GET /v1/keys/k0/logs")
        // Only cheap requests are repeated many times, so that every script runs quickly.
        let isCheap = !request.statuses.contains(200) || request.text.hasPrefix("GET /healthz")
        for _ in 0..<min(times, isCheap ? .max : 8) where self.unsent.readableBytes < 150_000 {
            self.unsent.writeString(request.text)
            guard !self.hasSentGarbage else { continue }
            self.requests.append((request.statuses, self.sentBytes + self.unsent.readableBytes))
        }
    }

    func queueGarbage(_ bytes: [UInt8]) {
        self.hasSentGarbage = true
        self.unsent.writeBytes(bytes)
    }

    /// Sends up to `limit` queued bytes, for as long as the server keeps reading.
    func transmit(upTo limit: Int) {
        var remaining = limit
        while self.isOpen, self.isServerReading, remaining > 0, self.unsent.readableBytes > 0 {
            let count = min(remaining, self.unsent.readableBytes, 8192)
            guard let bytes = self.unsent.readSlice(length: count) else { return }
            remaining -= count
            self.sentBytes += count
            self.progress += 1
            self.isServerReading = false
            self.channel.pipeline.fireChannelRead(bytes)
            self.channel.pipeline.fireChannelReadComplete()
            self.channel.read()
        }
    }

    /// Completes up to `count` of the server's flushed writes, as if the client had read them.
    func acceptWrites(_ count: Int) {
        var remaining = count
        while remaining > 0, self.flushedCount > 0, let (bytes, promise) = self.writes.popFirst() {
            remaining -= 1
            self.flushedCount -= 1
            self.progress += 1
            if let status = Self.finalStatus(bytes) { self.statuses.append(status) }
            promise?.succeed()
        }
    }

    private static func finalStatus(_ bytes: ByteBuffer) -> Int? {
        guard bytes.getString(at: bytes.readerIndex, length: 7) == "HTTP/1.",
            let status = bytes.getString(at: bytes.readerIndex + 9, length: 3).flatMap({ Int($0) })
        else { return nil }
        return status == 100 ? nil : status
    }

    func close() { self.channel.close(promise: nil) }

    func checkInvariants() throws {
        for (index, (status, request)) in zip(self.statuses, self.requests).enumerated() {
            try require(
                status == 503 || request.statuses.contains(status),
                "response \(index) has status \(status), not one of \(request.statuses.sorted())")
        }
        try require(
            self.hasSentGarbage || self.statuses.count <= self.requests.count,
            "there are more responses than requests")
        try require(self.headCount <= self.statuses.count + 1, "responses pile up unread")
        let unread = self.writes.reduce(0) { $0 + $1.bytes.readableBytes }
        try require(unread <= Self.maxUnreadBytes, "\(unread) bytes wait for the client")
        try require(self.writes.count <= 12, "\(self.writes.count) writes wait for the client")
        if self.statuses.count < self.requests.count {
            let ahead = self.sentBytes - self.requests[self.statuses.count].end
            try require(ahead <= 8192, "the server has read \(ahead) bytes ahead")
        }
        let depth = self.stackAddresses?.count ?? 0
        try require(depth <= Self.maxStackGrowthBytes, "the stack grew by \(depth) bytes")
    }

    // MARK: - ChannelOutboundHandler

    func read(context: ChannelHandlerContext) {
        if !exchange(&self.isServerReading, with: true) { self.progress += 1 }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var marker = 0
        let address = withUnsafeMutablePointer(to: &marker) { Int(bitPattern: $0) }
        let range = self.stackAddresses ?? address...address
        self.stackAddresses = min(range.lowerBound, address)...max(range.upperBound, address)
        guard self.isOpen, case .byteBuffer(let bytes) = Self.unwrapOutboundIn(data) else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        if Self.finalStatus(bytes) != nil { self.headCount += 1 }
        self.writes.append((bytes, promise))
    }

    func flush(context: ChannelHandlerContext) {
        self.flushedCount = self.writes.count
        if self.isReading { self.acceptWrites(.max) }
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        self.flushedCount = 0
        for write in exchange(&self.writes, with: []) {
            write.promise?.fail(ChannelError.ioOnClosedChannel)
        }
        context.close(mode: mode, promise: promise)
    }
}
