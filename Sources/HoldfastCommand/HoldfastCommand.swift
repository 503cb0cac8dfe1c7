internal import ArgumentParser
internal import HoldfastCore

/// The root of all commands.
struct HoldfastCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfast",
        abstract: "Keep one of a thing running in a cluster, and say where it is.",
        discussion: """
            The agent is found at --socket, at $HOLDFAST_SOCKET, at /run/holdfast/holdfast.sock, \
            or where 'holdfast dev' runs.

            Exit status: 0 done; 1 the answer is no; 3 not running; 4 unknown key; 64 wrong \
            command line; 65 wrong file or data; 69 no quorum, or no agent; 75 the outcome is \
            not known, or try again; 77 not permitted.

            With --json an error, too, is a document on standard output, {exit, next, what, why}, \
            unless one was printed already; standard error has it in words.

            Completion: holdfast --generate-completion-script bash|zsh|fish
            """,
        version: Version.text,
        groupedSubcommands: [
            CommandGroup(
                name: "Try it", subcommands: [DevCommand.self]),
            CommandGroup(
                name: "Hosts",
                subcommands: [
                    InitCommand.self, InviteCommand.self, JoinCommand.self, LeaveCommand.self,
                    RemoveCommand.self, ReachCommand.self, RekeyCommand.self,
                    VotersCommand.self, DrainCommand.self, UndrainCommand.self,
                    BalanceCommand.self,
                    BackupCommand.self, RecoverCommand.self,
                ]),
            CommandGroup(
                name: "Declare",
                subcommands: [
                    CheckCommand.self, DiffCommand.self, ApplyCommand.self, UndoCommand.self,
                    DeleteCommand.self, GetCommand.self,
                ]),
            CommandGroup(
                name: "Run",
                subcommands: [
                    RunCommand.self, LockCommand.self, StartCommand.self, StopCommand.self,
                    RestartCommand.self, ConnectCommand.self, EachCommand.self, QueueCommand.self,
                ]),
            CommandGroup(
                name: "Store", subcommands: [KVCommand.self, SeqCommand.self]),
            CommandGroup(
                name: "Look",
                subcommands: [
                    WhereisCommand.self, ShowCommand.self, PsCommand.self, HostsCommand.self,
                    StatusCommand.self, EventsCommand.self, LogsCommand.self, DoctorCommand.self,
                ]),
            CommandGroup(
                name: "Schedules",
                subcommands: [
                    TimersCommand.self, NextCommand.self, HistoryCommand.self, WhyCommand.self,
                    RunNowCommand.self, PauseCommand.self, ResumeCommand.self,
                    AcknowledgeCommand.self, AuditCommand.self,
                ]),
        ])

    /// Commands that change nothing, as they are written on a command line.
    static let lookingNames: Set = [
        "check", "diff", "get", "show", "whereis", "ps", "hosts", "status", "events", "logs",
        "doctor", "timers", "next",
        "history", "why", "audit", "kv", "kv get", "kv list", "kv owner", "kv watch",
        "seq", "seq info", "seq map", "seq watch", "queue", "queue ls", "queue show",
    ]
}
