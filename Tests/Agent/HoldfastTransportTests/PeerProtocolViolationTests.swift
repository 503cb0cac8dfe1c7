import Glibc
import HoldfastCore
import HoldfastTransport
import TestSupport
import Testing

extension TransportTests {
    /// Tests invalid input on the peer port.
    ///
    /// The host must close the connection and count the violation, with no other effect.
    @Suite("Protocol violations on the peer port")
    struct PeerProtocolViolationTests {
        struct Violation: CustomTestStringConvertible, Sendable {
            let testDescription: String
            let bytes: [UInt8]
            let closeReason: PeerConnectionCloseReason
            var replyStatus: UInt8?
        }

        static let table = [
            Violation(
                testDescription: "a web browser",
                bytes: Array("GET / HTTP/1.1\r\nHost: a\r\n\r\n".utf8), closeReason: .missingHello),
            Violation(
                testDescription: "zeros", bytes: Array(repeating: 0, count: 100),
                closeReason: .missingHello),
            Violation(
                testDescription: "an oversized hello",
                bytes: PeerWireBytes.firstFrame(
                    Array("HOLDFAST".utf8) + Array(repeating: 1, count: 2100)),
                closeReason: .missingHello),
            Violation(
                testDescription: "wrong magic",
                bytes: PeerWireBytes.firstFrame(
                    PeerWireBytes.withChecksum(Array("HOLDFASS".utf8) + [3, 0])),
                closeReason: .missingHello),
            Violation(
                testDescription: "a hello with a truncated payload",
                bytes: PeerWireBytes.firstFrame(
                    PeerWireBytes.withChecksum(PeerWireBytes.helloPayload("b", to: "a").dropLast())),
                closeReason: .missingHello),
            Violation(
                testDescription: "a hello with half a checksum",
                bytes: PeerWireBytes.firstFrame(
                    PeerWireBytes.hello("b", to: "a").dropFirst(4).dropLast(2)),
                closeReason: .checksumMismatch),
            Violation(
                testDescription: "a hello with the wrong checksum",
                bytes: PeerWireBytes.firstFrame(
                    PeerWireBytes.helloPayload("b", to: "a")
                        + PeerWireBytes.hello("c", to: "a").suffix(4)),
                closeReason: .checksumMismatch),
            Violation(
                testDescription: "a hello with trailing bytes",
                bytes: PeerWireBytes.firstFrame(
                    PeerWireBytes.withChecksum(PeerWireBytes.helloPayload("b", to: "a") + [0])),
                closeReason: .missingHello),
            Violation(
                testDescription: "an invalid host name",
                bytes: PeerWireBytes.hello("B", to: "a"), closeReason: .missingHello),
            Violation(
                testDescription: "another version",
                bytes: PeerWireBytes.hello("b", to: "a", version: 4),
                closeReason: .helloRejected(.wrongVersion), replyStatus: 1),
            Violation(
                testDescription: "a lower version, with another layout",
                bytes: PeerWireBytes.firstFrame(
                    PeerWireBytes.helloPayload("b", to: "a", version: 1)),
                closeReason: .helloRejected(.wrongVersion), replyStatus: 1),
            Violation(
                testDescription: "a hello for another host",
                bytes: PeerWireBytes.hello("b", to: "c"),
                closeReason: .helloRejected(.wrongReceiver), replyStatus: 2
            ),
            Violation(
                testDescription: "an unknown host", bytes: PeerWireBytes.hello("x", to: "a"),
                closeReason: .helloRejected(.unknownSender), replyStatus: 3),
            Violation(
                testDescription:
                    "a known host with an unexpected data directory",
                bytes: PeerWireBytes.hello("b", to: "a", directory: 8),
                closeReason: .helloRejected(.unknownSender),
                replyStatus: 3),
            Violation(
                testDescription: "a peer with this host's name",
                bytes: PeerWireBytes.hello("a", to: "a"),
                closeReason: .helloRejected(.unknownSender), replyStatus: 3),
            Violation(
                testDescription: "a peer with an oversized frame",
                bytes: PeerWireBytes.hello("b", to: "a") + PeerWireBytes.header(length: 1_048_577),
                closeReason: .invalidLength(1_048_577), replyStatus: 0),
            Violation(
                testDescription: "a peer with a frame of 4 GiB",
                bytes: PeerWireBytes.hello("b", to: "a") + PeerWireBytes.header(length: .max),
                closeReason: .invalidLength(.max), replyStatus: 0),
            Violation(
                testDescription: "a peer with an empty frame",
                bytes: PeerWireBytes.hello("b", to: "a") + PeerWireBytes.header(length: 0),
                closeReason: .invalidLength(0), replyStatus: 0),
            Violation(
                testDescription: "a peer with a corrupt frame payload",
                bytes: PeerWireBytes.hello("b", to: "a") + PeerWireBytes.frame([1, 2]).dropLast()
                    + [3],
                closeReason: .checksumMismatch, replyStatus: 0),
            Violation(
                testDescription: "a peer with a corrupt frame header",
                bytes: PeerWireBytes.hello("b", to: "a")
                    + PeerWireBytes.header(length: 9).dropLast() + [0],
                closeReason: .checksumMismatch, replyStatus: 0),
        ]

