import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import TestSupport
import Testing

@Suite("Binary encoding of join requests and responses")
struct JoinEncodingTests {
    private static let admission = AdmissionRequest(
        host: name("h4"), acceptor: Identifier128(high: 1, low: 2), address: "127.0.0.1:7414")

    static let requests: [PeerJoinRequest] = [
        PeerJoinRequest(admission: Self.admission, leaseDuration: .seconds(6)),
        PeerJoinRequest(
            admission: AdmissionRequest(
                host: name("h4"), acceptor: Identifier128(high: 1, low: 2), address: "",
                replaces: name("h3")),
            leaseDuration: .seconds(600), cluster: Identifier128(high: 3, low: 4)),
    ]

    static let responses: [PeerJoinResponse] = [
        .admitted(
            JoinGrant(
                configuration: EncodingSamples.configuration,
                members: [
                    Member(
                        host: name("h1"), acceptor: Identifier128(high: 5, low: 6),
                        address: "[::1]:7411")
                ])),
        .refused(JoinRefusal(reason: "it rains", hint: "wait", exitStatus: 75)),
    ]

    @Test("The encoding of join messages is unchanged")
    func goldenBytes() throws {
        try GoldenBytes.check(
            "join-request", version: Self.requests[0].bytes[0], Self.requests, \.bytes)
        try GoldenBytes.check(
            "join-response", version: Self.responses[0].bytes[0], Self.responses, \.bytes)
    }

    @Test("Join messages survive a round trip, and are rejected if truncated or extended")
    func roundTrip() throws {
        for request in Self.requests {
            let bytes = request.bytes
            #expect(try PeerJoinRequest(bytes: bytes) == request)
            for count in bytes.indices {
                #expect(throws: WireFormatError.self) {
                    try PeerJoinRequest(bytes: Array(bytes.prefix(count)))
                }
            }
            #expect(throws: WireFormatError.trailing) { try PeerJoinRequest(bytes: bytes + [0]) }
        }
        for response in Self.responses {
            let bytes = response.bytes
            #expect(try PeerJoinResponse(bytes: bytes) == response)
            for count in bytes.indices {
                #expect(throws: WireFormatError.self) {
                    try PeerJoinResponse(bytes: Array(bytes.prefix(count)))
                }
            }
            #expect(throws: WireFormatError.trailing) { try PeerJoinResponse(bytes: bytes + [0]) }
        }
    }
}
