import Dispatch
import Glibc
import HoldfastLinux
import HoldfastSystem
import Subprocess
package import SystemPackage

/// A child process that swift-subprocess starts and reaps, with a blocking interface.
///
/// The child gets only its three standard descriptors, and no blocked or ignored signals. It is
/// started by a thread that lasts until this process exits, so it can use `PR_SET_PDEATHSIG`.
///
/// A program that blocks signals must do so with `MainThreadSignals`.
package final class ChildProcess: Sendable {
    /// The way in which a process ended.
    package enum Exit: Equatable, Sendable {
        case exited(Int32)
        case signaled(Int32)
    }

    package let processID: Int32
    private let handle: PidFD
    private let outcome: Promise<Exit>

    /// Starts a program.
    ///
    /// - Parameters:
    ///   - command: The program and its arguments. A name without a slash is looked up in PATH.
    ///   - input: The standard input, or `nil` for /dev/null. The caller still owns it.
    ///   - output: The standard output, likewise.
    ///   - error: The standard error, likewise.
    ///   - leadsProcessGroup: Whether the child gets a process group of its own.
    ///   - keepsIgnoredSignals: Whether the child ignores those of SIGHUP, SIGINT and SIGQUIT that
    ///     this process ignores, as under nohup(1).
    /// - Throws: The reason why the program cannot be executed.
    package init(
        _ command: [String], input: FileDescriptor? = nil, output: FileDescriptor? = nil,
        error: FileDescriptor? = nil, leadsProcessGroup: Bool = false,
        keepsIgnoredSignals: Bool = false
    ) throws(Errno) {
        // With SIGCHLD ignored, the kernel would reap the child before its pidfd is opened.
        if Self.isIgnored(SIGCHLD) { CurrentProcess.resetChildSignal() }
        var (path, command) = (try Self.find(command[0]), command)
        let ignored = keepsIgnoredSignals ? [SIGHUP, SIGINT, SIGQUIT].filter(Self.isIgnored) : []
        if !ignored.isEmpty {
            // swift-subprocess resets all signals, so a shell ignores them again.
            let script = "trap '' \(ignored.map(String.init).joined(separator: " ")); exec \"$@\""
            (path, command) = ("/bin/sh", ["sh", "-c", script, "sh", path] + command.dropFirst())
        }
        var configuration = Configuration(
            executable: .path(FilePath(path)),
            arguments: Arguments(
                executablePathOverride: command[0], remainingValues: Array(command.dropFirst())),
            environment: Self.environment)
        if leadsProcessGroup { configuration.platformOptions.processGroupID = 0 }
        let null = try FileDescriptor.openFile("/dev/null", .readWrite)
        defer { try? null.close() }
        let (started, outcome) = (Promise<Result<Int32, Errno>>(), Promise<Exit>())
        let opened = Promise<Void>()
        Task.detached(executorPreference: QueueExecutor.shared) { [configuration] in
            do {
                let result = try await run(
                    configuration,
                    input: .fileDescriptor(input ?? null, closeAfterSpawningProcess: false),
                    output: .fileDescriptor(output ?? null, closeAfterSpawningProcess: false),
                    error: .fileDescriptor(error ?? null, closeAfterSpawningProcess: false)
                ) { execution in
                    started.fulfill(.success(execution.processIdentifier.value))
                    // The child is reaped after this closure, and its PID can then be reused.
                    opened.wait()
                }
                switch result.terminationStatus {
                case .exited(let code): outcome.fulfill(.exited(code))
                case .signaled(let signal): outcome.fulfill(.signaled(signal))
                }
            } catch {
                started.fulfill(.failure((error as? SubprocessError)?.underlyingError ?? .ioError))
                // The status is unknown if the child was started and could not be monitored.
                outcome.fulfill(.exited(-1))
            }
        }
        defer { opened.fulfill(()) }
        let processID = try started.wait().get()
        do throws(SystemCallFailure) {
            self.handle = try PidFD(processID: processID)
        } catch {
            kill(processID, SIGKILL)
            throw Errno(rawValue: error.errorNumber)
        }
        (self.processID, self.outcome) = (processID, outcome)
    }

    /// How the child ended, or `nil` if it is still running.
    package var exit: Exit? { self.handle.hasExited() ? self.wait() : nil }

    /// Blocks until the child has exited and was reaped.
    @discardableResult
    package func wait() -> Exit { self.outcome.wait() }

    /// Sends a signal to the child, unless it has exited.
    package func send(signal: Int32) { try? self.handle.send(signal: signal) }

    /// Finds a program as execvp(3) does.
    ///
    /// swift-subprocess would skip relative directories, and report a missing permission as a
    /// missing file.
    private static func find(_ name: String) throws(Errno) -> String {
        let searchPath = getenv("PATH").map { String(cString: $0) } ?? "/bin:/usr/bin"
        let directories = searchPath.split(separator: ":", omittingEmptySubsequences: false)
        let isPath = name.isEmpty || name.contains("/")
        var failure = Errno.noSuchFileOrDirectory
        for path in isPath ? [name] : directories.map({ "\($0.isEmpty ? "." : $0)/\(name)" }) {
            var status = stat()
            if stat(path, &status) == 0 {
                if status.st_mode & S_IFMT == S_IFREG, access(path, X_OK) == 0 { return path }
                failure = .permissionDenied
            } else if isPath || errno == EACCES {
                failure = .last
            }
        }
        throw failure
    }

    private static func isIgnored(_ signal: Int32) -> Bool {
        var action = sigaction()
        sigaction(signal, nil, &action)
        return unsafeBitCast(action.__sigaction_handler, to: Int.self)
            == unsafeBitCast(SIG_IGN, to: Int.self)
    }

    /// This process's environment.
    ///
    /// It is passed as C strings, because an entry need not be valid UTF-8. swift-subprocess rejects
    /// that form if an entry starts with a digit or has no `=`, so such an environment is inherited
    /// as text.
    private static var environment: Environment {
        var entries: [[UInt8]] = []
        while let entry = environ[entries.count] {
            entries.append(Array(UnsafeRawBufferPointer(start: entry, count: strlen(entry) + 1)))
        }
        let isAccepted = entries.allSatisfy {
            !(0x30...0x39).contains($0[0]) && $0.contains(UInt8(ascii: "="))
        }
        return isAccepted ? .custom(entries) : .inherit
    }
}

/// Runs tasks outside the shared thread pool, whose only thread may be the one that waits for them.
private final class QueueExecutor: TaskExecutor {
    static let shared = QueueExecutor()

    private let queue = DispatchQueue(label: "children")

    func enqueue(_ job: UnownedJob) {
        self.queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
