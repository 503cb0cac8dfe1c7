package import HoldfastCore

/// Queues a burst of launches, so that each child has the CPU and a whole deadline to reach its exec (G12).
///
/// A queued launch has no run yet, and is validated again when its turn comes. The queue is not
/// serialized. A new agent frees the keys of the launches that the guard does not know (C2).
extension GuardStateMachine {
    /// Whether a launch waits for its turn.
    package var hasQueuedLaunches: Bool { !self.queuedLaunches.isEmpty }

    /// Whether the event loop must send `launchTurn`.
    package func isLaunchDue(at now: ClockReading) -> Bool {
        self.hasQueuedLaunches && (self.hasRoomToLaunch || !self.mayStartProcess(at: now))
    }

    var hasRoomToLaunch: Bool {
        self.runs.indices.count { self.runs[$0]?.competesForLaunch == true } < self.launchLimit
    }

    mutating func launchNext(at now: ClockReading) -> [GuardEffect] {
        guard self.isLaunchDue(at: now) else { return [] }
        return self.launch(self.queuedLaunches.removeFirst(), mayQueue: false, at: now)
    }

    /// Refuses the queued launches that match, and uses up their tokens (C8).
    mutating func refuseQueuedLaunches(
        _ reason: GuardRefusalReason, where matches: (RunID) -> Bool = { _ in true }
    ) -> [GuardEffect] {
        let names = self.queuedLaunches.map(\.name).filter(matches)
        guard !names.isEmpty else { return [] }
        self.queuedLaunches.removeAll { matches($0.name) }
        for name in names { self.tokens.markUsed(name) }
        return names.map { .report(.refused($0, reason)) }
    }

    mutating func handleLaunchBlocked(_ slot: Int) -> [GuardEffect] {
        if self.run(in: slot)?.isStarting == true { self.runs[slot]?.isBlocked = true }
        return []
    }
}
