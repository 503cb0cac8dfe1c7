import CHoldfastLinux
import Glibc
import HoldfastCore
import HoldfastLinux
import HoldfastListeners
import HoldfastProcesses
import HoldfastServer
import HoldfastSpec
import HoldfastStorage
import HoldfastSystem
import Logging
import SystemPackage

/// The lifecycle of the `holdfastd` process: it reads the configuration, handles signals and
/// chooses the exit status.
package enum AgentProcess {
    /// Runs the agent until it receives a stop signal or fails to start.
    ///
    /// - Returns: The exit status.
    static func run(
        configuration path: String, lastGood: LastGoodConfiguration, exitWithParent: Bool,
        isVerbose: Bool
    ) -> Int32 {
        LoggingSystem.bootstrap { label in
            var log = ConsoleLogHandler(label: label)
            log.logLevel = isVerbose ? .debug : .info
            return log
        }
        let parent = CurrentProcess.parentID
        do {
            try AgentUser(of: try? AgentUser.readPaths(in: path), copies: [lastGood])?.become()
        } catch {
            return Self.report(error)
        }
        // A change of the user would cancel the request.
        if exitWithParent {
            CurrentProcess.exitWithParent(parent)
            ClientConfinement.compareWithParent()
        }
        // A re-exec through /proc/self/exe names the process "exe".
        holdfast_set_process_name("holdfastd")
        signal(SIGPIPE, SIG_IGN)
        // Exceeding the file size limit then makes `write` fail instead of killing the process
        // (D2).
        signal(SIGXFSZ, SIG_IGN)
        DescriptorLimitRaiser.raise()
        Self.restrictUmask()
        let inherited = SystemdConnection.takeDescriptors().merging(Self.takeInheritedListeners()) {
            $1
        }
        let startFailure = getenv(Self.startFailureVariable).map { String(cString: $0) }
        unsetenv(Self.startFailureVariable)
        // Block the signals before any thread starts, so that only `sigwait` below receives them.
        var signals = MainThreadSignals.block([SIGTERM, SIGINT, SIGUSR1])
        let logger = Logger(label: "holdfastd")
        let systemd = SystemdConnection()
        let listeners = Listeners(inherited: inherited, store: systemd)
        defer { systemd?.flush() }
        do {
            let source = try AgentConfiguration.load(
                path, lastGood: lastGood, startFailure: startFailure
            ) { _ = Self.report($0) }
            let configuration = source.settings
            if let rejection = source.rejection {
                logger.error(
                    "cannot use the host configuration; starting with the last good one",
                    metadata: ["cause": "\(rejection)", "copy": "\(lastGood.path)"])
            }
            try ThreadLimitCheck.check()
            try Self.startKeeper(logger: logger)
            let agent = Agent(source, listeners: listeners, systemd: systemd, logger: logger)
            do {
                try agent.start()
            } catch let failure as FatalStoreError {
                // The disk is full. After an exit, the service manager would only repeat the start.
                _ = Self.report(failure)
                systemd?.notify("READY=1\nSTATUS=waiting for disk space")
                var second = timespec(tv_sec: 1, tv_nsec: 0)
                repeat {
                    systemd?.feedWatchdog()
                    let number = sigtimedwait(&signals, nil, &second)
                    if number == SIGTERM || number == SIGINT { return failure.exitStatus.rawValue }
                } while StoreReserve.isExhausted(in: configuration.dataDirectory)
                throw Self.reexec(keeping: listeners)
            } catch  where startFailure == nil && source.isCausedByChange(error) {
                _ = Self.report(error)
                // The failed start has marked itself as running, unless the store was the cause.
                if !(error is DataDirectoryAdvice.Failure) {
                    CrashHistory.clear(socket: configuration.socket)
                }
                // A new process is the only way to release the threads and the store.
                throw Self.reexec(
                    keeping: listeners, startFailure: ConfigurationFile.describe(error))
            }
            var number: Int32 = 0
            sigwait(&signals, &number)
            CrashHistory.clear(socket: configuration.socket)
            DescriptorDisposalClient.shared.stopReading()
            // Let the log loop write the output that the keeper has already read.
            usleep(20_000)
            if number == SIGUSR1 { throw Self.reexec(keeping: listeners) }
            logger.notice(
                "agent stopping; jobs stay under the guard", metadata: ["signal": "\(number)"])
            systemd?.notify("STOPPING=1")
            agent.finishRelease(within: Self.sessionReleaseTimeout)
            // Keep the socket file under systemd, which stores the socket for the next agent.
            if systemd == nil { unlink(configuration.socket) }
            return ExitStatusCode.success.rawValue
        } catch {
            listeners.removeUnixSockets()
            return Self.report(error)
        }
    }

    /// Forks the keeper while this process is small and has one thread.
    private static func startKeeper(logger: Logger) throws(DataDirectoryAdvice.Failure) {
        // Reap the keeper of the program that ran before a re-exec.
        while waitpid(-1, nil, WNOHANG) > 0 {}
        let keeper = DescriptorDisposalClient.shared
        guard keeper.startError == 0 else {
            throw DataDirectoryAdvice.Failure(
                summary: "cannot start the process hf-keeper",
                why: Errno(rawValue: keeper.startError).description,
                hints: ["check the agent's limits on processes and memory"], exitStatus: .system)
        }
        keeper.onExit {
            // The guard sends the log pipes to the next agent again.
            logger.error("the process hf-keeper has exited; restarting the agent")
            Self.requestReexec()
        }
    }

    /// Runs a data directory command instead of the agent.
    ///
    /// - Returns: The exit status.
    package static func run(_ command: OfflineDataDirectoryChange, configuration path: String)
        -> Int32
    {
        signal(SIGPIPE, SIG_IGN)
        Self.restrictUmask()
        do {
            print(try command.run(configuration: path))
            return ExitStatusCode.success.rawValue
        } catch {
            return Self.report(error)
        }
    }

    /// Validates a configuration file instead of running the agent.
    ///
    /// - Returns: The exit status.
    static func check(_ path: String, lastGood: LastGoodConfiguration?) -> Int32 {
        Self.restrictUmask()
        do {
            let (lines, isUsable) = try CheckConfigurationCommand.run(path, lastGood: lastGood)
            lines.forEach(Self.printError)
            if isUsable { print("\(path): host configuration, no errors") }
            return (isUsable ? ExitStatusCode.success : .configuration).rawValue
        } catch {
            return Self.report(error)
        }
    }

    /// Makes new files inaccessible to other users, who could lock any database that they can read.
    private static func restrictUmask() { umask(umask(0o077) | 0o027) }

    /// Prints a launch policy instead of running the agent.
    ///
    /// - Returns: The exit status.
    static func run(_ command: PrintPolicyCommand, configuration path: String) -> Int32 {
        do {
            let bytes = try command.run(configuration: path)
            let isWritten = write(STDOUT_FILENO, bytes, bytes.count) == bytes.count
            return (isWritten ? ExitStatusCode.success : .inputOutput).rawValue
        } catch {
            if let output = (error as? PrintPolicyCommand.Refusal)?.output {
                _ = write(STDOUT_FILENO, output, output.utf8.count)
            }
            return Self.report(error)
        }
    }

    /// How long the exiting agent waits for its session to be released.
    ///
    /// When a host shuts down, the guard's exit starts the release, and the agent is signaled a
    /// moment later. Without this wait, the other hosts would have to wait for the lease to expire.
    private static let sessionReleaseTimeout = Duration.seconds(2)

    /// Signals the main thread to re-execute the agent with fresh state, for example after the host
    /// has left its cluster.
    static func requestReexec() { kill(getpid(), SIGUSR1) }

    /// The environment variable that lists the sockets inherited across a re-exec, as
    /// `NUMBER=NAME,...`.
    ///
    /// systemd's `LISTEN_FDS` is unsuitable. It requires the descriptors from 3 upward, which other
    /// threads are still using.
    private static let listenersVariable = "HOLDFAST_LISTENERS"

    /// The environment variable that tells a re-executed agent why it must not use the file.
    private static let startFailureVariable = "HOLDFAST_START_FAILURE"

    private static func takeInheritedListeners() -> [CInt: String] {
        guard let list = getenv(Self.listenersVariable).map({ String(cString: $0) }) else {
            return [:]
        }
        unsetenv(Self.listenersVariable)
        var descriptors: [CInt: String] = [:]
        for entry in list.split(separator: ",") {
            let parts = entry.split(separator: "=")
            if parts.count == 2, let number = CInt(parts[0]) {
                descriptors[number] = String(parts[1])
            }
        }
        return descriptors
    }

    /// Re-executes the agent with the same arguments and listening sockets.
    ///
    /// Jobs keep running under the guard.
    ///
    /// - Returns: The error if `execve` fails. On success, the function does not return.
    private static func reexec(
        keeping listeners: Listeners, startFailure: String? = nil
    ) -> ReexecError {
        // The new program must not inherit this process's other descriptors.
        for name in DirectoryListing.names(in: "/proc/self/fd", startingWith: "") {
            if let number = CInt(name), number > 2 { _ = fcntl(number, F_SETFD, FD_CLOEXEC) }
        }
        let kept = listeners.stored
        for descriptor in kept.values { _ = fcntl(descriptor, F_SETFD, 0) }
        let list = kept.map { "\($1)=\($0)" }.joined(separator: ",")
        // `setenv` is not safe while other threads run.
        var environment: [UnsafeMutablePointer<CChar>?] = []
        while let entry = environ[environment.count] { environment.append(entry) }
        environment.append(strdup("\(Self.listenersVariable)=\(list)"))
        if let startFailure {
            environment.append(strdup("\(Self.startFailureVariable)=\(startFailure)"))
        }
        execve("/proc/self/exe", CommandLine.unsafeArgv, environment + [nil])
        return ReexecError(errorNumber: errno)
    }

    /// Prints an error for the operator, and returns the exit status.
    static func report(_ error: any Error) -> Int32 {
        let (text, status): (String, ExitStatusCode) =
            switch error {
            case let failure as InvalidConfigFileError: (failure.description, failure.exitStatus)
            case let failure as any UserFacingError:
                ("holdfastd: \(failure.description)", failure.exitStatus)
            default:
                ("holdfastd: cannot start: \(error)", .software)
            }
        Self.printError(text)
        return status.rawValue
    }

    /// Writes one line to standard error.
    static func printError(_ text: String) {
        var bytes = Array((text + "\n").utf8)
        _ = write(STDERR_FILENO, &bytes, bytes.count)
    }
}

/// Raises the limit on open files to the hard limit, because each running job needs one descriptor.
enum DescriptorLimitRaiser {
    static func raise() {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return }
        limit.rlim_cur = limit.rlim_max
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }
}

/// The error with which the agent exits when it cannot re-execute itself.
struct ReexecError: UserFacingError, Hashable {
    let errorNumber: Int32

    var summary: String { "cannot restart the agent" }
    var why: String { Errno(rawValue: self.errorNumber).description }
    var next: String { "start holdfastd again (with systemd: 'systemctl start holdfast')" }
    var exitStatus: ExitStatusCode { .system }
}
