package import HoldfastCore

/// An action and its outcome in the audit trail.
///
/// The server adds the user.
///
/// Ordinary users can read the trail, so a record never contains a command, an environment, a value
/// or an invitation.
package struct AuditRecord: Hashable, Sendable {
    package enum Outcome: String, Hashable, Sendable {
        case done
        /// The action started and will complete in the background.
        case started
        /// The change was proposed but not confirmed, so it may still take effect.
        case unknown = "outcome unknown"
        /// An action with several steps failed, and its first steps may have taken effect.
        case failed
    }

    /// A class of audit records with a similar rate, which determines where they are stored.
    package enum Category: Hashable, Sendable {
        /// Changes to jobs or to the cluster, and backups.
        case change
        /// Queue tasks that are added, retried or deleted, and connections to attached runs.
        case task
        /// Key-value writes and sequence allocations, which are recorded only if the host
        /// configuration enables it.
        case value
    }

    /// The action as a CLI subcommand, such as `stop` or `queue add ID`.
    package var action: String
    /// The job, lock or queue that the action applies to.
    package var key: Key?
    package var outcome: Outcome
    package var category: Category

    package init(
        _ action: String, key: Key? = nil, _ outcome: Outcome, category: Category = .change
    ) {
        self.action = action
        self.key = key
        self.outcome = outcome
        self.category = category
    }
}

/// Writes the audit records of one request, attributed to the client that sent it.
///
/// A service records a change as soon as the outcome is known, even if the client has disconnected.
/// Requests that are rejected or change nothing are not recorded.
package struct Auditor {
    /// An auditor that discards all records, for work that the agent starts without a user.
    package static var disabled: Self { Self { _ in } }

    package let record: (AuditRecord) -> Void

    package init(record: @escaping (AuditRecord) -> Void) { self.record = record }
}
