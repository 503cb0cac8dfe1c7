package import HoldfastCore

/// The replicated record of a host's membership and of the data directory that represents it (M4).
///
/// The record is never garbage collected, so that a removed host cannot rejoin by itself.
package struct HostRecord: StoredRecord, Hashable, Sendable {
    package enum Status: UInt8, Hashable, Sendable, CaseIterable {
        case member = 1
        case removed = 2
    }

    /// A period in which a host accepts no new jobs.
    package struct Drain: Hashable, Sendable {
        /// The cluster time at which the drain ends, or `nil` if it lasts until an operator ends
        /// it.
        package var until: WallTime?

        package init(until: WallTime?) { self.until = until }
    }

    /// The data directory that represents the host.
    package var acceptor: AcceptorID
    package var status: Status
    /// The key that authenticates the host, or `nil` if it is still the key that identifies the
    /// data directory.
    package var key: Identifier128?
    /// The host's address when it joined.
    ///
    /// It is a hint for peers that have never heard from the host.
    package var address: String
    /// The cluster time at which the host joined or was removed, for display.
    package var since: WallTime
    /// The host's drain, or `nil` if the host accepts jobs.
    package var drain: Drain?
    /// The number of requests to drain the host, each of which retries the moves that have failed (C32).
    package var drainCount: UInt64 = 0
    /// Whether the host only votes, and never runs a job (M18).
    package var isWitness = false
    /// The fields of a later release, which a rewrite keeps.
    var unknownFields = UnknownFields()
    /// The nonce of the latest change, which lets a retry detect that it already succeeded (P9).
    package var lastRequest: Nonce
    /// The data directories that previously used this host name, oldest first.
    ///
    /// None of them is admitted again (M15).
    package var formerDirectories: [AcceptorID] = []

    /// The maximum number of former data directories that a host record keeps.
    ///
    /// An older directory can join again, but only with a valid invitation.
    package static let formerDirectoryLimit = 256

    package init(
        acceptor: AcceptorID, status: Status, key: Identifier128? = nil, address: String,
        since: WallTime, drain: Drain? = nil, lastRequest: Nonce
    ) {
        self.acceptor = acceptor
        self.status = status
        self.key = key
        self.address = address
        self.since = since
        self.drain = drain
        self.lastRequest = lastRequest
    }

    package var isMember: Bool { self.status == .member }

    /// Returns whether `directory` was removed or replaced.
    package func hasRetired(_ directory: AcceptorID) -> Bool {
        // mutant m15FormerIsNotReadmitted: self.acceptor == directory && !self.isMember
        self.acceptor == directory ? !self.isMember : self.formerDirectories.contains(directory)
    }

    /// Returns whether the host is drained at the cluster time `now`.
    package func isDrained(at now: WallTime) -> Bool {
        guard let drain = self.drain else { return false }
        return drain.until.map { $0 > now } ?? true
    }
}
