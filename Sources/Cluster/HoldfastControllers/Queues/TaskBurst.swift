import HoldfastCore

/// Collects the tasks that reach a busy queue in quick succession, so that one round assigns them (C22).
///
/// The ballots of a round share their frames and commits. A task that arrives alone never waits.
struct TaskBurst {
    /// The pause after which a burst has ended.
    static let pauseMilliseconds: Int64 = 8
    /// The age at which a burst ends in any case.
    private static let limitMilliseconds: Int64 = 30
    /// How long nothing is collected after several bursts in a row have ended with a pause.
    ///
    /// The clients then probably wait for each task, so a delay would only slow them down.
    private static let restMilliseconds: Int64 = 2000
    private static let pausesBeforeRest = 3

    private var pauseCount = 0
    private var restStart: WallTime?
    private var unfinishedCount = 0
    private var lastArrival: WallTime?
    /// The arrival of the first task that waits for the round.
    private var start: WallTime?

    var isCollecting: Bool { self.start != nil }

    mutating func didBecomeIdle() { (self.unfinishedCount, self.start) = (0, nil) }

    /// Notes the number of the queue's unfinished tasks, and whether a burst may begin.
    mutating func observe(unfinishedCount: Int, mayWait: Bool, at now: WallTime) {
        // The cluster time can move backward.
        func isRecent(_ time: WallTime?, _ limit: Int64) -> Bool {
            time.map { (0..<limit).contains(now.milliseconds - $0.milliseconds) } ?? false
        }
        if unfinishedCount > exchange(&self.unfinishedCount, with: unfinishedCount) {
            if mayWait, isRecent(self.lastArrival, Self.limitMilliseconds),
                !isRecent(self.restStart, Self.restMilliseconds)
            {
                self.start = self.start ?? now
            }
            self.lastArrival = now
        }
        let hasPaused = !isRecent(self.lastArrival, Self.pauseMilliseconds)
        guard self.isCollecting, hasPaused || !isRecent(self.start, Self.limitMilliseconds) else {
            return
        }
        self.start = nil
        self.pauseCount = hasPaused ? self.pauseCount + 1 : 0
        if self.pauseCount == Self.pausesBeforeRest { (self.restStart, self.pauseCount) = (now, 0) }
    }
}
