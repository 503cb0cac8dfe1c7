import Glibc
import Holdfast
import HoldfastAPISupport
import HoldfastCore
import TestSupport
import Testing

/// Checks the errors that the client reports when the agent is down, hangs or sends an invalid
/// response.
@Suite("Client transport", .timeLimit(.minutes(10)))
struct ClientTransportTests {
    @Test("When the agent is too slow, a read times out and a write has an unknown outcome")
    func responseTimeout() async throws {
        let server = try TestServer()
        defer { server.stop() }
        server.ignore(.getKey)
        server.ignore(.restartJob)
        let holdfast = HoldfastClient(socket: server.socket, timeout: .milliseconds(100))
        let readFailure = await #expect(throws: HoldfastError.self) {
            try await holdfast.whereis("k")
        }
        #expect(readFailure?.code == .timedOut)
        #expect(readFailure?.outcome == .notCommitted)
        let writeFailure = await #expect(throws: HoldfastError.self) {
            try await holdfast.restart("k", wait: nil)
        }
        #expect(writeFailure?.code == .outcomeUnknown)
        #expect(writeFailure?.outcome == .unknown)
    }

    @Test(
        "A call's timeout applies if the agent hangs, regardless of the client's timeout", .timed,
        .gateOnly
    )
    func perCallTimeout() async throws {
        let timeLimit = TimeLimit()
        let server = try UnresponsiveServer()
        defer { server.stop() }
        let holdfast = HoldfastClient(socket: server.path)
        let start = ContinuousClock.now
        let read = await #expect(throws: HoldfastError.self) {
            try await holdfast.get("k", quorum: .retried(for: .milliseconds(100)))
        }
        #expect(read?.code == .timedOut)
        let lock = await #expect(throws: HoldfastError.self) {
            try await holdfast.withLock("k", wait: .zero) { _ in Issue.record("the body ran") }
        }
        #expect(lock?.outcome == .notCommitted)
        // Without its own timeout, each call would take 30 seconds.
        timeLimit.expect(ContinuousClock.now - start, below: .seconds(25), "the two calls")
    }

    @Test("An agent that dies during a request is reported in plain words")
    func connectionReset() async throws {
        let server = try UnresponsiveServer()
        let exchange = try await HTTPExchange.start(
            Request("GET", path: "/v1/status"), at: server.path)
        server.stop()
        let failure = await #expect(throws: TransportFailure.self) { try await exchange.status() }
        #expect(failure.map { "\($0)" } == "the agent closed the connection")
    }

    @Test("The client receives a rejection that the agent sends before reading the request")
    func earlyRejection() async throws {
        let server = try UnresponsiveServer()
        defer { server.stop() }
        let response = "HTTP/1.1 503 Busy\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"
        server.reject(500, with: response)
        var outcomeCounts: [String: Int] = [:]
        for _ in 0..<500 {
            do {
                let exchange = try await HTTPExchange.start(
                    Request("GET", path: "/v1/status"), at: server.path)
                outcomeCounts["\(try await exchange.status())", default: 0] += 1
            } catch {
                outcomeCounts["\(error)", default: 0] += 1
            }
        }
        #expect(outcomeCounts == ["503": 500])
    }

    @Test("Connecting to a full listen backlog respects timeouts and cancellation", .timed)
    func fullListenBacklog() async throws {
        let timeLimit = TimeLimit()
        let server = try UnresponsiveServer(backlog: 0)
        defer { server.stop() }
        let shortTimeoutClient = HoldfastClient(socket: server.path, timeout: .milliseconds(100))
        // The first connection fills the backlog and stays there.
        for code in [HoldfastError.Code.timedOut, .unreachable] {
            let start = ContinuousClock.now
            let failure = await #expect(throws: HoldfastError.self) {
                try await shortTimeoutClient.whereis("k")
            }
            #expect(failure?.code == code)
            timeLimit.expect(ContinuousClock.now - start, below: .milliseconds(4900), "the call")
        }
        let start = ContinuousClock.now
        let task = Task { try await HoldfastClient(socket: server.path).whereis("k") }
        try await Task.sleep(for: .milliseconds(50))
        task.cancel()
        let failure = await #expect(throws: HoldfastError.self) { try await task.value }
        #expect(failure?.code == .cancelled)
        timeLimit.expect(
            ContinuousClock.now - start, below: .milliseconds(4900), "the cancelled call")
    }

    @Test("A canceled call throws, and a canceled write has an unknown outcome")
    func cancellation() async throws {
        let server = try TestServer()
        defer { server.stop() }
        server.ignore(.getKey)
        server.ignore(.restartJob)
        let holdfast = HoldfastClient(socket: server.socket)
        for outcome in [HoldfastError.Outcome.notCommitted, .unknown] {
            let task = Task {
                if outcome == .unknown { return try await holdfast.restart("k") }
                return try await holdfast.whereis("k")
            }
            try await Task.sleep(for: .milliseconds(50))
            task.cancel()
            let failure = await #expect(throws: HoldfastError.self) { try await task.value }
            #expect(failure?.code == .cancelled)
            #expect(failure?.outcome == outcome)
        }
    }

    struct InvalidResponseCase: Sendable, CustomTestStringConvertible {
        var response: String
        var code: HoldfastError.Code
        var cause: String
        var testDescription: String { self.cause }
    }

    static let invalidResponses = [
        InvalidResponseCase(
            response: "", code: .unreachable, cause: "closed before the response was complete"),
        InvalidResponseCase(response: "garbage\r\n\r\n", code: .invalidResponse, cause: "not HTTP"),
        InvalidResponseCase(
            response: "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{\"key\":1}",
            code: .invalidResponse,
            cause: "key: expected"),
        InvalidResponseCase(
            response: "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n[}", code: .invalidResponse,
            cause: "line 1, column 2: invalid JSON"),
        InvalidResponseCase(
            response: "HTTP/1.1 200 OK\r\ncontent-length: 20\r\n\r\n{\"key\":", code: .unreachable,
            cause: "closed before the response was complete"),
        InvalidResponseCase(
            response: "HTTP/1.1 500 No\r\ncontent-length: 4\r\n\r\noops", code: .invalidResponse,
            cause: "HTTP status 500"),
    ]

    @Test(
        "An invalid response throws an error that describes the problem",
        arguments: invalidResponses)
    func invalidResponse(testCase: InvalidResponseCase) async throws {
        let server = try CannedResponseServer(testCase.response)
        defer { server.stop() }
        let failure = await #expect(throws: HoldfastError.self) {
            try await HoldfastClient(socket: server.path).whereis("k")
        }
        #expect(failure?.code == testCase.code)
        #expect(failure?.cause.contains(testCase.cause) == true, "\(failure?.cause ?? "")")
    }

    @Test("One hundred concurrent calls all get responses")
    func concurrentCalls() async throws {
        let server = try TestServer()
        defer { server.stop() }
        let holdfast = HoldfastClient(socket: server.socket)
        try await withThrowingTaskGroup(of: Bool.self) { group in
            for number in 0..<100 {
                group.addTask { try await holdfast.put("key \(number % 10)", "\(number)").won }
            }
            let wins = try await group.reduce(into: 0) { $0 += $1 ? 1 : 0 }
            #expect(wins == 10)
        }
    }
}
