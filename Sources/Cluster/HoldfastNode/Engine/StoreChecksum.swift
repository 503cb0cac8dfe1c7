import HoldfastCore
package import HoldfastEngine
import HoldfastSessions

/// The checksum of the rows that a voter has committed, and its comparison with the store (V4, V15).
struct StoreChecksum: Sendable {
    private var rows = BucketedMap<RegisterID, UInt64>()
    private(set) var total: UInt64 = 0

    /// The last key that the current pass has read, and the checksum of the rows up to it.
    private var pass: (last: [UInt8], sum: UInt64) = ([], 0)
    private var pageLimit = 64
    /// The monotonic time of the next page.
    private(set) var dueNanoseconds = Int64.min / 2
    private var matchCount = 0
    /// The difference that the latest pass has found, since when it has been the same, and since when there is one.
    private(set) var mismatch: (difference: UInt64, since: ClockReading, first: ClockReading)?

    /// Records a new value of a row, or its deletion.
    mutating func set(_ row: StoreRow?, for register: RegisterID) {
        let checksum = row?.checksum
        let change = (checksum ?? 0) &- (self.rows.updateValue(checksum, for: register) ?? 0)
        self.total &+= change
        if !self.pass.last.isEmpty, !self.pass.last.lexicographicallyPrecedes(register.storeKey) {
            self.pass.sum &+= change
        }
    }

    var nextPage: StoreCall { .list(after: self.pass.last, limit: self.pageLimit) }

    /// Makes the passes frequent again, because a restore may be in progress.
    mutating func suspectRestore(_ lease: LeaseSettings, _ outbox: Outbox) {
        self.matchCount = 0
        self.dueNanoseconds = min(
            self.dueNanoseconds, outbox.deadline(after: lease.heartbeatInterval))
    }

    /// Repeats a page later and with fewer rows, because it may have been too large.
    mutating func postponePage(_ lease: LeaseSettings, _ outbox: Outbox) {
        self.pageLimit = max(self.pageLimit / 2, 8)
        self.dueNanoseconds = outbox.deadline(after: lease.leaseDuration / 2)
    }

    /// Adds a page that was read together with the head of the latest commit, and returns whether it is the last.
    mutating func add(
        _ page: [StoreRow], latency: Duration, _ lease: LeaseSettings, _ outbox: Outbox
    ) -> Bool {
        self.pass.sum &+= page.checksum
        if page.count == self.pageLimit, let last = page.last {
            self.pass.last = last.key
            self.dueNanoseconds = outbox.deadline(
                after: max(lease.heartbeatInterval / 50, latency * 4))
            return false
        }
        let difference = self.pass.sum &- self.total
        if difference != self.mismatch?.difference {
            self.mismatch =
                difference == 0
                ? nil : (difference, outbox.now.clocks, self.mismatch?.first ?? outbox.now.clocks)
        }
        (self.pass, self.pageLimit) = (([], 0), 64)
        self.matchCount = difference == 0 ? min(self.matchCount + 1, 8) : 0
        self.dueNanoseconds = outbox.deadline(
            after: lease.heartbeatInterval * (1 << self.matchCount))
        return true
    }
}

extension StoreRow {
    /// A hash of the key and the value, which detects accidents but no forgery.
    package var checksum: UInt64 { Self.hash(self.value, after: Self.hash(self.key, after: 0)) }

    private static func hash(_ bytes: [UInt8], after start: UInt64) -> UInt64 {
        bytes.withUnsafeBytes { buffer in
            var (hash, offset) = (StableHash.mix(start &+ UInt64(buffer.count)), 0)
            while offset + 8 <= buffer.count {
                let word = buffer.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                hash = StableHash.mix(hash ^ word.littleEndian)
                offset += 8
            }
            return StableHash.mix(hash ^ buffer[offset...].reduce(1) { $0 << 8 | UInt64($1) })
        }
    }
}

extension [StoreRow] {
    /// The share of these rows in `StoreHead.checksum`.
    package var checksum: UInt64 { self.reduce(0) { $0 &+ $1.checksum } }
}
