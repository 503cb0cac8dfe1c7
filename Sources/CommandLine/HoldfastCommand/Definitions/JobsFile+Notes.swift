internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

extension JobsFile {
    /// Returns the hazards of the jobs, given the time zones of this machine and, with a client, of the hosts.
    func hazards(asking client: HoldfastClient?) throws -> [LocatedHazard] {
        guard self.omitsTimeZone else { return self.hazards() }
        if let zone = MachineTimeZone.nameUnlessUTC {
            return self.hazards(beside: LocalTime(machine: "this machine", zone: zone))
        }
        let hosts = try client?.send(.listHosts).hosts.filter { $0.state != .removed } ?? []
        let others = hosts.compactMap { host in
            host.timeZone.map { LocalTime(machine: "the host \(host.host)", zone: $0) }
        }
        return self.hazards(beside: others.first)
    }

    /// Returns a note for each scheduled job whose typical run time, as reported by the cluster,
    /// overlaps its next tick.
    func overlapNotes(_ client: HoldfastClient) throws -> [Diagnostic] {
        guard self.jobs.contains(where: { $0.spec.kind == .scheduled }) else { return [] }
        return self.overlapNotes(
            try client.send(.listTimers).timers.map { ($0.key, $0.typicalDurationSeconds) })
    }

    /// Returns those notes for the typical run times of some jobs.
    func overlapNotes(_ times: [(key: String, seconds: Double?)]) -> [Diagnostic] {
        var typicalDurations: [Key: Duration] = [:]
        for case (let name, let seconds?) in times {
            if let key = try? Key(name) {
                typicalDurations[key] = .milliseconds(Int64(seconds * 1000))
            }
        }
        return self.overlapWarnings(typicalDurations)
    }
}

extension Output {
    /// Prints the next ticks of the schedules that other schedulers may read differently.
    static func noteNextTicks(of jobs: JobsFile, all: Bool = false) {
        let (notes, omitted) = jobs.nextTickNotes(
            after: RelativeTimeFormatter.local.now, limit: all ? .max : 20)
        Self.notes(notes, all: true)
        guard omitted > 0 else { return }
        Self.error(
            "note: 'holdfast check --all-notes' shows the next ticks of \(Formatting.count(omitted, "more job"))"
        )
    }

    /// Prints notes about variables on the command line that will not have their usual effect.
    static func noteLiteralVariables(
        in command: [String], _ environment: [EnvironmentVariable] = []
    ) {
        if let variable = LiteralVariableLint.unexpandedVariable(in: command) {
            Self.error(
                "note: '\(variable)' is passed to the program as written; to expand it on the "
                    + "job's host, use: sh -c 'COMMAND'")
        }
        if environment.contains(where: { $0.name == "MAILTO" }),
            !command.contains(where: { $0.contains("MAILTO") })
        {
            Self.error("note: 'MAILTO' sends no mail; use 'on_failure' in a jobs file")
        }
    }

    /// Prints notes about what the settings in a jobs file will do.
    ///
    /// If more than three notes differ only in names and numbers, prints the first one with a
    /// count, unless `all` is set.
    static func notes(_ notes: [Diagnostic], all: Bool = false) {
        let kinds = Dictionary(grouping: notes.sorted()) { note in
            note.message.split(separator: "'", omittingEmptySubsequences: false).enumerated()
                .flatMap { $0 % 2 == 0 ? $1.filter(\.isLetter) : "" }
        }
        let shown = kinds.values.flatMap { kind in
            all || kind.count <= 3 ? kind.map { ($0, 0) } : [(kind[0], kind.count - 1)]
        }
        for (note, more) in shown.sorted(by: <) {
            let location = "\(note.file):\(note.line):\(note.column)"
            let suggestion = note.suggestion.map { ". Consider \($0)" } ?? ""
            let others =
                more == 0 ? "" : " (\(more) more like this; see 'holdfast check --all-notes')"
            Self.error(
                Formatting.localizingTimes(
                    "\(location): note: \(note.message)\(suggestion)\(others)"))
        }
    }
}
