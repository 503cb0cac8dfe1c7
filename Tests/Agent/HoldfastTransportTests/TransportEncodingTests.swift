import HoldfastAddresses
import HoldfastCore
import NIOCore
import TestSupport
import Testing

@testable import HoldfastTransport

@Suite("Binary encoding of the peer port")
struct TransportEncodingTests {
    @Test("The encoding of the handshake is unchanged, and unknown fields are skipped")
    func handshake() throws {
        let plain = PeerHello(
            sender: try HostName("a"), receiver: try HostName("b"), incarnation: 1,
            directoryID: Identifier128(high: 2, low: 3), address: try PeerAddress("10.0.0.1:7411"))
        var rerouted = plain
        rerouted.fallback = .init(
            failed: try PeerAddress("b:7411"), used: try PeerAddress("10.0.0.2:7411"))
        var probe = plain
        (probe.isProbe, probe.cluster) = (true, [6, 7])
        var refusal = PeerHelloReply(.unknownSender)
        refusal.cluster = [8]
        let replies = [
            PeerHelloReply(.accepted, key: Identifier128(high: 4, low: 5)),
            PeerHelloReply(.accepted), PeerHelloReply(.removed),
        ]
        func extended(_ bytes: [UInt8]) -> [UInt8] {
            ChecksumTrailer.append(to: bytes.dropLast(4) + LaterFields.ignorable)
        }
        for hello in [plain, rerouted, probe] {
            #expect(try PeerHello(reading: extended(hello.bytes)) == hello)
        }
        for reply in replies + [refusal, PeerHelloReply(.cloned)] {
            #expect(PeerHelloReply(reading: extended(reply.bytes)) == reply)
        }
        var stream = ByteBuffer()
        stream.writeInitialFrame([1, 2])
        stream.writeFrame([3, 4])
        let frames =
            [plain.bytes, rerouted.bytes] + replies.map(\.bytes) + [
                Array(buffer: stream), probe.bytes, refusal.bytes, PeerHelloReply(.cloned).bytes,
            ]
        let names = [
            "hello", "hello-with-fallback", "accepted-with-key", "accepted", "removed", "framing",
            "probe", "refusal-with-cluster", "cloned",
        ]
        try GoldenBytes.check(
            "handshake", version: PeerHello.version, lines: zip(names, frames).map(GoldenBytes.line)
        )
    }

    @Test("A reply from another protocol version is recognized, whatever its layout")
    func otherVersion() {
        #expect(PeerHelloReply(reading: PeerHello.magic + [9, 0, 77, 77])?.status == .wrongVersion)
    }

    @Test("The encoding of proxied streams is unchanged, and unknown fields are skipped")
    func proxiedStreams() throws {
        let control: [ProxyStreamFrame] = [
            .open(try Key("web"), 2, port: 3), .attach(AttachSocketName(number: 4), processID: 5),
            .accepted,
            .grantCredit(6), .releaseCredit(7), .responseComplete, .endOfStream, .reset, .api,
        ]
        func bytes(_ frame: ProxyStreamFrame) -> [UInt8] {
            var buffer = ByteBuffer()
            buffer.write(frame, of: 1)
            return Array(buffer: buffer)
        }
        for frame in control {
            var (extended, decoder) = (
                bytes(frame) + LaterFields.ignorable, ProxyStreamFrameDecoder()
            )
            // This is the last byte of the length.
            extended[12] += UInt8(LaterFields.ignorable.count)
            decoder.append(ByteBuffer(bytes: extended))
            #expect(try decoder.next()?.frame == frame)
        }
        try GoldenBytes.check(
            "proxy-frames", version: PeerHello.version, control + [.data(ByteBuffer(bytes: [8]))],
            bytes)
    }
}
