internal import Glibc
internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords

/// The result of parsing a job's `schedule` field, with its source positions and warnings.
struct ParsedSchedule: Sendable {
    var schedule: JobSchedule
    var position: SourcePosition
    /// The position of the value of `cron`, `calendar`, `every` or `after`.
    var rulePosition: SourcePosition
    var warnings: [ScheduleWarning]
    /// The validation that must run once the job's key is known, or `nil` if all keys have the same
    /// ticks.
    var validator: ScheduleValidator?
    /// Whether the schedule names a time zone or a UTC offset.
    var hasTimeZone: Bool
    /// The job whose times the schedule has, once `JobsFile` has put them in place of a stand-in.
    var after: Key?
}

/// Parses and validates the `schedule` field of a job.
struct ScheduleParser {
    static let fields = [
        "cron", "calendar", "every", "after", "anchor", "timezone", "dst", "jitter", "between",
        "until",
        "missed", "overlap", "on_lost", "retries", "timeout", "history_limit", "late_after",
        "backfill",
    ]
    /// The fields that a schedule with `after` takes from the other job.
    private static let timingFields = ["anchor", "timezone", "dst", "between", "until"]
    private static let rejectedFields: [String: YAMLFieldRejection] = [
        "tz": .synonymFor("timezone"), "within": .belongs(under: "missed"),
        "gap": .belongs(under: "dst"), "repeat": .belongs(under: "dst"),
        "interval": .synonymFor("every"), "at": .synonymFor("calendar"),
        "oncalendar": .synonymFor("calendar"),
        "retry": .synonymFor("retries"), "concurrency": .synonymFor("overlap"),
        "history": .synonymFor("history_limit"), "max_age": .belongs(under: "overlap"),
        "move_after": .belongs(under: "restart"),
    ]
    /// A placeholder for the job's key, which is not known yet.
    ///
    /// An expression with `H` is syntactically valid either for all keys or for none.
    private static let placeholderKey = try? Key("job")

    let table: YAMLFieldTable
    private let node: YAMLNode
    var warnings: [ScheduleWarning] = []
    /// The cron expressions that contain `H`, whose value is a hash of the job's key.
    private var hashedExpressions: [Located<String>] = []
    private var hasTimeZone = false
    private var validator: ScheduleValidator?
    private var after: Key?

    private var rulePosition: SourcePosition {
        (self.table["cron"] ?? self.table["calendar"] ?? self.table["every"] ?? self.table["after"])?
            .position
            ?? self.node.position
    }

    static func parse(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector) -> ParsedSchedule?
    {
        if case .scalar(let text, _) = node.content, !node.isNull {
            if (try? DurationFormat.parse(text)) != nil {
                diagnostics.report(
                    node.position, "a single value of 'schedule' must be a cron expression",
                    didYouMean: "'schedule: {every: \(text)}'")
                return nil
            }
            let key = YAMLNode(.scalar("cron", isString: true), at: node.position)
            return Self.parse(
                YAMLNode(.mapping([.init(key: key, value: node)]), at: node.position), &diagnostics)
        }
        guard case .mapping = node.content else {
            diagnostics.report(
                node.position,
                "'schedule' must be a cron expression or a mapping such as {cron: \"30 2 * * *\"}, not "
                    + node.kind)
            return nil
        }
        let initialErrorCount = diagnostics.count
        var parser = ScheduleParser(node, &diagnostics)
        let schedule = parser.parseSchedule(&diagnostics)
        guard diagnostics.count == initialErrorCount, let schedule else { return nil }
        return ParsedSchedule(
            schedule: schedule, position: node.position, rulePosition: parser.rulePosition,
            warnings: parser.warnings, validator: parser.validator,
            hasTimeZone: parser.hasTimeZone, after: parser.after)
    }

    private init(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector) {
        self.node = node
        self.table = YAMLFieldTable(
            node, of: "a schedule", known: Self.fields, rejected: Self.rejectedFields,
            &diagnostics)
    }

