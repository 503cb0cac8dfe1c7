internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastFastPath

/// The `--socket` option, and the logic that locates the agent for a command.
struct ConnectionOptions: ParsableArguments {
    @Option(
        name: .long,
        help: .init(
            "The path of the agent's socket.",
            discussion:
                "Default: the first of $HOLDFAST_ADDRESS (ssh://HOST or https://HOST:PORT), "
                + "$HOLDFAST_SOCKET, \(AgentSocketLocator.defaultSystemPath), your user service, and a "
                + "running 'holdfast dev'.",
            valueName: "path"),
        completion: .file())
    var socket: String?

    private static let sentRequest = HoldfastProgram.handoff.connection.map {
        SentRequest(on: $0.descriptor)
    }

    /// Returns a client for `init` or `join`, whose host may not belong to a cluster yet.
    ///
    /// Starts the installed systemd service if necessary.
    func bootstrapClient() throws(CommandFailure) -> HoldfastClient {
        if self.socket == nil, try self.remoteAddress() == nil {
            try InstalledSystemdUnit.startIfNeeded()
        }
        return try self.client()
    }

    /// Returns a client for the agent, which is on another machine if `$HOLDFAST_ADDRESS` is set.
    func client() throws(CommandFailure) -> HoldfastClient {
        guard let text = try self.remoteAddress() else { return try self.unixSocketClient() }
        if text.hasPrefix(ClientTLSSetup.scheme) {
            return try ClientTLSSetup.client(at: text)
        }
        guard let address = SSHAddress(text) else {
            throw CommandFailure(
                summary: "invalid HOLDFAST_ADDRESS", why: "'\(text)' is not an address",
                next: "use ssh://USER@HOST, HOST or https://HOST:PORT", exitStatus: .usage)
        }
        return HoldfastClient(socket: try SSHTunnel.open(address))
    }

    /// Returns a client for the agent on this machine.
    ///
    /// Operations that refer to a process need the local agent, because a remote agent cannot see
    /// the process.
    ///
    /// - Parameter operation: A verb phrase for the error message, such as "hold a lock".
    /// - Returns: A client for the local agent.
    /// - Throws: `CommandFailure` if `$HOLDFAST_ADDRESS` selects a remote agent, or if no local
    ///   agent is found.
    func localClient(for operation: String) throws(CommandFailure) -> HoldfastClient {
        guard let address = try self.remoteAddress() else { return try self.unixSocketClient() }
        throw CommandFailure(
            summary: "cannot \(operation) at \(address)",
            why: "the agent can only watch processes on its own host",
            next: "run the command on that host: ssh "
                + "\(SSHAddress(address)?.destination ?? "HOST") holdfast …",
            exitStatus: .usage)
    }

    private func remoteAddress() throws(CommandFailure) -> String? {
        guard self.socket == nil, let text = try UTF8Input.environmentVariable("HOLDFAST_ADDRESS"),
            !text.isEmpty
        else { return nil }
        return text
    }

    private func unixSocketClient() throws(CommandFailure) -> HoldfastClient {
        if let path = HoldfastProgram.handoff.connection?.path {
            var client = HoldfastClient(socket: path)
            client.sentRequest = Self.sentRequest
            return client
        }
        if self.socket == nil { _ = try UTF8Input.environmentVariable("HOLDFAST_SOCKET") }
        let socket: String
        do {
            socket = try AgentSocketLocator.fromEnvironment(explicitPath: self.socket).find()
        } catch {
            throw CommandFailure(
                summary: error.message, why: error.cause,
                next: error.code == .invalidRequest
                    ? "choose one with --socket"
                    : InstalledSystemdUnit.startHint,
                exitStatus: error.code == .invalidRequest ? .usage : .unavailable)
        }
        guard socket.utf8.count <= Limits.socketPathBytes else {
            throw CommandFailure(
                summary: "cannot reach the agent at \(socket)",
                why: "the socket path is too long (\(socket.utf8.count) bytes, at most "
                    + "\(Limits.socketPathBytes) allowed)",
                next: "use a shorter path, such as a relative one", exitStatus: .usage)
        }
        return HoldfastClient(socket: socket)
    }
}
