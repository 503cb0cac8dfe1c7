import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// The cost of each kind of request.
///
/// Every change stores the whole record again, even if its condition fails.
extension WriteAdmission.Write {
    private static let overhead = WriteAdmission.writeOverhead
    /// The size of a holder or a waiter in the record of a lock.
    private static let participantBytes = 64
    /// The size up to which a value that ends with a process, host or lock is essential.
    ///
    /// An election publishes its leader in such a value.
    private static let boundValueBytes = 1024
    /// The number of times that a task is stored, in its own record and in that of its slot.
    private static let taskWrites = 5

    /// Acquiring and releasing a lock.
    static func lock(_ record: KeyRecord?) -> Self {
        let count = record?.lock.map { $0.holders.count + $0.waiters.count } ?? 0
        return Self(
            cost: 2 * (Self.overhead + count * Self.participantBytes), isEssential: true,
            isNew: record == nil)
    }

    static func put(_ size: Int, to key: Key, isBound: Bool, over record: EntryRecord?) -> Self {
        Self(
            cost: Self.overhead + max(size, record?.valueSize ?? 0),
            keptBytes: key.text.utf8.count + size,
            isEssential: isBound && size <= Self.boundValueBytes, isNew: record == nil)
    }

    /// A deletion with a fencing token leaves a record even if there was none.
    static func delete(_ key: Key, isFenced: Bool, over record: EntryRecord?) -> Self {
        Self(
            cost: Self.overhead + (record?.valueSize ?? 0),
            keptBytes: isFenced ? key.text.utf8.count : 0, isEssential: !isFenced,
            isNew: record == nil)
    }

    static func task(_ size: Int, isNew: Bool) -> Self {
        Self(
            cost: Self.taskWrites * (Self.overhead + size), keptBytes: isNew ? size : 0,
            isEssential: !isNew, isNew: isNew)
    }

    /// Taking numbers from an agreed sequence.
    static func numbers(isNew: Bool) -> Self {
        Self(
            cost: Self.overhead, keptBytes: isNew ? Limits.sequenceNameBytes : 0, isEssential: true,
            isNew: isNew)
    }

    /// The first use of a free sequence, which must not wait for a count by other hosts (N9).
    static var freeSequence: Self { Self(cost: Self.overhead, isEssential: true) }

    /// Defining jobs, which only operators can do.
    ///
    /// Existing jobs can be changed during a shortage.
    static func jobs(_ keys: [Key], in cache: ClusterCache) -> Self {
        let isNew = keys.contains { cache.keys[$0]?.record.job == nil }
        return Self(cost: keys.count * 4 * Self.overhead, isEssential: !isNew, isNew: isNew)
    }
}
