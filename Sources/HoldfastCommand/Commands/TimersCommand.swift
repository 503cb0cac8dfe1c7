internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// Lists every scheduled key, the next to run first.
struct TimersCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timers",
        abstract: "List the scheduled keys: next tick, last tick and what became of it.",
        discussion: """
            The list is what the host that answers has heard; times are of this machine. A wide \
            terminal has more columns, and --json has all.
            """)

    @Flag(help: "Print the list as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let list = try self.connection.client().timers()
        guard !self.json else { return try Output.json(list) }
        guard !list.timers.isEmpty else {
            return Output.error("no key has a schedule; give a job a 'schedule:' and apply it")
        }
        let here = SpokenTime.here
        if Set(list.timers.map(\.zone)).contains(where: {
            SpokenTime.of(zone: $0).write(here.now) != here.write(here.now)
        }) {
            Output.error(
                "times are those of this machine; 'holdfast next KEY' has those of the job's zone")
        }
        let spare = ["PASSED", "LEFT", "SCHEDULE", "HOST"]
        for line in Self.table(list).lines(.ofOutput, spare: spare) { Output.line(line) }
    }

    static func table(_ list: TimerList) -> Table {
        var table = Table(
            ["KEY", "SCHEDULE", "NEXT", "LEFT", "LAST", "PASSED", "HOST", "RESULT"],
            rightAligned: ["LEFT", "PASSED"])
        for timer in list.timers {
            let next =
                switch timer.state {
                case .waiting: timer.next.map(Words.spoken) ?? ""
                case .running: "running"
                case .paused, .held, .stopped, .over, .unknown: timer.state.rawValue
                }
            let isRunning = timer.state == .waiting
            let result = timer.result.map { timer.fate == .failed ? "failed: \($0)" : $0 }
            let notes = [result, timer.note.map(Words.spoken)]
            table.add([
                .init(Printable.shellWord(timer.key)), .init(timer.schedule),
                .init(next, timer.state.colour),
                .init(isRunning ? timer.left.map(Words.span) ?? "" : ""),
                .init(timer.last.map(Words.spoken) ?? ""),
                .init(timer.passed.map(Words.span) ?? ""),
                .init(timer.host ?? ""),
                .init(notes.compactMap(\.self).joined(separator: "; "), timer.fate?.colour),
            ])
        }
        return table
    }
}

extension TimerDocument.State {
    var colour: Style.Colour? {
        switch self {
        case .running: .good
        case .held, .unknown: .bad
        case .paused: .doubtful
        case .waiting, .stopped, .over: nil
        }
    }
}

/// Lists the next ticks of a key.
struct NextCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "next",
        abstract: "List the next ticks of a key, by the clock of its zone.",
        discussion: """
            A note tells which of them will not run, because the key is stopped, paused or held, \
            and where a change of the zone's clock moves or repeats one.

            Exit status: 0; 4 nobody declared the key; 65 it has no schedule.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(name: .shortAndLong, help: .init("How many.", valueName: "count"))
    var number = 10

    @Flag(help: "Print them as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard (1...1000).contains(self.number) else {
            throw ValidationError("--number is from 1 to 1000, not \(self.number)")
        }
    }

    func run() throws {
        let next = try self.connection.client().next(self.key, count: self.number)
        guard !self.json else { return try Output.json(next) }
        guard !next.ticks.isEmpty else {
            return Output.error("no tick of '\(self.key)' comes any more")
        }
        let clock = SpokenTime.of(zone: next.zone)
        clock.mentionZone()
        var table = Table(["TICK", "LEFT", "RUNS", "NOTE"], rightAligned: ["LEFT"])
        for row in next.ticks {
            table.add([
                .init(clock.rewrite(row.tick)), .init(Words.span(row.left)),
                .init(clock.rewrite(row.runs ?? "")),
                .init(row.note ?? ""),
            ])
        }
        for line in table.lines(.ofOutput) { Output.line(line) }
    }
}
