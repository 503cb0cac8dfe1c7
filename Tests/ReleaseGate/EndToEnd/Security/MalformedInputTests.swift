import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests that a client that sends malformed bytes, or nothing at all, affects only its own
    /// connection.
    @Suite("Malformed input and idle connections")
    struct MalformedInputTests {
        private static func malformedPayloads(_ generator: inout TestRandom) -> [[UInt8]] {
            let random = (0..<5).map { _ in
                (0..<Int.random(in: 1...5000, using: &generator)).map { _ in
                    UInt8.random(in: 0...255, using: &generator)
                }
            }
            // These pass the first check of a socket: for TLS, for the proxy, and for the guard.
            let prefixes: [[UInt8]] = [[0x16, 3, 1, 0, 100], Array("HF".utf8) + [2], [1, 99]]
            return random + zip(prefixes, random).map { $0 + $1 } + [
                [], [0], [1], [0, 0, 0, 0],
                Array("GET / HTTP/1.1\r\n\r\n".utf8),
                Array(
                    "GET /v1/keys/\(String(repeating: "a", count: 100_000)) HTTP/1.1\r\n\r\n".utf8),
                Array(
                    "PUT /v1/jobs HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999999\r\n\r\n{".utf8),
                Array(
                    "PUT /v1/jobs HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\nzz\r\n"
                        .utf8),
                [UInt8](repeating: 0x41, count: 3_000_000),
            ]
        }

        @Test(
            "Malformed input to the peer port, API or guard closes only that connection",
            .timeLimit(.minutes(3)))
        func malformedInputClosesConnection() throws {
            var generator = TestRandom()
            print("malformed input: HOLDFAST_SEED=\(generator.seed)")
            let garbage = Self.malformedPayloads(&generator)
            // Each connection to the guard displaces the agent, which reconnects a second later.
            try Cluster.runFormed(Cluster.Options(leaseSeconds: 8)) { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                let host = try cluster[run.host ?? ""]
                let agent = host.agent?.processID
                for bytes in garbage {
                    for client in [
                        try RawConnection(port: host.port), try RawConnection(path: host.socket),
                    ] {
                        client.send(bytes)
                        if bytes.count > 20_000 {
                            #expect(client.isClosed, "\(bytes.prefix(20))")
                        }
                    }
                }
                for bytes in garbage where !bytes.isEmpty {
                    let client = try RawConnection(path: host.guardSocket, packets: true)
                    client.send(Array(bytes.prefix(100_000)))
                    #expect(client.isClosed, "\(bytes.prefix(20))")
                }
                try cluster.waitUntilServing()
                let after = try cluster.waitUntilRunning("web")
                try #require(after.token == run.token)
                try #require(after.pid == run.pid)
                try #require(host.agent?.isAlive == true)
                try #require(host.guardProcess?.isAlive == true)
                try #require(host.agent?.processID == agent)
                log.readNewLines()
                try #require(log.violations == [])
                try #require(log.runs.count == 1)
                let logs = TestFile.read(host.agentLog) + TestFile.read(host.guardLog)
                #expect(logs.contains("rejected an incoming connection"))
                #expect(logs.contains("rejected API requests"))
                #expect(logs.contains("closed a connection that sent an invalid request"))
            }
        }

        @Test(
            "Hundreds of idle connections do not disrupt a host or its job",
            .timeLimit(.minutes(3)))
        func idleConnections() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let run = try cluster.waitUntilRunning("web")
                let host = try cluster[run.host ?? ""]
                let peerConnections = try (0..<200).map { _ in try RawConnection(port: host.port) }
                let apiConnections = try (0..<100).map { _ in try RawConnection(path: host.socket) }
                MonotonicClock.sleep(cluster.leaseSeconds * 1.5)
                let after = try cluster.waitUntilRunning("web", at: host)
                try #require(after.token == run.token)
                try #require(after.pid == run.pid)
                withExtendedLifetime((peerConnections, apiConnections)) {}
            }
        }
    }
}
