import HoldfastCore

/// The facts about tick outcomes that their packed encoding has no room for.
///
/// They are stored in an ignorable field, so an earlier release can read the history. It may trim an
/// outcome and keep its note, so a note names its outcome by time.
struct TickNotes: Hashable, Sendable {
    fileprivate struct Note: Hashable, Sendable {
        var first: WallTime
        var request: ManualRun.Summary
    }

    fileprivate var notes: [Note] = []
    /// The first tick of each outcome that was missed in a maintenance window.
    fileprivate var windowTicks: [WallTime] = []
    private(set) var windowPeriod: SchedulePause?

    init(of outcomes: [TickOutcome] = [], window: SchedulePause? = nil) {
        self.windowPeriod = window
        for outcome in outcomes {
            if outcome.isInWindow { self.windowTicks.append(outcome.first) }
            guard let request = outcome.request else { continue }
            self.notes.append(Note(first: outcome.first, request: request))
        }
    }

    /// Returns the decoded outcomes with their notes.
    func added(to outcomes: [TickOutcome]) -> [TickOutcome] {
        guard !self.notes.isEmpty || !self.windowTicks.isEmpty else { return outcomes }
        let requests = Dictionary(self.notes.map { ($0.first, $0.request) }) { $1 }
        let windowTicks = Set(self.windowTicks)
        return outcomes.map { outcome in
            var outcome = outcome
            if outcome.isManual { outcome.request = requests[outcome.first] }
            outcome.isInWindow =
                outcome.kind == .missed(.noHost) && windowTicks.contains(outcome.first)
            return outcome
        }
    }
}

extension TickNotes {
    /// Returns the trailing fields of a record that has notes, from the number `first` on.
    static func fields(from first: UInt8) -> [OptionalFieldCodec<Self>] {
        let note = ByteCodec<Note> {
            $0.write($1.first)
            $0.write($1.request.tick) { $0.write($1) }
            $0.write($1.request.hasArguments)
            $0.write($1.request.isBackfill)
        } read: { (r) throws(WireFormatError) in
            Note(
                first: try r.wallTime(),
                request: ManualRun.Summary(
                    tick: try r.optional { (r) throws(WireFormatError) in try r.wallTime() },
                    hasArguments: try r.bool(), isBackfill: try r.bool()))
        }
        let limit = 2 * Limits.keptTickCount
        return [
            .init(
                first, .list(of: note, limit: limit), default: [], get: { $0.notes },
                set: { $0.notes = $1 }),
            .init(
                first + 1, .list(of: .wallTime, limit: limit), default: [], get: { $0.windowTicks },
                set: { $0.windowTicks = $1 }),
            .init(first + 2, .pause, get: { $0.windowPeriod }, set: { $0.windowPeriod = $1 }),
        ]
    }
}
