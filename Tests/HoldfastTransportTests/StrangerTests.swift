import Glibc
import HoldfastCore
import HoldfastTransport
import Testing

extension TransportTests {
    /// What comes to the peer port from those who do not keep the rules: that connection ends, it is
    /// counted, and nothing else happens.
    @Suite("Strangers at the peer port")
    struct StrangerTests {
        struct Row: CustomTestStringConvertible, Sendable {
            let testDescription: String
            let bytes: [UInt8]
            let rejection: Rejection
            var verdict: UInt8?
        }

        static let table = [
            Row(
                testDescription: "a web browser",
                bytes: Array("GET / HTTP/1.1\r\nHost: a\r\n\r\n".utf8), rejection: .noGreeting),
            Row(
                testDescription: "zeros", bytes: Array(repeating: 0, count: 100),
                rejection: .noGreeting),
            Row(
                testDescription: "a greeting longer than any",
                bytes: Bytes.opening(Array("HOLDFAST".utf8) + Array(repeating: 1, count: 1000)),
                rejection: .noGreeting),
            Row(
                testDescription: "wrong magic",
                bytes: Bytes.opening(Bytes.sealed(Array("HOLDFASS".utf8) + [3, 0])),
                rejection: .noGreeting),
            Row(
                testDescription: "a greeting cut short inside",
                bytes: Bytes.opening(Bytes.sealed(Bytes.greetingContent("b", to: "a").dropLast())),
                rejection: .noGreeting),
            Row(
                testDescription: "a greeting with half a checksum",
                bytes: Bytes.opening(Bytes.greeting("b", to: "a").dropFirst(4).dropLast(2)),
                rejection: .damaged),
            Row(
                testDescription: "a greeting with another's checksum",
                bytes: Bytes.opening(
                    Bytes.greetingContent("b", to: "a") + Bytes.greeting("c", to: "a").suffix(4)),
                rejection: .damaged),
            Row(
                testDescription: "a greeting with more behind it",
                bytes: Bytes.opening(Bytes.sealed(Bytes.greetingContent("b", to: "a") + [0])),
                rejection: .noGreeting),
            Row(
                testDescription: "a name that is none",
                bytes: Bytes.greeting("B", to: "a"), rejection: .noGreeting),
            Row(
                testDescription: "another version", bytes: Bytes.greeting("b", to: "a", version: 4),
                rejection: .refused(.wrongVersion), verdict: 1),
            Row(
                testDescription: "a lower version, with another layout",
                bytes: Bytes.opening(Bytes.greetingContent("b", to: "a", version: 1)),
                rejection: .refused(.wrongVersion), verdict: 1),
            Row(
                testDescription: "somebody who looks for another host",
                bytes: Bytes.greeting("b", to: "c"), rejection: .refused(.wrongReceiver), verdict: 2
            ),
            Row(
                testDescription: "an unknown host", bytes: Bytes.greeting("x", to: "a"),
                rejection: .refused(.unknownSender), verdict: 3),
            Row(
                testDescription:
                    "a host with another data directory than the one that belongs here",
                bytes: Bytes.greeting("b", to: "a", directory: 8), rejection: .refused(.removed),
                verdict: 5),
            Row(
                testDescription: "somebody with our own name", bytes: Bytes.greeting("a", to: "a"),
                rejection: .refused(.unknownSender), verdict: 3),
            Row(
                testDescription: "a peer with an oversized frame",
                bytes: Bytes.greeting("b", to: "a") + Bytes.header(length: 1_048_577),
                rejection: .badLength(1_048_577), verdict: 0),
            Row(
                testDescription: "a peer with a frame of 4 GiB",
                bytes: Bytes.greeting("b", to: "a") + Bytes.header(length: .max),
                rejection: .badLength(.max), verdict: 0),
            Row(
                testDescription: "a peer with an empty frame",
                bytes: Bytes.greeting("b", to: "a") + Bytes.header(length: 0),
                rejection: .badLength(0), verdict: 0),
            Row(
                testDescription: "a peer with a frame that is another than announced",
                bytes: Bytes.greeting("b", to: "a") + Bytes.frame([1, 2]).dropLast() + [3],
                rejection: .damaged, verdict: 0),
            Row(
                testDescription: "a peer with a header that is none",
                bytes: Bytes.greeting("b", to: "a") + Bytes.header(length: 9).dropLast() + [0],
                rejection: .damaged, verdict: 0),
        ]

