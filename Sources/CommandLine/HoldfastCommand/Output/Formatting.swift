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
        return "\(RunFormat.kind(run)) \(location)\(RunFormat.details(run))"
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

    /// Extends a message about a failed exec with the name of the job's program and any problem
    /// with it on this machine.
    ///
    /// Other messages are returned unchanged.
    static func explainExecFailure(
        _ text: String, _ failure: RunDocument.LaunchFailure?, _ job: JobDocument?
    ) -> String {
        guard failure == .program,
            let spec = try? job?.spec()
        else {
            return text
        }
        let problem = ProgramPathResolver(spec).interpreterProblem(inScript: spec.command[0])
        return
            "\(text) (\(TerminalSanitizer.shellQuote(spec.command[0]))\(problem.map { " " + $0 } ?? ""))"
    }

}

extension Formatting {
    /// Returns the first few of some names, quoted for the shell, and the number of the others.
    static func names(_ names: [String]) -> String {
        names.prefix(5).map(TerminalSanitizer.shellQuote).joined(separator: ", ")
            + (names.count > 5 ? " and \(names.count - 5) more" : "")
    }
}
