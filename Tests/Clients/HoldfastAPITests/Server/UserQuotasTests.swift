import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec
import Synchronization
import Testing

@testable import HoldfastDaemon
@testable import HoldfastServer

@Suite("API quotas")
struct UserQuotasTests {
    private static func limits(
        connections: Int = 100, waits: Int = 100, bytes: Int = 1_000_000
    ) -> APILimits {
        var limits = APILimits()
        limits.connections = .init(total: connections, perUser: connections, reserved: 0)
        limits.longRequests = .init(total: waits, perUser: waits, reserved: 0)
        limits.bufferedBytes = .init(total: bytes, perUser: bytes, reserved: 0)
        return limits
    }

    // MARK: - Quota accounting

    private static func makeQuotas() -> UserQuotas {
        var limits = APILimits()
        limits.connections = .init(total: 10, perUser: 4, reserved: 3)
        limits.bufferedBytes = .init(total: 1000, perUser: 400, reserved: 300)
        return UserQuotas(limits, agentUserID: 5)
    }

    @Test("Each user has a quota, and a reserve remains for root and the agent's user")
    func perUserAndReservedLimits() {
        var quotas = Self.makeQuotas()
        for _ in 0..<4 { #expect(quotas.reserve(1, .connections, for: 7) == nil) }
        #expect(quotas.reserve(1, .connections, for: 7) == .perUser)
        for _ in 0..<3 { #expect(quotas.reserve(1, .connections, for: 8) == nil) }
        #expect(quotas.reserve(1, .connections, for: 9) == .total)
        #expect(quotas.heaviestUser(of: .connections) == 7)
        for user in [0, 5, 0] as [UInt32] {
            #expect(quotas.reserve(1, .connections, for: user) == nil)
        }
        #expect(quotas.reserve(1, .connections, for: 0) == .total)
        quotas.release(1, .connections, from: 7)
        #expect(quotas.reserve(1, .connections, for: 0) == nil)
    }

    @Test("One response may exceed the byte quota, but no second response is admitted")
    func oversizedResponse() {
        var quotas = Self.makeQuotas()
        #expect(quotas.reserve(600, .bytes, for: 7) == nil)
        #expect(quotas.reserve(1, .bytes, for: 7) == .perUser)
        quotas.release(600, .bytes, from: 7)
        #expect(quotas.reserve(400, .bytes, for: 7) == nil)
        let failure = quotas.failure(.perUser, of: .bytes, for: 7)
        #expect(
            failure.why.contains("user 7 has 400 bytes") && failure.why.contains("per user is 400"))
    }

    // MARK: - Quota enforcement

    @Test("The oldest idle connection is closed with an explanation to admit a new one")
    func evictsIdleConnection() throws {
        let server = try TestServer(limits: Self.limits(connections: 2))
        defer { server.stop() }
        let first = try RawSocket(server.socket)
        try server.waitUntil("the first connection") { $0.server.connectionCount == 1 }
        let second = try RawSocket(server.socket)
        try server.waitUntil("the second connection") { $0.server.connectionCount == 2 }
        let third = try RawSocket(server.socket)
        let response = first.receiveAll()
        #expect(
            response.hasPrefix("HTTP/1.1 408") && response.contains("connections"), "\(response)")
        for socket in [0, 1] {
            let request = "GET /healthz HTTP/1.1\r\nconnection: close\r\n\r\n"
            if socket == 0 { second.transmit(request) } else { third.transmit(request) }
        }
        #expect(second.receiveAll().hasSuffix("ok\n") && third.receiveAll().hasSuffix("ok\n"))
        #expect(try server.withState { $0.server.faultCounts[.tooManyConnections] } == 1)
    }

