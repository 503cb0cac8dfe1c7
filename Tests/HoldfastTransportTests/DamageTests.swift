import HoldfastCore
import HoldfastTransport
import TestSupport
import Testing

extension TransportTests {
    /// Bits that flip where TLS does not protect them: before encryption or after decryption.
    @Suite("Damaged frames")
    struct DamageTests {
        /// Goal: no frame is heard that was not sent, whatever bit flips, the greeting's included.
        ///
        /// Method: what one host really sends is taken down once; then it goes to another as often
        /// as it has bits, each time with another one flipped.
        @Test("each flipped bit ends the connection and is counted once; nothing is delivered")
        func everyBit() async throws {
            let (greeting, frame) = try await self.realBytes([UInt8](1...9))
            let whole = greeting + frame
            for index in whole.indices {
                // One host for each byte: a host limits the handshakes per second.
                let b = try await TestHost("b", port: 0, peers: [("a", 1)])
                // The gate flips every bit. The everyday suite flips one bit in each byte.
                let bits = Gate.isRunning ? Array(0..<8) : [index % 8]
                for (count, bit) in zip(1..., bits) {
                    var bytes = whole
                    bytes[index] ^= 1 << UInt8(bit)
                    let connection = try TLSSocket(to: b.port, as: "a")
                    connection.send(bytes)
                    if index >= greeting.count {
                        #expect(connection.read(Bytes.answerCount) == Bytes.answer(0))
                    }
                    try #require(connection.isClosedByPeer, "byte \(index), bit \(bit)")
                    try await eventually("counted") { b.recorder.rejections.count == count }
                }
                #expect(b.recorder.frames == [])
                if index >= whole.count - 9 {
                    #expect(b.recorder.rejections == .init(repeating: .damaged, count: bits.count))
                }
                let connection = try TLSSocket(to: b.port, as: "a")
                connection.send(whole)
                try await eventually("undamaged") { b.recorder.frames == [[UInt8](1...9)] }
                try await b.stop()
            }
        }

        @Test("after a damaged frame the hosts find each other again, and go on")
        func reconnects() async throws {
            let b = try await TestHost("b", port: 0, peers: [("a", 1)])
            let between = try RawSocket(listeningAt: 0)
            let a = try await TestHost("a", port: 0, peers: [("b", between.port)])
            do {
                let fromA = try TLSSocket(accepting: between, as: "b")
                let toB = try TLSSocket(to: b.port, as: "a")
                toB.send(fromA.read(a.greetingCount(to: "b")))
                fromA.send(toB.read(Bytes.answerCount))
                try await eventually("up") { a.recorder.events.contains(.up("b")) }
                try await a.send([[1, 2, 3]], to: "b")
                var bytes = fromA.read(Bytes.frame([1, 2, 3]).count)
                bytes[bytes.count - 2] ^= 4
                toB.send(bytes)
                #expect(toB.isClosedByPeer)
            }
            // By now b has said where it really listens.
            try await eventually("up again") { a.recorder.events.count { $0 == .up("b") } == 2 }
            try await a.send([[1, 2, 3]], to: "b")
            try await eventually("heard") { b.recorder.frames == [[1, 2, 3]] }
            #expect(b.recorder.rejections == [.damaged])
            try await a.stop()
            try await b.stop()
        }

        @Test("a damaged answer to the greeting is not believed")
        func answer() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await TestHost("a", port: 0, peers: [("b", listener.port)])
            // A refusal of which one bit has made a welcome.
            var answer = Bytes.answer(1)
            answer[4 + 10] ^= 1
            // Closed with the greeting unread, it would reset the connection, and the answer be lost.
            let connection = try TLSSocket(accepting: listener, as: "b")
            connection.send(answer)
            try await eventually("counted") { a.recorder.rejections == [.badAnswer] }
            withExtendedLifetime(connection) {}
            #expect(!a.recorder.events.contains(.up("b")))
            try await a.stop()
        }

        /// What "a" sends to "b": its greeting, and these bytes as a frame.
        private func realBytes(
            _ payload: [UInt8]
        ) async throws -> (greeting: [UInt8], frame: [UInt8]) {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await TestHost("a", port: 0, peers: [("b", listener.port)])
            let connection = try TLSSocket(accepting: listener, as: "b")
            let greeting = connection.read(a.greetingCount(to: "b"))
            connection.send(Bytes.answer(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            try await a.send([payload], to: "b")
            let frame = connection.read(Bytes.frame(payload).count)
            try await a.stop()
            return (greeting, frame)
        }
    }
}
