import HoldfastCore
import HoldfastTransport
import TestSupport
import Testing

extension TransportTests {
    /// Tests bit flips that TLS cannot detect, because they occur before encryption or after
    /// decryption.
    @Suite("Frame corruption")
    struct FrameCorruptionTests {
        /// Checks that no single bit flip in a hello or a frame causes a frame to be delivered.
        ///
        /// The test captures the bytes that a real host sends. It then replays them to another host
        /// many times, each time with a different bit flipped.
        @Test("Each flipped bit closes the connection, is counted once, and delivers nothing")
        func singleBitFlips() async throws {
            let (hello, frame) = try await self.captureBytes([UInt8](1...9))
            let original = hello + frame
            for index in original.indices {
                // Use a new host for each byte, because a host limits the handshakes per second.
                let b = try await PeerTestHost("b", port: 0, peers: [("a", 1)])
                // The release gate flips every bit. The default test run flips one bit in each
                // byte.
                let bits = ReleaseGate.isRunning ? Array(0..<8) : [index % 8]
                for (count, bit) in zip(1..., bits) {
                    var bytes = original
                    bytes[index] ^= 1 << UInt8(bit)
                    let connection = try TLSSocket(to: b.port, as: "a")
                    connection.send(bytes)
                    if index >= hello.count {
                        #expect(
                            connection.read(PeerWireBytes.helloReplySize)
                                == PeerWireBytes.helloReply(0))
                    }
                    try #require(connection.isClosedByPeer, "byte \(index), bit \(bit)")
                    try await eventually("counted") { b.recorder.rejections.count == count }
                }
                #expect(b.recorder.frames == [])
                if index >= original.count - 9 {
                    #expect(
                        b.recorder.rejections
                            == .init(repeating: .checksumMismatch, count: bits.count))
                }
                let connection = try TLSSocket(to: b.port, as: "a")
                connection.send(original)
                try await eventually("undamaged") { b.recorder.frames == [[UInt8](1...9)] }
                try await b.stop()
            }
        }

        @Test("Hosts reconnect and continue after a corrupt frame")
        func reconnects() async throws {
            let b = try await PeerTestHost("b", port: 0, peers: [("a", 1)])
            let proxy = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", proxy.port)])
            do {
                let fromA = try TLSSocket(accepting: proxy, as: "b")
                let toB = try TLSSocket(to: b.port, as: "a")
                toB.send(fromA.read(a.helloSize(to: "b")))
                fromA.send(toB.read(PeerWireBytes.helloReplySize))
                try await eventually("up") { a.recorder.events.contains(.up("b")) }
                try await a.send([[1, 2, 3]], to: "b")
                var bytes = fromA.read(PeerWireBytes.frame([1, 2, 3]).count)
                bytes[bytes.count - 2] ^= 4
                toB.send(bytes)
                #expect(toB.isClosedByPeer)
            }
            // By now, host b has advertised its real address.
            try await eventually("up again") { a.recorder.events.count { $0 == .up("b") } == 2 }
            try await a.send([[1, 2, 3]], to: "b")
            try await eventually("heard") { b.recorder.frames == [[1, 2, 3]] }
            #expect(b.recorder.rejections == [.checksumMismatch])
            try await a.stop()
            try await b.stop()
        }

        @Test("A corrupt hello reply is rejected")
        func corruptHelloReply() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            // One flipped bit turns a rejection into an acceptance.
            var reply = PeerWireBytes.helloReply(1)
            reply[4 + 10] ^= 1
            // Keep the connection open. Closing it with the hello unread would reset it and discard
            // the reply.
            let connection = try TLSSocket(accepting: listener, as: "b")
            connection.send(reply)
            try await eventually("counted") { a.recorder.rejections == [.invalidHelloReply] }
            withExtendedLifetime(connection) {}
            #expect(!a.recorder.events.contains(.up("b")))
            try await a.stop()
        }

        /// Captures the hello and the frame that host "a" sends to host "b" for `payload`.
        private func captureBytes(
            _ payload: [UInt8]
        ) async throws -> (hello: [UInt8], frame: [UInt8]) {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            let connection = try TLSSocket(accepting: listener, as: "b")
            let hello = connection.read(a.helloSize(to: "b"))
            connection.send(PeerWireBytes.helloReply(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            try await a.send([payload], to: "b")
            let frame = connection.read(PeerWireBytes.frame(payload).count)
            try await a.stop()
            return (hello, frame)
        }
    }
}
