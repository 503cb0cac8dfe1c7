internal import ArgumentParser
internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// Declares a key from the command line and starts it, unless it is declared already.
struct RunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run a command under a key, on one host of the cluster, and print 'HOST PID'.",
        usage: "holdfast run KEY [options] -- COMMAND [ARGUMENT …]",
        discussion: """
            If the key runs already, this only says where, and whether that is another command. \
            One that an earlier 'run' declared and that is stopped or has finished is replaced by \
            this command and runs anew; one of a jobs file is left as it is.

            The command runs on any host that fits, so it must be there: a name is looked up in \
            the PATH of the host, a path is taken from the present directory.

            Holdfast cannot stop work that the command hands to a daemon or another machine, as \
            'docker run' and 'ssh' do. Two copies of such work can run at once.

            With --attach the command has no input, and both its outputs come here as one. If the same \
            command runs under the key already, this waits for that one. Ctrl-C stops what this has \
            started. The exit status is that of the command, or 128 and its signal; 127 if it couldn't be \
            started, and 74 if it was lost with its host, or went well and some of its output is missing.

            Exit status: 0 it runs, or has finished; 1 it has failed; 3 not when the wait was \
            over; 65 the options make no job, or a jobs file or a lock has the key; 69 no quorum; \
            75 the outcome is not known.
            """)

    @Argument(help: "The key.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        help: .init(
            "When to run it again: on-failure, always or never. (default: on-failure)",
            valueName: "policy"),
        completion: .list(["on-failure", "always", "never"]), transform: Self.condition)
    var restart: RestartPolicy.Condition?

    @Flag(help: "Run it once, print its output here, and end with its exit status.")
    var attach = false

    @Option(
        help: .init(
            "With --attach: how often it is started again if its host is lost. (default: 0)",
            valueName: "count"))
    var retries: UInt?

    @OptionGroup var options: JobOptions

    @Option(
        help: .init("Only on hosts with this label; may be repeated.", valueName: "label=value"),
        transform: JobOptions.label)
    var require: [Label] = []

    @Option(
        help: .init("Rather on hosts with this label.", valueName: "label=value"),
        transform: JobOptions.label)
    var prefer: [Label] = []

    @OptionGroup var change: ChangeOptions
    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator, help: .init("The command, after '--'.", valueName: "command"))
    var command: [String] = []

    func validate() throws {
        guard !self.command.isEmpty else {
            throw ValidationError("there is no command; give it after '--'")
        }
        guard self.attach || self.retries == nil else {
            throw ValidationError("--retries is for --attach; see --restart")
        }
        guard !self.attach || self.restart == nil && !self.change.noWait && !self.change.json else {
            throw ValidationError(
                "--attach runs it once and waits: it takes no --restart, --no-wait or --json")
        }
    }

    func run() throws {
        let job = try self.options.job(
            self.command, Placement(require: self.require.sorted(), prefer: self.prefer.sorted()),
            restart: self.attach ? .never : self.restart ?? .onFailure)
        Output.warnOfDaemon(in: self.command)
        let client = try self.connection.client()
        if self.attach { throw ExitCode(try self.attend(job, client)) }
        let document = try WaitNotice.during("\(self.key) to run", news: client.news(of: self.key))
        {
            try client.run(self.key, job, wait: self.change.span)
        }
        try self.tellDifference(document, job)
        if self.change.json { try Output.json(document) }
        guard !self.change.noWait else { return }
        try Place.showOutcome(document, quiet: self.change.json)
    }

    /// - Returns: The exit status.
    private func attend(_ job: JobDocument, _ client: APIClient) throws -> Int32 {
        Interruption.watch()
        var waiting: CInt = 0
        if isatty(STDIN_FILENO) == 0, ioctl(STDIN_FILENO, UInt(FIONREAD), &waiting) == 0,
            waiting > 0
        {
            Output.error(
                "holdfast: the command gets none of this input; give it a file that is on the hosts"
            )
        }
        var retries = self.retries ?? 0
        while true {
            let task = AttendedRun(self.key, client, startsWithin: self.change.span ?? .zero)
            let ending = try task.run(job) { Output.write($0) }
            let isRepeated = ending.wasLost && retries > 0 && Interruption.status == nil
            if ending.wasLost || ending.how != .exited {
                let next =
                    isRepeated
                    ? "; it is started again" : ending.wasLost ? "; it may be half done" : ""
                Output.error(
                    Printable.text("holdfast: '\(self.key)' \(Words.ending(ending))\(next)"))
            }
            let isCut = ending.status == 0 && (task.hasGap || !task.isWhole)
            guard isRepeated else {
                return Interruption.status
                    ?? (isCut ? ExitStatusCode.inputOutput.rawValue : ending.status)
            }
            retries -= 1
        }
    }

    /// Says so if the key is there already with another job than ordered: that job goes on.
    private func tellDifference(_ document: KeyDocument, _ ordered: JobDocument) throws {
        guard let job = document.job, try job.spec() != ordered.spec() else { return }
        let key = Printable.shellWord(self.key.text)
        let other =
            try job.spec().command == ordered.spec().command ? "other options" : "another command"
        Output.error(
            "holdfast: \(key) is there already with \(other) than given here, and goes on so; "
                + "see 'holdfast get \(key)'")
    }

    private static func condition(_ text: String) throws -> RestartPolicy.Condition {
        switch text {
        case "always": return .always
        case "on-failure": return .onFailure
        case "never": return .never
        default: throw ValidationError("it is always, on-failure or never")
        }
    }
}
