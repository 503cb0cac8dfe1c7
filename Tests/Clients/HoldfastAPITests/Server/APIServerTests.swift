import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import HoldfastSpec
import TestSupport
import Testing

@Suite("API server")
struct APIServerTests {

    // MARK: - Connections

    @Test("One connection serves several pipelined requests")
    func pipelining() throws {
        let server = try TestServer()
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        let request = "GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n"
        socket.transmit(request + request + "GET /healthz HTTP/1.1\r\nconnection: close\r\n\r\n")
        let response = socket.receiveAll()
        #expect(response.split(separator: "HTTP/1.1 200").count == 3)
        #expect(response.hasSuffix("ok\n"))
    }

    @Test(
        "Malformed HTTP gets one response, closes the connection and is counted",
        arguments: [
            "\u{1}\u{2}\u{3}\r\n\r\n", "GET\r\n\r\n", "GET / HTTP/9.9\r\n\r\n",
            "GET / HTTP/1.1\r\ncontent-length: -1\r\n\r\n",
            "POST /v1/keys/x/stop HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\nzz\r\n",
        ])
    func malformedHTTP(text: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        socket.transmit(text)
        let response = socket.receiveAll()
        #expect(response.hasPrefix("HTTP/1.1 400"), "\(response)")
        #expect(response.contains("not valid HTTP"))
        #expect(try server.withState { $0.server.faultCounts[.garbage] } == 1)
        #expect(try server.call(.listKeys).keys.isEmpty)
    }

