internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast whereis`: prints the host and process ID of a job or lock holder.
struct WhereisCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "whereis",
        abstract: "Print the host and process ID of a job or lock holder.",
        discussion: """
            The output has the form 'HOST PID'. An on-demand job is started first. A quorum confirms \
            that the host holds the job's lease, and the process is the last one that it has \
            reported. If that host has just failed, the process may already be gone.

            Without --timeout, a job that has a process is printed even if it is not ready yet.

            For a lock, standard error also names the user of each holder.

            EXIT STATUS:
              0   The job is running, or the lock is held.
              3   The job is not running, or was not ready when --timeout expired.
              4   The job or lock does not exist.
              69  There is no quorum, or the agent or the job's host does not answer.

            EXAMPLES:
              # Find a job.
              holdfast whereis web

              # Wait up to 30 seconds for the job to be ready.
              holdfast whereis web --timeout 30s

              # Print the last known location when there is no quorum.
              holdfast whereis web --stale
            """)

    @Argument(help: "The name of a job or lock.", completion: .keys, transform: Key.argument)
    var key: Key

    @Flag(help: "Print the full status as JSON, even if the job is not running.")
    var json = false

    @Option(
        help: .init(
            "Maximum time to wait for the job to be ready, such as 30s.", valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @Flag(help: "Do not start an on-demand job.")
    var noStart = false

    @Flag(help: "Read from this host's cache. Works without a quorum.")
    var stale = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let document = try TerminalWaitNotice.during(
            "\(self.key) to start",
            progress: self.timeout == nil ? nil : client.progress(of: self.key)
        ) {
            try client.wait {
                try await $0.describe(
                    self.key.text, stale: self.stale, wait: CommandDeadline.remaining,
                    startIfNeeded: !self.noStart && !self.stale)
            }
        }
        if self.json {
            try Output.json(document)
            JobRedactionNotice.printNotice([document])
        }
        if document.basis == .cached {
            Output.error("holdfast: this answer is from the host's cache and may be out of date")
        }
        try RunLocationPrinter.show(document, quiet: self.json, mustBeReady: self.timeout != nil)
        guard !self.json, let lock = document.lock else { return }
        for holder in lock.holders { Output.error(Self.describe(holder, of: lock)) }
        Output.error(LockBreakHints.breakLock(self.key.text))
    }

    /// Returns a human-readable description of a lock holder.
    private static func describe(
        _ holder: LockStateDocument.Participant, of lock: LockStateDocument
    ) -> String {
        let number = holder.number.flatMap { lock.permits > 1 ? " with number \($0)" : nil } ?? ""
        let command = holder.command.map { ": \(TerminalSanitizer.sanitize($0))" } ?? ""
        return "\(TerminalSanitizer.sanitize(holder.displayName)) has held the lock\(number) "
            + "since \(Formatting.localizingTimes(holder.since))\(command)"
    }
}
