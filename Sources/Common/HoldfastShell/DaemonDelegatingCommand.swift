/// A command that delegates its work to a daemon or another machine, such as `docker run` or `ssh`.
///
/// The guard supervises only the client process. The delegated work continues when the client is
/// frozen or killed, so it can overlap with the next run. Detection reads only the command line. It
/// does not open scripts or expand variables. `holdfast check` asks about a job's commands, and the
/// guard about each program that a run starts (G32).
package struct DaemonDelegatingCommand: Hashable, Sendable {
    /// The kind of system that runs the delegated work.
    package enum Destination: Hashable, Sendable {
        case containerRuntime, serviceManager, hostScheduler
        case processManager, clusterScheduler, remoteHost, loginSession

        /// Whether the work goes to a daemon of the job's host, so that the guard refuses its client.
        ///
        /// Git, rsync and borg start `ssh`, and a job often runs the daemon of `pm2` or
        /// `supervisorctl` itself. Such clients count only if a job's own command shows them.
        package var isHostDaemon: Bool {
            switch self {
            case .containerRuntime, .serviceManager, .hostScheduler: true
            case .processManager, .clusterScheduler, .remoteHost, .loginSession: false
            }
        }
    }

    /// The program and its subcommand, such as `docker run`.
    ///
    /// It has only words from the table of clients, so every user may read it.
    package var client: String
    package var destination: Destination

    /// Finds the first program in a command that delegates its work to a daemon.
    ///
    /// The search includes wrapped commands and inline shell scripts.
    ///
    /// - Parameter command: The program and its arguments.
    /// - Returns: The handoff, or `nil` if the command line shows none.
    package static func find(in command: [String]) -> DaemonDelegatingCommand? {
        let invoked = InvokedCommand.all(in: command)
        return Self.clients(among: invoked).first
            ?? invoked.lazy.compactMap(Self.loginSession).first
    }

    /// Like `find(in:)` for the command of a job, whose login sessions stay in its cgroup (G32).
    package static func find(inJob command: [String]) -> DaemonDelegatingCommand? {
        Self.all(inJob: command).first
    }

    /// Returns every handoff that the command of a job shows, in order.
    package static func all(inJob command: [String]) -> [DaemonDelegatingCommand] {
        Self.clients(among: InvokedCommand.all(in: command))
    }

    /// Returns the handoff to a daemon of the host that one program would make (G32).
    ///
    /// A wrapper is not searched, because it starts its command as a program of its own.
    ///
    /// - Parameters:
    ///   - path: The path of the program.
    ///   - arguments: Returns the arguments after the program's name. It is called only for a known client.
    /// - Returns: `nil` if the program may start.
    package static func find(executing path: String, arguments: () -> [String])
        -> DaemonDelegatingCommand?
    {
        let start = path.utf8.lastIndex(of: UInt8(ascii: "/")).map(path.utf8.index(after:))
        let program = String(Substring(path.utf8[(start ?? path.startIndex)...]))
        guard Self.clients[program]?.destination.isHostDaemon == true else { return nil }
        let handoff = Self.match(program, at: path, arguments()[...])
        return handoff?.destination.isHostDaemon == true ? handoff : nil
    }

    private static func clients(among invoked: [InvokedCommand]) -> [DaemonDelegatingCommand] {
        invoked.compactMap {
            $0.isWrapper ? nil : Self.match($0.name, at: $0.words[0], $0.words.dropFirst())
        }
    }
}

// MARK: Known clients

extension DaemonDelegatingCommand {
    private static let composeCommands = ["up", "run", "start", "restart", "exec"]
    private static let dockerCommands =
        ["run", "start", "restart", "exec"].flatMap { [$0, "container \($0)"] }
        + Self.composeCommands.map { "compose \($0)" }
        + ["service create", "stack deploy", "pod start", "pod restart", "kube play", "play kube"]
    private static let kubectlCommands = [
        "run", "exec", "apply", "create", "replace", "scale", "debug", "rollout restart",
    ]

    /// The subcommands that start work outside the job, by program name.
    ///
    /// An empty list matches every invocation. In a subcommand, `*` matches any word, and an option
    /// must be among the arguments.
    private static let clients: [String: (destination: Destination, subcommands: [String])] = [
        "docker": (.containerRuntime, Self.dockerCommands),
        "nerdctl": (.containerRuntime, Self.dockerCommands),
        "podman": (.containerRuntime, Self.dockerCommands),
        "podman-remote": (.containerRuntime, Self.dockerCommands),
        "docker-compose": (.containerRuntime, Self.composeCommands),
        "podman-compose": (.containerRuntime, Self.composeCommands),
        "ctr": (
            .containerRuntime,
            ["run"] + ["tasks", "task", "t"].flatMap { ["\($0) start", "\($0) exec"] }
        ),
        "crictl": (.containerRuntime, ["run", "runp", "start", "exec"]),
        "lxc": (.containerRuntime, ["launch", "start", "restart", "exec"]),
        "incus": (.containerRuntime, ["launch", "start", "restart", "exec"]),
        "systemd-run": (.serviceManager, []),
        "run0": (.serviceManager, []),
        "systemctl": (
            .serviceManager,
            ["start", "restart", "reload-or-restart", "isolate", "enable --now", "reenable --now"]
        ),
        "service": (.serviceManager, ["* start", "* restart"]),
        "machinectl": (.serviceManager, ["start", "shell"]),
        "supervisorctl": (.processManager, ["start", "restart"]),
        "pm2": (.processManager, ["start", "restart"]),
        "at": (.hostScheduler, []),
        "batch": (.hostScheduler, []),
        "sbatch": (.clusterScheduler, []),
        "srun": (.clusterScheduler, []),
        "qsub": (.clusterScheduler, []),
        "kubectl": (.clusterScheduler, Self.kubectlCommands),
        "oc": (.clusterScheduler, Self.kubectlCommands),
        "nomad": (.clusterScheduler, ["run", "job run", "job dispatch", "alloc exec"]),
        "ssh": (.remoteHost, []),
    ]