    /// Checks that arbitrary input neither stops the server nor leaks a connection.
    ///
    /// For each seed, 50 connections send up to 4 KiB of random bytes. Half of them send the bytes
    /// as the body of a valid request.
    @Test("Random bytes neither stop the server nor leak connections", arguments: UInt64(1)...4)
    func randomBytes(seed: UInt64) throws {
        let server = try TestServer()
        defer { server.stop() }
        var random = SeededRandom(seed: seed)
        for round in 0..<50 {
            let socket = try RawSocket(server.socket)
            let (count, isBody) = (1 + Int(random.next() % 4096), round.isMultiple(of: 2))
            if isBody {
                socket.transmit(
                    "PUT /v1/jobs HTTP/1.1\r\nhost: x\r\nconnection: close\r\n"
                        + "content-type: application/json\r\ncontent-length: \(count)\r\n\r\n")
            }
            socket.transmit((0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) })
            guard isBody else { continue }
            let response = socket.receiveAll()
            #expect(response.hasPrefix("HTTP/1.1 4") && !response.contains("not valid HTTP"))
        }
        #expect(try server.call(.listKeys).keys.isEmpty)
        try server.waitUntil("every connection to close") { $0.server.connectionCount == 0 }
    }

    @Test("A request whose headers are too large or too many is rejected")
    func oversizedHeaders() throws {
        let server = try TestServer()
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        socket.transmit(
            "GET /healthz HTTP/1.1\r\nx: \(String(repeating: "a", count: 70_000))\r\n\r\n")
        #expect(socket.receiveAll().hasPrefix("HTTP/1.1 400"))
        let manyHeadersSocket = try RawSocket(server.socket)
        let headers = (0..<100).map { "x\($0): 1\r\n" }.joined()
        manyHeadersSocket.transmit("GET /healthz HTTP/1.1\r\n\(headers)\r\n")
        #expect(manyHeadersSocket.receiveAll().hasPrefix("HTTP/1.1 400"))
    }

    @Test("A body above the size limit is rejected with status 413 and counted")
    func oversizedBody() throws {
        var limits = APILimits()
        limits.maxBodyBytes = 1000
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        let body = String(repeating: " ", count: 1001)
        socket.transmit("PUT /v1/jobs HTTP/1.1\r\ncontent-length: 1001\r\n\r\n\(body)")
        let response = socket.receive(until: "}")
        #expect(response.hasPrefix("HTTP/1.1 413"), "\(response)")
        #expect(try server.withState { $0.server.faultCounts[.bodyTooLarge] } == 1)
    }

    @Test("An endless chunked body is rejected before it exhausts memory")
    func endlessBody() throws {
        var limits = APILimits()
        limits.maxBodyBytes = 10_000
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        socket.transmit("PUT /v1/jobs HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n")
        let chunk = "1000\r\n\(String(repeating: " ", count: 4096))\r\n"
        var count = 0
        while count < 1000, socket.transmit(chunk) { count += 1 }
        #expect(count < 1000)
        #expect(try server.call(.listKeys).keys.isEmpty)
    }

    @Test("A client that sends 'Expect: 100-continue' gets the interim response")
    func expectContinue() throws {
        let server = try TestServer()
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        let body = #"{"jobs":[]}"#
        socket.transmit(
            "PUT /v1/jobs HTTP/1.1\r\ncontent-length: \(body.utf8.count)\r\n"
                + "expect: 100-continue\r\nconnection: close\r\n\r\n")
        #expect(socket.receive(until: "\r\n\r\n").hasPrefix("HTTP/1.1 100"))
        socket.transmit(body)
        #expect(socket.receiveAll().hasPrefix("HTTP/1.1 200"))
    }

    @Test("A connection without a complete request is closed after the idle timeout")
    func idleTimeout() throws {
        var limits = APILimits()
        limits.idleTimeout = .milliseconds(50)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let silent = try RawSocket(server.socket)
        let slow = try RawSocket(server.socket)
        slow.transmit("GET /heal")
        #expect(silent.receiveAll() == "")
        #expect(slow.receiveAll() == "")
    }

    @Test("A request that starts late in an idle period gets a full timeout", .gateOnly)
    func requestResetsIdleTimeout() throws {
        var limits = APILimits()
        // Each part arrives several seconds before its timeout, because a busy machine can stall
        // for more than a second.
        limits.idleTimeout = .seconds(8)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let socket = try RawSocket(server.socket)
        let body = #"{"jobs":[]}"#
        sleep(4)
        socket.transmit(
            "PUT /v1/jobs HTTP/1.1\r\ncontent-length: \(body.utf8.count)\r\n"
                + "connection: close\r\n\r\n" + body.prefix(4))
        sleep(5)
        socket.transmit(body.dropFirst(4).utf8)
        #expect(socket.receiveAll().hasPrefix("HTTP/1.1 200"))
    }

    @Test("The server handles 1,000 concurrent connections")
    func manyConnections() throws {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        // Raise the limit only if necessary. All tests share it, and their child processes inherit
        // it.
        if limit.rlim_cur < 4096 {
            limit.rlim_cur = min(limit.rlim_max, 65_536)
            setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        }
        let server = try TestServer()
        defer { server.stop() }
        let connections = try ConnectionGroup(server.socket, count: 1000)
        try server.waitUntil("1,000 connections") { $0.server.connectionCount == 1000 }
        #expect(connections.countSuccessfulResponses(to: "GET /healthz HTTP/1.1\r\n\r\n") == 1000)
    }

    // MARK: - Access

    @Test(
        "A read-only user can read state but cannot change it",
        .enabled(if: Privileges.canChangeUser, "requires root to act as another user"))
    func readOnlyUser() throws {
        // Root has every permission, so the requests are sent as another user.
        let server = try TestServer(access: APIAuthorizationPolicy(agentUserID: 0))
        defer { server.stop() }
        chmod(server.directory, 0o755)
        try server.run("x")
        try server.apply(["idle"])
        let responses = try UnprivilegedClient.sendRequests(
            server.socket,
            [
                "GET /v1/keys/idle?start=1 HTTP/1.1\r\nconnection: close\r\n\r\n",
                "POST /v1/keys/x/stop HTTP/1.1\r\nconnection: close\r\n\r\n",
            ])
        #expect(responses[0].hasPrefix("HTTP/1.1 200"))
        #expect(responses[1].hasPrefix("HTTP/1.1 403"))
        #expect(responses[1].contains(#""exit":77"#))
        #expect(try server.call(.getKey, "idle").desiredState == .stopped)
        #expect(try server.call(.getKey, "x").state == .running)
    }

    @Test("Permissions depend on the user and on all of the user's groups")
    func accessByUserAndGroup() {
        let access = APIAuthorizationPolicy(agentUserID: 5, adminGroupID: 9, others: .nothing)
        func mayChange(_ user: UInt32, _ group: UInt32, _ supplementary: [UInt32] = []) -> Bool {
            access.mayWrite(
                APIClientIdentity(userID: user, groupID: group, supplementaryGroups: supplementary))
        }
        #expect(mayChange(0, 0) && mayChange(5, 1) && mayChange(7, 9) && mayChange(7, 1, [3, 9]))
        #expect(!mayChange(7, 1) && !mayChange(7, 5, [3]))
        #expect(!access.mayRead(APIClientIdentity(userID: 7, groupID: 1)))
        #expect(
            APIAuthorizationPolicy(agentUserID: 5).mayRead(APIClientIdentity(userID: 7, groupID: 1))
        )
        let both = APIAuthorizationPolicy(agentUserID: 5, adminGroupID: 9, operatorGroupID: 8)
        let (operatorUser, administrator) = (
            APIClientIdentity(userID: 7, groupID: 8), APIClientIdentity(userID: 7, groupID: 9)
        )
        #expect(both.mayWrite(operatorUser) && !both.mayAdminister(operatorUser))
        #expect(both.mayWrite(administrator) && both.mayAdminister(administrator))
    }

    // MARK: - Socket file

    @Test("The server replaces a stale socket, but not a live socket or a regular file")
    func existingSocketPath() throws {
        let server = try TestServer()
        defer { server.stop() }
        let socket = server.socket
        let inUse = #expect(throws: APIListenFailure.self) {
            try SocketFixtures.startAndStopServer(at: socket)
        }
        #expect(inUse?.why == "another agent is listening on this socket")
        #expect(try server.call(.listKeys).keys.isEmpty)

        let stale = server.directory + "/stale.sock"
        try SocketFixtures.createStaleSocket(at: stale)
        try SocketFixtures.startAndStopServer(at: stale)
        unlink(stale)

        let file = server.directory + "/file"
        close(open(file, O_CREAT | O_WRONLY, 0o600))
        let notSocket = #expect(throws: APIListenFailure.self) {
            try SocketFixtures.startAndStopServer(at: file)
        }
        #expect(notSocket?.why == "the path exists and is not a socket")
        unlink(file)
        let tooLong = #expect(throws: APIListenFailure.self) {
            try SocketFixtures.startAndStopServer(at: "/tmp/" + String(repeating: "x", count: 120))
        }
        #expect(tooLong != nil)
    }

    @Test("Other users can open the socket only if they have read access")
    func socketMode() throws {
        for (others, mode) in [(.state, 0o666), (.nothing, 0o660)]
            as [(HostConfiguration.AccessControl.Visibility, Int)]
        {
            let access = APIAuthorizationPolicy(agentUserID: getuid(), others: others)
            let server = try TestServer(access: access)
            var status = stat()
            #expect(lstat(server.socket, &status) == 0)
            #expect(Int(status.st_mode) & 0o777 == mode)
            server.stop()
            #expect(lstat(server.socket, &status) != 0)
        }
    }

    // MARK: - Streams

    @Test("Events are streamed as they occur, starting after the requested index")
    func eventStream() throws {
        let server = try TestServer()
        defer { server.stop() }
        for key in ["one", "two", "three"] { try server.apply([key]) }
        // The end of a deployment can be logged after its response.
        let early = try RawSocket(server.socket)
        early.transmit("GET /v1/events?follow=1&since=1 HTTP/1.1\r\n\r\n")
        _ = early.receive(until: "(apply three) has succeeded")
        let all = try server.call(.listEvents).events
        let first = try #require(all.last { $0.key == "one" })
        let recent = try server.call(EndpointRequest(.recentEvents).with(.sinceIndex, first.index))
        #expect(recent.events == all.filter { $0.index > first.index })
        #expect(Set(recent.events.compactMap(\.key)) == ["two", "three"])

        let socket = try RawSocket(server.socket)
        socket.transmit("GET /v1/events?follow=1&since=\(first.index) HTTP/1.1\r\n\r\n")
        var text = socket.receive(until: "three")
        #expect(text.contains("text/event-stream") && !text.contains(#""key":"one""#))
        try server.apply(["four"])
        text += socket.receive(until: "four")
        let fourth = try #require(server.call(.listEvents).events.first { $0.key == "four" })
        #expect(text.contains("id: \(fourth.index)\ndata: {"))
    }

    @Test("A stream subscription ends when its client disconnects")
    func subscriberDisconnect() throws {
        let server = try TestServer()
        defer { server.stop() }
        let events = StreamProbe<EventDocument>()
        server.override(.followEvents) { $0.streamEvents(events.subscribe) }
        do {
            let socket = try RawSocket(server.socket)
            socket.transmit("GET /v1/events?follow=1 HTTP/1.1\r\n\r\n")
            try server.waitUntil("a subscription") { _ in events.subscriberCount == 1 }
        }
        try server.waitUntil("the subscription to end") { _ in events.subscriberCount == 0 }
        try server.waitUntil("the connection to close") { $0.server.connectionCount == 0 }
    }

    @Test("A stream client that stops reading is dropped without affecting other clients")
    func slowReader() throws {
        var limits = APILimits()
        limits.maxUnreadStreamBytes = 1_000_000
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        let log = StreamProbe<[UInt8]>()
        server.override(.logText) { $0.streamBytes(log.subscribe) }
        let slow = try RawSocket(server.socket)
        let fast = try RawSocket(server.socket)
        for socket in [0, 1] {
            let request = "GET /v1/keys/x/logs?follow=1&lines=0 HTTP/1.1\r\n\r\n"
            if socket == 0 { slow.transmit(request) } else { fast.transmit(request) }
        }
        try server.waitUntil("two readers") { _ in log.subscriberCount == 2 }
        _ = fast.receive(until: "\r\n\r\n")
        for _ in 0..<40 {
            let bytes = [UInt8](repeating: 0x61, count: 65_536)
            try server.withState { _ in log.send(.element(bytes)) }
            var receivedBytes = 0
            while receivedBytes < bytes.count, let part = fast.receive(), !part.isEmpty {
                receivedBytes += part.count
            }
        }
        try server.waitUntil("the slow reader to be dropped") { _ in log.subscriberCount == 1
        }
        #expect(try server.withState { $0.server.faultCounts[.slowReader] } == 1)
    }

    @Test("A client can distinguish a truncated log stream from a complete one")
    func logStreamEnd() throws {
        let server = try TestServer()
        defer { server.stop() }
        #expect(try server.failure(of: "GET /v1/keys/x/logs") == .unknownKey(Key("x")))

        try server.run("x")
        server.fakeGuard.write("x", "one\ntwo\nthree\n")
        try TestServer.poll(for: "the output") {
            try server.send("GET /v1/keys/x/logs?lines=2").body == Array("two\nthree\n".utf8)
        }
        let request = "GET /v1/keys/x/logs HTTP/1.1\r\nconnection: close\r\n\r\n"
        let complete = try RawSocket(server.socket)
        complete.transmit(request)
        #expect(complete.receiveAll().hasSuffix("\r\n0\r\n\r\n"))

        let failure = APIFailure.unknownKey(try Key("x"))
        server.override(.logText) { request in
            request.streamBytes { subscriber in
                subscriber(.element(Array("one\n".utf8)))
                subscriber(.ended(failure))
                return {}
            }
        }
        let truncated = try RawSocket(server.socket)
        truncated.transmit(request)
        #expect(truncated.receiveAll().hasSuffix("one\n\r\n"))
    }

    // MARK: - Timeouts

    @Test("A request times out if its handler does not respond")
    func unresponsiveHandler() throws {
        var limits = APILimits()
        limits.handlerTimeout = .milliseconds(50)
        let server = try TestServer(limits: limits)
        defer { server.stop() }
        for endpoint in [.getKey, .restartJob, .deleteEntry] as [AnyEndpoint] {
            server.ignore(endpoint)
        }
        #expect(try server.failure(of: "GET /v1/keys/x?wait=0.01")?.exitStatus == .unavailable)
        #expect(try server.failure(of: "POST /v1/keys/x/restart")?.exitStatus == .temporary)
        let hint = try server.failure(of: "DELETE /v1/kv/b/x")?.next
        #expect(hint?.contains("'holdfast kv get x --bucket b'") == true)
        #expect(try server.withState { $0.server.faultCounts[.noAnswer] } == 3)
    }
}
