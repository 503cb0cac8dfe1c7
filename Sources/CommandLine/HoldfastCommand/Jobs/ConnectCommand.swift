internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastSystem
internal import SystemPackage

/// `holdfast connect`: connects standard input and output to a job's port or socket, on any host.
struct ConnectCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "connect",
        abstract: "Connect standard input and output to a job's port or socket.",
        discussion: """
            The job must have a 'port' or a 'socket', and can run on any host. An on-demand job, \
            or the key of a stored template, is started. While the job starts or fails over, the command waits up to the 'timeout' \
            of the port or socket, and then for a run that is still within its 'ready.timeout'.

            End of input is forwarded to the job. The command exits when the job finishes its \
            response.

            EXIT STATUS:
              0   The job has closed the connection itself.
              3   The job is stopped, or did not accept the connection in time.
                  Nothing was sent.
              4   The job does not exist.
              65  The job has no port or socket.
              69  The agent is unreachable or does not respond.
              74  The connection was interrupted.
              75  The template has reached 'max_instances'.
              77  The user has no grant, or the job's socket denies access.

            EXAMPLES:
              # Talk to the job 'web', as with nc.
              holdfast connect web
            """)

    private static let bufferBytes = 64 * 1024
    /// How long the agent may take to explain why a connection was not accepted.
    private static let diagnosisTimeout = Duration.seconds(6)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        help: .init(
            "Maximum time until the job accepts the connection. It does not limit the transfer. "
                + "(default: the timeouts of the job)", valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.localClient(for: "connect to a job")
        let socket = try TerminalWaitNotice.during(
            "\(self.key) to accept the connection", progress: client.progress(of: self.key)
        ) {
            try self.openConnection(client)
        }
        guard DetachedThread.start({ Self.sendInput(to: socket) }) else {
            throw self.failure(
                "cannot create a thread", "check the process limit ('ulimit -u')", .system)
        }
        // The response arrives in length-prefixed chunks. An empty chunk marks the end of a
        // complete response.
        while let head = Self.read(4, from: socket) {
            let count = head.reduce(0) { $0 << 8 | Int($1) }
            guard count > 0 else { return }
            guard let bytes = Self.read(count, from: socket) else { break }
            Output.write(bytes)
        }
        throw CommandFailure(
            summary: "the connection to '\(self.key)' was interrupted",
            why: "the job, its host or an agent stopped",
            next: "check whether the job received the data before you send it again",
            exitStatus: .inputOutput)
    }

    /// Connects to the job through the agent's proxy, and returns the socket once the job has
    /// accepted the connection.
    private func openConnection(_ client: HoldfastClient, mayWait: Bool = true) throws -> CInt {
        let (key, timeout) = (self.key.text, CommandDeadline.remaining)
        do throws(APIFailure) {
            return try client.wait { try await $0.connect(key, isFramed: true, timeout: timeout) }
        } catch {
            guard error.exitStatus == .notRunning,
                var document = try? client.send(
                    EndpointRequest(.getKey, key), timeout: Self.diagnosisTimeout)
            else { throw error }
            if mayWait, document.phase == .starting, CommandDeadline.remaining != .zero {
                document =
                    try CommandDeadline.remaining.map {
                        try client.waitUntilReady(self.key, above: 0, timeout: $0)
                    } ?? client.waitForCurrentRun(self.key, document)
                if document.phase == .running {
                    return try self.openConnection(client, mayWait: false)
                }
            }
            // The job's status says more than the agent tells a caller without a role.
            if document.template == nil { try RunLocationPrinter.show(document, quiet: true) }
            throw error
        }
    }

    private func failure(_ why: String, _ next: String, _ status: ExitStatusCode) -> CommandFailure
    {
        CommandFailure(
            summary: "cannot connect to '\(self.key)'", why: why, next: next, exitStatus: status)
    }

    /// Reads exactly `count` bytes from a socket, or returns `nil` if the connection closes first.
    private static func read(_ count: Int, from socket: CInt) -> [UInt8]? {
        var (bytes, offset) = ([UInt8](repeating: 0, count: count), 0)
        while offset < count {
            let received = bytes[offset...].withUnsafeMutableBytes {
                recv(socket, $0.baseAddress, $0.count, 0)
            }
            guard received > 0 else { return nil }
            offset += received
        }
        return bytes
    }

    private static func send(_ bytes: ArraySlice<UInt8>, to socket: CInt) -> Bool {
        var remaining = bytes
        while !remaining.isEmpty {
            let count = remaining.withUnsafeBytes {
                Glibc.send(socket, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            remaining = remaining.dropFirst(count)
        }
        return true
    }

    private static func sendInput(to socket: CInt) {
        var buffer = [UInt8](repeating: 0, count: Self.bufferBytes)
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        while poll(&input, 1, -1) != 0,
            case let count = Glibc.read(STDIN_FILENO, &buffer, Self.bufferBytes), count != 0
        {
            guard count > 0 || errno == EINTR || errno == EAGAIN else {
                Output.error(
                    "holdfast: cannot read standard input: "
                        + "\(Errno.last.fragment)"
                )
                Glibc.exit(ExitStatusCode.inputOutput.rawValue)
            }
            guard Self.send(buffer[..<max(0, count)], to: socket) else { break }
        }
        shutdown(socket, CInt(SHUT_WR))
    }
}