    @Test("A new connection is rejected with an explanation when all connections are busy")
    func rejectsConnectionWhenAllBusy() throws {
        let server = try TestServer(limits: Self.limits(connections: 2))
        defer { server.stop() }
        let follow = "GET /v1/events?follow=1 HTTP/1.1\r\n\r\n"
        let first = try RawSocket(server.socket)
        let second = try RawSocket(server.socket)
        first.transmit(follow)
        second.transmit(follow)
        try server.waitUntil("two readers") { _ in server.requests(to: .followEvents).count == 2 }
        let third = try RawSocket(server.socket)
        let response = third.receiveAll()
        #expect(
            response.hasPrefix("HTTP/1.1 503") && response.contains(#""exit":75"#), "\(response)")
        let failure = #expect(throws: APIFailure.self) { try server.call(.status) }
        #expect(failure?.status == 503 && failure?.why.contains("2 connections") == true)
        try server.withState {
            $0.node.events.append(
                ClusterEventLogEntry(kind: .audit, text: "still served"), at: WallClock.read())
        }
        #expect(first.receive(until: "still served").contains("still served"))
    }

    @Test("A user who has exhausted the wait quota can still send ordinary requests")
    func waitQuota() throws {
        let server = try TestServer(limits: Self.limits(waits: 1))
        defer { server.stop() }
        let follow = "GET /v1/events?follow=1 HTTP/1.1\r\n\r\n"
        let first = try RawSocket(server.socket)
        first.transmit(follow)
        try server.waitUntil("a reader") { _ in server.requests(to: .followEvents).count == 1 }
        for target in ["/v1/events?follow=1", "/v1/keys/x?wait=1", "/v1/kv?watch"] {
            let second = try RawSocket(server.socket)
            second.transmit("GET \(target) HTTP/1.1\r\nconnection: close\r\n\r\n")
            let response = second.receiveAll()
            #expect(
                response.hasPrefix("HTTP/1.1 503") && response.contains("waiting or streaming"),
                "\(response)")
        }
        #expect(try server.call(.status).host == "h1")
    }

