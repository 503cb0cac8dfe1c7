import HoldfastCore
package import HoldfastGuardCore
import HoldfastLinux

/// The command-line options of `holdfast-guard`.
package struct GuardOptions: Equatable, Sendable {
    /// The containment class to use, or `nil` for the strongest one that works on this host.
    package var containment: Containment?
    package var socketPath: String
    /// The name of the guard's cgroup.
    ///
    /// It is also part of the tag in the environment of the guard's children.
    package var name: String
    package var allowedUsers: AllowedUsers
    /// Whether `--users` was given.
    package var hasUserList = false
    /// The unresolved value of `--config`.
    package var configurationPath = ""
    /// The path of the guard's copy of the last valid configuration (G16).
    package var lastGoodPath = ""
    /// The user ID that may connect as the agent, in addition to the guard's own user and root.
    package var agentUser: UInt32?
    /// The agent's user ID if it is neither the guard's user nor root, and otherwise `nil`.
    var unprivilegedAgentUser: UInt32? {
        self.agentUser.flatMap { $0 == 0 || $0 == CurrentProcess.userID ? nil : $0 }
    }
    /// Whether the guard shuts down, as on SIGTERM, when its parent process exits.
    package var exitsWithParent = false

    package init(
        containment: Containment?, socketPath: String, name: String, allowedUsers: AllowedUsers
    ) {
        self.containment = containment
        self.socketPath = socketPath
        self.name = name
        self.allowedUsers = allowedUsers
    }

    package enum Command: Equatable, Sendable {
        case serve(GuardOptions)
        /// Resumes after a re-exec, from the state in the given file descriptor.
        ///
        /// Only the guard itself passes this option.
        case resume(state: Int32)
        case help
    }

    package static let help = """
        usage: holdfast-guard --config FILE [--socket PATH] [--name NAME]
                              [--users any|ID,ID,...] [--agent USER]
                              [--contain cgroup|subreaper|group]
                              [--last-good PATH] [--exit-with-parent]

        Run and supervise the jobs of one Holdfast host. If the agent,
        holdfastd, stops renewing the lease, the guard freezes or kills the
        jobs. SIGTERM stops the jobs and then the guard. SIGHUP reloads the
        guard from its program file, for example after an upgrade. Jobs keep
        running, their deadlines are kept, and holdfastd reconnects
        automatically. Jobs with ports, probes, hooks or limits are started by
        holdfast-run, which must be in the same directory as the guard.

        OPTIONS:
          --config FILE       The host configuration that holdfastd uses.
          --socket PATH       Socket to listen on.
                              Default: guard.sock in the directory of FILE.
          --name NAME         Name of the guard's cgroup: up to 64 of a-z, A-Z,
                              0-9, '.', '_', '-'. Default: holdfast- and a hash
                              of the absolute path of FILE.
          --users any|ID,...  Restrict jobs to these numeric user IDs.
                              Default: with --agent, the users that FILE allows;
                              otherwise only the guard's user.
          --agent USER        The user that holdfastd runs as: an ID or a name
                              in /etc/passwd. Default: the guard's user. With a
                              separate user, the guard enforces 'users' and
                              'allow' from FILE. FILE must then be writable only
                              by root, and holdfastd must be in the same
                              directory as the guard.
          --last-good PATH    With --agent: where to keep a copy of FILE, which
                              is enforced while FILE is missing or invalid. It
                              must be writable only by root.
                              Default: FILE.guard-last-good.
          --contain CLASS     How to contain a job's process tree: cgroup,
                              subreaper or group.
                              Default: the first one that works on this host.
          --exit-with-parent  Shut down, as on SIGTERM, when the parent process
                              exits.
          --help              Show this help.

        EXAMPLES:
          Run as root, with an agent that runs as the user holdfast:
            holdfast-guard --config /etc/holdfast/holdfast.yaml --agent holdfast \\
                --socket /run/holdfast-guard/guard.sock

          Run the guard, the agent and all jobs as your own user:
            holdfast-guard --config holdfast.yaml &
            holdfastd --config holdfast.yaml

        EXIT STATUS:
          0   Stopped by SIGTERM.
          64  Invalid command line.
          65  The saved state was unreadable after SIGHUP. All jobs were killed.
          71  A system call failed.
          73  The socket cannot be created.
          75  Another guard is using the socket or the cgroup.
          78  FILE was not found and has no last good copy, or the guard was
              started as process 1.

        """

    static let resumeOption = "--resume="
    private static let optionsWithValues = [
        "--config", "--socket", "--name", "--users", "--agent", "--contain", "--last-good",
    ]
    private static let maxNameBytes = 64
    private static let maxUserCount = Limits.allowedUserCount

    /// Parses the guard's command line.
    ///
    /// - Parameter arguments: The arguments, without the program name.
    /// - Returns: The command to run.
    /// - Throws: `GuardStartupError` if an option is invalid or the configuration file does not
    ///   exist.
    package static func parse(_ arguments: [String]) throws(GuardStartupError) -> Command {
        if let last = arguments.last, last.hasPrefix(Self.resumeOption) {
            guard let state = Int32(last.dropFirst(Self.resumeOption.count)), state > 2 else {
                throw .usage("cannot start", why: "'\(last)' is for internal use only")
            }
            return .resume(state: state)
        }
        var values: [String: String] = [:]
        var exitsWithParent = false
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            if argument == "--help" || argument == "-h" { return .help }
            if argument == "--exit-with-parent" {
                exitsWithParent = true
                continue
            }
            let parts = argument.split(separator: "=", maxSplits: 1).map(String.init)
            let option = parts.first ?? argument
            guard Self.optionsWithValues.contains(option) else {
                throw .usage("cannot start", why: "unknown option '\(argument)'")
            }
            guard let value = parts.count == 2 ? parts[1] : rest.popFirst(), !value.isEmpty else {
                throw .usage("cannot start", why: "\(option) needs a value")
            }
            guard values.updateValue(value, forKey: option) == nil else {
                throw .usage("cannot start", why: "\(option) is given twice")
            }
        }
        var options = try Self.options(values)
        options.exitsWithParent = exitsWithParent
        options.agentUser = try values["--agent"].map(Self.user)
        options.hasUserList = values["--users"] != nil
        // The host configuration determines the allowed users (G16).
        if options.unprivilegedAgentUser != nil, !options.hasUserList {
            options.allowedUsers = .any
        }
        return .serve(options)
    }

    private static func options(
        _ values: [String: String]
    ) throws(GuardStartupError) -> GuardOptions {
        guard let config = values["--config"] else {
            throw .usage("cannot start", why: "--config FILE is missing")
        }
        let containment = try Self.containment(values["--contain"])
        let users = try Self.users(values["--users"])
        let name = try Self.name(values["--name"])
        let lastGood = values["--last-good"] ?? config + ".guard-last-good"
        guard let path = Self.resolve(config, copies: [lastGood, config + ".last-good"]) else {
            throw GuardStartupError(
                "cannot find \(config)", why: "the file does not exist or is not accessible",
                next: "set --config to the host configuration that holdfastd uses", .configuration)
        }
        let directory = path.lastIndex(of: "/").map { slash in path[..<slash] } ?? ""
        var options = GuardOptions(
            containment: containment, socketPath: values["--socket"] ?? "\(directory)/guard.sock",
            name: name ?? Self.defaultName(forConfiguration: path), allowedUsers: users)
        (options.configurationPath, options.lastGoodPath) = (config, lastGood)
        return options
    }

    /// Returns the absolute path of the configuration file.
    ///
    /// The file may be missing if one of its last good `copies` exists.
    private static func resolve(_ config: String, copies: [String]) -> String? {
        if let path = CurrentProcess.realPath(config) { return path }
        guard copies.contains(where: { copy in CurrentProcess.realPath(copy) != nil }) else {
            return nil
        }
        let name = config.split(separator: "/").last ?? ""
        let directory = CurrentProcess.realPath(config.dropLast(name.count) + ".")
        return directory.map { found in "\(found)/\(name)" } ?? config
    }

    /// Returns the default guard name for the configuration file at an absolute path.
    package static func defaultName(forConfiguration path: String) -> String {
        let digits = String(StableHash.of(path), radix: 16)
        return "holdfast-" + String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }

    private static func containment(_ text: String?) throws(GuardStartupError) -> Containment? {
        guard let text else { return nil }
        guard let found = Containment.allCases.first(where: { each in each.description == text })
        else {
            throw .usage(
                "cannot start", why: "--contain must be cgroup, subreaper or group, not '\(text)'")
        }
        return found
    }

    private static func users(_ text: String?) throws(GuardStartupError) -> AllowedUsers {
        guard let text else { return .only([CurrentProcess.userID]) }
        if text == "any" { return .any }
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        let users = parts.compactMap { part in UInt32(part) }.filter { user in user != .max }
        guard users.count == parts.count, users.count <= Self.maxUserCount else {
            throw .usage(
                "cannot start",
                why: "--users must be 'any' or up to \(Self.maxUserCount) numeric user IDs, "
                    + "not '\(text)'")
        }
        return .only(users)
    }

    /// Resolves a user ID or name.
    ///
    /// Names are looked up only in /etc/passwd, because the guard is too small to include other
    /// name services.
    private static func user(_ text: String) throws(GuardStartupError) -> UInt32 {
        if let number = UInt32(text), number != .max { return number }
        guard let number = PasswdFile.userID(of: text) else {
            throw GuardStartupError(
                "cannot start", why: "--agent is '\(text)', and /etc/passwd has no such user",
                next: "set --agent to the numeric ID of the user that holdfastd runs as", .usage)
        }
        return number
    }

    private static func name(_ text: String?) throws(GuardStartupError) -> String? {
        guard let text else { return nil }
        let isWellFormed = text.utf8.allSatisfy { byte in
            switch byte {
            case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x5F: true
            default: false
            }
        }
        guard isWellFormed, text.utf8.count <= Self.maxNameBytes, !text.hasPrefix(".") else {
            throw .usage("cannot start", why: "invalid --name '\(text)'")
        }
        return text
    }
}