    private mutating func parseSchedule(_ diagnostics: inout DiagnosticCollector) -> JobSchedule? {
        let zone = self.parseZone(&diagnostics)
        self.hasTimeZone = zone != nil
        guard let (rule, rules) = self.parseRule(zone, &diagnostics) else { return nil }
        var schedule = JobSchedule(rule, zone: rules.name.text)
        self.parseDSTPolicy(&schedule, &diagnostics)
        self.parseBounds(&schedule, rules, &diagnostics)
        schedule.missed = self.parseMissedPolicy(&diagnostics)
        schedule.overlap = self.parseOverlapPolicy(&diagnostics)
        schedule.acceptsSkips = self.table["overlap"] != nil && schedule.overlap == .skip
        schedule.acceptsMisses = self.table["missed"] != nil && schedule.missed.run == .none
        schedule.onLost = self.parseLostTickPolicy(&diagnostics)
        schedule.retries = self.parseRetryPolicy(&diagnostics)
        schedule.timeout = self.parseDuration("timeout", from: .seconds(1), &diagnostics)
        schedule.lateThreshold = self.parseDuration("late_after", from: .seconds(1), &diagnostics)
        schedule.allowsBackfill =
            self.table["backfill"].flatMap { diagnostics.parseBool($0, of: "backfill") } ?? false
        if let node = self.table["history_limit"] {
            let maximum = Int64(Limits.keptTickCount)
            schedule.historyLimit =
                diagnostics.parseInteger(node, of: "history_limit", in: 1...maximum)
                .map { UInt32($0) } ?? schedule.historyLimit
        }
        self.checkPolicies(schedule, &diagnostics)
        if self.after == nil { self.checkTicks(schedule, rules, &diagnostics) }
        return schedule
    }

    // MARK: Timing

    private func parseZone(_ diagnostics: inout DiagnosticCollector) -> TimeZoneRules? {
        guard let node = self.table["timezone"],
            let text = diagnostics.parseString(node, of: "timezone")
        else {
            return nil
        }
        return Self.loadZone(text, "timezone", &diagnostics)
    }

    private static func loadZone(
        _ text: Located<String>, _ field: String, _ diagnostics: inout DiagnosticCollector
    ) -> TimeZoneRules? {
        do throws(UnknownTimeZone) {
            return try TimeZoneDatabase.system.load(text.value)
        } catch {
            diagnostics.report(
                text.position, "'\(field)' is \(quoted(text.value)), which \(error.reason)",
                didYouMean: error.suggestion.map { "'\($0)'" })
            return nil
        }
    }

    private mutating func parseRule(
        _ zone: TimeZoneRules?, _ diagnostics: inout DiagnosticCollector
    ) -> (JobSchedule.Rule, TimeZoneRules)? {
        let given = ["cron", "calendar", "every", "after"].filter { self.table[$0] != nil }
        guard given.count == 1, let name = given.first, let node = self.table[name] else {
            diagnostics.report(
                self.table[given.last ?? ""]?.position ?? self.node.position,
                given.isEmpty
                    ? "the schedule requires 'cron', 'calendar', 'every' or 'after'"
                    : "a schedule can have only one of 'cron', 'calendar', 'every' and 'after', "
                        + "but this one has "
                        + given.map { "'\($0)'" }.joined(separator: " and "))
            return nil
        }
        guard name != "after" else { return self.parseAfter(node, &diagnostics) }
        if name != "every", let anchor = self.table["anchor"] {
            diagnostics.report(anchor.position, "'anchor' requires 'every'")
        }
        let rules = zone ?? .utc
        switch name {
        case "every":
            guard
                let period = diagnostics.parseDuration(
                    node, of: "every", in: .seconds(1)...Limits.jobDuration)
            else { return nil }
            let anchor = self.parseInstant("anchor", rules, .start, &diagnostics)
            // After the date, these characters can only begin an offset.
            if case .scalar(let text, _)? = self.table["anchor"]?.content,
                text.dropFirst(10).contains(where: "Zz+-".contains)
            {
                self.hasTimeZone = true
            }
            return (.every(period.value, anchor: anchor ?? WallTime(milliseconds: 0)), rules)
        default: return self.parseExpressions(node, name, rules, &diagnostics)
        }
    }

