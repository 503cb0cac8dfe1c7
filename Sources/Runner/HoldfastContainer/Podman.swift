import CHoldfastRun
import Glibc

/// An instance of Podman that belongs to one run, and shares only the user's image store.
///
/// Podman's database, locks, mounts and pause process are private. The shared ones do not survive
/// SIGKILL: rootless Podman then refuses every command until `podman system migrate`.
struct Podman {
    let directory: String
    /// The directory beside the image store that has a subdirectory for the volumes of each container.
    ///
    /// The state directory is no place for them, because it is usually in memory.
    private let volumeStore: String
    private let environment: [String]

    /// Creates the state directory and the configuration, which replaces every containers.conf.
    init(for container: ContainerRegistration, home: String) throws(ContainerError) {
        let directory = container.stateDirectory
        guard mkdir(directory, 0o700) == 0 else {
            throw ContainerError(cannot: "create \(directory)")
        }
        self.directory = directory
        let store = (geteuid() == 0 ? "/var/lib" : home + "/.local/share") + "/containers"
        self.volumeStore = store + "/holdfast-volumes"
        for path in [store, self.volumeStore] where mkdir(path, 0o700) != 0 && errno != EEXIST {
            throw ContainerError(cannot: "create \(path)")
        }
        // Without a session bus, rootless Podman cannot move its processes to a systemd scope.
        let noBus = "DBUS_SESSION_BUS_ADDRESS=unix:path=/dev/null"
        self.environment = [
            "PATH=\(Processes.path)", "HOME=\(home)", "XDG_RUNTIME_DIR=\(directory)",
            "CONTAINERS_CONF=\(directory)/containers.conf", noBus,
        ]
        // No device filter applies, so the container must not have MKNOD.
        let configuration = """
            [containers]
            default_capabilities = [
              "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "NET_BIND_SERVICE", "SETFCAP",
              "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
            ]
            keyring = false
            [engine]
            cgroup_manager = "cgroupfs"
            conmon_env_vars = ["PATH=\(Processes.path)", "\(noBus)"]
            events_logger = "none"
            lock_type = "file"
            runtime = "crun"
            static_dir = "\(directory)/libpod"
            tmp_dir = "\(directory)/libpod/tmp"
            volume_path = \(Self.quoted(self.volumeStore + "/" + container.name))

            """
        try Files.write(configuration, to: directory + "/containers.conf")
    }

    /// Returns a TOML string.
    private static func quoted(_ text: String) -> String {
        let scalars = text.unicodeScalars.map {
            "\"\\".unicodeScalars.contains($0) ? "\\\($0)" : "\($0)"
        }
        return "\"\(scalars.joined())\""
    }

    /// Returns the numbers of the installed version, such as `[4, 3, 1]`.
    func version() throws(ContainerError) -> [Int] {
        let file = self.directory + "/version"
        let status = Processes.wait(
            for: try Processes.start(
                ["podman", "--version"], environment: self.environment, errorFile: self.errorFile,
                outputFile: file))
        // The output is like "podman version 5.4.2-dev".
        let numbers = Files.read(file).split { !$0.isNumber }.prefix(3).compactMap { Int($0) }
        guard status == 0, numbers.count >= 2 else {
            throw ContainerError("'podman --version' failed: \(self.lastError)")
        }
        return numbers
    }

    /// Returns the paths that an image declares as a VOLUME, or `nil` if the image cannot be read.
    func volumes(of image: String) throws(ContainerError) -> [String]? {
        let file = self.directory + "/volumes"
        let format = "--format={{range $path, $_ := .Config.Volumes}}{{println $path}}{{end}}"
        let process = try self.start(["image", "inspect", format, "--", image], outputFile: file)
        return Processes.wait(for: process) == 0 ? Files.lines(file).map { String($0) } : nil
    }

    /// The file that holds the error output of the last command that was not attached.
    private var errorFile: String { self.directory + "/errors" }

    /// The last error message of a command that was not attached.
    var lastError: String {
        let line = Files.lines(self.errorFile).last ?? "Podman gave no reason"
        return String(line.hasPrefix("Error: ") ? line.dropFirst("Error: ".count) : line)
    }

    /// Starts a Podman command, and returns its process ID.
    ///
    /// An attached command writes to the job's log.
    func start(_ arguments: [String], isAttached: Bool = false, outputFile: String = "/dev/null")
        throws(ContainerError) -> pid_t
    {
        try Processes.start(
            ["podman", "--log-level=error", "--runroot=\(self.directory)/containers"] + arguments,
            environment: self.environment, errorFile: isAttached ? nil : self.errorFile,
            outputFile: outputFile)
    }

    /// Runs a Podman command, and returns its exit status.
    func run(_ arguments: [String]) throws(ContainerError) -> Int32 {
        Processes.wait(for: try self.start(arguments))
    }

    /// Creates a secret whose value is stored only in this instance's directory.
    func createSecret(_ name: String, _ value: String) throws(ContainerError) {
        let file = self.directory + "/secret"
        try Files.write(value, to: file)
        defer { unlink(file) }
        let store = ["--driver=file", "--driver-opts=path=\(self.directory)/secrets"]
        guard try self.run(["secret", "create"] + store + [name, file]) == 0 else {
            throw ContainerError("cannot pass a variable to Podman: \(self.lastError)")
        }
    }

    /// Removes a container from the image store, with its volumes, and returns whether it is gone.
    func remove(_ name: String) -> Bool {
        guard (try? self.run(["rm", "--force", "--volumes", "--ignore", "--time=0", name])) == 0
        else { return false }
        let volumes = self.volumeStore + "/" + name
        // This instance does not know the volumes of a run that was killed.
        return rmdir(volumes) == 0 || errno == ENOENT
            || (try? self.runAsOwner(["rm", "-rf", "--one-file-system", "--", volumes])) == 0
    }

    /// Gives Podman a mount namespace that ends with the run, so that no mount outlives SIGKILL.
    func prepareMounts() throws(ContainerError) {
        // Rootless Podman creates the namespace itself.
        if geteuid() == 0 {
            let result = holdfast_run_unshare_mounts()
            guard result == 0 else {
                throw ContainerError(cannot: "create a mount namespace", -result)
            }
            mkdir("/run/netns", 0o755)
            try self.mount(["-t", "tmpfs", "tmpfs", "/run/netns"])
        }
        // In systemd's hybrid layout, crun refuses to start if cgroup v2 has any controller, even
        // if it is told to use no cgroups.
        let controllers = "/sys/fs/cgroup/unified/cgroup.controllers"
        if !Files.lines(controllers).isEmpty {
            try self.mount(["--bind", "/dev/null", controllers])
        }
    }

    private func mount(_ arguments: [String]) throws(ContainerError) {
        guard try self.runAsOwner(["mount", "--no-mtab"] + arguments) == 0 else {
            throw ContainerError("cannot prepare Podman: \(self.lastError)")
        }
    }

    /// Runs a program with the rights of root over the user's containers, and returns its exit status.
    private func runAsOwner(_ command: [String]) throws(ContainerError) -> Int32 {
        guard geteuid() == 0 else { return try self.run(["unshare"] + command) }
        return Processes.wait(
            for: try Processes.start(command, environment: [], errorFile: self.errorFile))
    }

    /// Removes the directory for the volumes of a container that was never created.
    func removeUnusedVolumes(of name: String) { rmdir(self.volumeStore + "/" + name) }
}
