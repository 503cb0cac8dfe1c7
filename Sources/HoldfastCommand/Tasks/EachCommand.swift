internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastRecords
internal import HoldfastSpec
internal import Synchronization

/// `holdfast each`: runs a command for each line of standard input, in parallel across the hosts.
struct EachCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "each",
        abstract: "Run a command for each line of standard input, in parallel across the hosts.",
        usage: "holdfast each [options] -- COMMAND [ARGUMENT …] < LIST",
        discussion: """
            Each line replaces {} in the command. Without {}, the line is appended as the last \
            argument. No shell is involved. The program and its files must already be on the \
            hosts.

            The standard output and standard error of the commands are printed in input order. \
            Ctrl-C stops all commands. For work that must outlive your terminal, use 'holdfast \
            queue add'.

            Exit status: 0 all commands succeeded; 1 to 100 the number of failed commands; 101 \
            more than 100 failed; 255 any other error.

            EXAMPLES:
              # Compress the files in a list, four at a time on each host.
              holdfast each -j 4 -- gzip {} < files.txt

              # Process 100 shards on the hosts labeled gpu=yes.
              seq 100 | holdfast each --require gpu=yes -- /opt/app/render --shard {}
            """)

    /// The maximum number of concurrent commands.
    ///
    /// More would exhaust the agent's quota for one user.
    private static let maxConcurrency = 256

    @Option(
        name: .shortAndLong,
        help: .init("The number of commands to run at once on each host.", valueName: "count"))
    var jobs = 1

    @Option(
        help: .init("The number of times to retry a line whose host fails.", valueName: "count"))
    var retries: UInt = 0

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

    func validate() throws {
        guard !self.command.isEmpty else {
            throw ValidationError("missing command after '--'")
        }
        guard (1...Self.maxConcurrency).contains(self.jobs) else {
            throw ValidationError("-j must be between 1 and \(Self.maxConcurrency)")
        }
    }

    func run() throws {
        do {
            throw ExitCode(try self.runAll())
        } catch let failure as any UserFacingError {
            Output.report(failure)
            throw ExitCode(255)
        }
    }

    private func runAll() throws -> Int32 {
        let dispatcher = EachInputLineDispatcher(try self.readLines(), retries: self.retries)
        Output.warnOfDaemon(in: self.command)
        let client = try self.connection.client()
        let hosts = try client.wait { try await $0.hosts() }.hosts.filter { host in
            host.state == .up && host.isDrained != true
                && self.require.allSatisfy {
                    ($0.name == "host" ? host.host : host.labels[$0.name]) == $0.value
                }
        }
        TerminationSignalRecorder.install()
        let name = ReservedKeyPrefixes.each + String(UInt64.random(in: 0..<1 << 48), radix: 36)
        let slots = (1...self.jobs).flatMap { slot in hosts.map { ($0.host, slot) } }
        let running = Atomic(0)
        for (host, slot) in slots.prefix(Self.maxConcurrency) {
            let key = try Key("\(name)/\(host)/\(slot)")
            running.add(1, ordering: .relaxed)
            let isStarted = DetachedThread.start {
                self.runWorker(dispatcher, as: key, on: host, client)
                running.subtract(1, ordering: .releasing)
            }
            if !isStarted { running.subtract(1, ordering: .relaxed) }
        }
        while running.load(ordering: .acquiring) > 0 { usleep(5000) }
        let (failed, notRun) = dispatcher.finish()
        if let status = TerminationSignalRecorder.exitStatus { return status }
        guard notRun == 0 else {
            throw CommandFailure(
                summary: "\(Formatting.count(notRun, "line")) did not run",
                why: "no matching host is available",
                next: "see 'holdfast hosts'", exitStatus: .unavailable)
        }
        return Int32(min(failed, 101))
    }

    /// Reads all input lines, and checks that each produces a valid job before any job is started.
    private func readLines() throws -> [String] {
        let input = try InputFile.read("-")
        guard input.count <= Limits.specFileBytes else {
            throw CommandFailure(
                summary: "cannot read the list",
                why: "standard input is larger than \(Limits.specFileBytes / 1_048_576) MiB",
                next: "split the list; no command was started", exitStatus: .badData)
        }
        var lines = input.split(separator: 0x0A, omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        return try lines.enumerated().map { index, bytes in
            var reason = "the line is not valid UTF-8"
            do {
                if let line = String(validating: bytes, as: UTF8.self) {
                    _ = try self.makeJob(line, Placement())
                    return line
                }
            } catch let failure as JobDocumentError {
                reason = failure.why
            }
            throw CommandFailure(
                summary: "cannot run line \(index + 1)", why: reason,
                next: "fix the line; no command was started",
                exitStatus: .badData)
        }
    }

    private func makeJob(_ line: String, _ placement: Placement) throws -> JobDocument {
        let hasPlaceholder = self.command.contains { $0.contains("{}") }
        return try self.options.makeJob(
            hasPlaceholder
                ? self.command.map { $0.replacing("{}", with: line) } : self.command + [line],
            placement)
    }

    /// Runs input lines one after another on a host, until no line remains or the host is lost.
    private func runWorker(
        _ dispatcher: EachInputLineDispatcher, as key: Key, on host: String,
        _ client: HoldfastClient
    ) {
        defer { _ = try? client.wait { try await $0.deleteJob(key.text) } }
        let placement = Placement(require: [Label(name: "host", value: host)])
        while let index = dispatcher.nextLine() {
            let task = ForegroundRun(key, client, startsWithin: .seconds(15))
            do {
                let outcome = try task.run(self.makeJob(dispatcher.lines[index], placement)) {
                    channel, bytes in
                    guard channel == .standardOutput else {
                        return Output.write(bytes, to: channel)
                    }
                    dispatcher.appendOutput(bytes, to: index)
                }
                let isLost =
                    outcome.wasLost
                    || outcome.exitReason != .failedToStart && !task.isOutputComplete
                guard !isLost else {
                    return dispatcher.complete(index, .lost("lost with its host \(host)"))
                }
                dispatcher.complete(
                    index,
                    outcome.shellExitStatus == 0 ? .succeeded : .failed(Formatting.outcome(outcome))
                )
            } catch let failure as CommandFailure where failure.exitStatus == .notRunning {
                return dispatcher.complete(index, .notStarted)
            } catch {
                return dispatcher.complete(index, .failed("\(error)"))
            }
        }
    }
}
