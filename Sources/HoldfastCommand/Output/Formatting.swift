internal import Glibc
package import HoldfastAPI
internal import HoldfastCalendar
package import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// Formats run outcomes, events, counts, durations and times as human-readable text.
package enum Formatting {
    /// Describes how and where a run ended, such as `exited 1 on h2`.
    package static func outcome(_ run: RunDocument) -> String {
        let location = run.exitReason == .lost ? run.host : "on \(run.host)"
        return "\(Self.outcomeKind(run)) \(location)\(Self.details(run))"
    }

    /// Describes how a run ended, without naming its host.
    static func outcomeWithoutHost(_ run: RunDocument) -> String {
        Self.outcomeKind(run) + Self.details(run)
    }

    private static func outcomeKind(_ run: RunDocument) -> String {
        // The exit status of these runs is only the response to Holdfast's own stop signal.
        if run.wasEndedBySupervisor { return "failed" }
        return switch run.exitReason {
        case .exited: "exited \(run.code ?? 0)"
        case .signaled: "killed by \(Self.signal(run.signal))"
        case .coreDumped: "killed by \(Self.signal(run.signal)), core dumped"
        case .stopped: "stopped"
        case .failedToStart: "failed to start"
        case .lost: "lost with its host"
        case .neverStarted: "never started"
        case .unknown: "ended"
        }
    }

    /// Returns the explanation of a run's end, with a leading separator, or an empty string.
    static func details(_ run: RunDocument) -> String {
        (run.message.map { ": \($0)" } ?? "") + Self.lastLine(run)
            + OrphanProcessPolicy.text(stopped: run.leftovers ?? 0)
    }

    /// Quotes the output of the probe or hook that failed a run, with a leading separator.
    static func lastLine(_ run: RunDocument) -> String {
        run.lastLine.map { ": \"\($0)\"" } ?? ""
    }

    /// Formats a size in at most five characters, such as `980K` or `12.5M`.
    ///
    /// Units are powers of 1024, as in a jobs file.
    package static func size(_ bytes: UInt64) -> String {
        var (value, units) = (Double(bytes) / 1024, "KMGTPE"[...])
        while value >= 999.5 { (value, units) = (value / 1024, units.dropFirst()) }
        let tenths = Int((value * 10).rounded())
        let number = tenths < 1000 ? "\(tenths / 10).\(tenths % 10)" : "\(Int(value.rounded()))"
        return number + units.prefix(1)
    }

    /// Describes an event, prefixed with the name of its job or lock if it has one.
    package static func event(_ event: EventDocument) -> String {
        guard let key = event.key else { return Self.localizingTimes(event.text) }
        return "\(TerminalSanitizer.shellQuote(key)) \(Self.localizingTimes(event.text))"
    }

    /// Formats a count with a singular or plural noun, such as `1 key` or `2 keys`.
    static func count(_ number: some BinaryInteger, _ noun: String) -> String {
        "\(number) \(noun)\(number == 1 ? "" : "s")"
    }

    /// Formats a duration, rounded to tenths of a second below ten seconds and to whole seconds
    /// above.
    package static func duration(_ seconds: Double) -> String {
        guard seconds.isFinite, seconds < 1e9 else { return "long" }
        let seconds = max(0, seconds)
        let rounded = seconds < 10 ? (seconds * 10).rounded() / 10 : seconds.rounded()
        return DurationFormat.format(.milliseconds(Int64(rounded * 1000)))
    }

    /// Formats a duration, with millisecond precision if it is shorter than one second.
    static func preciseDuration(_ seconds: Double) -> String {
        guard abs(seconds) < 1 else { return Self.duration(seconds) }
        return "\(Int64((seconds * 1000).rounded()))ms"
    }

    /// Formats the time that has elapsed since an API timestamp.
    ///
    /// Returns an empty string if the timestamp is missing or invalid.
    package static func age(of instant: String?, now: WallTime) -> String {
        guard let time = instant.flatMap(Timestamp.parse) else { return "" }
        return Self.duration(Double(now.milliseconds - time.milliseconds) / 1000)
    }

    /// Formats an API timestamp as the local time of day, with milliseconds.
    ///
    /// An invalid timestamp is returned as escaped text.
    package static func timeOfDay(_ instant: String) -> String {
        guard let time = Timestamp.parse(instant) else {
            return TerminalSanitizer.sanitize(instant)
        }
        return Self.timeOfDay(time)
    }

    package static func timeOfDay(_ time: WallTime) -> String {
        var seconds = time_t(time.milliseconds / 1000)
        var parts = tm()
        localtime_r(&seconds, &parts)
        let clock = [parts.tm_hour, parts.tm_min, parts.tm_sec].map {
            String(String($0 + 100).dropFirst())
        }
        let fraction = String(time.milliseconds % 1000 + 1000).dropFirst()
        return "\(clock.joined(separator: ":")).\(fraction)"
    }

    /// Rewrites the API timestamps in `text` as human-readable local times, and escapes control
    /// characters.
    static func localizingTimes(_ text: String) -> String {
        TerminalSanitizer.sanitize(RelativeTimeFormatter.local.replacingTimestamps(in: text))
    }

    /// The current time of the system's wall clock.
    static var now: WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(milliseconds: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
    }

    private static func signal(_ number: Int32?) -> String {
        number.map { "signal \(SignalName.text($0))" } ?? "a signal"
    }

    /// Extends a message about a failed exec with the name of the job's program and any problem
    /// with it on this machine.
    ///
    /// Other messages are returned unchanged.
    static func explainExecFailure(_ text: String, _ job: JobDocument?) -> String {
        guard text.contains("cannot execute its command") || text.contains("its program"),
            let spec = try? job?.spec()
        else {
            return text
        }
        let problem = ProgramPathResolver(spec).interpreterProblem(inScript: spec.command[0])
        return
            "\(text) (\(TerminalSanitizer.shellQuote(spec.command[0]))\(problem.map { " " + $0 } ?? ""))"
    }

}
