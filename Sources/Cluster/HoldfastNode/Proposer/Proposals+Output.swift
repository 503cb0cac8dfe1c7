import HoldfastCore
import HoldfastPaxos

extension Proposals {
    /// A result of a proposer step that other components must handle, in the order returned.
    enum Output: Sendable {
        /// The promises of a majority report this as the newest record of the local session.
        case localSessionPromised(Accepted)
        /// The record is chosen.
        case learned(RegisterID, Accepted)
        /// A change has completed, and its outcome must be routed to its origin.
        case finished(ProposalOrigin, RegisterChangeOutcome)
        /// The proposer continues with this step after the preceding outputs were handled, so that
        /// their handlers can queue more changes for the same ballot.
        case resume(Step)
    }

    enum Step: Sendable {
        case start(RegisterID)
        case batch(RegisterID, found: Accepted?, isChosen: Bool)
        case propose(RegisterID, RegisterChangeBatcher.Draft, found: Accepted?, isChosen: Bool)
        case complete(RegisterID, Accepted?)
    }
}
