internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell
internal import HoldfastSpec

/// `holdfast each`: runs a command for each line of standard input, in parallel across the hosts.
struct EachCommand: TimeLimitedCommand, Sendable {
    static let configuration = CommandConfiguration(
        commandName: "each",
        abstract: "Run a command for each line of standard input, in parallel across the hosts.",
        usage: "holdfast each [options] -- COMMAND [ARGUMENT …] < LIST",
        discussion: """
            Lines start as they arrive. The program and its files must already be on the hosts. \
            Without -0, the list is text: blank lines are skipped, and CRLF and a byte order mark \
            change nothing. A line that is not valid UTF-8 fails, and the other lines still run.

            In the command, {} is replaced by the line, {.} by the line without its extension, \
            {/} by its file name, {//} by its directory, {/.} by its file name without the \
            extension, {#} by its number, and {%} by its slot on the host, from 1 to -j. Without \
            a placeholder, the line is appended as the last argument. For a literal {}, write {{}}.

            No shell is involved unless you name one. In the script of 'sh -c SCRIPT', a \
            placeholder is inserted as data. Any other interpreter, such as 'python -c', 'eval' \
            or 'ssh', executes the text of the line.

            Standard output and standard error stay separate, and are printed in input order. A \
            command waits while its output cannot be printed or buffered. The commands end when \
            'each' ends. For work that must outlive your terminal, use 'holdfast queue add'.

            This command is not stable, and may change in any release.

            Exit status: 0 all commands succeeded; 1 to 100 the number of failed lines; 101 \
            more than 100 failed; 64 invalid command line; 255 any other error.

            EXAMPLES:
              # Compress the files in a list, four at a time on each host.
              holdfast each -j 4 -- gzip {} < files.txt

              # Use at most five connections to a database, on any number of hosts.
              holdfast each -j 5 --max-running 5 -- /opt/app/import {} < files.txt

              # Process 100 shards on the hosts labeled gpu=yes.
              seq 100 | holdfast each --require gpu=yes -- /opt/app/render --shard {}

              # Convert images, and stop at the first failure.
              find /srv -name '*.jpg' -print0 | holdfast each -0 -- convert {} {.}.png

              # Run only the lines that have not succeeded before.
              holdfast each --joblog done.log --resume -- /opt/app/import < files.txt
            """)

    /// The parsed `--halt` option.
    struct HaltPolicy: Equatable {
        var stopsRunningCommands: Bool
        var failures: Int

        init(_ text: String) throws {
            let parts = text.split(separator: ",fail=", omittingEmptySubsequences: false)
            guard ["now", "soon"].contains(parts.first), parts.count <= 2,
                let failures = parts.count == 2 ? Int(parts[1]) : 1, failures > 0
            else { throw ValidationError("expected now or soon, optionally with ',fail=COUNT'") }
            (self.stopsRunningCommands, self.failures) = (parts[0] == "now", failures)
        }
    }

    /// The error for a line that does not produce a valid command.
    struct InvalidLine: Error {
        var reason: String
    }

    /// The maximum number of concurrent commands.
    ///
    /// More would exhaust the agent's quota for one user.
    static let maxConcurrency = 256

    @Option(
        name: .shortAndLong,
        help: .init("The number of commands to run at once on each host.", valueName: "count"))
    var jobs = 1

    @Option(
        help: .init(
            "The maximum number of commands to run at once on all hosts together.",
            valueName: "count"))
    var maxRunning = Self.maxConcurrency

    @Flag(
        name: [.customShort("0"), .long],
        help: "Input lines end with a NUL byte, as from 'find -print0'.")
    var null = false

    @Option(
        help: .init(
            "How many times to retry a line that fails, times out or loses its host.",
            valueName: "count"))
    var retries: UInt = 0

    @Option(
        help: .init(
            "Stop a command after this time, and count it as failed. (default: no limit)",
            valueName: "duration"),
        transform: Duration.argument)
    var timeLimit: Duration?

    @Option(
        help: .init(
            "Start no more lines after a failure. 'now' stops the running commands, and 'soon' "
                + "lets them finish. 'now,fail=3' halts at the third failure.",
            valueName: "now|soon"),
        completion: .list(["now", "soon"]), transform: HaltPolicy.init)
    var halt: HaltPolicy?

    @Flag(help: "Start each line of output with the input line and a tab.")
    var tag = false

    @Option(
        help: .init(
            "Record the result of each line in this local file, which must be new without --resume.",
            valueName: "path"),
        completion: .file())
    var joblog: String?

    @Flag(help: "Skip the lines that have succeeded according to --joblog.")
    var resume = false

    @Option(
        help: .init("Use only hosts with this label. Can be repeated.", valueName: "label=value"),
        transform: JobOptions.parseLabel)
    var require: [Label] = []

