import Foundation
import Glibc
import HoldfastAddresses
import HoldfastCore
import HoldfastHandshake
import HoldfastTrust
import TestSupport
import Testing

@testable import HoldfastTransport

extension TransportTests {
    @Suite("TLS between peers")
    struct PeerTLSTests {
        @Test("A peer with a host's name but the wrong key is rejected in both directions")
        func impostor() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
            let b = try await PeerTestHost(
                "b", port: portB, key: .wrongKey, peers: [("a", portA)])
            try await eventually("each end says why") {
                a.recorder.events.contains(.helloRejected(.unexpectedKey, by: "b"))
                    && b.recorder.events.contains(.helloRejected(.wrongKey, by: "a"))
            }
            #expect(!a.recorder.events.contains(.up("b")))
            #expect(b.recorder.rejections.isEmpty)
            // M21: a host in a cluster asks for that of the impostor, which cannot accept the probe.
            a.recorder.cluster.withLock { $0 = [1] }
            b.recorder.cluster.withLock { $0 = [2] }
            try await eventually("each end knows the other's cluster") {
                a.recorder.events.contains(.cluster([2], of: "b"))
                    && b.recorder.events.contains(.cluster([1], of: "a"))
            }
            #expect(!a.recorder.events.contains(.up("b")))
            try await a.stop()
            try await b.stop()
        }

        @Test("M17: Two hosts that have missed each other's key rotation can connect")
        func missedKeyRotation() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost(
                "a", port: portA, key: .rotatedKey, peers: [("b", portB)])
            let b = try await PeerTestHost(
                "b", port: portB, key: .rotatedKey, peers: [("a", portA)])
            try await eventually("both links are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            try await a.stop()
            try await b.stop()
        }

