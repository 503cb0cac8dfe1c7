/// Decides which streams may reach the local run of one key, and when that run is idle (C39).
///
/// Times are monotonic, in nanoseconds.
package struct RunAdmission: Hashable, Sendable {
    private var token: Token?
    private var streamCount = 0
    private var lastUseNanoseconds: Int64 = 0
    /// Whether the run was found idle, after which it never gets another stream.
    package private(set) var isClosed = false

    package init() {}

    /// Notes that the run with `token` is ready, which starts its idle time unless it was known.
    package mutating func serve(_ token: Token, at now: Int64) {
        guard token != self.token else { return }
        self = RunAdmission()
        (self.token, self.lastUseNanoseconds) = (token, now)
    }

    /// Counts a stream, or returns `false` if it is meant for another run or the run is closed.
    package mutating func openStream(to token: Token) -> Bool {
        // mutant c39StreamNamesRun: self.token != nil
        guard token == self.token else { return false }
        // mutant c39IdleRunIsClosed: true
        guard !self.isClosed else { return false }
        self.streamCount += 1
        return true
    }

    package mutating func closeStream(to token: Token, at now: Int64) {
        guard token == self.token else { return }
        self.streamCount -= 1
        self.lastUseNanoseconds = now
    }

    /// Closes the run if it has had no stream for `timeout`.
    package mutating func closeIfIdle(for timeout: Duration, at now: Int64) {
        guard self.token != nil, self.streamCount == 0,
            now - self.lastUseNanoseconds >= timeout.wholeNanoseconds
        else { return }
        self.isClosed = true
    }
}
