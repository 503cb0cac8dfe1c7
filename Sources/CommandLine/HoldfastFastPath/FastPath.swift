internal import CHoldfastLinux
internal import Glibc
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastShell

/// The entry point of `holdfast`, a small static program that starts as fast as `true`.
///
/// It finishes the most frequent commands if they succeed at once. In every other case it executes
/// `holdfast-cli`, which has all commands, messages, timeouts and retries. A `Handoff` passes on
/// the work that is in progress, so no request is sent twice.
///
/// This code avoids Codable, ArgumentParser and SwiftNIO, because their first use makes the Swift
/// runtime search all protocol conformances many times.
package struct FastPath {
    private let socket: String
    private var exchange: PeekedExchange?
    private var child: SuspendedChild?
    /// The exit status of the lock's command, once it has exited.
    private var commandStatus: Int32?

    package static func main() -> Never {

        let hasStreams = (0...2).allSatisfy { fcntl($0, F_GETFD) >= 0 }
        // Open the program now, because an upgrade can replace it while a lock is held.
        let path = Self.programDirectory() + "/holdfast-cli"
        let program = open(path, Self.pathOnly | O_CLOEXEC)
        var reason = errno
        var commandStatus: Int32?
        let arguments = (1..<max(1, Int(CommandLine.argc))).compactMap {
            CommandLine.unsafeArgv[$0].flatMap { String(validatingCString: $0) }
        }
        if hasStreams, arguments.count == CommandLine.argc - 1,
            let line = FastCommandLine(arguments)
        {
            var attempt = FastPath(socket: line.socket)
            if let status = attempt.run(line.command) {
                attempt.exchange?.finish()
                _exit(status)
            }
            commandStatus = attempt.commandStatus
            let connection = attempt.exchange.map { ($0.path, $0.descriptor) }
            Handoff(connection: connection, childFields: attempt.child?.fields ?? []).export()
        }
        if program >= 0 {
            fexecve(program, CommandLine.unsafeArgv, environ)
            reason = errno
        }
        let message =
            "error: cannot execute " + path + ": " + ErrnoText.text(reason)
            + "\nhint: install holdfast-cli in the same directory as holdfast."
            + " In a source tree, 'swift build' builds both.\n"
        _ = write(STDERR_FILENO, message, message.utf8.count)
        _exit(commandStatus ?? ExitStatusCode.system.rawValue)
    }

    /// `O_PATH`, which needs no permission to read the file.
    private static let pathOnly: CInt = 0o10000000

    private static func programDirectory() -> String {
        var path = [UInt8](repeating: 0, count: Int(PATH_MAX))
        if readlink("/proc/self/exe", &path, path.count) < 0 {
            // Without /proc, resolve the path that was passed to execve(2).
            _ = realpath(holdfast_executed_path(), &path)
        }
        let end = path.firstIndex(of: 0) ?? path.count
        let slash = path[..<end].lastIndex(of: UInt8(ascii: "/")) ?? 0
        return String(decoding: path[..<slash], as: UTF8.self)
    }

    /// Runs a command, and returns its exit status, or `nil` if `holdfast-cli` must finish it.
    private mutating func run(_ command: FastCommandLine.Command) -> Int32? {
        let output: [UInt8]?
        switch command {
        case .lock(let key, let command): return self.lock(key, command)
        case .whereis(let key): output = self.whereis(key)
        // A value must be escaped for a terminal.
        case .get where isatty(STDOUT_FILENO) == 1, .put where isatty(STDOUT_FILENO) == 1:
            return nil
        case .get(let key, let bucket):
            output = self.call("GET", Self.path(of: key, in: bucket))?.value
        case .put(let key, let bucket, let value, let replaces):
            let body =
                #"{"base64":""# + Base64.encode(Array(value.utf8))
                + (replaces ? #"","replace":true}"# : #""}"#)
            let outcome = self.call(
                "PUT", Self.path(of: key, in: bucket), body: body)
            guard case .bool(true) = outcome?["won"] else { return nil }
            output = outcome?["entry"]?.value
        case .next(let name): output = self.next(name)
        }
        // A write of this size to a pipe is atomic. `holdfast-cli` repeats a failed write, and
        // reports the error.
        guard let output, output.count <= PIPE_BUF,
            write(STDOUT_FILENO, output, output.count) == output.count
        else { return nil }
        return ExitStatusCode.success.rawValue
    }

    private static func path(of key: Key, in bucket: BucketName) -> String {
        "/v1/kv/" + PercentEncoding.encode(bucket.text) + "/" + PercentEncoding.encode(key.text)
    }

    private mutating func call(_ method: String, _ target: String, body: String = "") -> JSON? {
        self.exchange = PeekedExchange(method, target, body: body, to: self.socket)
        return self.exchange?.document()
    }

    private mutating func whereis(_ key: Key) -> [UInt8]? {
        guard
            let job = self.call("GET", "/v1/keys/" + PercentEncoding.encode(key.text) + "?start=1"),
            job.text("phase") == "running", job.text("basis") == "consistent", job["lock"] == nil,
            // A valid host name needs no quoting.
            let host = job.text("host"), (try? HostName(host)) != nil, let pid = job.number("pid")
        else { return nil }
        return Array((host + " " + String(pid) + "\n").utf8)
    }

    private mutating func next(_ name: IDSequenceName) -> [UInt8]? {
        let target = "/v1/sequences/" + PercentEncoding.encode(name.text) + "/next?count=1"
        guard case .array(let ranges) = self.call("POST", target)?["ranges"], ranges.count == 1,
            let number = ranges[0].number("first"), ranges[0].number("last") == number
        else { return nil }
        return Array((String(number) + "\n").utf8)
    }

    /// Runs a command under a lock that is granted at once and released when the command exits.
    private mutating func lock(_ key: Key, _ command: [String]) -> Int32? {
        // If SIGCHLD were ignored, the kernel would discard the child's exit status.
        signal(SIGCHLD, SIG_DFL)
        guard DaemonDelegatingCommand.find(in: command) == nil,
            let child = try? SuspendedChild(command, agentSocket: self.socket)
        else { return nil }
        self.child = child
        let body =
            #"{"on_lost":"kill","permits":1,"pid":"# + String(child.processID)
            + #","scope":"command"}"#
        self.exchange = PeekedExchange(
            "POST", "/v1/locks/" + PercentEncoding.encode(key.text), body: body,
            lockHolder: child.processID, to: self.socket)
        guard let grant = self.exchange?.document(where: { $0.text("state") != "queued" }),
            let token = grant.number("token")
        else { return nil }
        let isInside = grant.text("state") == "inside"
        let isTracked = grant.text("containment") == "cgroup"
        // On a terminal, `holdfast-cli` warns about a lock without a cgroup.
        guard isInside || (grant.text("state") == "held" && grant.text("id") != nil),
            isTracked || isInside || isatty(STDERR_FILENO) == 0,
            (try? child.resume(key: key, token: token, asSubreaper: !isTracked)) != nil
        else { return nil }
        self.commandStatus = child.waitForExit().status
        if isInside || !isTracked { child.cleanUp() }
        if isInside { return self.commandStatus }
        let end = self.exchange?.document {
            $0.text("state") != "queued" && $0.text("state") != "held"
        }
        return end?.text("state") == "released" ? self.commandStatus : nil
    }
}

extension JSON {
    fileprivate func text(_ name: String) -> String? {
        if case .string(let text) = self[name] { text } else { nil }
    }

    fileprivate func number(_ name: String) -> UInt64? {
        if case .number(let text) = self[name] { UInt64(text) } else { nil }
    }

    /// The value of an entry document.
    fileprivate var value: [UInt8]? { self.text("base64").flatMap(Base64.decode) }
}