        @Test("A connection without TLS is closed without a response")
        func plaintext() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let connection = try RawSocket(to: a.port)
            connection.send(PeerWireBytes.hello("b", to: "a"))
            #expect(connection.isClosedByPeer)
            #expect(a.recorder.rejections == [.notTLS])
            let record = try RawSocket(to: a.port)
            record.send([0x16, 3, 1, 0, 5, 1, 2, 3, 4, 5])
            #expect(record.isClosedByPeer)
            try await a.stop()
        }

        @Test("TLS session resumption does not admit a removed host or a different host")
        func sessionResumption() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let directory = try Self.makeKeyDirectory(key: TestHostKey.key(of: "b").pem)
            defer { try? FileManager.default.removeItem(atPath: directory) }
            let (start, resume) = ("-sess_out session", "-sess_in session")
            #expect(
                try await Self.sendHello("b", at: a.port, start, directory)
                    == PeerWireBytes.helloReply(0))
            #expect(
                try await Self.sendHello("b", at: a.port, resume, directory)
                    == PeerWireBytes.helloReply(0))
            // Present the key of b under the name c.
            try await a.set(peers: [("b", 1), ("c", 1)])
            #expect(
                try await Self.sendHello("c", at: a.port, resume, directory)
                    == PeerWireBytes.helloReply(6))
            try await a.set(peers: [("c", 1)], removed: ["b"])
            #expect(
                try await Self.sendHello("b", at: a.port, resume, directory)
                    == PeerWireBytes.helloReply(5))
            try await a.stop()
        }

        /// Creates a temporary directory that contains `key` and a certificate for it.
        private static func makeKeyDirectory(key: String) throws -> String {
            let directory =
                NSTemporaryDirectory() + "holdfast-tls-\(UInt64.random(in: 0...UInt64.max))"
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: false)
            try key.write(toFile: directory + "/key", atomically: false, encoding: .utf8)
            _ = try Self.run(
                "openssl req -x509 -new -key key -subj /CN=x -days 1 -out certificate",
                in: directory)
            return directory
        }

        /// Sends a hello with `openssl s_client`, which supports session resumption, and returns
        /// the reply.
        private static func sendHello(
            _ name: String, at port: UInt16, _ options: String, _ directory: String
        ) async throws -> [UInt8] {
            try Data(PeerWireBytes.hello(name, to: "a")).write(
                to: URL(fileURLWithPath: directory + "/greeting"))
            return try Self.run(
                """
                : >answer
                timeout 30 openssl s_client -quiet -connect 127.0.0.1:\(port) \
                    -cert certificate -key key \(options) <greeting >answer 2>/dev/null &
                while [ ! -s answer ] && kill -0 $! 2>/dev/null; do sleep 0.02; done
                kill $! 2>/dev/null; wait; cat answer
                """, in: directory)
        }

        private static func run(_ script: String, in directory: String) throws -> [UInt8] {
            let process = Process()
            // Test threads block signals, and the child would inherit that signal mask.
            process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
            process.arguments = ["--default-signal", "/bin/sh", "-c", script]
            process.currentDirectoryURL = URL(fileURLWithPath: directory)
            let output = Pipe()
            process.standardOutput = output
            try process.run()
            let data = output.fileHandleForReading.readDataToEndOfFile()
            process.waitUntilExit()
            return Array(data)
        }

        @Test("A one-shot request learns the server's key, and is rejected without TLS")
        func oneShotRequest() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [])
            let address = try PeerAddress(host: "127.0.0.1", port: a.port)
            let security = try PeerTLSContext(HostKey())
            let expected = try TestHostKey.key(of: "a").fingerprint
            let response = try await OneShotPeerRequest.send(
                to: address, with: security, on: a.loop
            ) {
                key in
                key == expected ? [1, 2] : [0]
            }.get()
            #expect(response.bytes == [2, 1])
            #expect(response.key.fingerprint == expected)
            let plain = try RawSocket(to: a.port)
            plain.send(PeerWireBytes.oneShotFrame([1]))
            #expect(plain.read(1) == [])
            #expect(a.recorder.events == [.request([1, 2]), .rejected(.notTLS)])
            try await a.stop()
        }

        @Test(
            "Thousands of idle or half-open handshakes do not lock out a real peer", .gateOnly)
        func flood() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
            var attackers: [RawSocket] = []
            for number in 0..<2000 {
                guard let attacker = try? RawSocket(to: portA) else { break }
                if number % 2 == 0 { attacker.send([0x16, 3, 1, 2]) }
                attackers.append(attacker)
                if attackers.count > 500 { attackers.removeFirst() }
            }
            let b = try await PeerTestHost("b", port: portB, peers: [("a", portA)])
            try await eventually("the host is up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            try await a.stop()
            try await b.stop()
        }

        @Test("Two hosts recognize each other's passes after either has restarted, and no others")
        func passes() throws {
            let (a, b) = (try HostName("a"), try HostName("b"))
            func start(_ name: String) throws -> MemberPasses {
                var passes = MemberPasses()
                passes.derive(for: [a, b], from: try TestHostKey.key(of: name))
                return passes
            }
            func bytes(_ passes: MemberPasses, to host: HostName) -> [UInt8] {
                [0x16] + (passes.text(for: host) ?? "").utf8
            }
            var running = try start("a")
            let first = try #require(running.find(in: bytes(start("b"), to: a)))
            #expect(first.host == nil)
            running.record(first.pass, of: b)
            #expect(try running.find(in: bytes(start("b"), to: a))?.host == b)
            #expect(try start("b").find(in: bytes(running, to: b))?.host == a)
            #expect(try running.find(in: bytes(start("c"), to: a))?.host == nil)
        }

        @Test("The pass of a key that has replaced another is the same after every load")
        func passAfterRotation() throws {
            let (peer, pem) = (try HostName("a"), try HostKey().makeSuccessor().pem)
            let texts = try (0..<2).map { _ in
                var passes = MemberPasses()
                passes.derive(for: [peer], from: try HostKey(pem: pem))
                return passes.text(for: peer)
            }
            #expect(texts[0] != nil && texts[0] == texts[1])
        }

        @Test("A key with the most signatures fits into a handshake")
        func largestKey() throws {
            var key = try HostKey()
            for _ in 0..<HostKey.predecessorLimit { key = try key.makeSuccessor() }
            // The other messages of a handshake take less than 2.5 KiB, with a post-quantum key share.
            #expect(key.certificate.count + 2560 < HandshakeGate.hostKeyBytes)
        }
    }
}
