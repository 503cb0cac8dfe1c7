import HoldfastCore
package import HoldfastRecords

/// Limits on the locks that unprivileged users hold or wait for on one host (C13).
///
/// Every lock request occupies one of the guard's `Limits.runCount` slots, which jobs need too.
package struct LockQuota: Hashable, Sendable {
    package var perUser = 1024
    package var allUsers = 4096

    package init() {}
}

/// The number of lock attempts on this host, by owner.
package struct LockAttemptCounts: Sendable {
    package enum QuotaStatus: Equatable {
        case withinQuota
        case exceeded(LockRefusal)
        /// The result depends on adopted locks whose records have not been read yet.
        case undecided
    }

    private var byUser: [UInt32: Int] = [:]
    private var unprivileged = 0
    private var unknown = 0

    package init() {}

    /// Adds `count` attempts, which may be negative, to the usage of `owner`.
    ///
    /// A `nil` owner is unknown.
    package mutating func add(_ count: Int, of owner: LockOwner?) {
        guard let owner else { return self.unknown += count }
        guard !owner.isPrivileged else { return }
        self.unprivileged += count
        let total = self.byUser[owner.userID, default: 0] + count
        self.byUser[owner.userID] = total == 0 ? nil : total
    }

    /// Checks whether an attempt of `owner`, which is already counted, is within the quota.
    package func check(_ owner: LockOwner, against quota: LockQuota) -> QuotaStatus {
        guard !owner.isPrivileged else { return .withinQuota }
        let userCount = self.byUser[owner.userID, default: 0]
        // mutant c13UserQuota: true
        guard userCount <= quota.perUser else { return .exceeded(.userQuota(quota.perUser)) }
        // mutant c13SharedQuota: true
        guard self.unprivileged <= quota.allUsers else {
            return .exceeded(.sharedQuota(quota.allUsers))
        }
        let headroom = min(quota.perUser - userCount, quota.allUsers - self.unprivileged)
        return self.unknown <= headroom ? .withinQuota : .undecided
    }
}
