/// Selects the part of a job's log to read, and its output format.
package struct JobLogReadOptions: Hashable, Sendable {
    /// The fencing tokens of the runs to include.
    package var runs: ClosedRange<Token>
    /// The earliest time to include, by the clock of the host that stores the log.
    ///
    /// Times are compared in whole seconds.
    package var since: WallTime?
    /// Whether each line starts with an RFC 3339 timestamp and a space.
    package var hasTimestamps: Bool
    /// Whether the log is followed until the last selected run stops writing.
    package var followsUntilExit = false

    package init(
        runs: ClosedRange<Token> = 0...Token.max, since: WallTime? = nil,
        hasTimestamps: Bool = false
    ) {
        self.runs = runs
        self.since = since
        self.hasTimestamps = hasTimestamps
    }

    /// Whether the filter can exclude any output.
    package var isRestrictive: Bool { self.since != nil || self.runs != 0...Token.max }

    /// Returns whether the filter includes the output that `run` wrote at `time`.
    package func includes(_ run: Token, at time: WallTime) -> Bool {
        self.runs.contains(run)
            && time.milliseconds / 1000 >= (self.since?.milliseconds ?? .min) / 1000
    }
}
