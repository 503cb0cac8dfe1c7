internal import Glibc
internal import Holdfast
internal import HoldfastCore
internal import HoldfastProcesses
internal import Synchronization
internal import SystemPackage

/// The address of an agent that is reached through SSH:
/// `[ssh://][USER@]HOST[:PORT][/PATH/TO/SOCKET]`.
struct SSHAddress: Equatable {
    /// The destination argument for `ssh`, in the form `[USER@]HOST`.
    var destination: String
    var port: UInt16?
    var socket: String

    private static let scheme = "ssh://"

    /// Parses an SSH address, or returns `nil` if `text` is not a valid one.
    init?(_ text: String) {
        let rest =
            text.hasPrefix(Self.scheme) ? text.dropFirst(Self.scheme.count) : Substring(text)
        let authority = rest.prefix { $0 != "/" }
        let path = String(rest.dropFirst(authority.count))
        let host = authority.drop { $0 != "@" }.dropFirst()
        var destination = String(authority)
        // An IPv6 address is written in brackets and contains several colons, so a single colon
        // indicates a port.
        let hostAndPort = (host.isEmpty ? authority : host).split(
            separator: ":", omittingEmptySubsequences: false)
        if hostAndPort.count == 2 {
            guard let port = UInt16(hostAndPort[1]), port > 0 else { return nil }
            self.port = port
            destination = String(authority.dropLast(hostAndPort[1].count + 1))
        }
        // Reject a destination that `ssh` could interpret as an option or as two words.
        guard let first = destination.utf8.first, first != UInt8(ascii: "-"),
            destination.last != "@",
            destination.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }),
            path.utf8.allSatisfy({ $0 >= 0x20 && $0 != UInt8(ascii: ":") })
        else { return nil }
        self.destination = destination
        self.socket = path.count > 1 ? path : AgentSocketLocator.defaultSystemPath
    }
}

/// Forwards the Unix socket of a remote agent to this machine with `ssh`.
///
/// The remote machine's users and groups control access, as they do for its local clients. Holdfast
/// needs no network listener for this kind of access.
enum SSHTunnel {
    private static let pollIntervalMicroseconds: useconds_t = 10_000
    /// How long to wait for the tunnel if the command has no deadline.
    ///
    /// It includes time for the user to type a password.
    private static let timeout = Duration.seconds(120)

    /// Opens a tunnel that lasts until this process exits.
    ///
    /// - Returns: The path of the local end of the tunnel.
    /// - Throws: `CommandFailure` if `ssh` cannot be started, exits or times out.
    static func open(_ address: SSHAddress) throws(CommandFailure) -> String {
        var template = Array("/tmp/holdfast.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw .system(
                "cannot create a directory in /tmp",
                next: "check that /tmp is writable and has free space",
                exitStatus: .cannotCreate)
        }
        let directory = String(
            decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        let path = directory + "/agent.sock"
        Self.temporaryDirectory.withLock { $0 = directory }
        Self.remoteAddress.withLock { $0 = "ssh://" + address.destination }
        atexit { SSHTunnel.cleanUp() }
        let process = try Self.spawnSSH(address, path)
        Self.process.withLock { $0 = process }
        let deadline = CommandDeadline.cutoff ?? .now + Self.timeout
        while !AgentSocketLocator.isListening(path) {
            let hasExited = process.exit != nil
            guard !hasExited, .now < deadline else {
                throw CommandFailure(
                    summary: "cannot reach the agent at \(address.destination)",
                    why: hasExited
                        ? "ssh exited (see its error above)"
                        : "ssh did not forward the agent's socket in time",
                    next: "check that 'ssh \(address.destination)' works and that holdfastd is "
                        + "running on that host",
                    exitStatus: .unavailable)
            }
            usleep(Self.pollIntervalMicroseconds)
        }
        return path
    }

    /// The temporary directory that contains the forwarded socket.
    ///
    /// It is removed when this process exits.
    private static let temporaryDirectory = Mutex<String?>(nil)
    private static let process = Mutex<ChildProcess?>(nil)

    private static let remoteAddress = Mutex<String?>(nil)

    /// The address of the remote agent for messages, or `nil` if no tunnel is in use.
    static var address: String? { Self.remoteAddress.withLock { $0 } }

    /// Whether this process reaches its agent through a tunnel.
    static var isInUse: Bool { Self.temporaryDirectory.withLock { $0 != nil } }

    private static func cleanUp() {
        // If the remote host hangs, ssh would keep the caller's standard error open.
        Self.process.withLock { $0?.send(signal: SIGTERM) }
        guard let directory = Self.temporaryDirectory.withLock({ $0 }) else { return }
        unlink(directory + "/agent.sock")
        rmdir(directory)
    }

    /// Starts `ssh` with the remote command `cat` and a pipe as its input.
    ///
    /// However this process exits, `cat` reads end-of-file, and `ssh` exits too.
    private static func spawnSSH(
        _ address: SSHAddress, _ path: String
    ) throws(CommandFailure) -> ChildProcess {
        var arguments = [
            "ssh", "-T", "-o", "ExitOnForwardFailure=yes", "-o", "ControlPath=none",
            "-L", "\(path):\(address.socket)",
        ]
        if let port = address.port { arguments += ["-p", "\(port)"] }
        arguments += ["--", address.destination, "cat"]
        let pipe: (readEnd: FileDescriptor, writeEnd: FileDescriptor)
        do {
            pipe = try FileDescriptor.pipe(options: .closeOnExec)
        } catch {
            throw .system(
                "cannot start ssh", cause: error, next: "check the limit on open files",
                exitStatus: .system)
        }
        defer { try? pipe.readEnd.close() }
        do {
            return try ChildProcess(
                arguments, input: pipe.readEnd, error: .standardError, keepsIgnoredSignals: true)
        } catch {
            throw .system(
                "cannot start ssh", cause: error, next: "install ssh, or unset HOLDFAST_ADDRESS",
                exitStatus: .unavailable)
        }
    }
}
