import CHoldfastLinux
import Glibc

/// `holdfast-run container`: the main process of a job that has a container.
///
/// It runs as the job's user. It starts the container with Podman, checks that every process is in
/// the run's cgroup, forwards signals, and exits with the container's status.
package struct ContainerProgram {
    /// The exit status if the container could not be started, as for `podman run`.
    private static let failureStatus: Int32 = 125
    /// The signals that are not meant for the container.
    private static let ownSignals = [SIGCHLD, SIGIO, SIGPIPE]

    private let options: ContainerOptions
    private let notifications: NotificationRelay
    private let registration: ContainerRegistration
    private let podman: Podman

    /// Runs a container and exits if the command line asks for that, and returns otherwise.
    package static func runIfRequested() {
        // The guard passes a token and at most one option.
        guard CommandLine.argc > 3, CommandLine.arguments[1] == "container" else { return }
        exit(Self.run(Array(CommandLine.arguments.dropFirst(2))))
    }

    /// Returns what this host lacks for the container that `arguments` describe, without starting Podman (G34).
    package static func rehearse(
        _ arguments: [String], skippingVolumes skipsVolume: (String) -> Bool
    )
        -> (message: String, isMissing: Bool)?
    {
        do throws(ContainerError) {
            try ContainerPrerequisites.checkHost(
                try ContainerOptions(arguments), skippingVolumes: skipsVolume)
            return nil
        } catch {
            return (error.message, error.isMissing)
        }
    }

    /// Runs the container that `arguments` describe, and returns the exit status.
    private static func run(_ arguments: [String]) -> Int32 {
        var signals = sigset_t()
        sigfillset(&signals)
        sigprocmask(SIG_BLOCK, &signals, nil)
        let notifications = NotificationRelay()
        var cleanUp = {}
        defer { cleanUp() }
        do throws(ContainerError) {
            let options = try ContainerOptions(arguments)
            try ContainerPrerequisites.check(options)
            // Podman's helpers detach from it, and then become children of this process.
            let result = holdfast_become_subreaper()
            guard result == 0 else { throw ContainerError(cannot: "become a subreaper", -result) }
            let registration = try ContainerRegistration.create(home: options.home)
            cleanUp = registration.remove
            let program = Self(
                options: options, notifications: notifications, registration: registration,
                podman: try Podman(for: registration, home: options.home))
            cleanUp = { program.cleanUp(hasContainer: false) }
            if let signal = try program.prepare() { return 128 + signal }
            cleanUp = { program.cleanUp(hasContainer: true) }
            return try program.run()
        } catch {
            if error.mayHaveRun || getenv("NOTIFY_SOCKET") == nil {
                let line = "holdfast-run: \(error.message)\n"
                write(STDERR_FILENO, line, line.utf8.count)
            } else {
                notifications.send("X_CONTAINER_ERROR=\(error.message)")
            }
            return Self.failureStatus
        }
    }

    /// Removes the containers of killed runs and provides the image.
    ///
    /// - Returns: The signal that interrupted the preparation, if any.
    private func prepare() throws(ContainerError) -> Int32? {
        try ContainerPrerequisites.check(version: self.podman.version(), self.options)
        try self.podman.prepareMounts()
        ContainerRegistration.forEachAbandoned(home: self.options.home) {
            if self.podman.remove($0.name) { $0.remove() }
        }
        var volumes = try self.podman.volumes(of: self.options.image)
        if volumes == nil {
            if let signal = try self.pullIfMissing() { return signal }
            volumes = try self.podman.volumes(of: self.options.image)
        }
        guard let volumes else { throw ContainerError("Podman failed: \(self.podman.lastError)") }
        if self.options.checksVolumes { try self.requireSettled(volumes) }
        return nil
    }

    /// Throws if the end of the run would delete a volume whose contents nobody has given up.
    ///
    /// A mount of a parent directory does not help, because Podman puts the volume on top of it.
    private func requireSettled(_ volumes: [String]) throws(ContainerError) {
        let settled = self.options.settledVolumes.map { $0.split(separator: "/") }
        for volume in volumes where !settled.contains(volume.split(separator: "/")) {
            let path = "/" + volume.split(separator: "/").joined(separator: "/")
            throw ContainerError(
                "every restart would delete the image's VOLUME \(path); mount it with "
                    + "'container.volumes', or list it in 'container.disposable'")
        }
    }

    private func run() throws(ContainerError) -> Int32 {
        let (container, monitor) = try self.start()
        try self.verifyContainment(of: monitor)
        self.armKillSwitches()
        return self.supervise(container, monitor: monitor)
    }

    /// Waits for a signal and returns its number, or returns `nil` after `milliseconds`.
    private static func nextSignal(within milliseconds: Int? = nil) -> Int32? {
        var signals = sigset_t()
        sigfillset(&signals)
        var timeout = timespec(tv_sec: 0, tv_nsec: (milliseconds ?? 0) * 1_000_000)
        let number =
            milliseconds == nil ? sigwaitinfo(&signals, nil) : sigtimedwait(&signals, nil, &timeout)
        return number > 0 ? number : nil
    }

    // MARK: Starting

    /// Pulls the image unless the user has it.
    ///
    /// - Returns: The signal that interrupted the pull, or `nil` if the image is present.
    private func pullIfMissing() throws(ContainerError) -> Int32? {
        let image = self.options.image
        switch try self.podman.run(["image", "exists", "--", image]) {
        case 0: return nil
        case 1: break
        default: throw ContainerError("Podman failed: \(self.podman.lastError)")
        }
        guard !image.hasPrefix("localhost/") else {
            throw ContainerError(
                "user '\(self.options.user)' has no image \(image) on this host; run "
                    + "'podman load' or 'podman build' as that user")
        }
        self.notifications.send("STATUS=pulling \(image)")
        let pull = try self.podman.start(["pull", "--quiet", "--", image])
        var status: Int32 = 0
        while waitpid(pull, &status, WNOHANG) == 0 {
            guard let signal = Self.nextSignal(), !(Self.ownSignals + [SIGCONT]).contains(signal)
            else { continue }
            kill(pull, SIGTERM)
            _ = Processes.wait(for: pull)
            return signal
        }
        guard status == 0 else {
            throw ContainerError("cannot pull \(image): \(self.podman.lastError)")
        }
        self.notifications.send("STATUS=")
        return nil
    }

    /// Starts the container, and returns the IDs of its first process and of conmon, its parent.
    private func start() throws(ContainerError) -> (container: pid_t, monitor: pid_t) {
        let directory = self.podman.directory
        let environment = ContainerEnvironment(self.options)
        try Files.write(environment.fileContents, to: directory + "/environment")
        defer { unlink(directory + "/environment") }
        var arguments = [
            "run", "--detach", "--name=\(self.registration.name)", "--pull=never",
            // The runtime then leaves all processes in the cgroup that they inherit.
            "--cgroups=disabled",
            // An image's health check would run in a systemd timer, outside the run.
            "--no-healthcheck", "--systemd=false", "--sdnotify=ignore",
            "--log-driver=passthrough",
            // A bridge would need firewall rules, which outlive the run.
            self.options.hasPrivateNetwork
                ? "--network=slirp4netns:allow_host_loopback=true" : "--network=host",
            "--env-file=\(directory)/environment", "--pidfile=\(directory)/container.pid",
            "--conmon-pidfile=\(directory)/conmon.pid",
        ]
        if self.options.passesNotifications {
            try self.notifications.listen(at: directory + "/notify")
            arguments.append("--volume=\(directory)/notify:\(NotificationRelay.containerPath)")
        }
        let secrets = environment.secrets.indices.map { "\(self.registration.name)-\($0)" }
        defer { if !secrets.isEmpty { _ = try? self.podman.run(["secret", "rm"] + secrets) } }
        for (secret, variable) in zip(secrets, environment.secrets) {
            try self.podman.createSecret(secret, variable.value)
            arguments.append("--secret=\(secret),type=env,target=\(variable.name)")
        }
        arguments += Self.inheritedAttributes()
        arguments += self.options.podmanOptions + ["--", self.options.image] + self.options.command
        let status = Processes.wait(
            for: try self.podman.start(arguments, isAttached: true))
        guard status == 0, let container = pid_t(Files.read(directory + "/container.pid")),
            let monitor = pid_t(Files.read(directory + "/conmon.pid"))
        else {
            // C30: the runtime writes the file before Podman can tell it to start the command.
            let isRejected =
                (125...127).contains(status) && access(directory + "/container.pid", F_OK) != 0
                && errno == ENOENT
            throw ContainerError(
                "'podman run' exited with status \(status); "
                    + (isRejected
                        ? "'holdfast logs' shows its message" : "the command may have run"),
                mayHaveRun: !isRejected)
        }
        return (container, monitor)
    }

    /// Returns the options that keep the job's umask and the limits that Podman would change.
    private static func inheritedAttributes() -> [String] {
        let mask = umask(0o022)
        // Podman lowers its own hard limit on processes to pid_max, and cannot raise it again.
        let processes = Files.lines("/proc/sys/kernel/pid_max").first.flatMap { rlim_t($0) }
        let resources = [
            ("nofile", RLIMIT_NOFILE, rlim_t(Int32.max)),
            ("nproc", __RLIMIT_NPROC, processes ?? 32_768),
        ]
        let limits = resources.map { name, resource, maximum in
            var limit = rlimit()
            getrlimit(__rlimit_resource_t(resource.rawValue), &limit)
            return
                "--ulimit=\(name)=\(min(limit.rlim_cur, maximum)):\(min(limit.rlim_max, maximum))"
        }
        return limits + ["--umask=0\(String(mask, radix: 8))"]
    }

    /// Kills all processes and throws if one of them has left the run's cgroup.
    private func verifyContainment(of monitor: pid_t) throws(ContainerError) {
        let own = (Processes.cgroup(of: getpid()) ?? "") + "/"
        let processes = Processes.descendants()
        let outside = processes.compactMap(Processes.cgroup).first { !($0 + "/").hasPrefix(own) }
        guard outside != nil || !processes.contains(monitor) else { return }
        Self.killDescendants()
        throw ContainerError(
            "Podman started a process outside the job's cgroup"
                + (outside.map { ", in \($0)" } ?? "") + ", where Holdfast cannot stop it",
            mayHaveRun: true)
    }

    /// Makes the kernel kill the container and Podman's helpers when this process is killed.
    ///
    /// SIGKILL cannot be forwarded. The sockets stay open until this process exits.
    private func armKillSwitches() {
        for group in Set(Processes.descendants().map(getpgid)) where group > 0 && group != getpgrp()
        {
            var ends: [Int32] = [-1, -1]
            guard holdfast_kill_switch_create(&ends) == 0 else { continue }
            for end in ends { holdfast_kill_switch_arm(end, group) }
        }
    }

    // MARK: Supervising

    /// Reports readiness and forwards signals until the container exits, and returns its status.
    private func supervise(_ container: pid_t, monitor: pid_t) -> Int32 {
        var awaitsNotification = self.options.awaitsNotification
        var awaitedPorts = Set(self.options.awaitedPorts)
        var isReady = false
        while true {
            if self.notifications.relay() { awaitsNotification = false }
            // Podman accepts connections on a published port before the container does.
            if !awaitedPorts.isEmpty { awaitedPorts.subtract(Self.listeningPorts(of: container)) }
            if !isReady, !awaitsNotification, awaitedPorts.isEmpty {
                isReady = true
                self.notifications.send("READY=1")
            }
            var status: Int32 = 0
            while case let child = waitpid(-1, &status, WNOHANG), child > 0 {
                if child == monitor { return Processes.exitStatus(status) }
            }
            if let signal = Self.nextSignal(within: awaitedPorts.isEmpty ? nil : 50),
                !Self.ownSignals.contains(signal)
            {
                kill(container, signal)
            }
        }
    }

    /// Returns the TCP ports in a process's network namespace that accept outside connections.
    private static func listeningPorts(of pid: pid_t) -> [UInt16] {
        let loopback = ["0100007F", "00000000000000000000000001000000"]
        return ["tcp", "tcp6"].flatMap { Files.lines("/proc/\(pid)/net/\($0)") }.compactMap {
            line in
            let fields = line.split(separator: " ")
            guard fields.count > 3, fields[3] == "0A",
                case let local = fields[1].split(separator: ":"), local.count == 2,
                !loopback.contains(String(local[0]))
            else { return nil }
            return UInt16(local[1], radix: 16)
        }
    }

    // MARK: Cleaning up

    private func cleanUp(hasContainer: Bool) {
        let isRemoved = !hasContainer || self.podman.remove(self.registration.name)
        if !hasContainer { self.podman.removeUnusedVolumes(of: self.registration.name) }
        // The pause process of rootless Podman ignores every other signal.
        Self.killDescendants()
        if isRemoved { self.registration.remove() }
    }

    /// Kills and reaps the processes below this one.
    ///
    /// It signals only children, whose IDs cannot be reused. Their own children take their place.
    private static func killDescendants() {
        for _ in 0..<100 {
            let killed = Processes.children(of: getpid()).filter { kill($0, SIGKILL) == 0 }
            guard !killed.isEmpty else { return }
            for child in killed { _ = Processes.wait(for: child) }
        }
    }
}