        @Test("are shown out, told why where they may know, and counted", arguments: table)
        func stranger(row: Row) async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            let connection = try TLSSocket(to: a.port, as: "b")
            connection.send(row.bytes)
            if let verdict = row.verdict {
                #expect(connection.read(Bytes.answerCount) == Bytes.answer(verdict))
            }
            #expect(connection.isClosedByPeer)
            try await eventually("counted once") { a.recorder.events == [.rejected(row.rejection)] }
            try await self.expectHealth(of: a)
            try await a.stop()
        }

        /// Goal: no bytes whatever do more than end their connection, and what does not come as it
        /// was sent is not heard.
        ///
        /// Method: 300 connections, each with a greeting of a peer changed in a few random places,
        /// then a good one. The failure names the seed.
        @Test("random bytes do no harm", arguments: UInt64(1)...2)
        func garbage(seed: UInt64) async throws {
            var random = Randomness(seed: seed)
            // One host for each batch: a host limits the handshakes per second.
            for _ in 0..<4 { try await self.sendGarbage(count: 75, using: &random) }
        }

        private func sendGarbage(count: Int, using random: inout Randomness) async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            for _ in 0..<count {
                var bytes =
                    Bytes.greeting("b", to: "a") + Bytes.frame([1, 2, 3]) + Bytes.frame([4])
                for _ in 0..<Int.random(in: 1...4, using: &random) {
                    let index = Int.random(in: 0..<bytes.count, using: &random)
                    bytes[index] = .random(in: 0...255, using: &random)
                }
                try TLSSocket(to: a.port, as: "b").send(bytes)
            }
            try await self.expectHealth(of: a, incarnation: 99)
            #expect(a.recorder.frames.allSatisfy { [[1, 2, 3], [4], [42, 42]].contains($0) })
            try await a.stop()
        }

        @Test("a connection that says nothing, or only half a greeting, is closed")
        func silent() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            let (silent, half) = (try RawSocket(to: a.port), try TLSSocket(to: a.port, as: "b"))
            half.send(Array(Bytes.greeting("b", to: "a").dropLast()))
            #expect(silent.isClosedByPeer)
            #expect(half.isClosedByPeer)
            try await eventually("counted") {
                a.recorder.rejections == [.noGreeting, .noGreeting]
            }
            try await a.stop()
        }

        @Test(
            "no more than 64 connections wait to greet, the oldest goes first, and peers get in meanwhile"
        )
        func many() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            var connections = try (0..<Limits.ungreetedConnectionCount).map { _ in
                try RawSocket(to: a.port)
            }
            // An optimised build would let go of them at once.
            withExtendedLifetime(connections) {
                #expect(self.isWelcome(at: a.port))
                #expect(connections[0].isClosedByPeer)
                #expect(a.recorder.rejections == [.tooMany])
            }
            connections.removeAll()
            try await eventually("room again") { self.isWelcome(at: a.port) }
            try await a.stop()
        }

        @Test("a greeting and frames that come byte by byte are understood")
        func byteByByte() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            let connection = try TLSSocket(to: a.port, as: "b")
            for byte in Bytes.greeting("b", to: "a") + Bytes.frame([1, 2]) + Bytes.frame([3]) {
                connection.send([byte])
                usleep(1000)
            }
            try await eventually("both arrive") { a.recorder.frames == [[1, 2], [3]] }
            try await a.stop()
        }

        @Test("a connection that ends inside a frame is counted; its whole frames arrive")
        func truncated() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            try TLSSocket(to: a.port, as: "b").send(
                Bytes.greeting("b", to: "a") + Bytes.frame([7]) + Bytes.frame([1, 2, 3]).dropLast())
            try await eventually("counted") { a.recorder.rejections == [.truncated] }
            #expect(a.recorder.frames == [[7]])
            try await a.stop()
        }

        @Test("a second connection of a host replaces the first")
        func replaced() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            let first = try TLSSocket(to: a.port, as: "b")
            // The third frame is on its way when the host gives the connection up.
            first.send(
                Bytes.greeting("b", to: "a") + Bytes.frame([1]) + Bytes.frame([9, 9]).dropLast())
            #expect(first.read(Bytes.answerCount) == Bytes.answer(0))
            try await eventually("the first frame") { a.recorder.frames == [[1]] }
            let second = try TLSSocket(to: a.port, as: "b")
            second.send(Bytes.greeting("b", to: "a") + Bytes.frame([2]))
            #expect(second.read(Bytes.answerCount) == Bytes.answer(0))
            #expect(first.isClosedByPeer)
            second.send(Bytes.frame([3]))
            try await eventually("in order") { a.recorder.frames == [[1], [2], [3]] }
            #expect(a.recorder.rejections.isEmpty)
            try await a.stop()
        }

        @Test(
            "S12: two hosts under one name: the later one is refused and told why, while the first lives"
        )
        func twoHostsOneName() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            var first: TLSSocket? = try TLSSocket(to: a.port, as: "b")
            first?.send(Bytes.greeting("b", to: "a", incarnation: 1))
            #expect(first?.read(Bytes.answerCount) == Bytes.answer(0))
            let second = try TLSSocket(to: a.port, as: "b")
            second.send(Bytes.greeting("b", to: "a", incarnation: 2))
            #expect(second.read(Bytes.answerCount) == Bytes.answer(4))
            #expect(second.isClosedByPeer)
            first?.send(Bytes.frame([1]))
            try await eventually("still heard") { a.recorder.frames == [[1]] }
            #expect(a.recorder.rejections == [.refused(.nameTaken)])

            first = nil
            try await eventually("the later one, once the first has gone") {
                let third = try TLSSocket(to: a.port, as: "b")
                third.send(Bytes.greeting("b", to: "a", incarnation: 2))
                return third.read(Bytes.answerCount) == Bytes.answer(0)
            }
            try await a.stop()
        }

        @Test(
            "a host that was started anew is let in although its earlier connection has not ended")
        func startedAnew() async throws {
            let a = try await TestHost(
                "a", port: 0, silence: .milliseconds(200), peers: [("b", 1)])
            let first = try TLSSocket(to: a.port, as: "b")
            first.send(Bytes.greeting("b", to: "a", incarnation: 1) + Bytes.frame([1]))
            #expect(first.read(Bytes.answerCount) == Bytes.answer(0))
            try await eventually("the later one, once the first is silent") {
                let second = try TLSSocket(to: a.port, as: "b")
                second.send(Bytes.greeting("b", to: "a", incarnation: 2))
                return second.read(Bytes.answerCount) == Bytes.answer(0)
            }
            #expect(first.isClosedByPeer)
            try await a.stop()
        }

        @Test("who dials a port that is no peer's notices, and goes on trying")
        func wrongServer() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await TestHost("a", port: 0, peers: [("b", listener.port)])
            let answers = [Array("SSH-2.0-x\r\n".utf8), Bytes.answer(9), Bytes.answer(0) + [1]]
            for (index, answer) in answers.enumerated() {
                try await eventually("counted") {
                    // One that was dialled long ago may be given up already.
                    let connection = try TLSSocket(accepting: listener, as: "b")
                    guard connection.read(a.greetingCount(to: "b")).count > 20 else { return false }
                    connection.send(answer)
                    #expect(connection.isClosedByPeer)
                    return a.recorder.rejections.count > index
                }
            }
            #expect(Set(a.recorder.rejections) == [.badAnswer])
            try await eventually("told") {
                // Closed with the greeting unread, it would reset the connection.
                let connection = try TLSSocket(accepting: listener, as: "b")
                _ = connection.read(a.greetingCount(to: "b"))
                connection.send(Bytes.answer(3))
                return a.recorder.events.contains(.refused(.unknownSender, by: "b"))
            }
            #expect(!a.recorder.events.contains(.up("b")))
            try await a.stop()
        }

        @Test("a peer that answers and then talks where it should listen is cut off")
        func talkative() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await TestHost("a", port: 0, peers: [("b", listener.port)])
            let connection = try TLSSocket(accepting: listener, as: "b")
            connection.send(Bytes.answer(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            connection.send([1])
            try await eventually("down") { a.recorder.events.contains(.down("b")) }
            #expect(a.recorder.rejections == [.badAnswer])
            try await a.stop()
        }

        private func expectHealth(of host: TestHost, incarnation: UInt8 = 1) async throws {
            let connection = try TLSSocket(to: host.port, as: "b")
            connection.send(
                Bytes.greeting("b", to: "a", incarnation: incarnation) + Bytes.frame([42, 42]))
            #expect(connection.read(Bytes.answerCount) == Bytes.answer(0))
            try await eventually("still works") { host.recorder.frames.last == [42, 42] }
        }

        private func isWelcome(at port: UInt16) -> Bool {
            guard let connection = try? TLSSocket(to: port, as: "b") else { return false }
            connection.send(Bytes.greeting("b", to: "a"))
            return connection.read(Bytes.answerCount) == Bytes.answer(0)
        }
    }
}
