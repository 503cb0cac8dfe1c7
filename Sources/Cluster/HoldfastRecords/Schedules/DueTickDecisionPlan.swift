package import HoldfastCore

/// A host's proposal for deciding the ticks that are due.
///
/// It is computed from the calendar and checked against the record that the ballot finds.
///
/// A plan decides every tick later than `after` and up to `through`, in order.
package struct DueTickDecisionPlan: Hashable, Sendable {
    /// A range of consecutive ticks that were all missed for the same reason.
    package struct MissedRange: Hashable, Sendable {
        package var first: WallTime
        package var last: WallTime
        package var count: UInt32
        package var reason: TickOutcome.MissReason

        package init(first: WallTime, last: WallTime, count: UInt32, reason: TickOutcome.MissReason)
        {
            self.first = first
            self.last = last
            self.count = count
            self.reason = reason
        }
    }

    /// The generation of the job definition from which the plan was computed.
    package var generation: UInt64
    /// The last decided tick that the record must have for the plan to apply (C7).
    package var after: WallTime
    /// The ranges of missed ticks, in ascending order.
    ///
    /// They all precede the ticks in `due`.
    package var missed: [MissedRange]
    /// The ticks to run, in ascending order.
    ///
    /// There is more than one only if the job catches up on all missed ticks.
    package var due: [WallTime]
    /// The first tick that the plan leaves undecided, if there is one.
    package var next: WallTime?
    /// The tick of an attempt that ends before these ticks are decided, if it still has no process (C17).
    package var replacedAttempt: WallTime?

    package init(
        generation: UInt64, after: WallTime, missed: [MissedRange], due: [WallTime],
        next: WallTime? = nil
    ) {
        self.next = next
        self.generation = generation
        self.after = after
        self.missed = missed
        self.due = due
    }

    package var through: WallTime { self.due.last ?? self.missed.last?.last ?? self.after }

    /// Returns the plan for a job that cannot start, which leaves the due ticks undecided (C9, C17).
    package func waiting(for reason: TickOutcome.MissReason) -> DueTickDecisionPlan {
        var plan = self
        (plan.due, plan.next) = ([], self.due.first ?? self.next)
        for index in plan.missed.indices where plan.missed[index].reason == .noHost {
            plan.missed[index].reason = reason
        }
        return plan
    }

    /// Returns whether the plan gives all of its ticks through `time` the outcome "unknown" (R8).
    func marksUnknown(through time: WallTime) -> Bool {
        self.due.allSatisfy { $0 > time }
            && self.missed.allSatisfy { $0.first > time || $0.reason == .unknown }
    }

    /// Whether the plan is nonempty, and its ticks are in ascending order and later than `after`.
    package var isValid: Bool {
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
