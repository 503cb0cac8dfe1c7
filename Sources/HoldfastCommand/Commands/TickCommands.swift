internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// How a command that changes a schedule prints the result.
struct TickChangeOptions: ParsableArguments {
    @Flag(help: "Print what is known then as JSON.")
    var json = false

    func show(_ timer: TimerDocument, _ text: String) throws {
        if self.json {
            try Output.json(timer)
        } else {
            let clock = SpokenTime.of(zone: timer.zone)
            if clock.rewrite(text) != text { clock.mentionZone() }
            Output.line(Printable.text(clock.rewrite(text)))
        }
    }
}

/// Runs a scheduled key once, now.
struct RunNowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run-now",
        abstract: "Run a scheduled key once, now, beside its ticks.",
        discussion: """
            While a run is at work there is no other; a tick that comes before this one is through \
            is treated as 'overlap' says.

            Exit status: 0 decided; 75 a run is at work; 1 the key is stopped; 4 nobody declared \
            it; 65 it has no schedule.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @OptionGroup var options: TickChangeOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let timer = try self.connection.client().change(self.key, .runNow)
        try self.options.show(timer, "'\(self.key)' runs once; see 'holdfast history \(self.key)'")
    }
}

/// Pauses the schedule of a key.
struct PauseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Start nothing of a scheduled key for a while; what runs goes on.",
        discussion: """
            What waits in its queue or for another attempt waits until the end of the pause. Only \
            'run-now' starts a run all the same.

            At the end of the pause, what came in it counts as missed, but for the last half \
            minute: 'missed' in the job's schedule says what then runs.

            Exit status: 0 decided; 4 nobody declared the key; 65 it has no schedule.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        name: .customLong("for"),
        help: .init("For how long; without it, until 'resume'.", valueName: "duration"),
        transform: Duration.argument)
    var span: Duration?

    @Option(help: .init("Why, for whoever wonders.", valueName: "text"))
    var note = ""

    @OptionGroup var options: TickChangeOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        if let span, span <= .zero { throw ValidationError("--for is longer than nothing") }
    }

    func run() throws {
        let timer = try self.connection.client().change(
            self.key, .pause(for: self.span, note: self.note))
        let note = timer.state == .paused ? timer.note : nil
        try self.options.show(timer, "'\(self.key)' is \(note ?? "paused; what runs goes on")")
    }
}

/// Ends a pause.
struct ResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "End the pause of a scheduled key.",
        discussion: """
            A key that was not paused is left as it is.

            Exit status: 0 it goes by its schedule; 4 nobody declared it; 65 it has no schedule.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @OptionGroup var options: TickChangeOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let timer = try self.connection.client().change(self.key, .resume)
        let next = timer.next.map { "; its next tick is \($0)" } ?? ""
        try self.options.show(timer, "'\(self.key)' goes by its schedule\(next)")
    }
}

/// Says what is to become of a held tick.
struct AcknowledgeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "acknowledge",
        abstract: "Say what is to become of a tick that was lost with its host and is held.",
        discussion: """
            With 'on_lost: hold' nothing of a job runs after its host vanished while a tick was \
            at work, until somebody has looked at what it did. This writes the tick down as lost, \
            or with --again runs it once more.

            Exit status: 0 decided; 1 no tick of the key is held; 4 nobody declared it; 65 it has \
            no schedule.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @Flag(help: "Run the tick again.")
    var again = false

    @OptionGroup var options: TickChangeOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let timer = try self.connection.client().change(
            self.key, .acknowledge(again: self.again))
        try self.options.show(
            timer,
            self.again
                ? "the tick of '\(self.key)' runs again"
                : "the tick of '\(self.key)' is written down as lost; the next one comes as ever")
    }
}
