internal import ArgumentParser
internal import Dispatch
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import NIOCore
internal import SystemPackage

/// `holdfast ui`: serves the dashboard on loopback, with the caller's rights.
struct UICommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ui",
        abstract: "Serve the dashboard on this machine, with your rights.",
        discussion: """
            Prints a URL on 127.0.0.1 and serves the dashboard until you press Ctrl-C. The URL \
            works once, within 10 minutes, and logs in the browser that opens it.

            The pages show what you may see with other commands. If you may change jobs, they \
            have buttons to run, restart, stop and pause jobs, to retry tasks and to drain hosts.

            This command is not stable, and may change in any release.

            EXIT STATUS:
              0   The command was interrupted.
              69  The agent is unreachable.
              71  The port cannot be used.
              77  You have no access to the agent.

            EXAMPLES:
              # Open the dashboard of this host's cluster.
              holdfast ui

              # Use a fixed port.
              holdfast ui --port 7490
            """)

    @Option(help: "The port to listen on. (default: a free port)")
    var port: UInt16?

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        // Report an unreachable agent or a missing permission here, and not in the browser.
        try client.send(.status)
        signal(SIGPIPE, SIG_IGN)
        let url: String
        do {
            url = try UIServer(client).listen(port: Int(self.port ?? 0))
        } catch let error as IOError {
            throw CommandFailure.system(
                "cannot listen on 127.0.0.1:\(self.port ?? 0)",
                cause: Errno(rawValue: error.errnoCode),
                next: "choose another port with --port", exitStatus: .system)
        }
        Self.waitForInterrupt {
            Output.error("Open this URL in a browser. It works once. Press Ctrl-C to stop.")
            Output.line(url)
        }
    }

    /// Calls `onReady` and then blocks until a signal ends the command.
    ///
    /// The process then exits normally, which removes the socket of an SSH tunnel.
    private static func waitForInterrupt(onReady: () -> Void) {
        let interrupted = DispatchSemaphore(value: 0)
        let sources = [SIGINT, SIGTERM, SIGHUP].map { number in
            let source = DispatchSource.makeSignalSource(signal: number)
            source.setEventHandler { interrupted.signal() }
            signal(number, SIG_IGN)
            source.resume()
            return source
        }
        onReady()
        withExtendedLifetime(sources) { interrupted.wait() }
    }
}
