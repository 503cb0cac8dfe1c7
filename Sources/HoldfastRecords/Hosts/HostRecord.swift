package import HoldfastCore

/// The value of the register of a host: whether it belongs to the cluster, and with which data
/// directory (M4).
///
/// It is never forgotten: a host that was removed must not come back by itself.
package struct HostRecord: Hashable, Sendable {
    package enum Standing: UInt8, Hashable, Sendable, CaseIterable {
        case member = 1
        case removed = 2
    }

    /// Until when a host takes no jobs.
    package struct Drain: Hashable, Sendable {
        /// By the cluster's time; `nil`: until somebody ends it.
        package var until: WallTime?

        package init(until: WallTime?) { self.until = until }
    }

    /// The data directory that speaks for the host.
    package var acceptor: AcceptorID
    package var standing: Standing
    /// The key that speaks for it; `nil`: the one that the directory is named by.
    package var key: Identifier128?
    /// Where the host listened when it joined: a hint for those that never heard it.
    package var address: String
    /// When it joined or was removed, by the cluster's time, for people.
    package var since: WallTime
    /// `nil`: it takes jobs.
    package var drain: Drain?
    /// The newest change, which tells a retry that it had won (P9).
    package var lastRequest: Nonce
    /// The data directories that had this name before, oldest first; none is admitted again (M15).
    package var former: [AcceptorID] = []

    /// The number of former directories that a record keeps.
    ///
    /// An older one can join again, but only with a valid invitation.
    package static let formerLimit = 256

    package init(
        acceptor: AcceptorID, standing: Standing, key: Identifier128? = nil, address: String,
        since: WallTime, drain: Drain? = nil, lastRequest: Nonce
    ) {
        self.acceptor = acceptor
        self.standing = standing
        self.key = key
        self.address = address
        self.since = since
        self.drain = drain
        self.lastRequest = lastRequest
    }

    package var isMember: Bool { self.standing == .member }

    /// Whether `directory` was removed or replaced.
    package func hasRetired(_ directory: AcceptorID) -> Bool {
        // mutant m15FormerStaysOut: self.acceptor == directory && !self.isMember
        self.acceptor == directory ? !self.isMember : self.former.contains(directory)
    }

    /// Whether the host takes no jobs at this time of the cluster.
    package func isDrained(at now: WallTime) -> Bool {
        guard let drain = self.drain else { return false }
        return drain.until.map { $0 > now } ?? true
    }
}
