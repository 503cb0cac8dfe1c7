import NIOCore

/// Throttles users who lock new names faster than the cluster collects their tombstones (C13).
///
/// Every released lock leaves a tombstone on the voters. Without a limit, one user could determine
/// their memory use and the duration of a scan over all keys.
struct LockNameThrottle {
    /// The number of key tombstones above which the throttle applies.
    static let tombstoneLimit = 65_536

    private var users: Set<UInt32> = []
    private var windowEnd = NIODeadline.distantPast

    /// Returns whether `user` may lock a name that has no record.
    ///
    /// Above the tombstone limit, each user gets one new name per second.
    mutating func admit(_ user: UInt32, tombstones: Int, records: Int, at now: NIODeadline) -> Bool
    {
        // Tombstones are collected only once they make up a quarter of all records (X1).
        guard tombstones > max(Self.tombstoneLimit, records / 2) else { return true }
        if now >= self.windowEnd { (self.users, self.windowEnd) = ([], now + .seconds(1)) }
        return self.users.insert(user).inserted
    }
}
