internal import ArgumentParser
internal import HoldfastCore

/// The root `holdfast` command, which lists all subcommands.
struct HoldfastCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfast",
        abstract: "Run a single instance of each job across a cluster, with automatic failover.",
        discussion: """
            Commands talk to the agent on this host. To use another agent, pass --socket or set \
            HOLDFAST_SOCKET. To use another machine, set HOLDFAST_ADDRESS to ssh://HOST or \
            https://HOST:PORT.

            With --json, an error is also printed to standard output as an object with the fields \
            error, cause, hint and exit, unless the command has already printed a result.

            Exit status: 0 success; 1 negative result; 3 not running; 4 unknown job, lock or key; \
            64 invalid command line; 65 invalid file or data; 69 no quorum or no agent; 75 busy \
            or outcome unknown; 77 permission denied. The help of each command has the details.

            EXAMPLES:
              # Try a cluster of three hosts on this machine.
              holdfast dev

              # Start a job and wait until it is running.
              holdfast run web -- /opt/app/server

              # Apply a jobs file, then list the jobs.
              holdfast apply jobs.yaml
              holdfast ps

              # Print the host and process ID of a job.
              holdfast whereis web

              # Print the shell completion script (bash, zsh or fish).
              holdfast --generate-completion-script bash
            """,
        version: Version.text,
        groupedSubcommands: [
            CommandGroup(
                name: "Job definition",
                subcommands: [
                    CheckCommand.self, DiffCommand.self, ApplyCommand.self, UndoCommand.self,
                    RevisionsCommand.self, DeleteCommand.self, GetCommand.self, ImportCommand.self,
                ]),
            CommandGroup(
                name: "Job control",
                subcommands: [
                    RunCommand.self, StartCommand.self, StopCommand.self, RestartCommand.self,
                    MoveCommand.self, ReloadCommand.self, SignalCommand.self, DrillCommand.self,
                    ConnectCommand.self,
                ]),
            CommandGroup(
                name: "Inspection",
                subcommands: [
                    PsCommand.self, ShowCommand.self, LogsCommand.self, HistoryCommand.self,
                    WhyCommand.self, WhereisCommand.self, EventsCommand.self, AlertCommand.self,
                    UICommand.self,
                ]),
            CommandGroup(
                name: "Schedule",
                subcommands: [
                    TimersCommand.self, NextCommand.self, RunNowCommand.self, PauseCommand.self,
                    ResumeCommand.self, AcknowledgeCommand.self,
                ]),
            CommandGroup(
                name: "Application",
                subcommands: [
                    LockCommand.self, QueueCommand.self, EachCommand.self, KVCommand.self,
                    SeqCommand.self,
                ]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    DevCommand.self, InitCommand.self, InviteCommand.self, JoinCommand.self,
                    StatusCommand.self, HostsCommand.self, DoctorCommand.self,
                ]),
            CommandGroup(
                name: "Maintenance",
                subcommands: [
                    DrainCommand.self, UndrainCommand.self, BalanceCommand.self, LeaveCommand.self,
                    RemoveCommand.self, VotersCommand.self, ReachCommand.self, RekeyCommand.self,
                    BackupCommand.self, RecoverCommand.self,
                ]),
        ])

    /// The names of the read-only commands, as typed on the command line.
    static let readOnlyCommandNames: Set = [
        "check", "diff", "get", "show", "whereis", "ps", "hosts", "status", "events", "logs",
        "doctor", "import", "timers", "next",
        "history", "why", "kv", "kv get", "kv list", "kv owner", "kv watch",
        "seq", "seq list", "seq map", "seq watch", "queue", "queue list", "queue show",
        "alert", "alert list",
        "queue wait",
    ]
}
