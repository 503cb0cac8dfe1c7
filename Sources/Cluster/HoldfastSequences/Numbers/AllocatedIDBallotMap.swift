import HoldfastCore
import HoldfastPaxos

/// Maps each allocated number of a sequence to the lowest ballot under which it was allocated.
///
/// The map is a state-based CRDT (Shapiro et al., "Conflict-free Replicated Data Types", 2011). A
/// merge keeps the lower ballot for each number, so the order in which partitions merge does not
/// matter (N5).
///
/// Consecutive numbers with the same ballot are stored as one span, even if they belong to
/// different hosts of a view.
struct AllocatedIDBallotMap: Hashable, Sendable {
    /// A range of consecutive numbers that were allocated under the same ballot.
    struct Span: Hashable, Sendable {
        var first: UInt64
        var last: UInt64
        var ballot: Ballot
    }

    /// The changes that a merge made to the map.
    struct Change {
        /// The numbers whose ballot was replaced by a lower one.
        var lowered: [ClosedRange<UInt64>] = []
        /// The first number of each span that was added, removed or modified.
        var touched: [UInt64] = []
    }

    private struct SpanStart: Hashable, Sendable {
        var first: UInt64
        var ballot: Ballot
    }

    /// The highest number that a sequence can allocate.
    ///
    /// Incrementing it cannot overflow.
    static let maximumNumber = Limits.counter

    /// The ballot of settled numbers.
    ///
    /// It is lower than every real ballot, so these numbers can never change owner (N8).
    static let settled = Ballot(counter: 0, incarnation: 0)

    /// The spans, keyed by their last number.
    private var spans = SortedMap<UInt64, SpanStart>()

    /// The count of allocated numbers.
    private(set) var count: UInt64 = 0

    /// The highest allocated number, or 0 if there is none.
    private(set) var last: UInt64 = 0

    /// Returns the span that contains `number`, or `nil` if the number is not allocated.
    func span(of number: UInt64) -> Span? {
        guard let span = self.spans(after: number - 1, limit: 1).first, span.first <= number
        else { return nil }
        return span
    }

    /// Returns up to `limit` spans that end after `number`, in ascending order.
    func spans(after number: UInt64, limit: Int) -> [Span] {
        var found: [Span] = []
        self.spans.walk(after: number) { last, start in
            found.append(Span(first: start.first, last: last, ballot: start.ballot))
            return found.count < limit
        }
        return found
    }

    /// Returns the lowest `count` unallocated numbers from `start` on.
    ///
    /// The result has fewer numbers if the sequence is exhausted.
    func free(from start: UInt64, count: Int) -> [ClosedRange<UInt64>] {
        var found: [ClosedRange<UInt64>] = []
        var next = start
        var missing = UInt64(count)
        func collect(before end: UInt64) {
            guard missing > 0, next < end else { return }
            let size = min(missing, end - next)
            found.append(next...(next + size - 1))
            missing -= size
        }
        self.spans.walk(after: start - 1) { last, span in
            collect(before: span.first)
            next = max(next, last + 1)
            return missing > 0
        }
        collect(before: Self.maximumNumber + 1)
        return found
    }

    /// Records that the numbers in `range` were allocated under `ballot`.
    ///
    /// Each number keeps its lowest ballot (N5).
    mutating func merge(_ range: ClosedRange<UInt64>, _ ballot: Ballot) -> Change {
        var change = Change()
        var old: [Span] = []
        // Include the adjacent spans, which may coalesce with the range.
        self.spans.walk(after: max(range.lowerBound, 2) - 2) { last, start in
            guard start.first <= range.upperBound + 1 else { return false }
            old.append(Span(first: start.first, last: last, ballot: start.ballot))
            return true
        }
        var new: [Span] = []
        func add(_ first: UInt64, _ last: UInt64, _ ballot: Ballot) {
            guard first <= last else { return }
            if let before = new.last, before.ballot == ballot, before.last + 1 == first {
                new[new.count - 1].last = last
            } else {
                new.append(Span(first: first, last: last, ballot: ballot))
            }
        }
        var next = range.lowerBound
        for span in old {
            add(span.first, min(span.last, range.lowerBound - 1), span.ballot)
            let first = max(span.first, range.lowerBound)
            let last = min(span.last, range.upperBound)
            if first <= last {
                self.count += first - next
                add(next, first - 1, ballot)
                // mutant n5LowestBallotWins: add(first, last, ballot)
                add(first, last, min(span.ballot, ballot))
                if ballot < span.ballot { change.lowered.append(first...last) }
                next = last + 1
            }
            if span.last > range.upperBound {
                self.count += range.upperBound + 1 - next
                add(next, range.upperBound, ballot)
                next = range.upperBound + 1
                add(max(span.first, next), span.last, span.ballot)
            }
        }
        self.count += range.upperBound + 1 - next
        add(next, range.upperBound, ballot)
        self.last = max(self.last, range.upperBound)
        invariant(
            new.allSatisfy { $0.ballot <= ballot || !range.overlaps($0.first...$0.last) },
            "N5: a merged number keeps its lowest ballot")
        self.replace(old, by: new, &change)
        return change
    }

    /// Marks all numbers that were allocated under a ballot below `ballot` as settled (N8).
    mutating func settle(before ballot: Ballot) -> Change {
        var change = Change()
        var old: [Span] = []
        self.spans.walk(after: nil) { last, start in
            old.append(Span(first: start.first, last: last, ballot: start.ballot))
            return true
        }
        var new: [Span] = []
        for span in old {
            let ballot = span.ballot < ballot ? Self.settled : span.ballot
            if let before = new.last, before.ballot == ballot, before.last + 1 == span.first {
                new[new.count - 1].last = span.last
            } else {
                new.append(Span(first: span.first, last: span.last, ballot: ballot))
            }
        }
        invariant(
            new.reduce(0) { $0 + ($1.last - $1.first + 1) } == self.count,
            "N8: settling keeps every number allocated")
        self.replace(old, by: new, &change)
        return change
    }

    private mutating func replace(_ old: [Span], by new: [Span], _ change: inout Change) {
        guard old != new else { return }
        let kept = Set(old).intersection(new)
        for span in old where !kept.contains(span) {
            self.spans[span.last] = nil
            change.touched.append(span.first)
        }
        for span in new where !kept.contains(span) {
            self.spans[span.last] = SpanStart(first: span.first, ballot: span.ballot)
            change.touched.append(span.first)
        }
    }
}