    /// Matches the commands for which `pam_systemd` moves the process to the cgroup of a new session.
    private static func loginSession(_ command: InvokedCommand) -> DaemonDelegatingCommand? {
        var client = command.name
        switch client {
        case "su", "runuser":
            guard let call = UserSwitchCommand(command.words) else { return nil }
            // On Debian, `su` opens a session even without a login shell.
            guard call.isLogin || client == "su" else { return nil }
            if call.isLogin { client += " -l" }
        case "sudo":
            var words = command.words.dropFirst()
            let options = WrapperCommandSyntax.byName[client]?.popOptions(from: &words) ?? []
            guard options.contains(where: { ["i", "login"].contains($0.name) }) else { return nil }
            client += " -i"
        default: return nil
        }
        return Self(client: client, destination: .loginSession)
    }

    private static func match(
        _ program: String, at path: String, _ arguments: ArraySlice<String>
    ) -> DaemonDelegatingCommand? {
        guard case (var destination, let subcommands)? = Self.clients[program],
            !Self.isHarmless(program, at: path, arguments)
        else { return nil }
        if program == "systemctl",
            arguments.contains(where: { $0.hasPrefix("-H") || $0.hasPrefix("--host") })
        {
            destination = .remoteHost
        }
        guard !subcommands.isEmpty else { return Self(client: program, destination: destination) }
        for subcommand in subcommands {
            let words = subcommand.split(separator: " ").map(String.init)
            guard words.allSatisfy({ !$0.hasPrefix("-") || arguments.contains($0) }),
                let rest = Self.arguments(arguments, after: words.filter { !$0.hasPrefix("-") })
            else { continue }
            // After `run` or `exec`, a later option can belong to the container's command.
            if rest == ["--help"] || (words.last == "up" && arguments.contains("--dry-run")) {
                return nil
            }
            let client = [program] + words.filter { $0 != "*" }
            return Self(client: client.joined(separator: " "), destination: destination)
        }
        return nil
    }

    /// Returns the remaining arguments if the leading operands are the given ones, of which `*` matches any word.
    private static func arguments(_ arguments: ArraySlice<String>, after operands: [String])
        -> ArraySlice<String>?
    {
        var rest = arguments
        var expected = operands[...]
        var mayBeValue = false
        while let word = rest.popFirst() {
            if word.hasPrefix("-") {
                mayBeValue = !word.contains("=")
                continue
            }
            if expected.first == "*" || expected.first == word {
                expected.removeFirst()
                if expected.isEmpty { return rest }
            } else if !mayBeValue {
                return nil
            }
            mayBeValue = false
        }
        return nil
    }

    /// Returns whether this invocation of a known client starts no work outside the job.
    private static func isHarmless(
        _ program: String, at path: String, _ arguments: ArraySlice<String>
    ) -> Bool {
        if [["--help"], ["-h"], ["--version"], ["-V"]].contains(arguments) { return true }
        switch program {
        case "at", "batch", "service":
            // Unrelated programs have these names too, so check the directory.
            let directories = ["", "/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/"]
            guard directories.contains(where: { path == $0 + program }) else { return true }
            return program == "at" && arguments.contains { ["-l", "-c", "-r", "-d"].contains($0) }
        case "ssh":
            // Options may also follow the destination.
            let syntax = WrapperCommandSyntax(shortValueOptions: "BbcDEeFIiJLlmOoPpQRSWw")
            var rest = arguments
            var options = syntax.popOptions(from: &rest)
            rest = rest.dropFirst()
            options += syntax.popOptions(from: &rest)
            // Tunnels and queries run no remote command.
            return options.contains { ["N", "W", "O", "G", "Q", "V"].contains($0.name) }
        default: return false
        }
    }
}

// MARK: Messages

extension DaemonDelegatingCommand {
    /// A sentence that the delegated work can run twice at once.
    package var problem: String {
        "'\(self.client)' hands work to \(self.destination.name), where Holdfast cannot stop it, so "
            + "two copies can run at once"
    }

    /// The cause of a run's failure, after the guard has refused to start the client.
    package var refusal: String {
        "'\(self.client)' was refused, because it hands work to \(self.destination.name); run the "
            + "program directly or an image with 'container', or set 'outside_work: allow'"
    }

    /// What to write instead in a job.
    package var remedy: String {
        self.destination.alternative + ". If the work may outlive the run, set "
            + "'outside_work: allow' or pass --outside-work"
    }

    /// How to keep the work from running twice at once.
    package var hint: String {
        self.destination.alternative
            + ". Otherwise, pass HOLDFAST_TOKEN to the work and make its storage reject older tokens."
    }
}

extension DaemonDelegatingCommand.Destination {
    fileprivate var name: String {
        switch self {
        case .containerRuntime: "a container runtime"
        case .serviceManager, .processManager: "a service manager"
        case .hostScheduler, .clusterScheduler: "another scheduler"
        case .remoteHost: "another machine"
        case .loginSession: "a login session"
        }
    }

    fileprivate var alternative: String {
        switch self {
        case .containerRuntime: "run the image with the field 'container' in a jobs file"
        case .serviceManager, .processManager, .hostScheduler, .clusterScheduler:
            "run the program directly and in the foreground, or an image with the field 'container'"
        case .remoteHost:
            "add that machine to the cluster, and run the program there directly or with the "
                + "field 'container'"
        case .loginSession: "use 'runuser -u USER --'"
        }
    }
}