        @Test(
            "A violation closes the connection and is counted, with a reply where allowed",
            arguments: table)
        func violation(row: Violation) async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let connection = try TLSSocket(to: a.port, as: "b")
            connection.send(row.bytes)
            if let status = row.replyStatus {
                #expect(
                    connection.read(PeerWireBytes.helloReplySize)
                        == PeerWireBytes.helloReply(status))
            }
            #expect(connection.isClosedByPeer)
            try await eventually("counted once") {
                a.recorder.events == [.rejected(row.closeReason)]
            }
            try await self.expectHealthy(of: a)
            try await a.stop()
        }

        /// Checks that arbitrary bytes can only close their own connection, and that corrupted
        /// frames are never delivered.
        ///
        /// The test opens 300 connections that each send a hello and two frames with a few random
        /// bytes changed. A valid connection must still work afterward. A test failure names the
        /// seed.
        @Test("Randomly corrupted input does not harm the host", arguments: UInt64(1)...2)
        func randomCorruption(seed: UInt64) async throws {
            var random = SeededRandom(seed: seed)
            // Use a new host for each batch, because a host limits the handshakes per second.
            for _ in 0..<(ReleaseGate.isRunning ? 4 : 1) {
                try await self.sendGarbage(count: 75, using: &random)
            }
        }

        private func sendGarbage(count: Int, using random: inout SeededRandom) async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            for _ in 0..<count {
                var bytes =
                    PeerWireBytes.hello("b", to: "a") + PeerWireBytes.frame([1, 2, 3])
                    + PeerWireBytes.frame([4])
                for _ in 0..<Int.random(in: 1...4, using: &random) {
                    let index = Int.random(in: 0..<bytes.count, using: &random)
                    bytes[index] = .random(in: 0...255, using: &random)
                }
                try TLSSocket(to: a.port, as: "b").send(bytes)
            }
            try await self.expectHealthy(of: a, incarnation: 99)
            #expect(a.recorder.frames.allSatisfy { [[1, 2, 3], [4], [42, 42]].contains($0) })
            try await a.stop()
        }

        @Test("A connection that sends nothing, or an incomplete hello, is closed")
        func helloTimeout() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let (silent, half) = (try RawSocket(to: a.port), try TLSSocket(to: a.port, as: "b"))
            half.send(Array(PeerWireBytes.hello("b", to: "a").dropLast()))
            #expect(silent.isClosedByPeer)
            #expect(half.isClosedByPeer)
            try await eventually("counted") {
                a.recorder.rejections == [.missingHello, .missingHello]
            }
            try await a.stop()
        }

        @Test(
            "At most 64 connections await a hello, and the oldest is evicted for a new peer"
        )
        func pendingConnectionLimit() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            var connections = try (0..<Limits.unauthenticatedConnectionCount).map { _ in
                try RawSocket(to: a.port)
            }
            // Otherwise an optimized build would release the sockets immediately.
            withExtendedLifetime(connections) {
                #expect(self.isHelloAccepted(at: a.port))
                #expect(connections[0].isClosedByPeer)
                #expect(a.recorder.rejections == [.tooManyConnections])
            }
            connections.removeAll()
            try await eventually("a connection is accepted again") {
                self.isHelloAccepted(at: a.port)
            }
            try await a.stop()
        }

        @Test("A hello and frames that arrive one byte at a time are decoded")
        func byteByByte() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let connection = try TLSSocket(to: a.port, as: "b")
            for byte in PeerWireBytes.hello("b", to: "a") + PeerWireBytes.frame([1, 2])
                + PeerWireBytes.frame([3])
            {
                connection.send([byte])
                usleep(1000)
            }
            try await eventually("both arrive") { a.recorder.frames == [[1, 2], [3]] }
            try await a.stop()
        }

        @Test("A connection that closes mid-frame is counted, and its complete frames arrive")
        func truncatedFrame() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            try TLSSocket(to: a.port, as: "b").send(
                PeerWireBytes.hello("b", to: "a") + PeerWireBytes.frame([7])
                    + PeerWireBytes.frame([1, 2, 3]).dropLast())
            try await eventually("counted") { a.recorder.rejections == [.truncated] }
            #expect(a.recorder.frames == [[7]])
            try await a.stop()
        }

        @Test("A second connection from a host replaces the first")
        func replacedConnection() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let first = try TLSSocket(to: a.port, as: "b")
            // The last frame is still incomplete when the connection is replaced.
            first.send(
                PeerWireBytes.hello("b", to: "a") + PeerWireBytes.frame([1])
                    + PeerWireBytes.frame([9, 9]).dropLast())
            #expect(first.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            try await eventually("the first frame") { a.recorder.frames == [[1]] }
            let second = try TLSSocket(to: a.port, as: "b")
            second.send(PeerWireBytes.hello("b", to: "a") + PeerWireBytes.frame([2]))
            #expect(second.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            #expect(first.isClosedByPeer)
            second.send(PeerWireBytes.frame([3]))
            try await eventually("in order") { a.recorder.frames == [[1], [2], [3]] }
            #expect(a.recorder.rejections.isEmpty)
            try await a.stop()
        }

        @Test(
            "S12: A second host with the same name is rejected while the first is connected"
        )
        func duplicateHostName() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            var first: TLSSocket? = try TLSSocket(to: a.port, as: "b")
            first?.send(PeerWireBytes.hello("b", to: "a", incarnation: 1))
            #expect(first?.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            let second = try TLSSocket(to: a.port, as: "b")
            second.send(PeerWireBytes.hello("b", to: "a", incarnation: 2))
            #expect(second.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(4))
            #expect(second.isClosedByPeer)
            first?.send(PeerWireBytes.frame([1]))
            try await eventually("still heard") { a.recorder.frames == [[1]] }
            #expect(a.recorder.rejections == [.helloRejected(.nameTaken)])

            first = nil
            try await eventually("the later one, once the first has gone") {
                let third = try TLSSocket(to: a.port, as: "b")
                third.send(PeerWireBytes.hello("b", to: "a", incarnation: 2))
                return third.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0)
            }
            try await a.stop()
        }

        @Test("M20: A clone is reported only after the first process has outlived its refusal")
        func provenClone() async throws {
            let a = try await PeerTestHost("a", port: 0, silence: .seconds(1), peers: [("b", 1)])
            let first = try TLSSocket(to: a.port, as: "b")
            first.send(PeerWireBytes.hello("b", to: "a", incarnation: 1))
            #expect(first.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            try await eventually("the proof") {
                first.send(PeerWireBytes.frame([1]))
                let second = try TLSSocket(to: a.port, as: "b")
                second.send(PeerWireBytes.hello("b", to: "a", incarnation: 2))
                _ = second.read(PeerWireBytes.helloReplySize)
                return a.recorder.rejections.contains(.helloRejected(.cloned))
            }
            #expect(a.recorder.rejections.first == .helloRejected(.nameTaken))
            try await a.stop()
        }

        @Test(
            "A restarted host is accepted although its previous connection is still open")
        func restartedHost() async throws {
            let a = try await PeerTestHost(
                "a", port: 0, silence: .milliseconds(200), peers: [("b", 1)])
            let first = try TLSSocket(to: a.port, as: "b")
            first.send(PeerWireBytes.hello("b", to: "a", incarnation: 1) + PeerWireBytes.frame([1]))
            #expect(first.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            try await eventually("the later one, once the first is silent") {
                let second = try TLSSocket(to: a.port, as: "b")
                second.send(PeerWireBytes.hello("b", to: "a", incarnation: 2))
                return second.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0)
            }
            #expect(first.isClosedByPeer)
            try await a.stop()
        }

        @Test("A host that dials a server with another protocol reports it and keeps retrying")
        func wrongServer() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            let replies = [
                Array("SSH-2.0-x\r\n".utf8), PeerWireBytes.helloReply(9),
                PeerWireBytes.helloReply(0) + [1],
            ]
            for (index, reply) in replies.enumerated() {
                try await eventually("counted") {
                    // The host may already have abandoned a connection that waited too long in the
                    // backlog.
                    let connection = try TLSSocket(accepting: listener, as: "b")
                    guard connection.read(a.helloSize(to: "b")).count > 20 else { return false }
                    connection.send(reply)
                    #expect(connection.isClosedByPeer)
                    return a.recorder.rejections.count > index
                }
            }
            #expect(Set(a.recorder.rejections) == [.invalidHelloReply])
            try await eventually("told") {
                // Read the hello first, because closing with unread data would reset the
                // connection.
                let connection = try TLSSocket(accepting: listener, as: "b")
                _ = connection.read(a.helloSize(to: "b"))
                connection.send(PeerWireBytes.helloReply(3))
                return a.recorder.events.contains(.helloRejected(.unknownSender, by: "b"))
            }
            #expect(!a.recorder.events.contains(.up("b")))
            try await a.stop()
        }

        @Test("A peer that sends data after its hello reply is disconnected")
        func dataAfterHelloReply() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            let connection = try TLSSocket(accepting: listener, as: "b")
            connection.send(PeerWireBytes.helloReply(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            connection.send([1])
            try await eventually("down") { a.recorder.events.contains(.down("b")) }
            #expect(a.recorder.rejections == [.invalidHelloReply])
            try await a.stop()
        }

        private func expectHealthy(of host: PeerTestHost, incarnation: UInt8 = 1) async throws {
            let connection = try TLSSocket(to: host.port, as: "b")
            connection.send(
                PeerWireBytes.hello("b", to: "a", incarnation: incarnation)
                    + PeerWireBytes.frame([42, 42]))
            #expect(connection.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            try await eventually("still works") { host.recorder.frames.last == [42, 42] }
        }

        private func isHelloAccepted(at port: UInt16) -> Bool {
            guard let connection = try? TLSSocket(to: port, as: "b") else { return false }
            connection.send(PeerWireBytes.hello("b", to: "a"))
            return connection.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0)
        }
    }
}