    /// Parses the value of `after`, and returns a rule that stands in for the times of that job.
    private mutating func parseAfter(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> (JobSchedule.Rule, TimeZoneRules)?
    {
        guard let name = diagnostics.parseString(node, of: "after") else { return nil }
        do throws(InvalidName) {
            self.after = try Key(name.value)
        } catch {
            diagnostics.report(name.position, "invalid name \(quoted(name.value)): \(error.reason)")
            return nil
        }
        for field in Self.timingFields {
            guard let other = self.table[field] else { continue }
            diagnostics.report(
                other.position,
                "a schedule with 'after' has the times of \(quoted(name.value)), so remove '\(field)'"
            )
        }
        self.hasTimeZone = true
        return (.cron(["@daily"]), .utc)
    }

    /// Parses the value of `cron` or `calendar`, which is an expression or a list of them.
    private mutating func parseExpressions(
        _ node: YAMLNode, _ name: String, _ zone: TimeZoneRules,
        _ diagnostics: inout DiagnosticCollector
    ) -> (JobSchedule.Rule, TimeZoneRules)? {
        var items = [node]
        if case .sequence(let list) = node.content { items = list }
        guard (1...Limits.ruleCount).contains(items.count) else {
            diagnostics.report(
                node.position, "'\(name)' must have 1 to \(Limits.ruleCount) expressions")
            return nil
        }
        var (texts, zones) = ([String](), [TimeZoneRules]())
        for item in items {
            guard var text = diagnostics.parseString(item, of: name) else { continue }
            // Skip the opening quotation mark, so that the position points at the expression.
            if case .scalar(_, isString: true) = item.content, text.position.line > 0 {
                text.position.column += 1
            }
            guard let rules = self.parseExpression(text, name, zone, &diagnostics) else { continue }
            if let first = zones.first, first.name != rules.name {
                diagnostics.report(
                    text.position, "all expressions must have the same time zone; use 'timezone'")
            }
            texts.append(text.value)
            zones.append(rules)
        }
        guard texts.count == items.count else { return nil }
        return (name == "cron" ? .cron(texts) : .calendar(texts), zones[0])
    }

    /// Checks an expression, and returns its time zone.
    private mutating func parseExpression(
        _ text: Located<String>, _ name: String, _ zone: TimeZoneRules,
        _ diagnostics: inout DiagnosticCollector
    ) -> TimeZoneRules? {
        guard text.value.utf8.count <= Limits.ruleBytes, let key = Self.placeholderKey else {
            diagnostics.report(text.position, "'\(name)' is longer than \(Limits.ruleBytes) bytes")
            return nil
        }
        do throws(ScheduleSyntaxError) {
            let parsed =
                name == "cron"
                ? try CronParser.parse(text.value, key: key)
                : try CalendarSpecParser.parse(text.value)
            if parsed.dependsOnKey {
                self.hashedExpressions.append(text)
            } else {
                self.warnings += parsed.lints.filter { !$0.isError }.map {
                    ScheduleWarning($0, of: name, at: text.position)
                }
            }
            var rules = zone
            if let embeddedZone = parsed.zone {
                let position = text.position.advanced(
                    by: Self.offset(ofZone: embeddedZone, text.value))
                if self.table["timezone"] != nil {
                    diagnostics.report(
                        position,
                        "the time zone is set in both 'calendar' (\(embeddedZone)) and 'timezone'; "
                            + "remove one of them")
                    return nil
                }
                let located = Located(value: embeddedZone.text, position: position)
                guard let found = Self.loadZone(located, "calendar", &diagnostics) else {
                    return nil
                }
                (rules, self.hasTimeZone) = (found, true)
            }
            return rules
        } catch {
            diagnostics.report(
                text.position.advanced(by: error.offset),
                "'\(name)' is \(quoted(text.value)): \(error.reason)",
                didYouMean: error.suggestion.map { "'\($0)'" })
            return nil
        }
    }

    /// Returns the offset of the time zone name, which is the last word of a calendar expression.
    private static func offset(ofZone zone: TimeZoneName, _ text: String) -> Int {
        let scalars = text.unicodeScalars.reversed().drop { $0 == " " || $0 == "\t" }
        return max(0, scalars.count - zone.text.unicodeScalars.count)
    }

    private func parseDSTPolicy(
        _ schedule: inout JobSchedule, _ diagnostics: inout DiagnosticCollector
    ) {
        guard let node = self.table["dst"] else { return }
        if case .every = schedule.rule {
            diagnostics.report(
                node.position,
                "'dst' cannot be combined with 'every', which measures elapsed time")
            return
        }
        let table = YAMLFieldTable(node, of: "dst", known: ["gap", "repeat"], &diagnostics)
        schedule.gap = table["gap"].flatMap {
            diagnostics.parseChoice(
                $0, of: "gap", among: JobSchedule.Gap.allCases.map { ($0.keyword, $0) })
        }
        schedule.repeated = table["repeat"].flatMap {
            diagnostics.parseChoice(
                $0, of: "repeat", among: JobSchedule.Repeat.allCases.map { ($0.keyword, $0) })
        }
    }

    private func parseBounds(
        _ schedule: inout JobSchedule, _ rules: TimeZoneRules,
        _ diagnostics: inout DiagnosticCollector
    ) {
        schedule.jitter = self.parseDuration("jitter", from: .zero, &diagnostics) ?? .zero
        schedule.until = self.parseInstant("until", rules, .end, &diagnostics)
        guard let node = self.table["between"],
            let text = diagnostics.parseString(node, of: "between")
        else { return }
        do throws(ScheduleSyntaxError) {
            let window = try DailyWindow(text.value)
            schedule.dailyWindow = JobSchedule.Window(
                startSecond: UInt32(window.startSecond), endSecond: UInt32(window.endSecond))
        } catch {
            diagnostics.report(
                text.position, "'between' is \(quoted(text.value)), which is \(error.reason)",
                didYouMean: error.suggestion.map { "'\($0)'" })
        }
    }

    private func parseInstant(
        _ name: String, _ rules: TimeZoneRules, _ boundary: TimestampFormat.DayBoundary,
        _ diagnostics: inout DiagnosticCollector
    ) -> WallTime? {
        guard let node = self.table[name], let text = diagnostics.parseString(node, of: name) else {
            return nil
        }
        do throws(ScheduleSyntaxError) {
            return try TimestampFormat.parse(text.value, zone: rules, date: boundary)
        } catch {
            diagnostics.report(
                text.position, "'\(name)' is \(quoted(text.value)): \(error.reason)",
                didYouMean: error.suggestion.map { "'\($0)'" })
            return nil
        }
    }

    private func parseDuration(
        _ name: String, from minimum: Duration, _ diagnostics: inout DiagnosticCollector
    ) -> Duration? {
        self.table[name].flatMap {
            diagnostics.parseDuration($0, of: name, in: minimum...Limits.jobDuration)?.value
        }
    }

    // MARK: Tick policies

    private func parseMissedPolicy(_ diagnostics: inout DiagnosticCollector) -> MissedTickPolicy {
        var policy = MissedTickPolicy()
        guard let node = self.table["missed"] else { return policy }
        let words = MissedTickPolicy.Run.allCases.map { ($0.keyword, $0) }
        if case .scalar = node.content {
            policy.run = diagnostics.parseChoice(node, of: "missed", among: words) ?? .none
            return policy
        }
        let table = YAMLFieldTable(
            node, of: "missed", known: ["run", "within", "max"], &diagnostics)
        if let run = table["run"] {
            policy.run = diagnostics.parseChoice(run, of: "run", among: words) ?? .none
        } else {
            diagnostics.report(node.position, "'missed' requires 'run': none, once or all")
        }
        if let within = table["within"] {
            policy.within =
                diagnostics.parseDuration(
                    within, of: "within", in: .seconds(1)...Limits.jobDuration)?.value
                ?? policy.within
            if policy.run == .none, table["run"] != nil {
                diagnostics.report(
                    within.position, "'within' cannot be combined with 'run: none'",
                    didYouMean: "'run: once'")
            }
        }
        if let maximum = table["max"] {
            policy.maximumCount = UInt32(
                diagnostics.parseInteger(
                    maximum, of: "max", in: 1...Int64(Limits.queuedTickCount)) ?? 1)
            if policy.run != .all, table["run"] != nil {
                diagnostics.report(
                    maximum.position, "'max' requires 'run: all'", didYouMean: "'run: all'")
            }
        }
        return policy
    }

    private func parseOverlapPolicy(_ diagnostics: inout DiagnosticCollector) -> TickOverlapPolicy {
        guard let node = self.table["overlap"] else { return .skip }
        guard case .scalar(let text, _) = node.content else {
            let table = YAMLFieldTable(
                node, of: "overlap", known: ["queue", "max_age"], &diagnostics)
            guard let queue = table["queue"] else {
                guard table.isValid else { return .skip }
                diagnostics.report(
                    node.position,
                    "'overlap' must be skip, queue, replace, or a mapping such as {queue: "
                        + "3, max_age: 1h}")
                return .skip
            }
            let count = diagnostics.parseInteger(
                queue, of: "queue", in: 1...Int64(Limits.queuedTickCount))
            let age = table["max_age"].flatMap {
                diagnostics.parseDuration($0, of: "max_age", in: .seconds(1)...Limits.jobDuration)?
                    .value
            }
            return .queue(count: UInt32(count ?? 1), maximumAge: age)
        }
        guard text != "allow" else {
            diagnostics.report(
                node.position,
                "'overlap: allow' is not supported, because a job never runs twice at "
                    + "once; for concurrent runs, define separate jobs with a template (name@:)",
                didYouMean: "'queue'")
            return .skip
        }
        let words: [(String, TickOverlapPolicy)] = [
            ("skip", .skip), ("queue", .queue(count: 1, maximumAge: nil)), ("replace", .replace),
        ]
        return diagnostics.parseChoice(node, of: "overlap", among: words) ?? .skip
    }

    private func parseLostTickPolicy(_ diagnostics: inout DiagnosticCollector) -> LostTickPolicy {
        guard let node = self.table["on_lost"] else { return .skip }
        guard case .scalar = node.content else {
            let table = YAMLFieldTable(node, of: "on_lost", known: ["retry"], &diagnostics)
            guard let retry = table["retry"] else {
                guard table.isValid else { return .skip }
                diagnostics.report(
                    node.position,
                    "'on_lost' must be hold, skip, retry, or a mapping such as {retry: 3}")
                return .skip
            }
            let count = diagnostics.parseInteger(
                retry, of: "retry", in: 1...Int64(Limits.retryCount))
            return .retry(UInt32(count ?? 1))
        }
        let words: [(String, LostTickPolicy)] = [
            ("hold", .hold), ("retry", .retry(1)), ("skip", .skip),
        ]
        return diagnostics.parseChoice(node, of: "on_lost", among: words) ?? .skip
    }

    private func parseRetryPolicy(_ diagnostics: inout DiagnosticCollector) -> RetryPolicy {
        var policy = RetryPolicy()
        guard let node = self.table["retries"] else { return policy }
        let range = 0...Int64(Limits.retryCount)
        if case .scalar = node.content {
            policy.count = UInt32(diagnostics.parseInteger(node, of: "retries", in: range) ?? 0)
            return policy
        }
        let table = YAMLFieldTable(
            node, of: "retries", known: ["count", "delay", "max_delay"], &diagnostics)
        if let count = table["count"] {
            policy.count = UInt32(diagnostics.parseInteger(count, of: "count", in: range) ?? 0)
        } else {
            diagnostics.report(node.position, "'retries' requires 'count'")
        }
        if let delay = table["delay"].flatMap({ diagnostics.parseDuration($0, of: "delay") }) {
            policy.delay = delay.value
            policy.maximumDelay = max(policy.maximumDelay, delay.value)
        }
        if let maxDelay = table["max_delay"].flatMap({
            diagnostics.parseDuration($0, of: "max_delay")
        }) {
            if maxDelay.value < policy.delay {
                diagnostics.report(
                    maxDelay.position,
                    "'max_delay' is \(DurationFormat.format(maxDelay.value)), which is less than "
                        + "'delay', \(DurationFormat.format(policy.delay))")
            }
            policy.maximumDelay = maxDelay.value
        }
        return policy
    }

    // MARK: Validation

    private mutating func checkTicks(
        _ schedule: JobSchedule, _ rules: TimeZoneRules, _ diagnostics: inout DiagnosticCollector
    ) {
        let validator = ScheduleValidator(
            schedule: schedule, rules: rules, rulePosition: self.rulePosition,
            hashedExpressions: self.hashedExpressions,
            missedPosition: self.position(of: "max", in: "missed") == nil
                ? self.table["missed"]?.position : nil)
        guard self.hashedExpressions.isEmpty else {
            self.validator = validator
            return
        }
        guard let key = Self.placeholderKey else { return }
        self.warnings += validator.validate(for: key, &diagnostics)
    }
}

extension JobSchedule.Gap {
    var keyword: String {
        switch self {
        case .shift: "shift"
        case .skip: "skip"
        }
    }
}

extension JobSchedule.Repeat {
    var keyword: String {
        switch self {
        case .first: "first"
        case .both: "both"
        case .last: "last"
        }
    }
}

extension MissedTickPolicy.Run {
    var keyword: String {
        switch self {
        case .none: "none"
        case .once: "once"
        case .all: "all"
        }
    }
}
