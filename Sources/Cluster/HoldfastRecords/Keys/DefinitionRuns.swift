import HoldfastCore

/// A summary of the finished runs of a job's present definition, from which its revision is judged.
///
/// It is part of the job's record, because the run history drops a good run after many bad ones.
package struct DefinitionRuns: Hashable, Sendable {
    /// The longest lease term.
    ///
    /// A lost run may have ended this long before its loss was recorded.
    private static let maxDetectionTime = Duration.seconds(600)

    /// Whether a run has succeeded or has reached its idle timeout.
    package var hasSucceeded = false
    package var hasFailed = false
    /// The longest time for which a run was ready before it failed.
    package var longestCrashMilliseconds: UInt32 = 0
    /// The longest time for which any other run was ready.
    package var longestOtherRunMilliseconds: UInt32 = 0

    package init() {}

    mutating func add(_ run: RunOutcome, of holder: Holder) {
        // Only a ready run is stopped for being idle.
        if run.status == .succeeded || run.cause == .idle { self.hasSucceeded = true }
        // A kill that an operator requested, as in a drill, says nothing about the definition.
        let isFailure = run.status == .failed && !run.details.followsSignal
        if isFailure { self.hasFailed = true }
        // G32: the run did not work for as long as it lasted.
        guard holder.failure == nil else { return self.hasFailed = true }
        let isLost = run.termination == .lost
        guard holder.isReady else { return }
        let duration =
            run.duration - .milliseconds(holder.startupMilliseconds)
            - (isLost ? Self.maxDetectionTime : .zero)
        let bounded = min(max(duration, .zero), .milliseconds(UInt32.max))
        let milliseconds = UInt32(bounded.wholeNanoseconds / 1_000_000)
        if isFailure {
            self.longestCrashMilliseconds = max(self.longestCrashMilliseconds, milliseconds)
        } else {
            self.longestOtherRunMilliseconds = max(self.longestOtherRunMilliseconds, milliseconds)
        }
    }
}

extension ByteWriter {
    mutating func write(_ runs: DefinitionRuns) {
        self.write(runs.hasSucceeded)
        self.write(runs.hasFailed)
        self.write(runs.longestCrashMilliseconds)
        self.write(runs.longestOtherRunMilliseconds)
    }
}

extension ByteReader {
    mutating func definitionRuns() throws(WireFormatError) -> DefinitionRuns {
        var runs = DefinitionRuns()
        runs.hasSucceeded = try self.bool()
        runs.hasFailed = try self.bool()
        runs.longestCrashMilliseconds = try self.integer()
        runs.longestOtherRunMilliseconds = try self.integer()
        return runs
    }
}
