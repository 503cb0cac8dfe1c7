/// The reason why this host closed a peer connection.
package enum PeerConnectionCloseReason: Hashable, Sendable, CustomStringConvertible {
    /// The first frame was not a valid hello, or did not arrive in time.
    case missingHello
    /// Too many handshakes or one-shot requests are in progress.
    case tooManyConnections
    /// The connection did not start with a TLS handshake.
    case notTLS
    /// The hello was rejected with the given status.
    case helloRejected(PeerHelloStatus)
    /// A frame was empty or exceeded the size limit.
    case invalidLength(UInt32)
    /// A frame's checksum did not match, so the frame was corrupted in transit.
    case checksumMismatch
    /// The connection ended in the middle of a frame.
    case truncated
    /// A host that this host dialed sent data other than a valid reply to the hello.
    case invalidHelloReply

    package var description: String {
        switch self {
        case .missingHello: "the client did not send a Holdfast handshake"
        case .tooManyConnections: "too many connections are waiting for a handshake"
        case .notTLS: "the connection does not use TLS"
        case .helloRejected(let status): status.description
        case .invalidLength(let length): "invalid frame length: \(length) bytes"
        case .checksumMismatch: "frame checksum mismatch"
        case .truncated: "the connection closed in the middle of a frame"
        case .invalidHelloReply: "the peer sent an invalid handshake reply"
        }
    }
}
