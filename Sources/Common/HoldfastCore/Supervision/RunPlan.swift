/// The fields of a job that `holdfast-run` implements inside the run's cgroup.
///
/// Hooks and probes are part of the run, so they are frozen and killed with the job.
package struct RunPlan: Hashable, Sendable {
    /// A file of `NAME=value` lines that is read at each launch.
    package struct EnvironmentFile: Hashable, Sendable {
        @ByteEqual package var path: String
        /// Whether the launch continues if the file does not exist.
        package var isOptional: Bool

        package init(path: String, isOptional: Bool = false) {
            self.path = path
            self.isOptional = isOptional
        }
    }

    /// A command that must succeed before the job's own command starts.
    package struct PreStartHook: Hashable, Sendable {
        @ByteEqual package var command: [String]
        package var runsAsRoot: Bool

        package init(command: [String], runsAsRoot: Bool = false) {
            self.command = command
            self.runsAsRoot = runsAsRoot
        }
    }

    /// A directory that the runner creates for the job's user.
    package struct Directory: Hashable, Sendable {
        package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
            /// The directory is emptied at each start.
            case runtime = 1
            case state = 2
            case cache = 3
            case logs = 4

            /// The field of a jobs file, the variable that has the paths, and their parent.
            package var names: (field: String, variable: String, parent: String) {
                switch self {
                case .runtime: ("runtime_directory", "RUNTIME_DIRECTORY", "/run")
                case .state: ("state_directory", "STATE_DIRECTORY", "/var/lib")
                case .cache: ("cache_directory", "CACHE_DIRECTORY", "/var/cache")
                case .logs: ("logs_directory", "LOGS_DIRECTORY", "/var/log")
                }
            }
        }

        package var kind: Kind
        /// The path below the parent directory of its kind.
        @ByteEqual package var name: String

        package init(_ kind: Kind, _ name: String) {
            self.kind = kind
            self.name = name
        }
    }

    /// A per-process resource limit (setrlimit(2)).
    ///
    /// The value `UInt64.max` means unlimited.
    package struct Ulimit: Hashable, Sendable {
        package enum Resource: UInt8, Hashable, Sendable, CaseIterable {
            case nofile = 1
            case memlock = 2
            case core = 3
            case nproc = 4
        }

        package var resource: Resource
        package var soft: UInt64
        package var hard: UInt64

        package init(_ resource: Resource, soft: UInt64, hard: UInt64) {
            self.resource = resource
            self.soft = soft
            self.hard = hard
        }
    }

    /// The cgroup v2 limits that apply to all processes of a run together.
    package struct ResourceLimits: Hashable, Sendable {
        package var memoryBytes: UInt64?
        /// The CPU bandwidth in thousandths of a core.
        package var milliCPUs: UInt32?
        /// The maximum number of processes and threads.
        package var pids: UInt32?
        /// The highest value of `pids.max` (`PID_MAX_LIMIT`), which removes the host's default.
        package static let unlimitedPIDs: UInt32 = 1 << 22

        /// Whether the limit on processes is one that needs the cgroup controller.
        package var restrictsPIDs: Bool { self.pids ?? .max < Self.unlimitedPIDs }

        package init(memoryBytes: UInt64? = nil, milliCPUs: UInt32? = nil, pids: UInt32? = nil) {
            self.memoryBytes = memoryBytes
            self.milliCPUs = milliCPUs
            self.pids = pids
        }
    }

    /// A sandboxing option.
    ///
    /// Each case has the effect of the named setting of systemd.exec(5).
    package enum Protection: UInt8, Hashable, Sendable, CaseIterable {
        /// `PrivateTmp=yes`.
        case tmp = 1
        /// `ProtectSystem=full`.
        case system = 2
        /// `ProtectHome=yes`.
        case home = 3
        /// `NoNewPrivileges=yes`.
        case privileges = 4
    }

    /// The readiness condition, or `nil` for the default.
    package var ready: ReadinessCheck?
    package var health: HealthCheck?
    /// The environment files, in the order in which they are read.
    package var environmentFiles: [EnvironmentFile] = []
    package var preStart: [PreStartHook] = []
    /// The command that replaces the stop signal, or an empty list.
    @ByteEqual package var stopCommand: [String] = []
    /// Whether the stop signal goes to every process of the run, also after `stopCommand`.
    package var stopsAllProcesses = false
    /// The path of the file in which a daemon writes its PID.
    @ByteEqual package var pidFile: String?
    /// The directories to create, in ascending order of kind.
    package var directories: [Directory] = []
    /// The per-process limits, in ascending order of resource.
    package var ulimits: [Ulimit] = []
    package var limits = ResourceLimits()
    /// The job's only capabilities, as sorted lowercase names without `cap_`.
    ///
    /// If `nil`, the job has the usual capabilities of its user.
    package var capabilities: [String]?
    /// The sandboxing options, in ascending order.
    package var protections: [Protection] = []
    /// A random number if the job's standard streams are pipes to a client, and otherwise `nil`.
    ///
    /// The runs derive their `AttachSocketName` from it. It is not part of a job's document.
    package var attachSecret: UInt64?
    /// The secret number of the client that started an attached run, and alone supplies its input.
    ///
    /// It is not part of a job's document.
    package var attachOwner: UInt64?
    /// Whether the job's variables were written for a container, so that every process on the host
    /// gets them only under `JobVariable.inertPrefix` (G25).
    ///
    /// It is not part of a job's document.
    package var hasContainerVariables = false

    package init() {}

    /// The names of the directories of one kind.
    package subscript(kind: Directory.Kind) -> [String] {
        get { self.directories.filter { $0.kind == kind }.map { $0.name } }
        set {
            self.directories =
                self.directories.filter { $0.kind.rawValue < kind.rawValue }
                + newValue.map { Directory(kind, $0) }
                + self.directories.filter { $0.kind.rawValue > kind.rawValue }
        }
    }

    /// The directory below each kind's parent in which a job without root's rights may create names.
    ///
    /// Other places are not safe: the owner of /run/nscd can become root.
    package static let confinedDirectoryName = "holdfast-run"

    /// Returns the directories in which a runner may have its sockets, in order of preference.
    ///
    /// The sockets are files, because a container can reach every abstract socket of its host.
    /// `runtimeDirectory` is the `XDG_RUNTIME_DIR` of the runner's user, or "".
    package static func socketDirectories(userID: UInt32, runtimeDirectory: String) -> [String] {
        let base = userID == 0 ? "/run" : runtimeDirectory
        return (base.isEmpty ? [] : ["\(base)/\(Self.confinedDirectoryName)/.sockets"])
            + ["/tmp/\(Self.confinedDirectoryName)-\(userID)"]
    }

    /// Returns whether Holdfast or the system owns a directory with this name.
    ///
    /// This protects an administrator from an error. Other jobs are confined instead.
    package static func isReservedDirectory(_ name: String, isRuntime: Bool) -> Bool {
        let first = String(decoding: name.utf8.prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
        // The runner's own entries in the confined directory begin with a period.
        let isOwn =
            ["holdfast", "holdfast-guard", Self.confinedDirectoryName].contains(first)
            || name.utf8.first == UInt8(ascii: ".")
        // A job that runs as root would empty these.
        let isSystems =
            ["dbus", "systemd", "udev", "user"].contains(first) || first.hasSuffix(".d")
            || ["lock", "log", "log/journal"].contains(name)
        return isOwn || isSystems && isRuntime
    }
}
