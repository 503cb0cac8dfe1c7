import Glibc

/// Starts, finds and waits for the processes below this one.
enum Processes {
    /// The directories in which programs are found, regardless of the job's `PATH`.
    static let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

    /// Returns the path of an installed program, or `nil` if it is missing.
    static func find(_ program: String) -> String? {
        Self.path.split(separator: ":").map { "\($0)/\(program)" }.first { access($0, X_OK) == 0 }
    }

    /// Starts an installed program with no blocked signals, and returns its process ID.
    ///
    /// If `errorFile` is set, standard error goes to that file and standard output to `outputFile`.
    static func start(
        _ command: [String], environment: [String], errorFile: String?,
        outputFile: String = "/dev/null"
    ) throws(ContainerError) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let errorFile {
            posix_spawn_file_actions_addopen(&actions, 1, outputFile, O_WRONLY | O_CREAT, 0o600)
            posix_spawn_file_actions_addopen(
                &actions, 2, errorFile, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
        }
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
        let arguments = command.map { strdup($0) } + [nil]
        let variables = environment.map { strdup($0) } + [nil]
        defer { for text in arguments + variables { free(text) } }
        var pid: pid_t = 0
        let program = Self.find(command[0]) ?? "/usr/bin/\(command[0])"
        let result = posix_spawn(&pid, program, &actions, &attributes, arguments, variables)
        guard result == 0 else { throw ContainerError(cannot: "execute \(program)", result) }
        return pid
    }

    /// Waits for a child, and returns its exit status as a shell reports it.
    static func wait(for pid: pid_t) -> Int32 {
        var status: Int32 = 0
        while waitpid(pid, &status, 0) < 0 {
            guard errno == EINTR else { return 255 }
        }
        return Self.exitStatus(status)
    }

    /// Converts a status from waitpid(2) to an exit code, or to 128 plus the number of a signal.
    static func exitStatus(_ status: Int32) -> Int32 {
        status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
    }

    /// Returns the children of a process.
    static func children(of pid: pid_t) -> [pid_t] {
        Files.names(in: "/proc/\(pid)/task").flatMap { thread in
            Files.read("/proc/\(pid)/task/\(thread)/children").split(separator: " ")
                .compactMap { pid_t($0) }
        }
    }

    /// Returns all processes below this one.
    static func descendants() -> [pid_t] {
        var (found, pending) = ([pid_t](), [getpid()])
        while let next = pending.popLast() {
            let children = Self.children(of: next)
            found += children
            pending += children
        }
        return found
    }

    /// Returns the cgroup v2 path of a process, or `nil` if it has none or has exited.
    static func cgroup(of pid: pid_t) -> String? {
        Files.lines("/proc/\(pid)/cgroup").first { $0.hasPrefix("0::") }
            .map { String($0.dropFirst(3)) }
    }
}
