internal import HoldfastCore
internal import HoldfastRecords

/// The conversion of timers to schedules.
///
/// Source: systemd.timer(5).
extension SystemdServiceConverter {
    /// The fields below `schedule` for one trigger of a timer, beginning with the trigger.
    typealias ScheduleFields = [(name: String, value: String, line: InputLine)]

    /// Returns whether the unit is a service that also starts without its timers, and warns of them.
    func startsAtBoot(despite timers: [SystemdUnit]) -> Bool {
        let host = self.context.host
        guard self.isEnabled, !self.isOneShot,
            host.isEnabled(self.unit.name) || !timers.contains(where: { host.isEnabled($0.name) })
        else { return false }
        for timer in timers {
            self.job.warn(
                timer.origin,
                "The service can start at boot, so it stays a service and the timer is left out. If it "
                    + "must run only on this schedule, remove its [Install] section and import again."
            )
        }
        return true
    }

    /// Returns a schedule for each recurring trigger of the timers.
    func convertTimers(_ timers: [SystemdUnit]) -> [ScheduleFields] {
        var schedules: [ScheduleFields] = []
        for var timer in timers {
            self.convertConditions(timer.takeAll("Unit.Condition") + timer.takeAll("Unit.Assert"))
            var shared: ScheduleFields = []
            self.each(timer.takeAll("Timer.RandomizedDelaySec").suffix(1)) {
                directive throws(UnconvertibleValue) in
                guard let delay = try SystemdSyntax.duration(directive.value), delay > .zero
                else { return }
                shared.append(("jitter", DurationFormat.format(delay), directive.line))
            }
            let persistent = timer.take("Timer.Persistent")
            let triggers = timer.takeAll("Timer.On")
            let recurring = triggers.filter {
                $0.name == "OnCalendar" || $0.name.hasPrefix("OnUnit")
            }
            self.each(recurring, isEssential: true) { directive throws(UnconvertibleValue) in
                guard directive.name == "OnCalendar" else {
                    return schedules.append([try self.interval(directive)] + shared)
                }
                var fields = [
                    ("calendar", try self.expand(directive.value, directive.line), directive.line)
                ]
                if let persistent, SystemdSyntax.boolean(persistent.value) == true {
                    fields += [
                        ("missed.run", "once", persistent.line),
                        ("missed.within", "365d", persistent.line),
                    ]
                }
                schedules.append(fields + shared)
            }
            for directive in triggers
            where !directive.name.hasPrefix("OnUnit") && directive.name != "OnCalendar" {
                if !recurring.isEmpty {
                    self.job.note(
                        directive.line,
                        "The job runs at its ticks, which do not depend on the boot. See 'holdfast next'."
                    )
                } else {
                    self.job.warn(
                        directive.line,
                        "Nothing runs at a time after the boot. A job without a schedule runs "
                            + "when it is applied. Leave a task for each boot in systemd.")
                }
            }
            if triggers.isEmpty {
                self.job.disable(timer.origin, "The timer never elapses. Add a 'schedule'.")
            }
            self.commentOnRemainingDirectives(of: timer)
        }
        return schedules
    }

    private func interval(_ directive: Directive) throws(UnconvertibleValue)
        -> ScheduleFields.Element
    {
        guard let interval = try SystemdSyntax.duration(directive.value) else {
            throw UnconvertibleValue("The timer never elapses. Add a 'schedule'.")
        }
        if directive.name == "OnUnitInactiveSec" {
            self.job.warn(
                directive.line,
                "'every' counts from one start to the next, so the pause after a run is shorter. "
                    + "Add the usual run time to it.")
        }
        return ("every", DurationFormat.format(interval), directive.line)
    }

    /// Returns the time zone with which a calendar expression ends, if it has one.
    private static func zone(of expression: String) -> String? {
        let words = expression.words
        guard let last = words.dropFirst().last, last.utf8.first?.isLetter == true,
            !words[0].hasSuffix(",")
        else { return nil }
        return last
    }

    /// Groups the calendar triggers that have the same settings, so that they become one list.
    private static func grouped(_ schedules: [ScheduleFields]) -> [[ScheduleFields]] {
        func settings(_ fields: ScheduleFields) -> [String] {
            [fields[0].name, Self.zone(of: fields[0].value) ?? ""] + fields.dropFirst().map(\.value)
        }
        var groups: [[ScheduleFields]] = []
        for fields in schedules {
            if fields[0].name == "calendar", let last = groups.last, last.count < Limits.ruleCount,
                settings(last[0]) == settings(fields)
            {
                groups[groups.count - 1].append(fields)
            } else {
                groups.append([fields])
            }
        }
        return groups
    }

    /// Adds the job to the import, once for each schedule.
    func addJobs(for schedules: [ScheduleFields]) {
        guard !schedules.isEmpty else { return self.context.add(self.job) }
        let groups = Self.grouped(schedules)
        for (index, group) in groups.enumerated() where !self.context.isFull {
            let fields = group[0]
            var job = index == 0 ? self.job : self.job.withoutComments
            let (trigger, expression, line) = fields[0]
            let timeout = job.fields["schedule.timeout"]
            for (name, value, line) in fields { job.set("schedule." + name, value, line) }
            if let timeout { job.set("schedule.timeout", timeout.value, timeout.line) }
            if group.count > 1 {
                job.set("schedule.calendar", .list(group.map { $0[0].value }), line)
            }
            if trigger == "calendar", Self.zone(of: expression) == nil {
                self.context.setTimeZone(of: &job, line)
            }
            if index > 0 { job.key += "-\(index + 1)" }
            if groups.count > 1 {
                job.warn(
                    line,
                    "A job has one schedule, so each kind of trigger is now a job of its own, and their "
                        + "runs can overlap. Merge the schedules, or use 'holdfast lock'.")
            }
            self.context.add(job)
        }
    }
}
