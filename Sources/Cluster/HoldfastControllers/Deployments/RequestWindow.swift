import HoldfastNode

/// Limits the requests in flight for one deployment, and lowers that limit when they time out.
///
/// A request's timeout includes the time that it waits behind the others.
struct RequestWindow: Sendable {
    private var size = 128
    private(set) var inFlight = 0

    /// Reserves room for a request, and returns `false` if there is none.
    mutating func reserve() -> Bool {
        guard self.inFlight < self.size else { return false }
        self.inFlight += 1
        return true
    }

    mutating func release(after response: NodeResponse) {
        self.inFlight -= 1
        if response.isTimeout { self.size = max(8, self.size / 2) }
    }
}

extension NodeResponse {
    var isTimeout: Bool {
        switch self {
        case .noQuorum, .unknown: true
        default: false
        }
    }
}
