internal import ArgumentParser
internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore

/// Tells what is renumbered, until somebody has taken it in.
struct SeqWatchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print, or run a command for, each number of this host that became another.",
        usage: """
            holdfast seq watch NAME [options]
            holdfast seq watch NAME [options] -- COMMAND [ARGUMENT …]
            """,
        discussion: """
            A line has the old number, the new one, and when. The command gets both as its last \
            arguments and as HOLDFAST_OLD and HOLDFAST_NEW in its environment.

            What is written, or what the command ended with 0 for, is not told again to this \
            reader on this host. Everything else is told again, also to the next watch.

            Exit status: 65 there is no such sequence; 69 the agent has ended; 77 not \
            permitted: only who may change jobs is told; 126 and 127 the command cannot be executed.
            """)

    @Argument(help: "The sequence.", transform: SequenceName.argument)
    var name: SequenceName

    @Option(
        help: .init(
            "A name for who reads: each reader is told of everything.", valueName: "name"))
    var reader = ""

    @Flag(help: "Print each as JSON on a line of its own.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator, help: .init("The command, after '--'.", valueName: "command"))
    var command: [String] = []

    func validate() throws {
        guard self.reader.utf8.count <= Limits.keyBytes else {
            throw ValidationError("--reader has up to \(Limits.keyBytes) bytes")
        }
        guard self.command.isEmpty || !self.json else {
            throw ValidationError("--json is for lines: leave it out with a command")
        }
    }

    func run() throws {
        let client = try self.connection.client()
        do {
            try self.watch(client)
        } catch {
            // A stream that is cut short carries no reason.
            guard let warning = (try? client.sequences(self.name))?.sequences.first?.warning else {
                throw error
            }
            throw CommandFailure(
                what: "cannot watch any longer", why: warning,
                next: "agreed numbers never change, so they need no watch", exitStatus: .badData)
        }
    }

    private func watch(_ client: APIClient) throws {
        let (name, reader, json) = (self.name, self.reader, self.json)
        let follower = self.command.isEmpty ? nil : RenumberingCommand(self.command)
        try client.followRenumberings(name, reader: reader) { change in
            if let follower {
                follower.runUntilDone(change)
            } else if json {
                try? Output.json(change, isLine: true)
            } else {
                Output.line("\(change.old)  \(change.new)  \(change.at)")
            }
            // What can't be acknowledged is told again, which is allowed.
            do throws(APIFailure) {
                try client.acknowledge(name, reader: reader, through: change.index)
            } catch {
                Output.complain(error)
            }
        }
        throw CommandFailure(
            what: "cannot watch any longer", why: "the agent has ended",
            next: "watch again: what was not acknowledged is told again", exitStatus: .unavailable)
    }
}

/// A command that is run for each renumbering, again and again until it ends with 0.
private struct RenumberingCommand: Sendable {
    private static let firstDelay: UInt32 = 1
    private static let longestDelay: UInt32 = 60

    private let command: [String]

    init(_ command: [String]) { self.command = command }

    func runUntilDone(_ change: RenumberingDocument) {
        var delay = Self.firstDelay
        while true {
            let status = self.run(change)
            guard status != 0 else { return }
            Output.error(
                "holdfast: the command for \(change.old), now \(change.new), ended with "
                    + "\(status); it is run again in \(delay) s")
            sleep(delay)
            delay = min(2 * delay, Self.longestDelay)
        }
    }

    /// - Returns: The exit status, or 128 and the number of the signal.
    private func run(_ change: RenumberingDocument) -> Int32 {
        let words = self.command + ["\(change.old)", "\(change.new)"]
        var arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        setenv("HOLDFAST_SEQUENCE", change.sequence, 1)
        setenv("HOLDFAST_OLD", "\(change.old)", 1)
        setenv("HOLDFAST_NEW", "\(change.new)", 1)
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer {
            for argument in arguments { free(argument) }
            posix_spawnattr_destroy(&attributes)
        }
        // The HTTP library ignores SIGPIPE, which the command is not to inherit.
        var (none, all) = (sigset_t(), sigset_t())
        sigemptyset(&none)
        sigfillset(&all)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setsigdefault(&attributes, &all)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var process: pid_t = 0
        let result = posix_spawnp(
            &process, self.command[0], nil, &attributes, &arguments, environ)
        guard result == 0 else { self.fail(result) }
        var status: CInt = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        let signal = status & 0x7F
        return signal == 0 ? (status >> 8) & 0xFF : 128 + signal
    }

    private func fail(_ errorNumber: CInt) -> Never {
        Output.complain(
            CommandFailure(
                what: "cannot execute '\(self.command[0])'",
                why: Clause.of(String(cString: strerror(errorNumber))),
                next: "check its name and the PATH; what it was for is told again",
                exitStatus: .unavailable))
        exit(errorNumber == ENOENT ? 127 : 126)
    }
}
