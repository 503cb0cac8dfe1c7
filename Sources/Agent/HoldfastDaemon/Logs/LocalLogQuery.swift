import HoldfastCore

/// The body of a request for the output that one host stores of a job.
struct LocalLogQuery: Codable, Sendable {
    var start: LogStartPosition
    var follows: Bool
    private var runs: ClosedRange<Token>
    private var sinceMilliseconds: Int64?
    private var hasTimestamps: Bool
    private var followsUntilExit: Bool

    init(_ start: LogStartPosition, _ filter: JobLogReadOptions, follows: Bool) {
        self.start = start
        self.follows = follows
        self.runs = filter.runs
        self.sinceMilliseconds = filter.since?.milliseconds
        self.hasTimestamps = filter.hasTimestamps
        self.followsUntilExit = filter.followsUntilExit
    }

    var filter: JobLogReadOptions {
        var filter = JobLogReadOptions(
            runs: self.runs, since: self.sinceMilliseconds.map(WallTime.init),
            hasTimestamps: self.hasTimestamps)
        filter.followsUntilExit = self.followsUntilExit
        return filter
    }
}

/// The position at which a read of a job's log starts.
package enum LogStartPosition: Codable, Hashable, Sendable {
    case lines(Int)
    /// The start of the current run's output, or of the last run's output if the job is not
    /// running.
    case currentRun
    /// The end of a chunk that an interrupted read has delivered.
    case after(LogChunk.Cursor)
}
