internal import HoldfastCore
internal import HoldfastJSON

extension Job {
    /// An active test of a running job.
    public enum Probe: Hashable, Sendable {
        /// Succeeds if the command exits with status 0.
        case command([String])
        /// Succeeds if a GET request to 127.0.0.1 gets a status from 200 to 399.
        case http(path: String, port: UInt16)
        /// Succeeds if 127.0.0.1 accepts a connection.
        case tcp(port: UInt16)
    }

    /// The conditions that a run must meet once before it counts as ready.
    public struct Readiness: Hashable, Sendable {
        /// Whether the job must send `READY=1` with sd_notify(3).
        public var waitsForNotification: Bool
        /// A probe that must succeed.
        public var probe: Probe?
        /// How long the job's command must have been running.
        public var after: Duration?
        /// The time allowed for the hooks in ``Job/preStart`` and for becoming ready.
        ///
        /// `nil` selects the default.
        public var timeout: Duration?

        /// Creates a readiness check.
        ///
        /// - Parameters:
        ///   - waitsForNotification: Whether the job must send `READY=1` with sd_notify(3).
        ///   - probe: A probe that must succeed.
        ///   - after: How long the job's command must have been running.
        ///   - timeout: The time allowed for becoming ready.
        public init(
            waitsForNotification: Bool = false, probe: Probe? = nil, after: Duration? = nil,
            timeout: Duration? = nil
        ) {
            self.waitsForNotification = waitsForNotification
            self.probe = probe
            self.after = after
            self.timeout = timeout
        }
    }

    /// The periodic check of a run that has become ready.
    ///
    /// It needs a probe, a watchdog, or both. For the other settings, `nil` selects the default.
    public struct Health: Hashable, Sendable {
        /// The probe to repeat.
        public var probe: Probe?
        /// The maximum time between two `WATCHDOG=1` messages.
        public var watchdog: Duration?
        /// The time between two probes.
        public var interval: Duration?
        /// The time after which a probe counts as failed.
        public var timeout: Duration?
        /// The number of consecutive failed probes after which the run is stopped.
        public var retries: Int?

        /// Creates a health check.
        ///
        /// - Parameters:
        ///   - probe: The probe to repeat.
        ///   - watchdog: The maximum time between two `WATCHDOG=1` messages.
        ///   - interval: The time between two probes.
        ///   - timeout: The time after which a probe counts as failed.
        ///   - retries: The number of consecutive failed probes after which the run is stopped.
        public init(
            probe: Probe? = nil, watchdog: Duration? = nil, interval: Duration? = nil,
            timeout: Duration? = nil, retries: Int? = nil
        ) {
            self.probe = probe
            self.watchdog = watchdog
            self.interval = interval
            self.timeout = timeout
            self.retries = retries
        }
    }

    /// A command that must succeed before the job's own command starts.
    public struct Hook: Hashable, Sendable {
        /// The program and its arguments, which are not interpreted by a shell.
        public var command: [String]
        /// Whether the command runs as root instead of the job's user.
        public var runsAsRoot: Bool

        /// Creates a hook.
        ///
        /// - Parameters:
        ///   - command: The program and its arguments.
        ///   - runsAsRoot: Whether the command runs as root instead of the job's user.
        public init(_ command: [String], runsAsRoot: Bool = false) {
            self.command = command
            self.runsAsRoot = runsAsRoot
        }
    }

    /// The action that reloads a job.
    public enum Reload: Hashable, Sendable {
        /// Sends a signal, such as `HUP`, to the job's main process.
        case signal(String)
        /// Runs a command with `MAINPID` set.
        case command([String])
    }

    /// When a failing job moves to another host.
    public enum Move: Hashable, Sendable {
        /// Moves the job after this many consecutive failures on one host.
        case afterFailures(Int)
        /// Never moves the job because of a failure.
        case never
    }

    /// The limits that apply to all processes of a run together.
    public struct ResourceLimits: Hashable, Sendable {
        /// The maximum memory use, in bytes.
        public var memoryBytes: UInt64?
        /// The maximum CPU use, in cores.
        public var cpus: Double?
        /// The maximum number of processes and threads.
        public var pids: Int?

