package import HoldfastCore

/// The maximum number of attempts that a queue assigns in any period of a given length (C27).
package struct RateLimit: Hashable, Sendable, CustomStringConvertible {
    package static let counts: ClosedRange<UInt32> = 1...1_000_000
    package static let periods = Duration.seconds(1)...Duration.seconds(31 * 86_400)

    package var count: UInt32
    package var period: Duration

    package init(count: UInt32, period: Duration) { (self.count, self.period) = (count, period) }

    /// The limit as it is written in a jobs file, such as `100/1m`.
    package var description: String { "\(self.count)/\(DurationFormat.format(self.period))" }

    fileprivate var periodMilliseconds: Int64 { self.period.wholeNanoseconds / 1_000_000 }
}

/// A sliding-window log of the permits that a queue's dispatchers have taken (C27).
///
/// It is stored as one entry per queue, and changes only by compare-and-swap.
package struct PermitLog: StoredRecord, Hashable, Sendable {
    private struct Batch: Hashable, Sendable {
        /// The cluster time of the batch's latest permit.
        var time: WallTime
        var count: UInt32
    }

    /// The number of parts of a period, each of which has at most one batch.
    ///
    /// It bounds the size of the log. A permit counts for at most one part too long.
    private static let partCount: Int64 = 32
    private static let batchLimit = 128
    private static let format: UInt8 = 1

    /// The batches, oldest first.
    private var batches: [Batch] = []
    /// The fields of a later release, which a rewrite keeps.
    private var unknownFields = UnknownFields()

    package init() {}

    /// Decodes the log in `record`, which is empty if the entry has no value.
    package init(_ record: EntryRecord?) {
        self = record?.value(as: Self.self) ?? PermitLog()
    }

    package static func entry(of queue: Key) -> EntryID { EntryID(bucket: .permits, key: queue) }

    private func batches(within limit: RateLimit, at now: WallTime) -> [Batch] {
        // Permits from a clock that was far ahead would block the queue until that time arrives.
        self.batches.filter {
            abs(now.milliseconds - $0.time.milliseconds) < limit.periodMilliseconds
        }
    }

    /// Returns how many permits can be taken at the cluster time `now`.
    package func availableCount(_ limit: RateLimit, at now: WallTime) -> Int {
        // mutant c27PermitsAreCounted: 0
        let taken = self.batches(within: limit, at: now).reduce(0) { $0 + Int($1.count) }
        return max(0, Int(limit.count) - taken)
    }

    /// Returns the cluster time of the next permit, or `nil` if one is available at `now`.
    package func nextPermit(_ limit: RateLimit, at now: WallTime) -> WallTime? {
        var taken = 0
        for batch in self.batches(within: limit, at: now).reversed() {
            taken += Int(batch.count)
            guard taken >= limit.count else { continue }
            return WallTime(milliseconds: batch.time.milliseconds + limit.periodMilliseconds)
        }
        return nil
    }

    /// Records that `count` permits were taken at `now`, and discards the permits that have expired.
    package mutating func take(_ count: Int, _ limit: RateLimit, at now: WallTime) {
        let all = self.batches(within: limit, at: now) + [Batch(time: now, count: UInt32(count))]
        let part = max(1, limit.periodMilliseconds / Self.partCount)
        self.batches = []
        for var batch in all.sorted(by: { $0.time < $1.time }) {
            if self.batches.last.map({ $0.time.milliseconds / part })
                == batch.time.milliseconds / part
            {
                batch.count += self.batches.removeLast().count
            }
            self.batches.append(batch)
        }
    }

    // MARK: Encoding

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(list: self.batches) {
            $0.write($1.time)
            $0.write($1.count)
        }
        out.write(self.unknownFields)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.batches = try input.list(limit: Self.batchLimit) { (r) throws(WireFormatError) in
            Batch(time: try r.wallTime(), count: try r.integer(in: RateLimit.counts))
        }
        self.unknownFields = try input.finishWithUnknownFields()
    }
}

extension ByteCodec<RateLimit> {
    static let rateLimit = Self {
        $0.write($1.count)
        $0.write($1.period)
    } read: { (r) throws(WireFormatError) in
        let limit = RateLimit(
            count: try r.integer(in: RateLimit.counts), period: try r.configuredDuration())
        guard RateLimit.periods.contains(limit.period) else { throw .unknown }
        return limit
    }
}
