internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast run`: defines a job from the command line and starts it, unless the job is already
/// running.
struct RunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run a command as a job on one host of the cluster.",
        usage: "holdfast run KEY [options] -- COMMAND [ARGUMENT …]",
        discussion: """
            At most one instance of the job runs. The command prints 'HOST PID' of that instance. \
            If the job is already running, nothing is changed, and any difference in its \
            definition is reported. A job that 'run' created is replaced once it has ended, and is \
            otherwise forgotten after a day. If it was stopped or has reached its restart limit, it \
            needs 'holdfast start' or 'holdfast delete'. A job from a jobs file and the key of a \
            stored template keep their definition, and start if they are on demand.

            The job can run on any eligible host, and no files are copied. A program name is \
            looked up in that host's PATH. A relative path of a program is resolved against your \
            current directory. The job starts in /, unless you pass --directory.

            With --like, the command runs once, with that job's user, group, directories, variables, \
            container, limits, sandbox and 'hosts', but with your rights. It prefers the job's \
            host, and can run beside the job. A relative program is in the job's directory. Hooks, \
            ports, addresses and the runtime directory are not copied.

            Without --outside-work, the command may not hand work to a daemon or another machine, \
            because Holdfast could not stop that work.

            With --attach, the job's standard input, standard output and standard error are pipes \
            to this command, without a size limit. The job is stopped if this command is \
            interrupted or killed. If another client is already attached to the same command, \
            'run' only shows the output and waits for that run.

            With --attach, the exit status is the command's, or 128 plus its signal number. It is \
            127 if the command could not start. It is 74 if the host was lost, or if the command \
            succeeded but some output is missing. It is 1 if the command was cut short and exited \
            with 0.

            EXIT STATUS:
              0   The job is running or has finished.
              1   The job failed.
              3   The job is stopped, or was not running when --timeout expired.
              65  The options are invalid, or the name belongs to a lock or to a
                  job from a jobs file.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

            EXAMPLES:
              # Start a job and wait until it is running.
              holdfast run web -- /opt/app/server

              # Run a command once, and show its output here.
              holdfast run migrate --attach -- /opt/app/migrate

              # Run a command with the user, directory and secrets of web.
              holdfast run fix --like web --attach -- ./manage.py clearsessions

              # Copy a directory from a host of the cluster.
              holdfast run backup --attach -- tar cz /srv/data > data.tgz

              # Run only on hosts with the label gpu=yes.
              holdfast run train --require gpu=yes --env EPOCHS=10 -- /opt/ml/train
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        help: .init(
            "The restart policy: on-failure, always, on-host-loss or never. (default: on-failure)",
            valueName: "policy"),
        completion: .list(["on-failure", "always", "on-host-loss", "never"]),
        transform: Self.parseRestartCondition)
    var restart: RestartPolicy.Condition?

    @Flag(help: "Run the command once, connect its input and output, and exit with its status.")
    var attach = false

    @Option(
        help: .init(
            "With --attach, how many times to retry if the host is lost. (default: 0)",
            valueName: "count"))
    var retries: UInt?

    @Option(
        help: .init("Run once, in the surroundings of this job.", valueName: "job"),
        completion: .keys, transform: Key.argument)
    var like: Key?

    @OptionGroup var options: JobOptions

    @Option(
        help: .init(
            "Run only on hosts with this label. Can be repeated.", valueName: "label=value"),
        transform: JobOptions.parseLabel)
    var require: [Label] = []

    @Option(
        help: .init("Prefer hosts with this label. Can be repeated.", valueName: "label=value"),
        transform: JobOptions.parseLabel)
    var prefer: [Label] = []

    @OptionGroup var waitOptions: WaitOptions
    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator, help: .init("The command, after '--'.", valueName: "command"))
    var command: [String] = []

    func validate() throws {
        guard !self.command.isEmpty else {
            throw ValidationError("missing command; add one after '--'")
        }
        guard self.like == nil || (self.restart == nil && self.like != self.key) else {
            throw ValidationError(
                "--like runs once under a name of its own, so it takes no --restart, and not the name of that job"
            )
        }
        guard self.attach || self.retries == nil else {
            throw ValidationError("--retries requires --attach; use --restart for other jobs")
        }
        guard
            !self.attach
                || (self.restart == nil && !self.waitOptions.noWait && !self.waitOptions.json)
        else {
            throw ValidationError(
                "--attach cannot be used with --restart, --no-wait or --json")
        }
    }

    func run() throws {
        let placement = Placement(require: self.require.sorted(), prefer: self.prefer.sorted())
        var job = try self.options.makeJob(
            self.command, placement, restart: self.attach ? .never : self.restart)
        Output.noteLiteralVariables(in: self.command, self.options.environment)
        let client = try self.connection.client()
        if let like = self.like {
            job = try JobModel(like, client).job(self.command, self.options, placement)
            guard try !self.attach || job.spec().container == nil else {
                throw CommandFailure(
                    summary: "cannot attach to a command like '\(like)'",
                    why: "that job runs in a container",
                    next: "omit --attach, and see 'holdfast logs \(shell: self.key) --follow'",
                    exitStatus: .badData)
            }
        }
        if self.attach { throw ExitCode(try self.runAttached(job, client)) }
        let document = try client.start(
            self.key, "start", self.waitOptions,
            with: try EndpointRequest(.runJob, self.key.text, body: job))
        try self.warnIfDefinitionDiffers(document, job)
        if self.waitOptions.json { try Output.json(document) }
        guard !self.waitOptions.noWait else { return }
        try RunLocationPrinter.showOutcome(document, quiet: self.waitOptions.json)
    }

    /// Runs the job with `--attach`, prints its output, and returns the exit status for this
    /// process.
    private func runAttached(_ job: JobDocument, _ client: HoldfastClient) throws -> Int32 {
        TerminationSignalRecorder.install()
        var retries = self.retries ?? 0
        while true {
            let task = ForegroundRun(
                self.key, client, startsWithin: self.waitOptions.timeout ?? .zero)
            let outcome = try task.run(job, input: STDIN_FILENO) { Output.write($1, to: $0) }
            let mayRetry =
                outcome.wasLost && retries > 0 && TerminationSignalRecorder.exitStatus == nil
            let obstacle = mayRetry ? Self.retryObstacle(after: task) : nil
            let willRetry = mayRetry && obstacle == nil
            // Like any command in a pipeline, this one ends silently when its reader has exited.
            if TerminationSignalRecorder.exitStatus != 128 + SIGPIPE,
                outcome.wasLost || outcome.exitReason != .exited || outcome.cause != nil
                    || (outcome.failed && outcome.message != nil)
            {
                let next =
                    willRetry
                    ? "; retrying"
                    : outcome.wasLost ? "; the command may have partly completed" : ""
                Output.error(
                    TerminalSanitizer.sanitize(
                        "holdfast: '\(self.key)' \(Formatting.outcome(outcome))\(next)"))
            }
            if let obstacle { Output.error("holdfast: not retrying, because \(obstacle)") }
            let isTruncated = outcome.shellExitStatus == 0 && !task.isOutputComplete
            guard willRetry else {
                return TerminationSignalRecorder.exitStatus
                    ?? (isTruncated ? ExitStatusCode.inputOutput.rawValue : outcome.shellExitStatus)
            }
            retries -= 1
        }
    }

    /// Returns why a second run would corrupt the data of a pipeline, or `nil` if it would not.
    private static func retryObstacle(after task: ForegroundRun) -> String? {
        if task.hasReadInput { return "the lost run has consumed standard input" }
        guard Output.hasWritten, !Output.isTerminal else { return nil }
        return "the lost run has written to standard output"
    }

    /// Warns if the job already exists with a definition other than the requested one.
    ///
    /// The existing job is not changed.
    private func warnIfDefinitionDiffers(_ document: KeyDocument, _ requested: JobDocument) throws {
        guard let job = document.job else { return }
        var wanted = try requested.spec()
        if self.restart == nil {
            wanted.restart = try job.spec().restart
            wanted.freezeLimit = wanted.defaultFreezeLimit
        }
        if self.options.leftovers == nil { wanted.leftovers = try job.spec().leftovers }
        guard try job.spec() != wanted else { return }
        let key = TerminalSanitizer.shellQuote(self.key.text)
        let difference =
            try job.spec().command == requested.spec().command
            ? "different options" : "a different command"
        Output.error(
            "holdfast: job \(key) already exists with \(difference) and was not changed; "
                + "see 'holdfast get \(shell: self.key)'")
    }

    private static func parseRestartCondition(_ text: String) throws -> RestartPolicy.Condition {
        switch text {
        case "always": return .always
        case "on-failure": return .onFailure
        case "on-host-loss": return .onHostLoss
        case "never": return .never
        default: throw ValidationError("expected always, on-failure, on-host-loss or never")
        }
    }
}