        /// Creates a set of limits.
        ///
        /// - Parameters:
        ///   - memoryBytes: The maximum memory use, in bytes.
        ///   - cpus: The maximum CPU use, in cores.
        ///   - pids: The maximum number of processes and threads.
        public init(memoryBytes: UInt64? = nil, cpus: Double? = nil, pids: Int? = nil) {
            self.memoryBytes = memoryBytes
            self.cpus = cpus
            self.pids = pids
        }
    }

    /// A sandboxing option.
    public enum Protection: String, Hashable, Sendable {
        /// Gives the job its own `/tmp` and `/var/tmp`.
        case tmp
        /// Makes `/usr`, `/boot` and `/etc` read-only.
        case system
        /// Hides the home directories.
        case home
        /// Keeps the job from gaining privileges through setuid programs.
        case privileges
    }
}

extension Job {
    /// The fields for supervision, in the form of a jobs file.
    var supervisionFields: [String: JSON?] {
        let hooks = self.preStart.map {
            JSON.object(omittingNil: [
                "command": .strings($0.command), "user": $0.runsAsRoot ? .string("root") : nil,
            ])
        }
        return [
            "description": self.summary.map { .string($0) },
            "env_file": .strings(self.environmentFiles),
            "runtime_directory": self.runtimeDirectory.map { .string($0) },
            "state_directory": self.stateDirectory.map { .string($0) },
            "ulimits": .nonEmptyObject(self.ulimits.mapValues { .string($0) }),
            "limits": self.limits.json,
            "capabilities": self.capabilities.map { .array($0.map { .string($0) }) },
            "protect": .strings(self.protections.map(\.rawValue).sorted()),
            "depends_on": .strings(self.dependencies),
            "pre_start": hooks.isEmpty ? nil : .array(hooks),
            "pid_file": self.pidFile.map { .string($0) },
            "ready": self.ready?.json,
            "health": self.health?.json,
            "reload": self.reload?.json,
            "success_codes": self.successCodes == [0]
                ? nil : .array(self.successCodes.map { .number("\($0)") }),
        ]
    }
}

extension Job.Probe {
    fileprivate var fields: [String: JSON?] {
        switch self {
        case .command(let command): ["command": .array(command.map { .string($0) })]
        case .http(let path, let port):
            ["http": .object(omittingNil: ["path": .string(path), "port": .number("\(port)")])]
        case .tcp(let port): ["tcp": .number("\(port)")]
        }
    }
}

extension Job.Readiness {
    fileprivate var json: JSON {
        let fields: [String: JSON?] = [
            "notify": self.waitsForNotification ? .bool(true) : nil,
            "after": .duration(self.after), "timeout": .duration(self.timeout),
        ]
        return .object(omittingNil: fields.merging(self.probe?.fields ?? [:]) { $1 })
    }
}

extension Job.Health {
    fileprivate var json: JSON {
        let fields: [String: JSON?] = [
            "watchdog": .duration(self.watchdog), "interval": .duration(self.interval),
            "timeout": .duration(self.timeout), "retries": self.retries.map { .number("\($0)") },
        ]
        return .object(omittingNil: fields.merging(self.probe?.fields ?? [:]) { $1 })
    }
}

extension Job.Reload {
    fileprivate var json: JSON {
        switch self {
        case .signal(let name): .object([.init("signal", .string(name))])
        case .command(let command): .array(command.map { .string($0) })
        }
    }
}

extension Job.Move {
    var json: JSON {
        if case .afterFailures(let count) = self { .number("\(count)") } else { .string("never") }
    }
}

extension Job.ResourceLimits {
    fileprivate var json: JSON? {
        // A string can also hold a value that is not finite, which the agent then rejects.
        .nonEmptyObject([
            "memory": self.memoryBytes.map { .number("\($0)") },
            "cpus": self.cpus.map { .string("\($0)") },
            "pids": self.pids.map { .number("\($0)") },
        ])
    }
}

extension JSON {
    /// Returns an array of strings, or `nil` if there are none.
    static func strings(_ values: [String]) -> JSON? {
        values.isEmpty ? nil : .array(values.map { .string($0) })
    }

    static func duration(_ value: Duration?) -> JSON? {
        value.map { .string(DurationFormat.format($0)) }
    }

    /// Returns an object of the fields that have a value, or `nil` if none has one.
    static func nonEmptyObject(_ fields: [String: JSON?]) -> JSON? {
        fields.values.allSatisfy { $0 == nil } ? nil : .object(omittingNil: fields)
    }
}
