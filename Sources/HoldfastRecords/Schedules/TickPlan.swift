package import HoldfastCore

/// A host's proposal for the ticks that are due: computed from the calendar, checked against the
/// record that the ballot finds.
///
/// It decides every tick of the rule after `after` and up to `through`, in order.
package struct TickPlan: Hashable, Sendable {
    /// Ticks in a row that do not run, all for one reason.
    package struct Missed: Hashable, Sendable {
        package var first: WallTime
        package var last: WallTime
        package var count: UInt32
        package var why: TickFate.Miss

        package init(first: WallTime, last: WallTime, count: UInt32, why: TickFate.Miss) {
            self.first = first
            self.last = last
            self.count = count
            self.why = why
        }
    }

    /// The generation of the job whose rule was read.
    package var generation: UInt64
    /// The tick that the record must name as the last decided one (C7).
    package var after: WallTime
    /// Ascending, before all of `due`.
    package var missed: [Missed]
    /// Ascending, the last one is `through`; several only where the job makes all missed ticks
    /// good.
    package var due: [WallTime]

    package init(generation: UInt64, after: WallTime, missed: [Missed], due: [WallTime]) {
        self.generation = generation
        self.after = after
        self.missed = missed
        self.due = due
    }

    package var through: WallTime { self.due.last ?? self.missed.last?.last ?? self.after }

    /// Whether the plan gives all of its ticks through `time` the fate "unknown" (R8).
    func leavesUnknown(through time: WallTime) -> Bool {
        self.due.allSatisfy { $0 > time }
            && self.missed.allSatisfy { $0.first > time || $0.why == .unknown }
    }

    /// Whether its ticks are in their order, after `after` and without a contradiction.
    package var isSound: Bool {
        var last = self.after
        for missed in self.missed {
            guard last < missed.first, missed.first <= missed.last, missed.count > 0 else {
                return false
            }
            last = missed.last
        }
        for tick in self.due {
            guard last < tick else { return false }
            last = tick
        }
        return !self.missed.isEmpty || !self.due.isEmpty
    }
}
