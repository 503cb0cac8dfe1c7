internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastRecords
internal import HoldfastSpec

/// The options that set the user, directory and environment of a job that is defined on the command
/// line.
struct JobOptions: ParsableArguments {
    @Option(
        name: .customLong("env"),
        help: .init("Set an environment variable. Can be repeated.", valueName: "name=value"),
        transform: Self.parseVariable)
    var environment: [EnvironmentVariable] = []

    @Option(
        name: .customLong("env-file"),
        help: .init(
            "Read environment variables from this file on the job's host. Can be repeated.",
            valueName: "path"), completion: .file())
    var environmentFiles: [String] = []

    @Option(
        help: .init(
            "The working directory. (default: /, or the current directory for 'each')",
            valueName: "path"),
        completion: .directory)
    var directory: String?

    @Option(
        help: .init(
            "The user to run as, by name or ID. (default: 'user' in the host configuration)",
            valueName: "user"))
    var user: String?

    @Option(
        help: .init("The group to run as. (default: the user's primary group)", valueName: "group"))
    var group: String?

    @Option(
        help: .init(
            "The file mode creation mask, in octal. (default: 022)", valueName: "mask"),
        transform: { try Self.parseValue($0, of: .umask) })
    var umask: Int32?

    @Option(
        help: .init(
            "Niceness, from -20 to 19. Negative values require privileges. (default: 0)",
            valueName: "number"),
        transform: { try Self.parseValue($0, of: .nice) })
    var nice: Int32?

    @Option(help: .init("The memory limit, such as 512M or 2G.", valueName: "size"))
    var memory: String?

    @Option(help: .init("The CPU limit in cores, such as 0.5.", valueName: "number"))
    var cpus: String?

    @Option(
        help: .init(
            "Whether to wait for processes that outlive the command, or to stop them. "
                + "(default: wait if the command is never restarted)", valueName: "wait|stop"))
    var leftovers: String?

    @Flag(help: JobOptions.outsideWorkHelp)
    var outsideWork = false

    static let outsideWorkHelp: ArgumentHelp =
        "Let the command hand work to a daemon or another machine, where it can outlive the run."

    /// Builds a job definition from the options, and validates it by the same rules as a jobs file.
    ///
    /// Without `restart`, the agent chooses the policy.
    func makeJob(
        _ command: [String], _ placement: Placement = Placement(),
        restart: RestartPolicy.Condition? = .never
    ) throws -> JobDocument {
        var command = command
        if command[0].contains("/") { command[0] = try Self.absolutePath(command[0]) }
        // If a variable is set twice, the last value wins, as in env(1).
        var variables: [ByteEqualString: EnvironmentVariable] = [:]
        for variable in self.environment { variables[ByteEqualString(variable.name)] = variable }
        var spec = JobSpec(
            command: command,
            environment: variables.values.sorted {
                ByteEqualString($0.name) < ByteEqualString($1.name)
            },
            directory: try self.directory.map(Self.absolutePath),
            user: self.user, group: self.group,
            placement: placement,
            restart: RestartPolicy(condition: restart ?? .always),
            attributes: [.umask: self.umask, .nice: self.nice].compactMapValues(\.self))
        spec.plan.environmentFiles = try self.environmentFiles.map {
            .init(path: try Self.absolutePath($0))
        }
        // The parser of jobs files converts and validates the limits.
        let limits = JSON.object(omittingNil: [
            "memory": self.memory.map { .string($0) }, "cpus": self.cpus.map { .string($0) },
        ])
        spec = spec.withDefaults()
        spec.refusesOutsideWork = !self.outsideWork
        guard case .object(var fields) = JobDocument(spec, includesDefaults: false).fields else {
            preconditionFailure("a job definition is an object")
        }
        if let leftovers { fields.append(.init("leftovers", .string(leftovers))) }
        // Only a document with the defaults names the policy `always`.
        return JobDocument(
            try JobDocument(fields: .object(fields + [.init("limits", limits)])).spec(),
            includesDefaults: restart != nil)
    }

    static func absolutePath(_ path: String) throws(CommandFailure) -> String {
        if path.hasPrefix("/") { return path }
        let directory = try Self.currentDirectory()
        guard path != "." else { return directory }
        let relative = path.hasPrefix("./") ? String(path.dropFirst(2)) : path
        return directory == "/" ? "/\(relative)" : "\(directory)/\(relative)"
    }

    private static func currentDirectory() throws(CommandFailure) -> String {
        try UTF8Input.currentDirectory(
            next: "give the command and --directory as absolute paths")
    }

    private static func parseValue(_ text: String, of attribute: ProcessAttribute) throws -> Int32 {
        guard let value = attribute.value(of: text) else {
            throw ValidationError("expected \(attribute.allowedValuesDescription)")
        }
        return value
    }

    static func parseVariable(_ text: String) throws -> EnvironmentVariable {
        let (name, value) = try Self.parsePair(text)
        return EnvironmentVariable(name: name, value: value)
    }

    static func parseLabel(_ text: String) throws -> Label {
        let (name, value) = try Self.parsePair(text)
        return Label(name: name, value: value)
    }

    private static func parsePair(_ text: String) throws -> (String, String) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty else {
            throw ValidationError("expected NAME=VALUE")
        }
        return (String(parts[0]), String(parts[1]))
    }
}
