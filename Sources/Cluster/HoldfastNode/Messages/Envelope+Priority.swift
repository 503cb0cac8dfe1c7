import HoldfastCore
import HoldfastPaxos

extension Envelope {
    /// The order in which the envelopes that wait for one link are sent (P18).
    package enum Priority: Sendable {
        /// A lease depends on the envelope, and no user chooses its size.
        case lease
        case normal
        /// The envelope may be large, and no ballot waits for it.
        case bulk
    }

    /// The priority of the first message, because only messages of normal priority share an envelope.
    package var priority: Priority {
        switch self.messages[0] {
        case .heartbeat, .heartbeatAcknowledged, .heartbeatRefused, .probe, .probeResponse,
            .preClose,
            .preCloseResponse, .standbyPromiseRequest, .standbyPromise, .storeInquiry,
            .storeInquiryResponse, .clock:
            .lease
        // A voter renews no lease until it has verified its disk and activated the newest version.
        case .watermarkRequest, .watermarkResponse, .configuration, .transferRequest, .activated:
            .lease
        case .prepare(_, let register, _), .accept(_, let register, _, _), .read(_, let register):
            register.isKeyOrEntry ? .normal : .lease
        case .chosen(let register, let accepted), .acceptChosen(_, let register, let accepted):
            !register.isKeyOrEntry ? .lease : register.isEntry && accepted.isLarge ? .bulk : .normal
        case .relay, .listKeysResponse: .bulk
        default: .normal
        }
    }
}

extension Accepted {
    /// The size in bytes above which a record is sent sparingly (P18).
    static let largeBytes = 4096

    var isLarge: Bool { self.value.count > Self.largeBytes }
}