    @OptionGroup var options: JobOptions
    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator,
        help: .init("The command to run, after '--'.", valueName: "command"))
    var command: [String] = []

    /// The time between the stop signal and `SIGKILL`.
    var stopGrace: Duration { self.timeLimit == nil ? StopPolicy().grace : .seconds(1) }

    func validate() throws {
        guard !self.command.isEmpty else {
            throw ValidationError("missing command after '--'")
        }
        for (option, count) in [("-j", self.jobs), ("--max-running", self.maxRunning)]
        where !(1...Self.maxConcurrency).contains(count) {
            throw ValidationError("\(option) must be between 1 and \(Self.maxConcurrency)")
        }
        guard !EachTemplate(self.command).executesLine else {
            throw ValidationError(
                "a placeholder in a nested script, 'eval', 'trap', arithmetic or a here-document "
                    + "could execute or change the line; pass it as an argument, as in: sh -c 'COMMAND \"$1\"' sh {}"
            )
        }
        guard self.timeLimit != .zero else {
            throw ValidationError("--time-limit must be greater than 0")
        }
        guard !self.resume || self.joblog != nil else {
            throw ValidationError("--resume requires --joblog")
        }
    }

    /// The options with the current directory as the default, because the input can name files in it.
    private var localOptions: JobOptions {
        var options = self.options
        options.directory = options.directory ?? "."
        return options
    }

    func run() throws {
        do {
            // Invalid options are reported once, not for each line.
            let spec = try self.localOptions.makeJob(self.command).spec()
            if !self.options.outsideWork,
                let handoff = DaemonDelegatingCommand.find(inJob: self.command)
            {
                throw CommandFailure(
                    summary: "cannot run the command", why: handoff.problem, next: handoff.remedy,
                    exitStatus: .badData)
            }
            if let finding = ShellScriptProblem(in: self.command, isSet: spec.maySet) {
                throw CommandFailure(
                    summary: "cannot run the command", why: "the script " + finding.problem,
                    next: finding.remedy, exitStatus: .badData)
            }
            Output.noteLiteralVariables(in: self.command, self.options.environment)
            if let column = EachTemplate(self.command).columnPlaceholder {
                Output.error("warning: \(column) is not replaced; use {} for the line")
            }
            let log = try self.joblog.map { try EachJobLog($0, resumes: self.resume) }
            let runner = try EachRunner(self, self.connection.client(), log: log)
            // From here on, each line has its own timeout.
            CommandDeadline.set(nil)
            TerminationSignalRecorder.install()
            let failed = try runner.run()
            // The usual status for a write error would read as a number of failed lines.
            let interrupt = TerminationSignalRecorder.exitStatus.map { $0 > 128 ? $0 : 255 }
            throw ExitCode(interrupt ?? Int32(min(failed, 101)))
        } catch let failure as any UserFacingError {
            Output.report(failure)
            throw ExitCode(255)
        }
    }

    /// Returns the names of the hosts that can run the commands.
    func eligibleHosts(_ list: HostList) -> [String] {
        let matching = list.hosts.filter { host in
            host.state == .up && host.isDrained != true && host.isWitness != true
                && self.require.allSatisfy {
                    ($0.name == "host" ? host.host : host.labels[$0.name]) == $0.value
                }
        }
        // If no host has cgroups, the agent explains that.
        let contained = matching.filter {
            $0.labels[PlacementOrder.Candidate.noCgroupsLabel.name] == nil
        }
        return (contained.isEmpty ? matching : contained).map(\.host)
    }

    /// Returns the job that runs a line on a host.
    ///
    /// - Throws: `InvalidLine` if the line cannot be part of a command.
    func makeJob(_ bytes: [UInt8], number: Int, slot: Int, on host: String) throws -> JobDocument {
        guard bytes.count <= EachInput.maxLineBytes else {
            throw InvalidLine(reason: "the line is longer than \(EachInput.maxLineBytes) bytes")
        }
        guard self.null || !bytes.contains(0) else {
            throw InvalidLine(
                reason:
                    "the line contains a NUL byte; use -0 for the output of 'find -print0', or save a UTF-16 list as UTF-8"
            )
        }
        guard self.null || !bytes.dropLast().contains(0x0D) else {
            throw InvalidLine(
                reason:
                    "the line contains a carriage return; end each line with LF or CRLF, or use -0")
        }
        guard let line = String(validating: bytes, as: UTF8.self) else {
            throw InvalidLine(reason: "the line is not valid UTF-8")
        }
        do {
            var spec = try self.localOptions.makeJob(
                EachTemplate(self.command).command(for: line, number: number, slot: slot),
                Placement(require: [Label(name: "host", value: host)])
            ).spec()
            spec.stop.grace = self.stopGrace
            return JobDocument(spec)
        } catch let failure as JobDocumentError {
            throw InvalidLine(reason: failure.why)
        }
    }
}
