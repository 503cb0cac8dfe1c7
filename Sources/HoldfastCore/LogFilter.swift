/// Which part of a log is wanted, and in which form.
package struct LogFilter: Hashable, Sendable {
    /// The tokens of the runs.
    package var runs: ClosedRange<Token>
    /// To the second, by the clock of the host that has the log.
    package var since: WallTime?
    /// Whether each line begins with the time at which it was written (RFC 3339), and a blank.
    package var isStamped: Bool
    /// Whether the log goes on for as long as the last of the runs writes.
    package var awaitsEnd = false

    package init(
        runs: ClosedRange<Token> = 0...Token.max, since: WallTime? = nil, isStamped: Bool = false
    ) {
        self.runs = runs
        self.since = since
        self.isStamped = isStamped
    }

    /// Whether anything is left out.
    package var selects: Bool { self.since != nil || self.runs != 0...Token.max }

    /// Whether what a run wrote at some time is wanted.
    package func wants(_ run: Token, at time: WallTime) -> Bool {
        self.runs.contains(run)
            && time.milliseconds / 1000 >= (self.since?.milliseconds ?? .min) / 1000
    }
}
