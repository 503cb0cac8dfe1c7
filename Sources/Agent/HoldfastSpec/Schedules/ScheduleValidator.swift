internal import Glibc
internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords

/// A warning about a schedule setting that is valid but may be unintended, with its source
/// position.
struct ScheduleWarning: Sendable {
    var position: SourcePosition
    var text: String
    var suggestion: String?
    /// Whether no new or changed job may have the setting.
    var isHazard = false

    init(_ position: SourcePosition, _ text: String, _ suggestion: String?) {
        self.position = position
        self.text = text
        self.suggestion = suggestion
    }

    /// Creates a warning from a lint about the expression in `field`, which starts at `position`.
    init(_ lint: ScheduleLint, of field: String, at position: SourcePosition) {
        self.init(
            position.advanced(by: lint.offset), "'\(field)': \(lint.reason)", lint.suggestion)
    }
}

/// Validates a schedule by computing its actual ticks for a job's key, its time zone and the
/// current date.
///
/// If the expression contains `H`, the ticks depend on the key, so each job is validated
/// separately. Otherwise one validation covers all jobs that share the schedule.
struct ScheduleValidator: Sendable {
    var schedule: JobSchedule
    var rules: TimeZoneRules
    var rulePosition: SourcePosition
    /// The cron expressions that contain `H`, each at the position of its first character.
    var hashedExpressions: [Located<String>]
    /// The position of the `missed` field, or `nil` if it is absent or sets `max`.
    var missedPosition: SourcePosition?

    private var dependsOnKey: Bool { !self.hashedExpressions.isEmpty }

    static var now: WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(milliseconds: Int64(time.tv_sec) * 1000)
    }

    /// Reports errors in the schedule, and returns warnings about settings that are valid but may
    /// be unintended.
    func validate(for key: Key, _ diagnostics: inout DiagnosticCollector) -> [ScheduleWarning] {
        guard let calendar = try? TickCalendar(self.schedule, key: key, zone: self.rules) else {
            return []
        }
        let now = Self.now
        let hashNote =
            self.dependsOnKey ? "with the values that 'H' has for \(quoted(key.text)), " : ""
        var warnings = self.expressionWarnings(for: key, hashNote)
        for lint in calendar.schedule.lints(after: now) {
            let text = hashNote + lint.reason
            // An expired schedule may stay in the file, but a schedule that never had a tick is an
            // error.
            if lint.kind == .neverFires, calendar.schedule.previous(before: now) == nil {
                diagnostics.report(self.rulePosition, text, didYouMean: lint.suggestion)
            } else {
                var warning = ScheduleWarning(self.rulePosition, text, lint.suggestion)
                warning.isHazard =
                    lint.kind == .neverFires && calendar.schedule.next(after: now) != nil
                warnings.append(warning)
            }
        }
        warnings += self.missedTickWarnings(calendar.schedule, after: now, hashNote)
        return warnings + self.dstDriftWarnings(after: now)
    }

    /// Warns that an interval of whole days does not keep its time of day in a time zone with DST.
    private func dstDriftWarnings(after now: WallTime) -> [ScheduleWarning] {
        let second = now.milliseconds / 1000
        guard case .every(let period, _) = self.schedule.rule,
            period.components.seconds % 86_400 == 0,
            self.rules.period(at: second).end < second + 366 * 86_400
        else { return [] }
        return [
            ScheduleWarning(
                self.rulePosition,
                "'every' measures elapsed time, so its time of day shifts with daylight "
                    + "saving time in \(self.rules.name.text); for a fixed time of day, use "
                    + "'cron' or 'calendar'",
                nil)
        ]
    }

    /// Warns if more ticks can be missed than `missed: all` runs by default.
    ///
    /// Without `max`, only the newest ticks run.
    private func missedTickWarnings(
        _ ticks: Schedule, after now: WallTime, _ hashNote: String
    ) -> [ScheduleWarning] {
        let missed = self.schedule.missed
        guard missed.run == .all, let position = self.missedPosition,
            let first = ticks.next(after: now)
        else { return [] }
        let windowMilliseconds = missed.maximumAge.wholeNanoseconds / 1_000_000
        let last = WallTime(milliseconds: first.milliseconds + windowMilliseconds - 1)
        let count = ticks.count(after: first, through: last) + 1
        guard count > Int64(missed.maximumCount) else { return [] }
        return [
            ScheduleWarning(
                position,
                hashNote
                    + "'missed: all' runs only the newest \(missed.maximumCount) unless 'max' is "
                    + "set, but \(count) ticks can occur within "
                    + DurationFormat.format(missed.maximumAge),
                "'max: \(min(count, Int64(Limits.queuedTickCount)))'")
        ]
    }

    /// Returns the warnings for a cron expression that contains `H`, which can differ for each key.
    private func expressionWarnings(for key: Key, _ hashNote: String) -> [ScheduleWarning] {
        self.hashedExpressions.flatMap { text in
            ((try? CronParser.parse(text.value, key: key))?.lints ?? []).filter { !$0.isError }
                .map { lint in
                    var lint = lint
                    lint.reason = hashNote + lint.reason
                    return ScheduleWarning(lint, of: "cron", at: text.position)
                }
        }
    }
}

extension JobSchedule {
    /// Returns the shortest time between two consecutive upcoming ticks of the job `key`.
    func shortestGap(of key: Key) -> Duration? {
        guard let zone = try? TimeZoneDatabase.system.load(self.zone),
            let calendar = try? TickCalendar(self, key: key, zone: zone)
        else { return nil }
        return calendar.schedule.shortestGap(after: ScheduleValidator.now)?.gap
    }
}

extension TickOverlapPolicy {
    /// Describes what happens to a tick that is due while a run is active, for use in warnings.
    var consequence: String {
        switch self {
        case .skip: "is skipped ('overlap: skip')"
        case .queue: "waits ('overlap: queue')"
        case .replace: "stops the active run ('overlap: replace')"
        }
    }
}
