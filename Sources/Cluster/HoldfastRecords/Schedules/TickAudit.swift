internal import HoldfastCalendar
package import HoldfastCore

/// Checks the tick history of scheduled jobs for duplicates, gaps and overlapping runs (C7).
///
/// Each tick must have one outcome, no tick may be missing, and fencing tokens must increase from
/// run to run. None of these checks trusts a clock. A key is claimed only after the previous
/// holding has an outcome, so increasing tokens show that no two holdings overlapped.
package struct TickAudit: Sendable {
    package struct Finding: Hashable, Sendable {
        package var key: Key
        package var text: String
    }

    /// The maximum number of findings to report for one key.
    ///
    /// Further findings would be repetitive.
    private static let findingsPerKey = 20
    /// The maximum number of ticks in ranges that are counted individually for one key.
    ///
    /// Beyond it, the recorded counts are trusted.
    private static let countedTickLimit = 20_000

    private let since: WallTime?
    package private(set) var schedules = 0
    package private(set) var ticks: UInt64 = 0
    package private(set) var runs: UInt64 = 0
    package private(set) var skipped: UInt64 = 0
    package private(set) var missed: UInt64 = 0
    /// The number of schedules whose ticks this host cannot compute, so that gaps go undetected.
    package private(set) var uncomputed = 0
    package private(set) var findings: [Finding] = []
    private var currentKeyFindingCount = 0

    /// Creates an empty audit.
    ///
    /// - Parameter since: The earliest tick to check, or `nil` to check the whole history.
    package init(since: WallTime? = nil) {
        self.since = since
    }

    /// Checks the tick history of one job.
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - record: The chosen record of the key.
    ///   - calendar: The job's calendar, or `nil` if this host cannot compute its ticks.
    package mutating func check(_ key: Key, _ record: KeyRecord, _ calendar: TickCalendar?) {
        guard let state = record.schedule else { return }
        self.schedules += 1
        self.currentKeyFindingCount = 0
        let outcomes = state.outcomes.filter { outcome in
            self.since.map { outcome.last >= $0 } ?? true
        }
        self.count(outcomes)
        self.checkTokens(key, outcomes, record)
        self.checkNoDuplicates(key, outcomes, state)
        guard let schedule = record.job?.spec.schedule else { return }
        if let calendar, calendar.definition == schedule {
            self.checkNoGaps(key, outcomes, state, calendar)
        } else {
            self.uncomputed += 1
        }
    }

    /// Adds outcomes to the totals, without checking them.
    package mutating func count(_ outcomes: [TickOutcome]) {
        for outcome in outcomes where self.since.map({ outcome.last >= $0 }) ?? true {
            self.ticks += UInt64(outcome.count)
            switch outcome.kind {
            case .ended: self.runs += 1
            case .skipped: self.skipped += UInt64(outcome.count)
            case .missed: self.missed += UInt64(outcome.count)
            case .redefined: break
            }
        }
    }

    /// Adds a finding if the schedule runs no ticks because the clock was set back.
    package mutating func checkBlock(of key: Key, _ record: KeyRecord, at now: WallTime) {
        if let until = record.scheduleBlockedUntil(at: now) {
            self.addFinding(key, KeyRecord.blockedText(until))
        }
    }

    /// Sorts the findings by key, so that the result does not depend on the order of the checks.
    package mutating func sort() {
        self.findings = self.findings.enumerated().sorted {
            ($0.element.key, $0.offset) < ($1.element.key, $1.offset)
        }.map(\.element)
    }

    private mutating func addFinding(_ key: Key, _ text: String) {
        self.currentKeyFindingCount += 1
        if self.currentKeyFindingCount > Self.findingsPerKey { return }
        let isLast = self.currentKeyFindingCount == Self.findingsPerKey
        self.findings.append(
            Finding(key: key, text: isLast ? text + " (further findings omitted)" : text))
    }

    /// Checks that each run has a higher fencing token than the previous run.
    private mutating func checkTokens(_ key: Key, _ outcomes: [TickOutcome], _ record: KeyRecord) {
        var last: TickRunResult?
        for outcome in outcomes {
            guard case .ended(let result) = outcome.kind else { continue }
            defer { last = result }
            guard let previous = last, result.token <= previous.token else { continue }
            self.addFinding(
                key,
                "fencing token \(result.token) of tick \(Self.text(outcome.first)) is not "
                    + "higher than the previous run's token \(previous.token)")
        }
        if let last, last.token > record.token {
            self.addFinding(
                key,
                "fencing token \(last.token) is higher than the job's latest token "
                    + "\(record.token)")
        }
    }

    /// Checks that no tick has two outcomes.
    ///
    /// The history is checked separately after each restart of the schedule, because `resume`
    /// repeats tick times after the clock was set back.
    private mutating func checkNoDuplicates(
        _ key: Key, _ outcomes: [TickOutcome], _ state: ScheduleState
    ) {
        let segments = outcomes.split(omittingEmptySubsequences: false) {
            $0.kind == .redefined && $0.first == $0.last
        }
        for segment in segments.dropLast() { self.checkNoDuplicates(key, segment, pending: []) }
        if let last = segments.last {
            self.checkNoDuplicates(key, last, pending: state.pendingTicks)
        }
    }

    private mutating func checkNoDuplicates(
        _ key: Key, _ outcomes: ArraySlice<TickOutcome>, pending: [WallTime]
    ) {
        let single = outcomes.filter { !$0.isManual && $0.count == 1 }.map(\.first)
        let ticks = (single + pending).sorted()
        for (tick, next) in zip(ticks, ticks.dropFirst()) where tick == next {
            self.addFinding(key, "tick \(Self.text(tick)) has two outcomes")
        }
        let ranges = outcomes.filter { $0.count > 1 }.sorted { $0.first < $1.first }
        for (range, next) in zip(ranges, ranges.dropFirst()) where next.first <= range.last {
            self.addFinding(
                key,
                "the tick ranges that start at \(Self.text(range.first)) and "
                    + "\(Self.text(next.first)) overlap")
        }
        var index = 0
        for range in ranges {
            while index < ticks.count, ticks[index] < range.first { index += 1 }
            while index < ticks.count, ticks[index] <= range.last {
                self.addFinding(
                    key,
                    "tick \(Self.text(ticks[index])) is recorded both individually and in a range")
                index += 1
            }
        }
    }

    /// Checks that every decided tick in the retained history is accounted for, and that each range
    /// of ticks has the recorded count.
    private mutating func checkNoGaps(
        _ key: Key, _ outcomes: [TickOutcome], _ state: ScheduleState, _ calendar: TickCalendar
    ) {
        var known = outcomes.filter { !$0.isManual && $0.count > 0 && $0.last > state.since }
        known += state.pendingTicks.filter { $0 > state.since }.map {
            TickOutcome($0, .skipped(.overlap))
        }
        known.sort { $0.first < $1.first }
        let from = self.start(of: state)
        var index = 0
        var counted: UInt32 = 0
        var cursor = from
        var budget = Self.countedTickLimit
        while self.currentKeyFindingCount < Self.findingsPerKey,
            let tick = calendar.next(after: cursor),
            tick <= state.decidedThrough
        {
            cursor = tick
            while index < known.count, known[index].last < tick { index += 1 }
            guard index < known.count, known[index].first <= tick else {
                self.addFinding(key, "tick \(Self.text(tick)) was processed but has no outcome")
                continue
            }
            let range = known[index]
            guard range.count > 1 else { continue }
            counted = tick == range.first ? 1 : counted + 1
            budget -= 1
            if budget == 0 {
                budget = 1
                cursor = range.last
            } else if tick == range.last, from < range.first, counted != range.count {
                self.addFinding(
                    key,
                    "the schedule has \(counted) ticks from \(Self.text(range.first)) to "
                        + "\(Self.text(range.last)), but \(range.count) outcomes are recorded")
            }
        }
    }

    /// Returns the time after which the history is complete.
    ///
    /// Earlier outcomes may have been trimmed.
    private func start(of state: ScheduleState) -> WallTime {
        var from = max(state.since, state.trimmedThrough ?? state.since)
        if let since { from = max(from, WallTime(milliseconds: since.milliseconds - 1)) }
        return from
    }

    private static func text(_ tick: WallTime) -> String {
        TimestampFormat.format(tick, zone: .utc)
    }
}
