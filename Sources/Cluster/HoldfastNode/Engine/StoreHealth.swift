package import HoldfastCore
package import HoldfastEngine
package import HoldfastPaxos

/// The state of a cluster's external store, as one host sees it.
package struct StoreHealth: Hashable, Sendable {
    /// The reason why this host can neither vote nor take over.
    package enum Problem: Hashable, Sendable {
        /// The host configuration does not name the cluster's engine.
        case notConfigured
        case failed(StoreError)
        /// The store has no head for this cluster (V7).
        case empty
        /// The head belongs to another cluster, or cannot be decoded.
        case foreign
        /// The store has lost commits (V7).
        case restored
        /// The voter has stopped committing, and its head does not name this host as a standby (V12).
        case notStandby
        /// The rows do not have the checksum that the head names (V4).
        case mismatched
        /// The voter has not finished writing all rows again (V13).
        case incomplete

        /// Whether data is missing, so that it takes a restore, a repair or a recovery.
        package var isLoss: Bool { [.empty, .restored, .mismatched, .incomplete].contains(self) }
    }

    /// A period in which nothing could be decided because of the store.
    package struct PastOutage: Hashable, Sendable {
        package var duration: Duration
        /// The time since its end.
        package var age: Duration
    }

    package var problem: Problem?
    /// The time since this host last found the store in order, or zero if it has no problem.
    package var problemDuration = Duration.zero
    /// The time that the latest successful call took, or `nil` before the first one.
    package var latency: Duration?
    /// The time that the voter's recent commits took (V11).
    package var commitTime = Duration.zero
    /// The server's warning about the latest successful call, if any.
    package var warning: String?
    /// The number of commits that this agent has made.
    package var commitCount: UInt64 = 0
    /// The number of this agent's calls that failed or timed out.
    package var failureCount: UInt64 = 0
    /// The members other than the voter that have a session and reach the store, sorted by name.
    package var standbys: [HostName] = []
    /// The time for which the voter has been unable to commit, or `nil` if it is at most slow (V12).
    package var outage: Duration?
    /// A standby that the voter cannot reach, so that an outage would freeze all jobs.
    package var missingStandby: HostName?
    /// The latest outage that has ended and lasted for at least a lease.
    package var lastOutage: PastOutage?

    package init(problem: Problem? = nil) { self.problem = problem }
}

extension StoreHealth.Problem {
    /// Returns a description for operators.
    package func text(of engine: Engine) -> String {
        switch self {
        case .notConfigured: "the host configuration has no 'engine' for \(engine)"
        case .failed(let error): error.reason
        case .empty: "\(engine) has no data of this cluster"
        case .foreign: "\(engine) has the data of another cluster in this cluster's place"
        case .mismatched:
            "the rows in \(engine) do not match their checksum, as happens while a restore is incomplete"
        case .incomplete: "the voter has not finished writing its data to \(engine)"
        case .notStandby:
            "this host cannot take over, because the voter has not recorded it as a standby"
        case .restored where engine == .postgresql:
            "\(engine) has lost changes, as it does when a backup is restored or a lagging standby "
                + "is promoted"
        case .restored: "\(engine) has lost changes, as it does when a snapshot is restored"
        }
    }
}
