import Foundation
import Glibc
import HoldfastCore
import HoldfastTransport
import HoldfastTrust
import Testing

extension TransportTests {
    @Suite("Protected connections")
    struct ProtectedTests {
        @Test("who has a host's name and not its key is not heard, and hears nothing")
        func impostor() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await TestHost("a", port: portA, peers: [("b", portB)])
            let b = try await TestHost(
                "b", port: portB, protection: .wrongKey, peers: [("a", portA)])
            try await eventually("each end says why") {
                a.recorder.events.contains(.refused(.impostor, by: "b"))
                    && b.recorder.events.contains(.refused(.wrongKey, by: "a"))
            }
            #expect(!a.recorder.events.contains(.up("b")))
            // It hasn't even heard who dials.
            #expect(b.recorder.rejections.isEmpty)
            try await a.stop()
            try await b.stop()
        }

        @Test("M17: two hosts that have missed each other's key rotation connect")
        func rotated() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await TestHost(
                "a", port: portA, protection: .rotatedKey, peers: [("b", portB)])
            let b = try await TestHost(
                "b", port: portB, protection: .rotatedKey, peers: [("a", portA)])
            try await eventually("both links are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            try await a.stop()
            try await b.stop()
        }

        @Test("a connection without TLS is closed unanswered")
        func plain() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            let connection = try RawSocket(to: a.port)
            connection.send(Bytes.greeting("b", to: "a"))
            #expect(connection.isClosedByPeer)
            #expect(a.recorder.rejections == [.notProtected])
            let record = try RawSocket(to: a.port)
            record.send([0x16, 3, 1, 0, 5, 1, 2, 3, 4, 5])
            #expect(record.isClosedByPeer)
            try await a.stop()
        }

        @Test("a session that is resumed gives a host that was removed, or another one, nothing")
        func resumed() async throws {
            let a = try await TestHost("a", port: 0, peers: [("b", 1)])
            let folder = try Self.folder(key: Protection.key(of: "b").text)
            defer { try? FileManager.default.removeItem(atPath: folder) }
            let (start, again) = ("-sess_out session", "-sess_in session")
            #expect(try await Self.greet("b", at: a.port, start, folder) == Bytes.answer(0))
            #expect(try await Self.greet("b", at: a.port, again, folder) == Bytes.answer(0))
            // The key of b, in the name of c.
            try await a.set(peers: [("b", 1), ("c", 1)])
            #expect(try await Self.greet("c", at: a.port, again, folder) == Bytes.answer(6))
            try await a.set(peers: [("c", 1)], removed: ["b"])
            #expect(try await Self.greet("b", at: a.port, again, folder) == Bytes.answer(5))
            try await a.stop()
        }

        /// Makes a folder with a key and a certificate for it.
        private static func folder(key: String) throws -> String {
            let folder =
                NSTemporaryDirectory() + "holdfast-tls-\(UInt64.random(in: 0...UInt64.max))"
            try FileManager.default.createDirectory(
                atPath: folder, withIntermediateDirectories: false)
            try key.write(toFile: folder + "/key", atomically: false, encoding: .utf8)
            _ = try Self.run(
                "openssl req -x509 -new -key key -subj /CN=x -days 1 -out certificate", in: folder)
            return folder
        }

        /// Greets by the command `openssl`, which keeps sessions.
        private static func greet(
            _ name: String, at port: UInt16, _ options: String, _ folder: String
        ) async throws -> [UInt8] {
            try Data(Bytes.greeting(name, to: "a")).write(
                to: URL(fileURLWithPath: folder + "/greeting"))
            return try Self.run(
                """
                : >answer
                timeout 30 openssl s_client -quiet -connect 127.0.0.1:\(port) \
                    -cert certificate -key key \(options) <greeting >answer 2>/dev/null &
                while [ ! -s answer ] && kill -0 $! 2>/dev/null; do sleep 0.02; done
                kill $! 2>/dev/null; wait; cat answer
                """, in: folder)
        }

        private static func run(_ script: String, in folder: String) throws -> [UInt8] {
            let process = Process()
            // The threads of tests block signals, and a child would, too.
            process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
            process.arguments = ["--default-signal", "/bin/sh", "-c", script]
            process.currentDirectoryURL = URL(fileURLWithPath: folder)
            let output = Pipe()
            process.standardOutput = output
            try process.run()
            let data = output.fileHandleForReading.readDataToEndOfFile()
            process.waitUntilExit()
            return Array(data)
        }

        @Test("a question is answered with the key that was shown, and cut off without one")
        func inquiry() async throws {
            let a = try await TestHost("a", port: 0, peers: [])
            let address = try PeerAddress(host: "127.0.0.1", port: a.port)
            let security = try PeerSecurity(HostKey())
            let expected = try Protection.key(of: "a").identity
            let answer = try await Inquiry.ask(at: address, with: security, on: a.loop) { key in
                key == expected ? [1, 2] : [0]
            }.get()
            #expect(answer.bytes == [2, 1])
            #expect(answer.key.identity == expected)
            let plain = try RawSocket(to: a.port)
            plain.send(Bytes.inquiry([1]))
            #expect(plain.read(1) == [])
            #expect(a.recorder.events == [.asked([1, 2]), .rejected(.notProtected)])
            try await a.stop()
        }

        @Test(
            "thousands of connections that say nothing, or shake hands for ever, keep no host out")
        func flood() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await TestHost("a", port: portA, peers: [("b", portB)])
            var strangers: [RawSocket] = []
            for number in 0..<2000 {
                guard let stranger = try? RawSocket(to: portA) else { break }
                if number % 2 == 0 { stranger.send([0x16, 3, 1, 2]) }
                strangers.append(stranger)
                if strangers.count > 500 { strangers.removeFirst() }
            }
            let b = try await TestHost("b", port: portB, peers: [("a", portA)])
            try await eventually("the host is up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            try await a.stop()
            try await b.stop()
        }

        @Test("an address has so many handshakes a second, and strangers have so many together")
        func measure() {
            var measure = HandshakeMeasure()
            func count(_ address: String, isKnown: Bool, in second: Int64) -> Int {
                (0..<1000).count { _ in
                    measure.take(from: address, isKnown: isKnown, in: second)
                }
            }
            #expect(count("10.0.0.1", isKnown: false, in: 5) == HandshakeMeasure.limit)
            #expect(count("10.0.0.2", isKnown: false, in: 5) == HandshakeMeasure.limit)
            #expect(count("10.0.0.3", isKnown: false, in: 5) == 0)
            #expect(count("10.0.0.4", isKnown: true, in: 5) == HandshakeMeasure.limit)
            #expect(count("10.0.0.3", isKnown: false, in: 6) == HandshakeMeasure.limit)
        }

        @Test("hosts of different releases speak what both know")
        func versions() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await TestHost("a", port: portA, versions: 3...5, peers: [("b", portB)])
            let b = try await TestHost("b", port: portB, versions: 2...3, peers: [("a", portA)])
            try await eventually("both are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            #expect(!a.recorder.events.contains(.refused(.wrongVersion, by: "b")))
            try await b.stop()
            let old = try await TestHost(
                "b", port: portB, incarnation: 2, versions: 1...2, peers: [("a", portA)])
            try await eventually("told apart") {
                a.recorder.events.contains(.refused(.wrongVersion, by: "b"))
                    && old.recorder.events.contains(.refused(.wrongVersion, by: "a"))
            }
            try await a.stop()
            try await old.stop()
        }
    }
}
