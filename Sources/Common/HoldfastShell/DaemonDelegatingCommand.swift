/// A command that delegates its work to a daemon or another machine, such as `docker run` or `ssh`.
///
/// The guard supervises only the client process. The delegated work continues when the client is
/// frozen or killed, so it can overlap with the next run. Detection reads only the command line. It
/// does not open scripts or expand variables.
package struct DaemonDelegatingCommand: Hashable, Sendable {
    /// The kind of system that runs the delegated work.
    package enum Destination: Hashable, Sendable {
        case containerRuntime, serviceManager, scheduler, remoteHost, loginSession
    }

    /// The program and its subcommand, such as `docker run`.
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
        return Self.firstClient(among: invoked) ?? invoked.lazy.compactMap(Self.loginSession).first
    }

    /// Like `find(in:)` for the command of a job, whose login sessions stay in its cgroup (G32).
    package static func find(inJob command: [String]) -> DaemonDelegatingCommand? {
        Self.firstClient(among: InvokedCommand.all(in: command))
    }

    private static func firstClient(among invoked: [InvokedCommand]) -> DaemonDelegatingCommand? {
        invoked.lazy.filter { !$0.isWrapper }
            .compactMap { Self.match($0.name, at: $0.words[0], $0.words.dropFirst()) }.first
    }
}

// MARK: Known clients

extension DaemonDelegatingCommand {
    private static let composeCommands = ["up", "run", "start", "restart", "exec"]
    private static let dockerCommands =
        ["run", "start", "restart", "exec"].flatMap { [$0, "container \($0)"] }
        + Self.composeCommands.map { "compose \($0)" }
        + ["service create", "stack deploy", "pod start", "kube play", "play kube"]
    private static let kubectlCommands = [
        "run", "exec", "apply", "create", "replace", "scale", "debug", "rollout restart",
    ]

    /// The subcommands that start work outside the job, by program name.
    ///
    /// An empty list matches every invocation.
    private static let clients: [String: (destination: Destination, subcommands: [String])] = [
        "docker": (.containerRuntime, Self.dockerCommands),
        "nerdctl": (.containerRuntime, Self.dockerCommands),
        "podman": (.containerRuntime, Self.dockerCommands),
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
        "systemctl": (.serviceManager, ["start", "restart", "try-restart", "reload-or-restart"]),
        "service": (.serviceManager, ["* start", "* restart"]),
        "machinectl": (.serviceManager, ["start", "shell"]),
        "supervisorctl": (.serviceManager, ["start", "restart"]),
        "pm2": (.serviceManager, ["start", "restart"]),
        "at": (.scheduler, []),
        "batch": (.scheduler, []),
        "sbatch": (.scheduler, []),
        "srun": (.scheduler, []),
        "qsub": (.scheduler, []),
        "kubectl": (.scheduler, Self.kubectlCommands),
        "oc": (.scheduler, Self.kubectlCommands),
        "nomad": (.scheduler, ["run", "job run", "job dispatch", "alloc exec"]),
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
        guard let (destination, subcommands) = Self.clients[program],
            !Self.isHarmless(program, at: path, arguments)
        else { return nil }
        guard !subcommands.isEmpty else { return Self(client: program, destination: destination) }
        for subcommand in subcommands {
            guard let words = Self.words(matching: subcommand, in: arguments) else { continue }
            return Self(
                client: ([program] + words).joined(separator: " "), destination: destination)
        }
        return nil
    }

    /// Returns the leading operands if they match `subcommand`, in which `*` matches any word.
    private static func words(
        matching subcommand: String, in arguments: ArraySlice<String>
    ) -> [String]? {
        var expected = subcommand.split(separator: " ")[...]
        var matched: [String] = []
        var mayBeValue = false
        for word in arguments {
            if word.hasPrefix("-") {
                mayBeValue = !word.contains("=")
                continue
            }
            if expected.first == "*" || expected.first == word[...] {
                matched.append(word)
                expected.removeFirst()
                if expected.isEmpty { return matched }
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
        if arguments == ["--help"] || arguments == ["--version"] { return true }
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
        let target =
            switch self.destination {
            case .containerRuntime: "a container runtime"
            case .serviceManager: "a service manager"
            case .scheduler: "another scheduler"
            case .remoteHost: "another machine"
            case .loginSession: "a login session"
            }
        return "'\(self.client)' hands work to \(target), where Holdfast cannot stop it, so two "
            + "copies can run at once"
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
    fileprivate var alternative: String {
        switch self {
        case .containerRuntime: "run the image with the field 'container' in a jobs file"
        case .serviceManager, .scheduler:
            "run the program directly and in the foreground, or an image with the field 'container'"
        case .remoteHost:
            "add that machine to the cluster, and run the program there directly or with the "
                + "field 'container'"
        case .loginSession: "use 'runuser -u USER --'"
        }
    }
}
