internal import HoldfastCore
internal import HoldfastPaxos
internal import HoldfastRecords

extension Learner.Update {
    /// Whether the update changes only a user's value or a lock, so that no job, queue or
    /// controller depends on it.
    package var concernsOnlyClients: Bool {
        switch self {
        case .entry(let entry, _, _): !entry.bucket.isInternal
        case .key(_, let before, let now):
            now.record.hasNoJobState && before?.hasNoJobState != false
                && now.record.lastOutcome?.token == before?.lastOutcome?.token
        case .session, .host, .nextConfiguration, .unreadable: false
        }
    }
}

extension KeyRecord {
    fileprivate var hasNoJobState: Bool {
        self.job == nil && self.holder == nil && self.mark?.isClosed != false
    }
}

extension Learner.Chosen where Record == KeyRecord {
    /// Returns whether this record rules out a local holding, because it is not older and names another holder or none (C1).
    ///
    /// It does not trust that tokens are unique and never decrease, which bounds the harm of a fault in consensus.
    ///
    /// - Parameters:
    ///   - token: The token of the holding, which is the counter of the ballot that granted it (P12).
    ///   - session: The local session.
    ///   - nonce: The nonce of the holding, or `nil` if it is not known.
    /// - Returns: `true` if the holder must be stopped.
    func excludes(_ token: Token, of session: SessionID, nonce: Nonce?) -> Bool {
        let record = self.record
        guard record.token >= token || self.ballot.counter > token else { return false }
        if let holder = record.holder, record.token == token {
            return holder.session != session || holder.nonce != nonce ?? holder.nonce
        }
        guard let entry = record.lock?.holders.first(where: { $0.token == token })?.queueEntry
        else { return true }
        return entry.session != session || entry.nonce != nonce ?? entry.nonce
    }
}
