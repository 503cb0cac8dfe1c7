package import HoldfastCore

/// A change function for the register that stores a host's session.
package enum SessionChange: Hashable, Sendable {
    /// Opens a session.
    ///
    /// Only the host itself does this, and only after the close of its previous session is known to
    /// be chosen (S1).
    case open(epoch: Epoch, nonce: Nonce, SessionHostMetadata)
    /// Updates the host's metadata in its open session.
    case updateDetails(epoch: Epoch, nonce: Nonce, SessionHostMetadata)
    case close(epoch: Epoch, nonce: Nonce, SessionCloseReason)

    package enum Result: Hashable, Sendable {
        case write(SessionRecord)
        case keep(Refusal)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        case already = 1
        /// The register has an open session that belongs to another process (S12) or has not been
        /// closed yet.
        case open = 2
        /// The epoch of a new session is not above the stored epoch, or the change names a session
        /// other than the stored one.
        case wrongEpoch = 3
        /// The close of the previous session is not known to be chosen, so it must be written back
        /// first (S1 °).
        case closingNotChosen = 4
    }

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameters:
    ///   - record: The current record, or `nil` if the register is empty.
    ///   - isChosen: Whether `record` is known to be chosen (P8).
    /// - Returns: The record to propose, or the reason why the register stays unchanged.
    package func apply(to record: SessionRecord?, isChosen: Bool) -> Result {
        switch self {
        case .open(let epoch, let nonce, let details):
            let next = SessionRecord(epoch: epoch, nonce: nonce, phase: .open(details))
            guard let record else {
                return epoch > 0 ? .write(next) : .keep(.wrongEpoch)
            }
            // mutant s1PreviousIsClosed: false
            if record.isOpen {
                let isOurs = record.epoch == epoch && record.nonce == nonce
                return .keep(isOurs ? .already : .open)
            }
            // Epochs may be skipped. A skipped epoch was never opened and never will be.
            // mutant s1EpochsRise: true
            guard epoch > record.epoch else { return .keep(.wrongEpoch) }
            // S1 °: a close that only a minority has accepted could still be undone.
            // mutant s1CloseIsChosen: true
            guard isChosen else { return .keep(.closingNotChosen) }
            return .write(next)
        case .updateDetails(let epoch, let nonce, let details):
            guard var record, record.epoch == epoch, record.nonce == nonce, record.isOpen else {
                return .keep(.wrongEpoch)
            }
            record.phase = .open(details)
            return .write(record)
        case .close(let epoch, let nonce, let reason):
            guard let record, record.epoch == epoch, record.nonce == nonce else {
                return .keep(.wrongEpoch)
            }
            // S2 °: a close is final, regardless of its reason.
            // mutant s2ClosedIsFinal: true
            guard record.isOpen else { return .keep(.already) }
            var closed = record
            closed.phase = .closed(reason)
            (closed.formerLabels, closed.formerRelease) = (record.labels, record.release)
            closed.formerTimeZone = record.timeZone
            return .write(closed)
        }
    }

    /// Returns whether `record` shows that this change was already applied (P9).
    package func isApplied(in record: SessionRecord?) -> Bool {
        guard let record else { return false }
        switch self {
        case .open(let epoch, let nonce, _):
            return record.epoch == epoch && record.nonce == nonce && record.isOpen
        case .updateDetails(let epoch, let nonce, let details):
            return record.epoch == epoch && record.nonce == nonce && record.details == details
        case .close(let epoch, let nonce, _):
            return record.epoch == epoch && record.nonce == nonce && !record.isOpen
        }
    }
}
