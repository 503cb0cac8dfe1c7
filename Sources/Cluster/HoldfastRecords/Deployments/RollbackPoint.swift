package import HoldfastCore

/// The moment to which `undo` and a revert take a job or a pool back (C37).
///
/// Deployment n has the position 2n. A user's deletion has the odd position after the latest deployment.
package struct RollbackPoint: Hashable, Comparable, Sendable {
    /// The position of the change that has chosen the point.
    package var chosenAt: UInt64
    /// A rollback restores what the jobs had just before this position.
    package var base: UInt64

    package init(at position: UInt64) { (self.chosenAt, self.base) = (position, position) }
    package init(before deployment: UInt64) { self.init(at: 2 * deployment) }

    /// The greatest point of a pool's instances counts: the latest choice, and of equally late ones the oldest base.
    package static func < (left: Self, right: Self) -> Bool {
        (left.chosenAt, right.base) < (right.chosenAt, left.base)
    }

    static let codec = ByteCodec<Self> {
        $0.writeVarint($1.chosenAt)
        $0.writeVarint($1.base)
    } read: { (r) throws(WireFormatError) in
        var point = Self(at: try r.varint())
        point.base = try r.varint()
        return point
    }
}

extension KeyRecord {
    /// The job's own rollback point, which is by default the moment before its revision was installed.
    ///
    /// The point of an open mark counts, so a mark that may be uncommitted must be closed first.
    package var rollbackPoint: RollbackPoint? {
        guard let release = self.job?.revision?.lineage.release else { return nil }
        return [RollbackPoint(before: release), self.mark?.point, self.mark?.earlierPoint]
            .compactMap(\.self).max()
    }

    /// Returns whether the next change may make the present definition the rollback point.
    package func isSound(tasks: TaskIndex?, at now: WallTime) -> Bool {
        // mutant c37BehindIsPassedOver: true
        let isCurrent = self.mark?.isBehind != true
        // mutant c37FailedIsPassedOver: isCurrent
        return isCurrent && self.revisionStatus(tasks: tasks, at: now) != .failed
    }
}
