import Glibc
import HoldfastAPISupport
import TestSupport

/// The standard output, standard error and exit status of a process that a test has run.
struct CommandOutput {
    var output: String
    var errorOutput: String
    /// The exit status, or the negated signal number if a signal killed the process.
    var status: Int32

    /// The directory that contains the executables under test.
    static var programDirectory: String { ProgramDirectory.underTest }

    /// Runs the `runCLI` executable and waits for it to exit.
    ///
    /// The process is killed after about `timeout` seconds.
    static func runCLI(
        _ arguments: [String], socket: String? = nil, environment: [String: String] = [:],
        input: String = "", directory: String? = nil, timeout: Double = 180
    ) throws -> CommandOutput {
        let defaults = [
            "PATH": "/usr/bin:/bin", "HOME": "/tmp", "XDG_RUNTIME_DIR": "/nonexistent",
            "HOLDFAST_MIN_HEALTHY_TIME": "500ms", "TZ": "UTC",
        ]
        let variables = defaults.merging(environment) { $1 }.map { "\($0.key)=\($0.value)" }
        let socketOption = socket.map { ["--socket", $0] } ?? []
        let split = arguments.firstIndex(of: "--") ?? arguments.endIndex
        let allArguments = Array(arguments[..<split]) + socketOption + Array(arguments[split...])
        let command = [Self.programDirectory + "/holdfast"] + allArguments
        let process = try TestProcess(
            command, environment: variables, input: input, directory: directory)
        return process.waitForExit(within: timeout)
    }
}

/// A child process of a test, whose standard output and standard error are captured in temporary
/// files.
final class TestProcess {
    let pid: pid_t
    /// Whether the process has not been reaped yet.
    ///
    /// After it is reaped, its PID can be reused.
    private(set) var isRunning = true
    private let outputDescriptor: CInt
    private let errorDescriptor: CInt

    init(
        _ command: [String], environment: [String]? = nil, input: String = "",
        directory: String? = nil, hasOwnGroup: Bool = false
    ) throws {
        let outputs = (try Self.makeTemporaryFile(), try Self.makeTemporaryFile())
        (self.outputDescriptor, self.errorDescriptor) = outputs
        let source = try Self.makeTemporaryFile()
        defer { close(source) }
        let bytes = Array(input.utf8)
        guard write(source, bytes, bytes.count) == bytes.count, lseek(source, 0, SEEK_SET) == 0
        else { throw TestFailure("input") }

        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, source, 0)
        posix_spawn_file_actions_adddup2(&actions, outputs.0, 1)
        posix_spawn_file_actions_adddup2(&actions, outputs.1, 2)
        actions.closeOtherDescriptors()
        // Use `env -C`, because the `posix_spawn` action that changes directory is not visible to
        // Swift.
        let command = (directory.map { ["/usr/bin/env", "-C", $0] } ?? []) + command
        var arguments = command.map { strdup($0) } + [nil]
        var variables = (environment ?? []).map { strdup($0) } + [nil]
        defer {
            for text in arguments + variables { free(text) }
        }
        // Reset the signal mask and dispositions, as a shell would. Test threads block or ignore
        // signals.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var (none, all) = (sigset_t(), sigset_t())
        sigemptyset(&none)
        sigfillset(&all)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setsigdefault(&attributes, &all)
        let group = hasOwnGroup ? POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | group))
        var pid: pid_t = 0
        let result =
            environment == nil
            ? posix_spawn(&pid, command[0], &actions, &attributes, &arguments, environ)
            : posix_spawn(&pid, command[0], &actions, &attributes, &arguments, &variables)
        guard result == 0 else {
            throw TestFailure("\(command[0]): \(String(cString: strerror(result)))")
        }
        self.pid = pid
    }

    deinit {
        close(self.outputDescriptor)
        close(self.errorDescriptor)
    }

    func signal(_ number: CInt) {
        kill(self.pid, number)
    }

    /// The text that the process has written to standard output so far.
    var outputSoFar: String { Self.contents(of: self.outputDescriptor) }
    var errorOutputSoFar: String { Self.contents(of: self.errorDescriptor) }

    /// Waits until standard output contains `text`, or throws after `seconds`.
    func waitForOutput(_ text: String, within seconds: Double = 30) throws {
        try self.waitUntil("'\(text)' in: \(self.outputSoFar)", within: seconds) {
            self.outputSoFar.contains(text)
        }
    }

    func waitUntil(
        _ event: @autoclosure () -> String, within seconds: Double = 30, _ condition: () -> Bool
    ) throws {
        for _ in 0..<Int(seconds * 100) {
            if condition() { return }
            usleep(10_000)
        }
        throw TestFailure("timed out waiting for \(event())")
    }

    func waitForExit(within seconds: Double = 180) -> CommandOutput {
        var status: CInt = 0
        for _ in 0..<Int(seconds * 1000) {
            if waitpid(self.pid, &status, WNOHANG) == self.pid { return self.recordExit(status) }
            usleep(1000)
        }
        self.signal(SIGKILL)
        waitpid(self.pid, &status, 0)
        return self.recordExit(status)
    }

    private func recordExit(_ status: CInt) -> CommandOutput {
        self.isRunning = false
        let signal = status & 0x7F
        return CommandOutput(
            output: self.outputSoFar, errorOutput: self.errorOutputSoFar,
            status: signal == 0 ? (status >> 8) & 0xFF : -signal)
    }

    /// Creates an unlinked temporary file and returns its descriptor.
    ///
    /// Unlike a pipe, a file never blocks its writer.
    private static func makeTemporaryFile() throws -> CInt {
        var template = Array("/tmp/holdfast-test-XXXXXX".utf8CString)
        let file = mkstemp(&template)
        guard file >= 0, fcntl(file, F_SETFD, FD_CLOEXEC) == 0 else {
            throw TestFailure("mkstemp \(errno)")
        }
        unlink(template)
        return file
    }

    private static func contents(of file: CInt) -> String {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = pread(file, &buffer, buffer.count, off_t(bytes.count))
            guard count > 0 else { break }
            bytes += buffer.prefix(count)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
