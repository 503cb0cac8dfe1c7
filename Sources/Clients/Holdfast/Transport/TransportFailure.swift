/// The reason why a request did not receive a complete response.
package enum TransportFailure: Error, Hashable, Sendable {
    case connectFailed(String, isForbidden: Bool)
    case truncated
    case timedOut(Duration)
    case responseTooLarge
    case malformed(String)
    case connectionLost(String)
    case cancelled

    /// Whether the client closed the connection, so that the agent sees a disconnect.
    var isClientInitiated: Bool {
        switch self {
        case .timedOut, .responseTooLarge, .malformed, .cancelled: true
        case .connectFailed, .truncated, .connectionLost: false
        }
    }
}

extension TransportFailure: CustomStringConvertible {
    package var description: String {
        switch self {
        case .connectFailed(let reason, _): reason
        case .truncated: "the connection closed before the response was complete"
        case .timedOut(let timeout): "no response within \(timeout)"
        case .responseTooLarge:
            "the response is larger than \(HTTPResponseBodyReader.maxResponseBytes) bytes"
        case .malformed(let reason), .connectionLost(let reason): reason
        case .cancelled: "the task was canceled"
        }
    }
}
