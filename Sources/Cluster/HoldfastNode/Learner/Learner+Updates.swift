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
        self.job == nil && self.task == nil && self.holder == nil && self.mark?.isClosed != false
    }
}
