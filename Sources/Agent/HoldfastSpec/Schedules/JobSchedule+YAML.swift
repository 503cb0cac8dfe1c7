internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords

extension JobSchedule {
    /// The schedule as a YAML mapping that parses back to the same value.
    ///
    /// Default values are omitted.
    var yaml: YAMLNode {
        let defaults = JobSchedule(self.rule)
        var fields: [(String, YAMLNode)] = []
        func duration(_ value: Duration) -> YAMLNode { .plain(DurationFormat.format(value)) }
        func instant(_ time: WallTime) -> YAMLNode {
            .string(TimestampFormat.format(time, zone: .utc))
        }
        // A file must name the zone of a time of day, unless all machines are in UTC.
        var zone: YAMLNode? = .string(self.zone)
        func expressions(_ texts: [String]) -> YAMLNode {
            texts.count == 1 ? .string(texts[0]) : .list(texts.map { .string($0) })
        }
        switch self.rule {
        case .cron(let texts): fields.append(("cron", expressions(texts)))
        case .calendar(let texts):
            fields.append(("calendar", expressions(texts)))
            if texts.contains(where: { (try? CalendarSpecParser.parse($0))?.zone != nil }) {
                zone = nil
            }
        case .every(let period, let anchor):
            fields.append(("every", duration(period)))
            if self.zone == defaults.zone, self.dailyWindow == nil { zone = nil }
            if anchor.milliseconds != 0 { fields.append(("anchor", instant(anchor))) }
        }
        if let zone { fields.append(("timezone", zone)) }
        let dstFields = [
            self.gap.map { ("gap", YAMLNode.plain($0.keyword)) },
            self.repeated.map { ("repeat", YAMLNode.plain($0.keyword)) },
        ].compactMap(\.self)
        if !dstFields.isEmpty { fields.append(("dst", .mapping(dstFields))) }
        if self.jitter > .zero { fields.append(("jitter", duration(self.jitter))) }
        if let dailyWindow {
            let window = DailyWindow(
                startSecond: Int(dailyWindow.startSecond), endSecond: Int(dailyWindow.endSecond))
            fields.append(("between", .string(window.text)))
        }
        if let until { fields.append(("until", instant(until))) }
        if self.missed != defaults.missed || self.acceptsMisses {
            fields.append(("missed", self.missed.yaml))
        }
        switch self.overlap {
        case .skip: if self.acceptsSkips { fields.append(("overlap", .plain("skip"))) }
        case .replace: fields.append(("overlap", .plain("replace")))
        case .queue(let count, let age):
            fields.append(
                (
                    "overlap",
                    .mapping(
                        [("queue", .plain("\(count)"))]
                            + (age.map { [("max_age", duration($0))] } ?? []))
                ))
        }
        switch self.onLost {
        case .skip: break
        case .hold: fields.append(("on_lost", .plain("hold")))
        case .retry(let count):
            fields.append(("on_lost", .mapping([("retry", .plain("\(count)"))])))
        }
        if self.retries != defaults.retries {
            fields.append(
                (
                    "retries",
                    .mapping([
                        ("count", .plain("\(self.retries.count)")),
                        ("delay", duration(self.retries.delay)),
                        ("max_delay", duration(self.retries.maximumDelay)),
                    ])
                ))
        }
        if let timeout { fields.append(("timeout", duration(timeout))) }
        if self.historyLimit != defaults.historyLimit {
            fields.append(("history_limit", .plain("\(self.historyLimit)")))
        }
        if let lateThreshold { fields.append(("late_after", duration(lateThreshold))) }
        if self.allowsBackfill { fields.append(("backfill", .plain("true"))) }
        return .mapping(fields)
    }
}

extension MissedTickPolicy {
    fileprivate var yaml: YAMLNode {
        var fields: [(String, YAMLNode)] = [("run", .plain(self.run.keyword))]
        if self.run != .none {
            fields.append(("within", .plain(DurationFormat.format(self.within))))
        }
        if self.run == .all { fields.append(("max", .plain("\(self.maximumCount)"))) }
        return .mapping(fields)
    }
}
