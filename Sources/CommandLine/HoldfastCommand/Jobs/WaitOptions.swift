internal import ArgumentParser
internal import HoldfastCore

/// The options that control how long `run`, `start`, `stop` and `restart` wait for their change to
/// take effect.
struct WaitOptions: ParsableArguments {
    @Option(
        name: .customLong("timeout"),
        help: .init(
            "Maximum time to wait. A timeout does not cancel the change. (default: 30s)",
            valueName: "duration"),
        transform: Duration.waitArgument)
    var limit: Duration?

    @Flag(help: "Return as soon as the change is committed.")
    var noWait = false

    @Flag(help: "Print the job's status as JSON.")
    var json = false

    func validate() throws {
        if self.noWait, self.limit != nil {
            throw ValidationError("--timeout and --no-wait cannot be used together")
        }
    }

    /// The time that is left to wait for the change, or `nil` with `--no-wait`.
    var timeout: Duration? {
        self.noWait ? nil : CommandDeadline.remaining ?? self.limit ?? StartTimeout.defaultLimit
    }
}