    @Test("A partial request body counts toward the byte quota until its connection closes")
    func byteQuota() throws {
        let server = try TestServer(limits: Self.limits(bytes: 100_000))
        defer { server.stop() }
        do {
            let socket = try RawSocket(server.socket)
            socket.transmit("PUT /v1/jobs HTTP/1.1\r\ncontent-length: 200000\r\n\r\n")
            socket.transmit([UInt8](repeating: 0x20, count: 100_000))
            try server.waitUntil("the body") {
                $0.server.quotas.usage(of: .bytes, by: getuid()) >= 100_000
            }
            let failure = #expect(throws: APIFailure.self) { try server.call(.status) }
            #expect(failure?.why.contains("bytes of requests") == true)
        }
        try server.waitUntil("the bytes to be released") {
            $0.server.quotas.usage(of: .bytes, by: getuid()) == 0
        }
        _ = try server.call(.status)
        try server.waitUntil("no connection") { $0.server.connectionCount == 0 }
        #expect(
            try server.withState { $0.server.quotas.usage(of: .connections, by: getuid()) } == 0)
        #expect(
            try server.withState { $0.server.quotas.usage(of: .longRequests, by: getuid()) } == 0)
    }

    @Test("A waiting request is canceled when its client disconnects")
    func disconnectCancelsWait() throws {
        let server = try TestServer()
        defer { server.stop() }
        server.ignore(.getKey)
        do {
            let socket = try RawSocket(server.socket)
            socket.transmit("GET /v1/keys/x?wait=3600 HTTP/1.1\r\n\r\n")
            try server.waitUntil("the request") { _ in server.requests.count == 1 }
        }
        try server.waitUntil("the wait to be canceled") { _ in server.canceledCount == 1 }
    }

    @Test("A user can run one audit at a time, and a disconnect cancels it")
    func auditQuota() throws {
        var limits = Self.limits()
        limits.audits = .init(total: 1, perUser: 1, reserved: 0)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        server.ignore(.auditSchedules)
        let request = "GET /v1/audit HTTP/1.1\r\nconnection: close\r\n\r\n"
        do {
            let first = try RawSocket(server.socket)
            first.transmit(request)
            try server.waitUntil("the audit") { _ in server.requests.count == 1 }
            let second = try RawSocket(server.socket)
            second.transmit(request)
            let response = second.receiveAll()
            #expect(
                response.hasPrefix("HTTP/1.1 503") && response.contains("1 audits"), "\(response)")
        }
        try server.waitUntil("the audit to be canceled") {
            server.canceledCount == 1 && $0.server.quotas.usage(of: .audits, by: getuid()) == 0
        }
    }

    @Test("One user cannot occupy all log streams of a host")
    func logQuota() throws {

        var quotas = UserQuotas(APILimits(), agentUserID: 5)
        for _ in 0..<32 { #expect(quotas.reserve(1, .logStreams, for: 7) == nil) }
        #expect(quotas.reserve(1, .logStreams, for: 7) == .perUser)
        for user in 8..<20 as Range<UInt32> {
            for _ in 0..<32 { _ = quotas.reserve(1, .logStreams, for: user) }
        }
        #expect(quotas.reserve(1, .logStreams, for: 20) == .total)
        for _ in 0..<200 { #expect(quotas.reserve(1, .logStreams, for: 0) == nil) }
        for (query, endpoint) in [("", .logText), ("?parts", .logParts)] as [(String, AnyEndpoint)]
        {
            let arguments = try route("GET /v1/keys/job/logs" + query, to: endpoint)
            #expect(arguments.quotas == [.longRequests, .logStreams])
        }
    }

    @Test("Jobs are applied in arrival order, and requests of disconnected clients are dropped")
    func applyOrder() throws {
        let server = try TestServer()
        defer { server.stop() }
        let isBlocked = Mutex(true)
        defer { isBlocked.withLock { $0 = false } }
        try server.withState {
            $0.server.decodingPool.submit { _ in
                while isBlocked.withLock({ $0 }) { usleep(1000) }
            }
        }
        func sendApply(_ key: String) throws -> RawSocket {
            let body = #"{"jobs":[{"key":"\#(key)","job":{"command":["/bin/true"]}}]}"#
            let socket = try RawSocket(server.socket)
            let used = try server.withState { $0.server.quotas.usage(of: .bytes, by: getuid()) }
            socket.transmit(
                "PUT /v1/jobs HTTP/1.1\r\nconnection: close\r\n"
                    + "content-length: \(body.utf8.count)\r\n\r\n\(body)")
            // The body counts toward the quota until it is decoded.
            try server.waitUntil("the body of \(key)") {
                $0.server.quotas.usage(of: .bytes, by: getuid()) == used + body.utf8.count
            }
            return socket
        }
        let first = try sendApply("first")
        do { _ = try sendApply("gone") }
        try server.waitUntil("one connection to close") { $0.server.connectionCount == 1 }
        let last = try sendApply("last")
        isBlocked.withLock { $0 = false }
        #expect(last.receiveAll().contains("created") && first.receiveAll().contains("created"))
        #expect(try server.call(.listKeys).keys.map(\.key) == ["first", "last"])
        let audited = try server.call(EndpointRequest(.listEvents).with(.auditOnly, true)).events
        #expect(audited.compactMap(\.key) == ["first", "last"])
        #expect(try server.withState { $0.server.quotas.usage(of: .bytes, by: getuid()) } == 0)
    }

    @Test("A completed change gets its response even if the response exceeds the quota")
    func completedWriteIgnoresQuota() throws {
        let server = try TestServer(limits: Self.limits(bytes: 100_000))
        defer { server.stop() }

        let job = JobSpec(command: ["/bin/true", String(repeating: "x", count: 40_000)])
        try server.run("long", JobDocument(job))
        let other = try RawSocket(server.socket)
        other.transmit("PUT /v1/jobs HTTP/1.1\r\ncontent-length: 200000\r\n\r\n")
        other.transmit([UInt8](repeating: 0x20, count: 90_000))
        try server.waitUntil("the body") {
            $0.server.quotas.usage(of: .bytes, by: getuid()) >= 90_000
        }
        #expect(try server.call(.restartJob, "long").key == "long")
        #expect(try server.call(EndpointRequest(.getKey, "long").with(.start, true)).key == "long")
        #expect(try server.failure(of: "GET /v1/keys/long")?.status == 503)
        try server.waitUntil("the responses to be released") {
            $0.server.quotas.usage(of: .bytes, by: getuid()) == 90_000
        }
    }

    @Test("A repeated client fault is reported once and then summarized with a count")
    func throttlesFaultReports() {
        var reports = ClientIncidentLogThrottle()
        let first = reports.add(.tooManyConnections, by: 7)
        #expect(first?.count == 1)
        for _ in 0..<10_000 { #expect(reports.add(.tooManyConnections, by: 7) == nil) }
        #expect(reports.add(.tooManyConnections, by: 8)?.userID == 8)
        #expect(reports.add(.garbage, by: 7)?.fault == .garbage)
        guard let first else { return }
        #expect(reports.flush(after: first)?.count == 10_000)
        #expect(reports.flush(after: first) == nil)
        #expect(reports.add(.tooManyConnections, by: 7)?.count == 1)
    }
}
