internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastProcesses
internal import Synchronization

/// `holdfast seq watch`: prints each renumbering or runs a command for it, and then acknowledges
/// it.
struct SeqWatchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print each renumbering on this host, or run a command for it.",
        usage: """
            holdfast seq watch NAME [options]
            holdfast seq watch NAME [options] -- COMMAND [ARGUMENT …]
            """,
        discussion: """
            Each line shows the old number, the new number and the time. A command receives both \
            numbers as its last arguments, and in HOLDFAST_OLD and HOLDFAST_NEW. A command that \
            fails is retried.

            A renumbering is acknowledged when its line is printed or its command exits with 0. \
            Until then, it is delivered again to each watch with the same --reader on this host.

            Exit status: 65 unknown sequence; 69 the agent exited; 77 permission denied (requires \
            permission to change jobs); 126 or 127 the command cannot be executed.

            EXAMPLES:
              # Print renumberings as they happen.
              holdfast seq watch orders

              # Run '/opt/app/renumber OLD NEW' for each renumbering.
              holdfast seq watch orders --reader db -- /opt/app/renumber
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Option(
        help: .init(
            "The name of this reader. Each reader receives every renumbering.", valueName: "name"))
    var reader = ""

    @Flag(help: "Print each renumbering as one line of JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator,
        help: .init("The command to run, after '--'.", valueName: "command"))
    var command: [String] = []

    func validate() throws {
        guard self.reader.utf8.count <= Limits.keyBytes else {
            throw ValidationError("--reader must be at most \(Limits.keyBytes) bytes")
        }
        guard self.command.isEmpty || !self.json else {
            throw ValidationError("--json cannot be combined with a command")
        }
    }

    func run() throws {
        let client = try self.connection.client()
        do {
            try self.watch(client)
        } catch {
            // An interrupted stream carries no error message, so look for an explanation in the
            // sequence's warning.
            let list = try? client.send(EndpointRequest(.getSequence, self.name.text))
            guard let warning = list?.sequences.first?.warning else { throw error }
            throw CommandFailure(
                summary: "the watch was interrupted", why: warning,
                next: "stop watching this sequence: agreed numbers never change",
                exitStatus: .badData)
        }
    }

    private func watch(_ client: HoldfastClient) throws {
        let (name, reader, json) = (self.name, self.reader, self.json)
        let hook = self.command.isEmpty ? nil : RenumberingHook(self.command)
        let request = EndpointRequest(.watchRenumberings, name.text).with(.reader, reader)
        try client.follow(request) { change in
            if let hook {
                hook.runUntilSuccess(change)
            } else if json {
                try? Output.json(change, singleLine: true)
            } else {
                Output.line("\(change.old)  \(change.new)  \(change.at)")
            }
            // If the acknowledgment fails, the renumbering is delivered again. Delivery is at least
            // once.
            do throws(APIFailure) {
                try client.send(
                    EndpointRequest(.acknowledgeRenumberings, name.text).with(
                        .throughIndex, change.index
                    ).with(.reader, reader))
            } catch {
                Output.report(error)
            }
        }
        // The acknowledgments are no part of a larger change, so another watch is safe.
        HoldfastClient.hasSentChange.store(false, ordering: .relaxed)
        throw CommandFailure(
            summary: "the watch was interrupted", why: "the agent exited",
            next: "start the watch again; unacknowledged renumberings are delivered again",
            exitStatus: .unavailable)
    }
}

/// The user's command that `seq watch` runs for each renumbering.
///
/// It is retried with exponential backoff until it exits with 0.
private struct RenumberingHook: Sendable {
    private static let initialBackoffSeconds: UInt32 = 1
    private static let maxBackoffSeconds: UInt32 = 60

    private let command: [String]

    init(_ command: [String]) { self.command = command }

    func runUntilSuccess(_ change: RenumberingDocument) {
        var delay = Self.initialBackoffSeconds
        while true {
            let status = self.run(change)
            guard status != 0 else { return }
            Output.error(
                "holdfast: the command for renumbering \(change.old) to \(change.new) exited "
                    + "with status \(status); retrying in \(delay)s")
            sleep(delay)
            delay = min(2 * delay, Self.maxBackoffSeconds)
        }
    }

    /// Runs the command once, and returns its exit status or 128 plus the number of the signal that
    /// killed it.
    private func run(_ change: RenumberingDocument) -> Int32 {
        let words = self.command + ["\(change.old)", "\(change.new)"]
        setenv("HOLDFAST_SEQUENCE", change.sequence, 1)
        setenv("HOLDFAST_OLD", "\(change.old)", 1)
        setenv("HOLDFAST_NEW", "\(change.new)", 1)
        do {
            let process = try ChildProcess(
                words, input: .standardInput, output: .standardOutput, error: .standardError)
            switch process.wait() {
            case .exited(let status): return status
            case .signaled(let signal): return 128 + signal
            }
        } catch {
            Output.report(
                CommandFailure.system(
                    "cannot execute '\(self.command[0])'", cause: error,
                    next: "check the program name and PATH; the next watch receives this "
                        + "renumbering again",
                    exitStatus: .unavailable))
            exit(error == .noSuchFileOrDirectory ? 127 : 126)
        }
    }
}
