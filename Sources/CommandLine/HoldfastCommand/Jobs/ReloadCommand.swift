internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast reload`: makes a running job reload its configuration.
struct ReloadCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload",
        abstract: "Reload a running job without restarting it.",
        discussion: """
            The job's 'reload' field names a signal or a command. A signal goes to the job's main \
            process. A command runs as the job's user on the job's host, with MAINPID set, and \
            its output goes to the job's log. It is killed after 90s, or after the job's \
            'ready.timeout' if that is longer.

            The job can run on any host. The request is never delivered twice, and never to a \
            later run. The output has the form 'HOST PID'. Several jobs are reloaded in turn, \
            until one fails.

            EXIT STATUS:
              0   The signal was sent, or the reload command succeeded.
              1   The reload command failed.
              3   The job is not running.
              4   The job does not exist.
              65  The job has no 'reload' field, or must be restarted to use it.
              69  There is no quorum, or the agent or the job's host is unreachable.
              75  The job is starting, frozen or reloading, or the outcome is unknown.

            EXAMPLES:
              # Reload a job after a change to its configuration files.
              holdfast reload web
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Option(
        help: .init(
            "Maximum time to wait for the result. A timeout does not cancel the reload. "
                + "(default: until the command times out)", valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @Flag(help: "Print the job's status as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let jobs = try JobSelection(self.keys, to: "reload", client) { $0.host != nil }
        try jobs.forEachUntilFailure { key in
            let timeout = CommandDeadline.remaining ?? Self.defaultTimeout(of: key, client)
            let document = try TerminalWaitNotice.during("\(key) to reload") {
                try client.send(EndpointRequest(.reloadJob, key.text).with(.wait, timeout))
            }
            guard !self.json else { return try Output.json(document) }
            RunLocationPrinter.print(document, isNamed: !jobs.isSingle)
        }
    }

    /// Returns a timeout that outlasts that of the job's reload command.
    private static func defaultTimeout(of key: Key, _ client: HoldfastClient) -> Duration {
        let document = try? client.wait { try await $0.describe(key.text, stale: true) }
        let limit = max(ReadinessCheck.defaultTimeout, .seconds(document?.readyTimeoutSeconds ?? 0))
        return min(limit + .seconds(10), APILimits().maxWait)
    }
}
