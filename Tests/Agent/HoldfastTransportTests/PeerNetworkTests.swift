import HoldfastAddresses
import HoldfastCore
import HoldfastTransport
import NIOCore
import NIOPosix
import TestSupport
import Testing

extension TransportTests {
    @Suite("Peer network")
    struct PeerNetworkTests {
        @Test("Frames of all sizes arrive intact and in order, in both directions")
        func delivery() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB), ("a", 1)])
            let b = try await PeerTestHost("b", port: portB, peers: [("a", portA)])
            try await eventually("both are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            var frames = (1...300).map { [UInt8](repeating: UInt8($0 & 0xFF), count: $0) }
            frames.append([UInt8](repeating: 7, count: Limits.peerFrameBytes))
            frames.append([9])
            try await a.send(frames, to: "b")
            try await b.send(frames.reversed(), to: "a")
            try await eventually("all arrive") {
                a.recorder.frames.count == frames.count && b.recorder.frames.count == frames.count
            }
            #expect(b.recorder.frames == frames)
            #expect(a.recorder.frames == frames.reversed())
            #expect(a.recorder.events.contains(.frame([9], from: "b")))
            #expect(a.recorder.rejections.isEmpty && b.recorder.rejections.isEmpty)
            try await a.stop()
            try await b.stop()
        }

        @Test(
            "A peer that is not a standing one is dialed at the first frame, and loses none",
            .timeLimit(.minutes(2)))
        func onDemand() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
            let b = try await PeerTestHost("b", port: portB, peers: [("a", portA)])
            try await eventually("b is up") { a.recorder.events.contains(.up("b")) }
            let (network, name) = (a.network, try HostName("b"))
            for host in [a, b] {
                try await host.loop.submit { [network = host.network] in
                    network.value.idleTimeout = .milliseconds(500)
                    network.value.standingPeers = []
                }.get()
            }
            for round: UInt8 in 1...2 {
                while try await a.loop.submit({ network.value.isUp(name) }).get() {
                    try await Task.sleep(for: .milliseconds(20))
                }
                try await a.send([[round, 1], [round, 2]], to: "b")
                try await eventually("both frames arrive") {
                    b.recorder.frames.suffix(2) == [[round, 1], [round, 2]]
                }
            }
            #expect(!a.recorder.events.contains(.down("b")))
            try await a.stop()
            try await b.stop()
        }

        @Test("An empty or oversized frame is dropped, and the connection stays up")
        func invalidFrameSize() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
            let b = try await PeerTestHost("b", port: portB, peers: [("a", portA)])
            try await eventually("b is up") { a.recorder.events.contains(.up("b")) }
            let invalid = [[], [UInt8](repeating: 7, count: Limits.peerFrameBytes + 1)]
            try await a.send(invalid, to: "b")
            try await a.sendBulk(invalid + [[1]], to: "b", then: [])
            try await eventually("the valid frame arrives") { b.recorder.frames == [[1]] }
            #expect(try await a.droppedFrameCount(to: "b") == 4)
            #expect(!a.recorder.events.contains(.down("b")) && b.recorder.rejections.isEmpty)
            try await a.stop()
            try await b.stop()
        }

        @Test("A restarted peer is reconnected and accepted under its new incarnation")
        func restart() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
            for round in UInt8(1)...3 {
                let b = try await PeerTestHost(
                    "b", port: portB, incarnation: UInt64(round), peers: [("a", portA)])
                let ups = { a.recorder.events.count { $0 == .up("b") } }
                try await eventually("up in round \(round)") { ups() == round }
                try await a.send([[round]], to: "b")
                try await eventually("heard in round \(round)") { b.recorder.frames == [[round]] }
                try await eventually("up at b") { b.recorder.events.contains(.up("a")) }
                try await b.send([[100 + round]], to: "a")
                try await eventually("heard by a") { a.recorder.frames.last == [100 + round] }
                try await b.stop()
                try await eventually("down in round \(round)") {
                    a.recorder.events.count { $0 == .down("b") } == round
                }
            }
            let dropped = try await a.droppedFrameCount(to: "b")
            try await a.send([[1], [2]], to: "b")
            #expect(try await a.droppedFrameCount(to: "b") == dropped + 2)
            #expect(a.recorder.rejections.isEmpty)
            try await a.stop()
        }

        @Test("An urgent frame overtakes bulk frames, which still arrive intact and in order")
        func bulkFrames() async throws {
            let (portA, portB) = try RawSocket.freePorts()
            let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
            let b = try await PeerTestHost("b", port: portB, peers: [("a", portA)])
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            let frames = (0..<200).map { [UInt8](repeating: $0, count: 16 * 1024) }
            try await a.sendBulk(frames, to: "b", then: [[1]])
            try await eventually("all come") { b.recorder.frames.count == frames.count + 1 }
            let position = try #require(b.recorder.frames.firstIndex(of: [1]))
            #expect(position <= 4)
            #expect(b.recorder.frames.filter { $0.count > 1 } == frames)
            #expect(try await a.droppedFrameCount(to: "b") == 0)
            try await a.stop()
            try await b.stop()
        }

        @Test("Peers can be added, moved and removed while the network is running")
        func changingPeers() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [])
            let b = try await PeerTestHost("b", port: 0, peers: [("a", a.port)])
            try await eventually("an unknown peer is rejected") {
                b.recorder.events.contains(.helloRejected(.unknownSender, by: "a"))
            }
            // The listed address of b is wrong. Host b corrects it in its hello.
            try await a.set(peers: [("b", 1)])
            try await eventually("both are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            try await b.stop()
            try await eventually("down") { a.recorder.events.contains(.down("b")) }
            // Host b restarts on another port without the address of a, so a needs the new address
            // from its peer list.
            let moved = try await PeerTestHost("b", port: 0, incarnation: 2, peers: [("a", 1)])
            try await a.set(peers: [("b", moved.port)])
            try await eventually("up again") {
                a.recorder.events.count { $0 == .up("b") } == 2
                    && moved.recorder.events.contains(.up("a"))
            }
            try await a.set(peers: [], removed: ["b"])
            try await eventually("gone, and told why") {
                moved.recorder.events.contains(.helloRejected(.removed, by: "a"))
            }
            #expect(a.recorder.events.count { $0 == .down("b") } == 2)
            try await a.stop()
            try await moved.stop()
        }

        @Test("Two hosts with wrong addresses for each other connect after one address hint")
        func addressHint() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let b = try await PeerTestHost("b", port: 0, peers: [("a", 1)])
            try await a.recordVerifiedAddress("b", at: b.port)
            try await eventually("both are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            try await a.stop()
            try await b.stop()
        }

        @Test("An unauthenticated peer can send one request and gets one response")
        func oneShotRequest() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [])
            let address = try PeerAddress(host: "127.0.0.1", port: a.port)
            let security = try TestHostKey.key.tlsContext(of: "b")
            let response = try await OneShotPeerRequest.send(
                to: address, with: security, on: a.loop
            ) {
                _ in
                [1, 2, 3]
            }.get()
            #expect(response.bytes == [3, 2, 1])
            #expect(try response.key.fingerprint == TestHostKey.key(of: "a").fingerprint)
            #expect(a.recorder.events == [.request([1, 2, 3])])
            let connection = try TLSSocket(to: a.port, as: "b")
            connection.send(PeerWireBytes.oneShotFrame([1, 2]) + PeerWireBytes.oneShotFrame([3]))
            let expected = PeerWireBytes.oneShotFrame([2, 1])
            #expect(connection.read(expected.count) == expected)
            #expect(connection.isClosedByPeer)
            let damaged = try TLSSocket(to: a.port, as: "b")
            damaged.send(PeerWireBytes.oneShotFrame([1, 2]).dropLast() + [7])
            #expect(damaged.isClosedByPeer)
            try await a.stop()
            let failure = await #expect(throws: OneShotPeerRequest.Failure.self) {
                _ = try await OneShotPeerRequest.send(
                    to: address, with: security, on: PeerTestHost.group.next()
                ) {
                    _ in
                    [1]
                }.get()
            }
            #expect(failure == .unreachable(why: "connection refused"))
        }

        @Test("A one-shot response can list the members of the largest cluster")
        func largeResponse() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let address = try PeerAddress(host: "127.0.0.1", port: listener.port)
            let security = try TestHostKey.key.tlsContext(of: "a")
            let response = OneShotPeerRequest.send(
                to: address, with: security, on: PeerTestHost.group.next()
            ) { _ in
                [1]
            }
            let connection = try TLSSocket(accepting: listener, as: "b")
            _ = connection.read(PeerWireBytes.oneShotFrame([1]).count)
            let members = [UInt8](repeating: 7, count: 400 * Limits.hostCount)
            connection.send(PeerWireBytes.oneShotFrame(members))
            #expect(try await response.get().bytes == members)
        }

        @Test("A one-shot request to a server with another protocol fails with no response")
        func foreignServer() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let address = try PeerAddress(host: "127.0.0.1", port: listener.port)
            let security = try TestHostKey.key.tlsContext(of: "a")
            let response = OneShotPeerRequest.send(
                to: address, with: security, on: PeerTestHost.group.next()
            ) { _ in
                [1]
            }
            let connection = try TLSSocket(accepting: listener, as: "b")
            _ = connection.read(PeerWireBytes.oneShotFrame([1]).count)
            connection.send(Array("SSH-2.0-x\r\n".utf8))
            await #expect(throws: OneShotPeerRequest.Failure.noResponse) {
                _ = try await response.get()
            }
        }

        @Test("A frame for a host that is not a peer is ignored")
        func unknownReceiver() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [])
            try await a.send([[1]], to: "b")
            #expect(try await a.droppedFrameCount(to: "b") == 0)
            try await a.stop()
        }

        @Test("Reconnection attempts back off, but happen at least once per second", .timed)
        func backoff() async throws {
            let timeLimit = TimeLimit()
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            let start = ContinuousClock.now
            var gaps: [Duration] = []
            for _ in 0..<9 {
                let before = ContinuousClock.now
                _ = try listener.acceptConnection().read(4)
                gaps.append(ContinuousClock.now - before)
            }
            // The delays are 50, 100, 200, 400 and four times 500 ms. Jitter shortens each by up to
            // half.
            #expect(ContinuousClock.now - start > .milliseconds(1350))
            for gap in gaps { timeLimit.expect(gap, below: .milliseconds(1500), "a reconnection") }
            for gap in gaps[1...2] {
                timeLimit.expect(gap, below: .milliseconds(500), "an early reconnection")
            }
            try await a.stop()
        }

        @Test("A peer that connects is dialed back immediately, regardless of the backoff", .timed)
        func immediateDialBack() async throws {
            let timeLimit = TimeLimit()
            // The extra rounds exist only to check the time limit, which only the release gate
            // enforces.
            for _ in 1...(ReleaseGate.isRunning ? 5 : 1) {
                let (portA, portB) = try RawSocket.freePorts()
                let a = try await PeerTestHost("a", port: portA, peers: [("b", portB)])
                // Wait until the backoff has reached its maximum of half a second.
                try await Task.sleep(for: .milliseconds(1500))
                let b = try await PeerTestHost("b", port: portB, peers: [("a", portA)])
                try await eventually("each reaches the other") {
                    a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
                }
                let start = try #require(b.recorder.time(of: .up("a")))
                let elapsed = try #require(a.recorder.time(of: .up("b"))) - start
                // The regular backoff alone would take up to half a second.
                timeLimit.expect(elapsed, below: .milliseconds(200), "dialling back")
                try await a.stop()
                try await b.stop()
            }
        }

        @Test("A peer that never reads uses bounded memory and is eventually disconnected")
        func slowReader() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            let connection = try TLSSocket(accepting: listener, as: "b")
            try connection.stopReading()
            connection.send(PeerWireBytes.helloReply(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            let frame = [UInt8](repeating: 1, count: 100_000)
            for _ in 0..<20 { try await a.send(Array(repeating: frame, count: 10), to: "b") }
            // Of the 20 MB sent, only 8 MiB plus the socket buffers may be queued.
            #expect(try await a.droppedFrameCount(to: "b") > 60)
            try await eventually("given up") { a.recorder.events.contains(.down("b")) }
            withExtendedLifetime(connection) {}
            try await a.stop()
        }

        @Test("Small frames for a peer that never reads count toward the same bound")
        func slowReaderOfSmallFrames() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            let connection = try TLSSocket(accepting: listener, as: "b")
            try connection.stopReading()
            connection.send(PeerWireBytes.helloReply(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            let frame = [UInt8](repeating: 1, count: 10_000)
            // One task sends all 15 MB, so no frame is dropped because the connection has closed.
            try await a.send(Array(repeating: frame, count: 1500), to: "b")
            #expect(try await a.droppedFrameCount(to: "b") > 200)
            withExtendedLifetime(connection) {}
            try await a.stop()
        }

        @Test("Frames queued for a peer that disconnects are dropped immediately and counted")
        func unsentBulk() async throws {
            let listener = try RawSocket(listeningAt: 0)
            let a = try await PeerTestHost("a", port: 0, peers: [("b", listener.port)])
            var connection: TLSSocket? = try TLSSocket(accepting: listener, as: "b")
            try connection?.stopReading()
            connection?.send(PeerWireBytes.helloReply(0))
            try await eventually("up") { a.recorder.events.contains(.up("b")) }
            let frame = [UInt8](repeating: 1, count: 100_000)
            try await a.sendBulk(Array(repeating: frame, count: 60), to: "b", then: [])
            #expect(try await a.droppedFrameCount(to: "b") == 0)
            connection = nil
            try await eventually("down") { a.recorder.events.contains(.down("b")) }
            // 6 MB were queued, and the socket buffers accepted only part of that.
            #expect(try await a.droppedFrameCount(to: "b") > 10)
            try await a.stop()
        }

        @Test("Stopping the network closes all sockets and reports no further events")
        func stop() async throws {
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1)])
            let connection = try TLSSocket(to: a.port, as: "b")
            connection.send(PeerWireBytes.hello("b", to: "a"))
            #expect(connection.read(PeerWireBytes.helloReplySize) == PeerWireBytes.helloReply(0))
            try await a.stop()
            #expect(connection.isClosedByPeer)
            #expect(throws: (any Error).self) { try RawSocket(to: a.port) }
            #expect(a.recorder.events == [])
        }

        @Test("An address that cannot be bound is reported with the matching exit status")
        func bindFailures() async throws {
            let taken = try RawSocket(listeningAt: 0)
            let loop = PeerTestHost.group.next()
            for (text, status) in [
                ("127.0.0.1:\(taken.port)", ExitStatusCode.unavailable),
                ("192.0.2.1:7400", .configuration),
                ("no-such-name.invalid:7400", .configuration),
            ] {
                let listen = try PeerAddress(text)
                let local = try HostName("a")
                let security = try TestHostKey.key.tlsContext(of: "a")
                let failure = await #expect(throws: PeerListenError.self) {
                    try await loop.flatSubmit {
                        PeerNetwork(
                            localHost: local, incarnation: 1, directoryID: PeerTestHost.directory,
                            listenAddress: listen, silenceTimeout: .seconds(1), security: security,
                            loop: loop,
                            delegate: PeerEventRecorder(), onProxyConnection: nil,
                            onRouteChange: { _, _ in }
                        ).start()
                    }.get()
                }
                #expect(failure?.exitStatus == status)
                #expect(failure?.summary == "cannot listen for peers at \(text)")
            }
        }
    }
}
