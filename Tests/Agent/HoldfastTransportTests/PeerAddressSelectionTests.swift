import HoldfastAddresses
import HoldfastCore
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastTransport

extension TransportTests {
    @Suite("Peer address selection")
    struct PeerAddressSelectionTests {
        @Test("A verified alternative is used only after the advertised address fails again")
        func alternativeAddress() throws {
            let (advertised, other) = (try PeerAddress("a:1"), try PeerAddress("b:1"))
            var candidates = AddressCandidates(advertised: advertised)
            candidates.guess = other
            var accepted: [Bool] = []
            for _ in 0..<2 {
                #expect(candidates.next == advertised)
                _ = candidates.recordFailure(advertised)
                #expect(candidates.next == other)
                accepted.append(candidates.recordVerified(other))
            }
            #expect(accepted == [false, true])
            #expect(
                candidates.fallback(to: other)
                    == PeerAddressFallbackReport(failed: advertised, used: other))
        }

        @Test("A peer that responds at another peer's address is dialed at that address")
        func swappedAddresses() async throws {
            let b = try await PeerTestHost("b", port: 0, peers: [("a", 1)])
            let a = try await PeerTestHost("a", port: 0, peers: [("b", 1), ("c", b.port)])
            try await eventually("both are up") {
                a.recorder.events.contains(.up("b")) && b.recorder.events.contains(.up("a"))
            }
            #expect(a.recorder.events.contains(.helloRejected(.wrongReceiver, by: "c")))
            try await a.stop()
            try await b.stop()
        }

        @Test("M17: A peer's verified address survives a new key but not a new data directory")
        func addressAfterRekey() async throws {
            let loop = PeerTestHost.group.next()
            let (listed, working) = (try PeerAddress("10.0.0.2:1"), try PeerAddress("10.0.1.2:1"))
            let known = try await loop.submit {
                let (recorder, b) = (PeerEventRecorder(), try HostName("b"))
                var verified: PeerAddress?
                let network = PeerNetwork(
                    localHost: try HostName("a"), incarnation: 1,
                    directoryID: PeerTestHost.directory,
                    listenAddress: try PeerAddress("127.0.0.1:1"), silenceTimeout: .seconds(1),
                    security: try TestHostKey.key.tlsContext(of: "a"), loop: loop,
                    delegate: recorder, onProxyConnection: nil,
                    onRouteChange: { verified = $1?.verified })
                func list(directory: UInt64, key: UInt64) -> PeerAddress? {
                    let peer = PeerInfo(
                        host: b, directoryID: Identifier128(high: 0, low: directory),
                        key: Identifier128(high: 0, low: key), address: listed)
                    network.set(peers: [peer])
                    return verified
                }
                _ = list(directory: 1, key: 1)
                network.recordVerifiedAddress(of: b, at: working)
                return [list(directory: 1, key: 2), list(directory: 3, key: 3)]
            }.get()
            #expect(known == [working, nil])
        }

        @Test("A host that connects to itself reports it and tries its own previous address")
        func connectionToSelf() async throws {
            let (port, _) = try RawSocket.freePorts()
            let b = try await PeerTestHost("b", port: 0, peers: [("a", 1)])
            let a = try await PeerTestHost("a", port: port, peers: [("a", b.port), ("b", port)])
            try await eventually("b is up") { a.recorder.events.contains(.up("b")) }
            #expect(a.recorder.events.contains(.helloRejected(.connectedToSelf, by: "b")))
            try await a.stop()
            try await b.stop()
        }
    }
}
